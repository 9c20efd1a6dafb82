//! `keyhost add`. The signature is verified before the component is compiled or run. The component
//! store and the configuration are not changed until every check has passed.

mod confirm;
mod signer;
mod suite;
mod summary;
mod target;
mod upgrade;

use anyhow::Context;
use keyhost::key_provider::kms::Upgrade;
use keyhost_config::components::{ComponentSource, store_directory};
use keyhost_oci::{Artifact, Credentials, GrantPlan, Reference, Store};
use keyhost_policy::limits::Limit;

use super::described::{Described, Staged};
use super::progress;
use crate::cli::Global;
use crate::cli::oci::Add;
use crate::{files, stderr};
use summary::Summary;
use target::Target;
use upgrade::{Candidate, Installed};

const AMBIGUOUS_KMS_GRANTS: &str =
    "cannot tell which block uses which `kms` grant, so nothing was added";

pub(super) fn run(global: &Global, command: &Add) -> anyhow::Result<()> {
    let reference: Reference = command.reference.parse()?;
    let store = Store::new(store_directory()?);
    let target = Target::open(global)?;
    let previous = target.previous(command.name.as_deref(), &reference)?;
    let previous_source = previous.and_then(|previous| previous.source.as_ref());
    let limits = previous
        .map(|previous| previous.limits.clone())
        .unwrap_or_default();
    let policy = signer::policy(command, previous_source, target.directory())?;

    let mut artifact = Artifact::resolve(&reference, &Credentials::from_environment())?;
    if !command.allow_unsigned {
        signer::verify(&mut artifact, &policy)?;
    }
    let source = ComponentSource::new(artifact.reference().to_string(), policy.signer().cloned());
    let bytes = artifact.component(
        limits.get(Limit::ComponentSize),
        progress::bar(&reference.name()),
    )?;
    let staged = Staged::new(&bytes)?;
    let component = Described::load(global, &staged.path, &reference.to_string(), &limits)?;
    let sha256 = component.contents.digest;
    let name = match command
        .name
        .as_ref()
        .or(previous.map(|previous| &previous.name))
    {
        Some(name) => name,
        None => target.unused_name(&component.descriptor.id)?,
    };

    let summary = Summary::new(Some(&source), Some(sha256), Some(&component));
    files::print(summary.render(name))?;
    let mut grants = GrantPlan::new(&component.required_grants());
    let installed =
        previous.and_then(|previous| Installed::load(global, previous, target.directory()));
    let old = installed.as_ref().map(|installed| &installed.described);
    if let Some(previous) = previous {
        files::print(summary.changes_since(&Summary::new(previous_source, previous.sha256, old)))?;
        grants.inherit(previous, &source, sha256);
    }
    let replaced = previous.filter(|previous| previous.sha256 != Some(sha256));
    let mut kms = None;
    if let (Some(config), Some(replaced), Some(new)) = (&target.config, replaced, component.kms()) {
        let old = old.and_then(Described::kms);
        files::print(
            &kms.insert(
                Upgrade::new(config, replaced, old.as_ref(), &new).context(AMBIGUOUS_KMS_GRANTS)?,
            )
            .summary,
        )?;
    }
    command
        .grant
        .iter()
        .try_for_each(|grant| grants.confirm(grant))?;
    if command.skip_compliance {
        stderr::warning("the compliance suite was skipped");
    } else {
        suite::run(global, command, &mut artifact, &staged, &component, &grants)?;
    }
    if let Some(replaced) = replaced {
        kms.iter()
            .try_for_each(|kms| upgrade::check_earlier_values(command, kms))?;
        let candidate = Candidate {
            artifact: &mut artifact,
            staged: &staged,
            described: &component,
        };
        upgrade::check_metadata(
            global,
            command,
            &target,
            (replaced, installed.as_ref()),
            candidate,
        )?;
    }
    if command.dry_run {
        return files::print("Dry run: nothing was added.\n");
    }
    confirm::grants(name, &mut grants)?;

    let mut editor = target.editor(name);
    source.write(&mut editor, sha256, previous_source)?;
    grants.write(&mut editor)?;
    if let Some(grant) = kms.as_ref().and_then(|kms| kms.grant.as_ref()) {
        editor.set(Some("grants"), "kms", grant)?;
    }
    store.insert(&bytes)?;
    target.save(&editor.finish())?;
    files::print(format!(
        "Pinned component \"{name}\" in {}.\n",
        files::shown(&target.path)
    ))?;
    if kms.as_ref().is_some_and(|kms| kms.needs_edit) {
        stderr::help(&format!(
            "adapt the key_provider \"{name}\" blocks to the new release, then run `keyhost pin {name}`"
        ));
    } else if kms.is_some_and(|kms| kms.needs_pin) {
        stderr::help(&format!(
            "keyhost sends no changed request until you run `keyhost pin {name}` and review the grant"
        ));
    } else if component.contents.interface.is_kms()
        && previous.is_none_or(|previous| previous.kms_grants.is_empty())
    {
        stderr::help(&match target.has_key_provider(name) {
            true => format!(
                "run `keyhost pin {name}` to grant the KMS requests of the key_provider \"{name}\" blocks"
            ),
            false => format!(
                "once a key_provider \"{name}\" block names your key, run `keyhost pin {name}` to grant its KMS requests"
            ),
        });
    }
    Ok(())
}

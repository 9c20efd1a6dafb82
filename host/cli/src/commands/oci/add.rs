//! `keyhost add`. The signature is verified before the component is compiled or run, and
//! nothing is written before every check has passed.

mod confirm;
mod signer;
mod suite;
mod summary;
mod target;

use std::path::Path;

use keyhost_config::components::{ComponentConfig, ComponentSource, store_directory};
use keyhost_oci::{Artifact, Credentials, GrantPlan, Reference, Store};
use keyhost_policy::limits::Limit;

use super::described::{Described, Staged};
use super::progress;
use crate::cli::Global;
use crate::cli::oci::Add;
use crate::{files, stderr};
use summary::Summary;
use target::Target;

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
    if let Some(previous) = previous {
        let described = describe_previous(global, previous, target.directory());
        files::print(summary.changes_since(&Summary::new(
            previous_source,
            previous.sha256,
            described.as_ref(),
        )))?;
        grants.inherit(previous, &source, sha256);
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
    if command.dry_run {
        return files::print("Dry run: nothing was added.\n");
    }
    confirm::grants(name, &mut grants)?;

    let mut editor = target.editor(name);
    source.write(&mut editor, sha256, previous_source)?;
    grants.write(&mut editor)?;
    store.insert(&bytes)?;
    target.save(&editor.finish())?;
    files::print(format!(
        "Pinned component \"{name}\" in {}.\n",
        files::shown(&target.path)
    ))?;
    if component.contents.interface.is_kms() {
        let keyhost = global.keyhost();
        stderr::note(&format!(
            "help: once a key_provider \"{name}\" block names your key, run `{keyhost} pin {name}` to grant its KMS requests"
        ));
    }
    Ok(())
}

/// Describes the component that is being replaced, downloading it if necessary.
fn describe_previous(
    global: &Global,
    previous: &ComponentConfig,
    directory: &Path,
) -> Option<Described> {
    let sha256 = previous.sha256?;
    let load = |path: &Path| {
        let described = Described::load(global, path, &previous.name, &previous.limits).ok();
        described.filter(|described| described.contents.digest == sha256)
    };
    load(&previous.path).or_else(|| {
        let credentials = Credentials::from_environment();
        let bytes = keyhost_oci::pull(
            previous,
            directory,
            &credentials,
            progress::bar(&previous.name),
        )
        .ok()?;
        load(&Staged::new(&bytes).ok()?.path)
    })
}

//! Reads a state as `tofu` would rewrite it, and refuses if that loses anything.
//!
//! `tofu` silently drops the fields of a state that a newer OpenTofu has added. `tofu state pull`
//! drops the same ones, so keyhost compares its output with the state as it is stored.
//!
//! keyhost sees the stored state if its *agent* decrypts it for `tofu`, or if it is an unencrypted
//! local file. For any other state, it can only check that this `tofu` meets the module's
//! `required_version`, and is no older than the one that runs in the module itself. `tofu` does not
//! reveal which version has written such a state.

use std::fs;
use std::time::Duration;

use keyhost_config::paths::module_name;
use keyhost_config::requirements::required_versions;
use keyhost_keys::agent::protocol::MAXIMUM_SIZE;
use keyhost_keys::error::tofu::{command_failure, temporary_failure};
use keyhost_keys::error::{RekeyError, Result, TofuError, failure};
use keyhost_keys::state::fields::Fields;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::{Rule, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::{file, shown_text};
use keyhost_states::envelope::Contents;
use serde_json::json;

use crate::agent::watch::Watch;
use crate::encryption::Encryption;
use crate::runner::messages::find_state;
use crate::runner::module::Module;
use crate::runner::process::Observed;
use crate::runner::version::OtherVersion;

const READ_FAILED: &str = "tofu failed to read the state";

/// The maximum number of fields that an error names.
const MAXIMUM_NAMES: usize = 8;

/// A state as `tofu state pull` prints it, which is how `tofu` would write it.
pub(crate) struct Snapshot {
    pub(crate) plaintext: Secret,
    pub(crate) fields: Fields,
    /// What the key providers stored with the encrypted state.
    pub(crate) metadata: StoredMetadata,
    /// Whether the method that encrypts new states decrypted this one.
    pub(crate) has_own_key: bool,
    /// Whether the backend has, or may have, the state in encrypted form.
    pub(crate) may_be_encrypted: bool,
}

/// Reads a state that is about to be rewritten. Returns `None` if there is none.
///
/// # Errors
/// If the state cannot be read, or this `tofu` would drop one of its fields.
pub(super) fn take_snapshot(
    module: &Module<'_>,
    workspace: &str,
    lock_timeout: Duration,
) -> Result<Option<Snapshot>> {
    let agent = module.runner.agent();
    let reading = module.read_only();
    // The agent fills this in with the fields of the state that it decrypts, before `tofu` sees it.
    let watch = Watch::Record(None);
    let (snapshot, watch) = agent
        .watches
        .apply(&module.directory()?, workspace, watch, || {
            pull(module, workspace, &reading, lock_timeout, |read| {
                read.error(READ_FAILED)
            })
        });
    let Some(snapshot) = snapshot? else {
        return Ok(None);
    };

    let stored = match watch {
        Some(Watch::Record(Some(decrypted))) => Some(decrypted),
        _ => unencrypted_fields(module, workspace),
    };

    // A version manager may have selected another `tofu` for keyhost than for the user. Finding out
    // takes two processes, so it is skipped if this version is known to have written the state.
    let keeps_version = stored
        .as_ref()
        .is_some_and(|stored| stored.has_same_writer(&snapshot.fields));
    if !keeps_version && let Some(version) = OtherVersion::of(module) {
        if stored.is_none() && version.is_older() {
            return Err(failure(message!(
                "this tofu might drop fields of the state, which keyhost cannot compare",
                cause = version.describe(),
                under = Rule::Losses
            )));
        }
        agent.warn(&version.describe());
    }

    match stored {
        Some(stored) => refuse_loss(&stored, &snapshot.fields, snapshot.may_be_encrypted)?,
        None => check_required_version(module, workspace)?,
    }
    Ok(Some(snapshot))
}

/// Runs `tofu state pull`. Returns `None` if there is no state. `error` describes a failed read.
pub(super) fn pull(
    module: &Module<'_>,
    workspace: &str,
    encryption: &Encryption,
    lock_timeout: Duration,
    error: fn(Observed) -> TofuError,
) -> Result<Option<Snapshot>> {
    let pull = module.observe(
        workspace,
        encryption,
        &["state", "pull", "-no-color"],
        lock_timeout,
    )?;
    if pull.has_no_state() {
        return Ok(None);
    }
    if !pull.process.succeeded {
        return Err(error(pull).into());
    }

    // The agent does not see a state that `tofu` decrypts itself, with the method of a migration.
    let may_be_encrypted = pull.reached_agent() || pull.has_other_method;
    let snapshot = parse(&pull, may_be_encrypted);

    // For a missing state, `state pull` succeeds, and prints either nothing or an empty state
    // without a lineage. `state list` fails for it, and so shows whether a state exists.
    let has_lineage = snapshot
        .as_ref()
        .is_some_and(|snapshot| snapshot.fields.has_lineage());
    if !has_lineage {
        let arguments = ["state", "list", "-no-color"];
        let list = module.observe(workspace, encryption, &arguments, lock_timeout)?;
        if list.has_no_state() {
            return Ok(None);
        }
        if !list.process.succeeded {
            return Err(error(list).into());
        }
    }

    let snapshot = snapshot
        .ok_or_else(|| command_failure(READ_FAILED, "`tofu state pull` printed no state"))?;
    Ok(Some(snapshot))
}

/// The fields of a local state that is not encrypted, and so never reaches the agent.
fn unencrypted_fields(module: &Module<'_>, workspace: &str) -> Option<Fields> {
    let path = module.location.site.backend.state_path(workspace)?;
    match Contents::of(file::read(&path, MAXIMUM_SIZE).ok()?).ok()? {
        Contents::Plain(_, plaintext) => Fields::of(plaintext.expose()),
        Contents::Encrypted(_) => None,
    }
}

/// Has `tofu` check the module's version constraints. That is the only evidence left if `tofu`
/// decodes a state without keyhost seeing it first.
fn check_required_version(module: &Module<'_>, workspace: &str) -> Result<()> {
    let required = required_versions(&module.location.site.working);
    // `tofu` has checked them already if it ran with the module's files.
    if required.is_empty() || module.has_module_code() {
        return Ok(());
    }

    // `tofu` may ignore a constraint in a `.tf` file, but not one in a `.tofu` file. So this run
    // shows whether all of them are met.
    let in_tofu_files: Vec<_> = required
        .iter()
        .map(|(_, constraint)| ("tofu", constraint.clone()))
        .collect();
    if load_constraints(module, workspace, &in_tofu_files).is_ok() {
        return Ok(());
    }

    let constraints: Vec<_> = required
        .iter()
        .map(|(_, constraint)| constraint.as_str())
        .collect();
    let constraints = shown_text::sanitize(&constraints.join(", "));

    // One is not met. Try again with each in its original kind of file: since OpenTofu 1.12, a
    // constraint in a `.tf` file is meant for Terraform, and is no reason to refuse.
    if load_constraints(module, workspace, &required).is_ok() {
        let warning = message!(
            "this tofu ignores the version constraint ({constraints}) in the .tf files of {}, and might drop fields of the state",
            module_name(module.location.site.source()),
            help =
                "if the constraint is meant for OpenTofu, move `required_version` to a .tofu file"
        );
        module.runner.agent().warn(&warning);
        return Ok(());
    }

    // The constraints are the cause only if `tofu` works without them.
    load_constraints(module, workspace, &[])?;
    Err(RekeyError::RequiredVersion(constraints).into())
}

/// Runs `tofu` in a temporary module that has only these `constraints`. Each is a pair of a file
/// extension (`tf` or `tofu`) and a value of `required_version`.
fn load_constraints(
    module: &Module<'_>,
    workspace: &str,
    constraints: &[(&str, String)],
) -> Result<()> {
    let module = module.with_temporary_backend()?;
    for (number, (extension, constraint)) in constraints.iter().enumerate() {
        let name = format!("required_version_{number}.{extension}.json");
        let code = json!({ "terraform": { "required_version": constraint } });
        fs::write(module.directory()?.join(name), code.to_string()).map_err(temporary_failure)?;
    }

    let pull = ["state", "pull", "-no-color"];
    // Nobody else uses the temporary backend, so there is no lock to wait for.
    let check = module.observe(workspace, &module.read_only(), &pull, Duration::ZERO)?;
    if !check.process.succeeded {
        return Err(check
            .error("tofu failed to check the module's required_version")
            .into());
    }
    Ok(())
}

/// Fails if `rewritten` lacks a field of `stored`. `may_be_encrypted` only selects the advice: an
/// unencrypted state may have come from Terraform, and users can then choose to drop its fields.
pub(super) fn refuse_loss(
    stored: &Fields,
    rewritten: &Fields,
    may_be_encrypted: bool,
) -> Result<()> {
    let names: Vec<_> = stored
        .dropped_in(rewritten)
        .into_iter()
        .take(MAXIMUM_NAMES)
        .map(shown_text::sanitize)
        .collect();
    if names.is_empty() {
        return Ok(());
    }

    Err(RekeyError::DropsFields {
        fields: names.join(", "),
        is_encrypted: may_be_encrypted,
    }
    .into())
}

fn parse(pull: &Observed, may_be_encrypted: bool) -> Option<Snapshot> {
    let output = &pull.process.stdout;
    let state = &output[find_state(output)?];
    Some(Snapshot {
        fields: Fields::of(state)?,
        plaintext: state.into(),
        metadata: pull.stored.clone(),
        has_own_key: pull
            .method
            .as_ref()
            .is_some_and(|(_, is_primary)| *is_primary),
        may_be_encrypted,
    })
}

#[cfg(test)]
mod tests;

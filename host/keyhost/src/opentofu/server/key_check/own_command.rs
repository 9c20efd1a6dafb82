//! The [key check](super) for keyhost's own commands: `rekey`, `status` and `keyhost state`.
//!
//! These commands can give a state the wrong key in four ways, each with its method of [`Doubts`]:
//!
//! - `add_inputs`: keyhost's variables differ from those of a plain `tofu apply` in the module,
//!   which could then no longer read the state.
//! - `add_rewrite`: one value reaches states that need different ones. `rekey --var env=prod` gives
//!   production's key to every workspace that it covers.
//! - `add_recovery`: a recovery identity decrypts several states, and so hides such a mistake.
//! - `add_outdated`: the Git checkout lacks a change of the team key, such as a member's removal.
//!
//! A [`Case`] weighs the doubts against the [`Proof`], which is what the existing state shows about
//! the key. Most doubts cause a warning, or a refusal under `strict`. Several are excused if the
//! state *fits* the key: it decrypts, and would keep its readers.
//!
//! An *opaque* block is a program or service that may decrypt a state whichever key the block
//! names. No state can show that its variables are right.

use std::path::Path;

use keyhost_config::target::TargetName;

use super::doubts::Doubts;
use super::proof::Proof;
use super::verdict::{Action, Case, Command};
use crate::error::Result;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::selection::{self, writer};
use crate::keys::migration::{Migration, OtherMethod};
use crate::keys::team::branch;
use crate::opentofu::agent::difference::{Comparison, Tofu};
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::runner::module::{Coverage, Module};
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::program;
use crate::opentofu::state_resolution::state_paths::StatePaths;

/// The old and the new metadata of a state file that one method has decrypted and encrypted again.
/// A file that was unencrypted, or that a fallback decrypted, has no rotation.
type Rotation<'a> = (&'a StoredMetadata, &'a StoredMetadata);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RekeyMode {
    Real,
    Preview,
}

/// Call this before `rekey` writes. There is no `proof` if the state moves to a method that does
/// not use the configured key.
pub(crate) fn check_rekey(
    module: &Module<'_>,
    providers: &KeyProviders<'_>,
    workspace: &str,
    proof: Option<Proof>,
    run: RekeyMode,
) -> Result<()> {
    let agent = module.runner.agent();
    let site = &module.location.site;
    let environment = tofu_environment(module);
    let comparison = agent.comparison(providers, &environment);
    let apply = comparison.usual_command("apply");
    let tofu = Tofu::usual(&site.working, &apply);
    let addresses = Vec::from_iter(writer(providers, &TargetName::State));

    let mut doubts = Doubts::new(providers, site.source());
    // In a real run, the inputs are compared when `tofu` requests its key.
    if run == RekeyMode::Preview {
        doubts.add_inputs(&comparison, tofu, &addresses);
    }
    // Values can select a wrong new key only if the state gets the configured one.
    if proof.is_some() {
        let variables = selecting_variables(module, providers, workspace);
        doubts.add_rewrite(&comparison, tofu, &addresses, &variables);
        doubts.add_recovery(providers, module.coverage);
    }
    doubts.add_outdated(branch::outdated(providers, &addresses, site.source()));

    // A key that the state does not get needs no proof, so it counts as confirmed.
    let proof = proof.unwrap_or(Proof::Confirms);
    // In an export, `tofu` gets the new key itself, so the state cannot excuse other inputs.
    let command = Command {
        is_export: module.runner.migration == Migration::To(OtherMethod::OpenTofu),
        ..Action::Rewrites.into()
    };
    for warning in Case::new(doubts, command).decide(|| proof.into())? {
        agent.warn_about_key(&warning);
    }
    Ok(())
}

/// For `status`: warns if the user's own commands in this module would select another key. Returns
/// a variable through which a rekey could give the state another environment's key, so that
/// `status` can qualify its advice to rekey.
pub(crate) fn review_inputs<'a>(
    module: &Module<'_>,
    providers: &KeyProviders<'a>,
    workspace: &str,
    proof: Proof,
) -> Result<Option<&'a str>> {
    let agent = module.runner.agent();
    let site = &module.location.site;
    let environment = tofu_environment(module);
    let comparison = agent.comparison(providers, &environment);
    let apply = comparison.usual_command("apply");
    let tofu = Tofu::usual(&site.working, &apply);
    let addresses = Vec::from_iter(writer(providers, &TargetName::State));

    let mut doubts = Doubts::new(providers, site.source());
    doubts.add_inputs(&comparison, tofu, &addresses);
    for warning in Case::new(doubts, Action::Reports).decide(|| proof.into())? {
        agent.warn_about_key(&warning);
    }

    // If the state lacks the configured key or readers, any selecting variable may be the reason.
    // Otherwise only one of an opaque block is in doubt, because keyhost cannot see its effect.
    let changes_key = proof != Proof::Absent && !proof.fits_key();
    let opaque = comparison.opaque_variables(tofu, &addresses);
    let is_opaque = |name: &str| opaque.iter().any(|(variable, _)| variable.name == name);
    Ok(selecting_variables(module, providers, workspace)
        .into_iter()
        .find(|name| changes_key || is_opaque(name)))
}

fn tofu_environment(module: &Module<'_>) -> Environment {
    let launch = &module.launch;
    let tofu = [(program::VARIABLE.into(), launch.program.clone())];
    tofu.into_iter().chain(launch.environment.iter()).collect()
}

/// The non-secret variables that select the key, except those from the `var_files` that were
/// declared for this state's backend and workspace.
fn selecting_variables<'a>(
    module: &Module<'_>,
    providers: &KeyProviders<'a>,
    workspace: &str,
) -> Vec<&'a str> {
    let listed = &module.location.workspaces;
    let has_own_var_files = listed.is_empty() || listed.iter().any(|name| name == workspace);

    let address = writer(providers, &TargetName::State);
    let mut variables = selection::plain_variables(providers, address.as_slice());
    if has_own_var_files {
        variables.retain(|name| !providers.config.is_set_by_location(name));
    }
    variables
}

impl KeyProviders<'_> {
    /// Like [`Self::check_inputs_in`], with the file's old and new metadata if it has a `rotation`.
    #[doc(hidden)]
    pub fn check_rotation_in(&self, module: &Path, rotation: Option<Rotation<'_>>) -> Result<()> {
        let variables: Vec<_> = selection::command_variables(self).collect();
        let doubts = self.file_doubts(&Environment::current(), module, &variables, false);
        self.check_file(doubts, rotation)
    }

    /// Checks one of the files that `keyhost state` rewrites. If the user has named the
    /// configuration (`is_named`), as with `--config`, `add_inputs` does not apply.
    #[doc(hidden)]
    pub fn check_state_file(
        &self,
        states: &StatePaths,
        file: &Path,
        is_named: bool,
        rotation: Option<Rotation<'_>>,
    ) -> Result<()> {
        // A file that is no module's state has no `tofu` to compare with.
        let Some(module) = states.module_of(file) else {
            return Ok(());
        };

        let variables: Vec<_> = selection::command_variables(self)
            .filter(|name| !states.declares_value(file, self.config, name))
            .collect();
        let mut doubts = self.file_doubts(&Environment::current(), module, &variables, is_named);

        // Any other file of the command may be the state of another backend or workspace.
        let coverage = Coverage {
            has_other_locations: states.has_several_files,
            has_other_workspaces: states.has_several_files,
        };
        doubts.add_recovery(self, coverage);
        self.check_file(doubts, rotation)
    }

    fn file_doubts(
        &self,
        environment: &Environment,
        module: &Path,
        selecting_variables: &[&str],
        is_named: bool,
    ) -> Doubts {
        let comparison = Comparison::within(self, environment);
        let apply = comparison.usual_command("apply");
        let tofu = Tofu::usual(module, &apply);
        let addresses = Vec::from_iter(writer(self, &TargetName::State));

        let mut doubts = Doubts::new(self, module);
        if !is_named {
            doubts.add_inputs(&comparison, tofu, &addresses);
        }
        doubts.add_rewrite(&comparison, tofu, &addresses, selecting_variables);
        // The key file itself is compared when the file is encrypted.
        doubts.add_outdated(branch::nearer_file(self, module));
        doubts
    }

    fn check_file(&self, doubts: Doubts, rotation: Option<Rotation<'_>>) -> Result<()> {
        let prove = || match rotation {
            Some((old, new)) => {
                // `tofu` wraps an external provider's metadata in an entry of its own.
                let (old, _) = unwrap(old.clone());
                let (new, _) = unwrap(new.clone());
                Proof::for_write(self, &access_changes(&old, &new)).into()
            }
            // The file exists, so it is not `Absent`, but this key did not decrypt it.
            None => Proof::Unreadable.into(),
        };

        for warning in Case::new(doubts, Action::Rewrites).decide(prove)? {
            self.user.warn_once(&warning);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;

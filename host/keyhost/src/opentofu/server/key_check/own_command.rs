//! The key decision for keyhost's own commands: `rekey`, `status` and `keyhost state`. They compare
//! keyhost's inputs with those of a plain `tofu apply`, and already know what the state shows.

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

/// The metadata of a state's old envelope and of its new one, if one method has both keys.
type Rotation<'a> = Option<(&'a StoredMetadata, &'a StoredMetadata)>;

/// Whether a rekey writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Run {
    Real,
    Preview,
}

/// Call this before `rekey` writes. There is no `proof` if the state moves to a method that does not
/// use the configured key.
pub(crate) fn check_rekey(
    module: &Module<'_>,
    providers: &KeyProviders<'_>,
    workspace: &str,
    proof: Option<Proof>,
    run: Run,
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
    if run == Run::Preview {
        doubts.add_inputs(&comparison, tofu, &addresses);
    }
    if proof.is_some() {
        let variables = selecting_variables(module, providers, workspace);
        doubts.add_rewrite(&comparison, tofu, &addresses, &variables);
        doubts.add_recovery(providers, module.coverage);
    }
    doubts.add_branch(providers, &addresses);

    let proof = proof.unwrap_or(Proof::Confirms);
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
/// a variable through which a rekey could give the state another environment's key.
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

    let changes_key = proof != Proof::Absent && !proof.fits_key();
    let opaque = comparison.opaque_variables(tofu, &addresses);
    Ok(selecting_variables(module, providers, workspace)
        .into_iter()
        .find(|name| changes_key || opaque.iter().any(|(variable, _)| variable.name == *name)))
}

/// The environment of the `tofu` that keyhost runs for a module, with the name of that program.
fn tofu_environment(module: &Module<'_>) -> Environment {
    let launch = &module.launch;
    let tofu = [(program::VARIABLE.into(), launch.program.clone())];
    tofu.into_iter().chain(launch.environment.iter()).collect()
}

/// The variables that give a state the key of this command, rather than one of its own.
fn selecting_variables<'a>(
    module: &Module<'_>,
    providers: &KeyProviders<'a>,
    workspace: &str,
) -> Vec<&'a str> {
    let listed = &module.location.workspaces;
    if listed.is_empty() || listed.iter().any(|name| name == workspace) {
        return selection::command_variables(providers).collect();
    }

    // The `var_files` were declared for other workspaces.
    let address = writer(providers, &TargetName::State);
    selection::plain_variables(providers, address.as_slice())
}

impl KeyProviders<'_> {
    /// Checks that these providers may encrypt a state file of `module`.
    ///
    /// # Errors
    /// If `tofu` would select another key there.
    #[doc(hidden)]
    pub fn check_inputs_in(&self, module: &Path) -> Result<()> {
        self.check_rotation_in(module, None)
    }

    /// Like [`Self::check_inputs_in`]. If the method that encrypts has decrypted the file,
    /// `metadata` is that of the old envelope and of the new one.
    #[doc(hidden)]
    pub fn check_rotation_in(&self, module: &Path, metadata: Rotation<'_>) -> Result<()> {
        let variables: Vec<_> = selection::command_variables(self).collect();
        let doubts = self.file_doubts(&Environment::current(), module, &variables, false);
        self.check_file(doubts, metadata)
    }

    /// Like [`Self::check_rotation_in`], for a file that may be one of `states`. If the user has
    /// named the configuration, only the variables of opaque blocks are compared with `tofu`'s.
    #[doc(hidden)]
    pub fn check_state_file(
        &self,
        states: &StatePaths,
        file: &Path,
        is_named: bool,
        metadata: Rotation<'_>,
    ) -> Result<()> {
        let Some(module) = states.module_of(file) else {
            return Ok(());
        };

        let variables: Vec<_> = selection::command_variables(self)
            .filter(|name| !states.declares_value(file, self.config, name))
            .collect();
        let mut doubts = self.file_doubts(&Environment::current(), module, &variables, is_named);
        let coverage = Coverage {
            has_other_locations: states.has_several_files,
            has_other_workspaces: states.has_several_files,
        };
        doubts.add_recovery(self, coverage);
        self.check_file(doubts, metadata)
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
        for address in &addresses {
            doubts.add_outdated(branch::nearer_file(self, address, module));
        }
        doubts
    }

    fn check_file(&self, doubts: Doubts, metadata: Rotation<'_>) -> Result<()> {
        let prove = || match metadata {
            Some((old, new)) => {
                let (old, _) = unwrap(old.clone());
                let (new, _) = unwrap(new.clone());
                Proof::for_write(self, &access_changes(&old, &new)).into()
            }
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

//! The `tofu apply` that the user would run in a module.
//!
//! keyhost's own commands have no `tofu` of the user's to compare their variables with. But if they
//! gave a state a key that this command does not select, the user's next apply could not read it.

use std::path::Path;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;

use crate::agent::difference::{Comparison, Tofu};
use crate::runner::module::Module;
use crate::state_resolution::command_line::CommandLine;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::program;

pub(super) struct UsualApply<'a> {
    /// Compares keyhost's inputs with those of this command.
    pub(super) comparison: Comparison<'a>,
    /// The provider that encrypts the module's state, if there is one.
    pub(super) addresses: Vec<Address>,
    directory: &'a Path,
    command: CommandLine,
}

impl<'a> UsualApply<'a> {
    pub(super) fn new(comparison: Comparison<'a>, directory: &'a Path) -> Self {
        Self {
            addresses: Vec::from_iter(comparison.providers.writer_of(&TargetName::State)),
            command: comparison.usual_command("apply"),
            comparison,
            directory,
        }
    }

    pub(super) fn tofu(&self) -> Tofu<'_> {
        Tofu::usual(self.directory, &self.command)
    }

    /// The non-secret variables that select the key of a workspace's state, except those from the
    /// `var_files` that were declared for that state.
    pub(super) fn selecting_variables(&self, module: &Module<'_>, workspace: &str) -> Vec<&'a str> {
        let providers = self.comparison.providers;
        let listed = &module.location.workspaces;
        let has_own_var_files = listed.is_empty() || listed.iter().any(|name| name == workspace);

        let mut variables = providers.plain_variables(&self.addresses);
        if has_own_var_files {
            variables.retain(|name| !providers.config().is_set_by_location(name));
        }
        variables
    }
}

/// The environment of `tofu` in a module. It names the program, which the comparison may run.
pub(super) fn environment_in(module: &Module<'_>) -> Environment {
    let launch = &module.launch;
    let tofu = [(program::VARIABLE.into(), launch.program.clone())];
    tofu.into_iter().chain(launch.environment.iter()).collect()
}

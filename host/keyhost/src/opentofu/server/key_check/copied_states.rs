//! Keeps `tofu init` from giving one workspace's readers to another.
//!
//! If a variable selects the key, the user may give each workspace its own value. But a `tofu init`
//! that moves states to another backend encrypts them all with the key of its one value. keyhost
//! cannot tell that from an intended change, so it refuses any change of readers in such a move.
//!
//! `tofu` decrypts each state before it copies it, and keeps the originals if it fails. So the check
//! runs on each request that has a state's *stored* metadata.

use std::time::Duration;

use keyhost_config::workspace;
use keyhost_secrets::message::message;

use super::proof::with_module;
use crate::error::{Result, UnitError};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::selection::command_variable;
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::agent::{Agent, Options};
use crate::opentofu::runner::module::Module;
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::resolver::Unit;

/// Refuses the command if it copies several states, and the `new` key has other readers than the
/// `stored` one.
pub(crate) fn check_copied_state(
    agent: &Agent,
    unit: &Unit,
    caller: &Caller,
    stored: &StoredMetadata,
    new: impl FnOnce() -> Result<StoredMetadata>,
) -> Result<()> {
    if stored.is_empty() || !unit.site.may_copy_other_workspaces(caller) {
        return Ok(());
    }
    let session = agent.session(&unit.loaded);
    let Some(name) = command_variable(session.providers()) else {
        return Ok(());
    };

    let changes = access_changes(stored, &new()?);
    if changes.is_empty() || is_only_remote_workspace(agent, unit, caller) {
        return Ok(());
    }

    let message = message!(
        "`tofu init` would change who can read a state that it copies",
        causes = changes,
        cause = format!("var.{name} selects the key, and all workspaces would get the same key"),
        help = "if the change is meant for all workspaces, undo it until the states have moved",
        help = "if the workspaces have different keys, save each state with `tofu state pull`, move any local state files away, initialize the new backend without migrating, and restore each state with `tofu state push` and its own variables"
    );
    Err(UnitError::DifferentInputs(message).into())
}

/// Whether the states come from a remote backend in which no workspace but the selected one has a
/// state. False if its list of workspaces is unavailable or may be incomplete.
fn is_only_remote_workspace(agent: &Agent, unit: &Unit, caller: &Caller) -> bool {
    let source = unit.site.migration_source(&caller.command);
    let Some(source) = source.filter(|backend| !backend.is_local()) else {
        return false;
    };
    let Some(environment) = &caller.environment else {
        return false;
    };

    let is_only = |module: &Module<'_>| {
        let (mut others, gap) = module.list_workspaces()?;
        if gap.is_some() {
            return Ok(false);
        }

        others.retain(|name| name != caller.workspace());
        // A backend lists the default workspace even if that has no state.
        if others == [workspace::DEFAULT] {
            return lacks_default_state(module);
        }
        Ok(others.is_empty())
    };
    with_module(agent, unit, &source, environment, is_only).unwrap_or(false)
}

/// This does not wait for a lock, because the calling `tofu` may hold it.
fn lacks_default_state(module: &Module<'_>) -> Result<bool> {
    let lock_timeout = Duration::ZERO;
    let read = module.observe(
        workspace::DEFAULT,
        &module.read_only(),
        &["state", "list", "-no-color"],
        lock_timeout,
    )?;
    Ok(read.has_no_state())
}

impl KeyProviders<'_> {
    /// Applies the agent's check of copied states to the `tofu` that started this process.
    /// `options` describe this configuration.
    ///
    /// # Errors
    /// If it copies several states, and would change the readers of the one with `stored` metadata.
    #[doc(hidden)]
    pub fn check_copy_for_tofu(
        &self,
        stored: &StoredMetadata,
        new: &StoredMetadata,
        options: impl FnOnce() -> Result<Options>,
    ) -> Result<()> {
        let environment = Environment::current();
        let caller = Caller::started_by_tofu(&environment);
        // Most commands need no agent to find their backends.
        let is_init = caller.command.words().first() == Some(&"init");
        if !is_init || command_variable(self).is_none() || access_changes(stored, new).is_empty() {
            return Ok(());
        }

        let caller = caller.with_environment(&environment);
        let agent = Agent::new(options()?.context(self.config.context().clone()))?;
        let unit = agent.resolve(&caller)?;
        check_copied_state(&agent, &unit, &caller, stored, || Ok(new.clone()))
    }
}

//! Prepares keys before `tofu` starts.
//!
//! `tofu` prints over prompts, and kills a key provider after 60 seconds. So the agent gets each key that
//! it can foresee beforehand, and `tofu`'s requests then find them in the session's cache.

use std::path::Path;

use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::threads::side_by_side;

use super::invocation::Invocation;
use super::{Agent, Session, prefetch, selection_log};
use crate::state_resolution::command_line::CommandLine;
use crate::state_resolution::resolver::Unit;

impl Agent {
    /// Prepares the keys that `tofu` will request for the module in `directory`. Call this before
    /// starting `tofu`, which prints over prompts and kills a key provider after 60 seconds.
    ///
    /// # Errors
    /// If there is no key for new data, or this user could not decrypt that data.
    pub fn unlock(&self, directory: &Path) -> Result<()> {
        self.unlock_unit(&self.resolve(&self.caller(directory))?)
    }

    /// Like [`Agent::unlock`]. Call it only for the unit that the user's command names, because
    /// [`Self::check_given_secrets`] then assumes that supplied secrets are meant for that unit.
    pub(crate) fn unlock_unit(&self, unit: &Unit) -> Result<()> {
        let session = self.session(&unit.loaded);
        *self.named_config.lock() = Some(session.identity().to_owned());

        // Both closures fill the session's cache. An *own* provider is one that this configuration
        // names, unlike a migration's or one of a related configuration.
        let providers = session.providers();
        let prepare_new_keys = || {
            for name in [TargetName::State, TargetName::Plan] {
                if let Some(address) = providers.usual_decision(&name)?.writer().own_provider() {
                    self.check_given_secrets(&session, address)?;
                    session.prepare_key(address)?;
                }
            }
            Ok(())
        };
        // Only a local state can be read before `tofu` runs. A failure to get its key is saved, and
        // reported when `tofu` reads the state.
        let prepare_local_key = || {
            let stored = unit.local_metadata()?;
            let decision = providers.usual_decision(&TargetName::State).ok()?;
            decision.own_providers().find_map(|address| {
                self.stored_key_or_defer(&session, &TargetName::State, address, &stored)
            })
        };

        let (local_key, result) = side_by_side(prepare_local_key, prepare_new_keys);
        if result.is_ok() {
            unlock_identities(&session, local_key.is_some());
        } else {
            // `tofu` may not start now, and its first request would have logged this.
            let address = providers.writer_of(&TargetName::State);
            selection_log::log_selection(self, unit, providers, address.as_slice());
        }
        result
    }

    /// Suggests `TF_WORKSPACE` after the unit's key has turned out to be unavailable.
    ///
    /// A new checkout starts in the default workspace, whose key the user may not have. `tofu`
    /// requests that key even for the commands that lead to another workspace.
    pub(crate) fn suggest_workspace(&self, unit: &Unit, command: &CommandLine) {
        let may_precede_switch = match command.words()[..] {
            ["workspace", _, name] => unit.workspace != name,
            ["init" | "workspace", ..] => true,
            _ => false,
        };
        if may_precede_switch && unit.loaded.config.depends_on_workspace() {
            let message = message!(
                "tofu needs the key of the current workspace, \"{}\"",
                sanitize(&unit.workspace),
                help = "to work in another one, set TF_WORKSPACE instead of running `tofu workspace select`"
            );
            self.warn(&message);
        }
    }

    /// Starts deriving the probable key of the command's state, if it is in a remote backend. Call
    /// this just before [`Agent::unlock`], so that this key and the new one are derived in
    /// parallel.
    pub fn prefetch(&self, invocation: &Invocation) {
        prefetch::start(self, invocation);
    }

    /// Caches the public metadata of the command's state, if its backend is remote, for the next
    /// [`Agent::prefetch`]. Call this after the command has succeeded.
    pub fn remember_metadata(&self, invocation: &Invocation) {
        prefetch::remember(self, invocation);
    }
}

/// Unlocks the age identities and team keys for `terraform_remote_state` data and, unless
/// `has_state_key`, for the module's own state. That data is not available yet, so this generates a
/// new key instead, whose round-trip check causes the same prompts.
fn unlock_identities(session: &Session, has_state_key: bool) {
    let config = session.config();
    let names = config.targets().filter(|name| match name {
        TargetName::State => !has_state_key,
        other => matches!(other, TargetName::Remote(_)),
    });

    for decision in names.filter_map(|name| session.providers().usual_decision(&name).ok()) {
        for address in decision.own_providers() {
            if address.kind() == "age" || session.providers().teams().is_team(address) {
                // Ignore a failure, because the method may never be needed. If it is needed, `tofu`
                // reports the error.
                let _ = session.providers().new_metadata(address);
            }
        }
    }
}

//! Prepares keys before `tofu` starts, so that any prompts appear first.

use std::path::Path;

use keyhost_config::target::TargetName;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::threads::side_by_side;

use super::provide::local_metadata;
use super::session::Session;
use super::sessions::Agent;
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::resolver::Unit;

impl Agent {
    /// Prepares the keys that `tofu` will request for the module in `directory`. Call this before
    /// starting `tofu`, which prints over prompts and kills a key provider after 60 seconds.
    ///
    /// # Errors
    /// If there is no key for new data, or this user could not decrypt that data.
    pub fn unlock(&self, directory: &Path) -> Result<()> {
        self.unlock_unit(&self.resolve(&self.caller(directory))?)
    }

    pub(crate) fn unlock_unit(&self, unit: &Unit) -> Result<()> {
        let session = self.session(&unit.loaded);
        *lock(&self.named) = Some(session.identity().to_owned());
        let providers = session.providers();
        let new_keys = || {
            for name in [TargetName::State, TargetName::Plan] {
                if let Some(address) = providers.decide(&name)?.writer().own_provider() {
                    self.encryption_key(&session, address)?;
                }
            }
            Ok(())
        };
        // A failure to get the state's key is ignored here, and reported when `tofu` reads the
        // state.
        let stored_key = || {
            let stored = local_metadata(unit)?;
            let decision = providers.decide(&TargetName::State).ok()?;
            let mut addresses = decision.own_providers();
            addresses.find_map(|address| {
                self.stored_key_or_defer(&session, &TargetName::State, address, &stored)
            })
        };
        let (local_key, result) = side_by_side(stored_key, new_keys);
        if result.is_ok() {
            unlock_identities(&session, local_key.is_some());
        }
        result
    }

    /// Call this if the unit's key is unavailable. A new checkout starts in the default workspace,
    /// and the commands that leave it request its key.
    pub(crate) fn suggest_workspace(&self, unit: &Unit, command: &CommandLine) {
        let is_on_the_way = match command.words()[..] {
            ["workspace", _, name] => unit.workspace != name,
            ["init" | "workspace", ..] => true,
            _ => false,
        };
        if is_on_the_way && unit.loaded.config.depends_on_workspace() {
            let message = message!(
                "tofu needs the key of the current workspace, \"{}\"",
                sanitize(&unit.workspace),
                help = "to work in another one, set TF_WORKSPACE instead of running `tofu workspace select`"
            );
            self.warn_once(&message.to_string());
        }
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
    for decision in names.filter_map(|name| session.providers().decide(&name).ok()) {
        for address in decision.own_providers().filter(|address| {
            address.kind() == "age" || session.providers().blocks.is_team(address)
        }) {
            // Ignore a failure, because the method may never be needed. If it is needed, `tofu`
            // reports the error.
            let _ = session.providers().session_key(address);
        }
    }
}

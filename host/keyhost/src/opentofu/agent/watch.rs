//! Lets `rekey` examine the fields of a state as it passes through the agent, before `tofu` has
//! decoded it.

use std::path::Path;

use keyhost_secrets::secret::Secret;

use super::sessions::Agent;
use crate::error::{Result, failure};
use crate::keys::key_provider::cache::lock;
use crate::keys::state::fields::Fields;
use crate::opentofu::unit::caller::Caller;

/// The error for a state that [`Watch::Allow`] does not allow.
const NEW_FIELDS: &str = "the state has gained fields since keyhost checked it";

/// What the agent does with a state that it has decrypted.
pub(crate) enum Watch {
    /// It records the fields here.
    Record(Option<Fields>),
    /// It withholds a state with other fields than these.
    Allow(Fields),
}

impl Agent {
    /// Applies `watch` to the state of one directory and workspace while `run` runs. Also returns
    /// the fields that were recorded.
    pub(crate) fn watching<T>(
        &self,
        directory: &Path,
        workspace: &str,
        watch: Watch,
        run: impl FnOnce() -> T,
    ) -> (T, Option<Fields>) {
        let key = (directory.to_owned(), workspace.to_owned());
        lock(&self.watches).insert(key.clone(), watch);
        let result = run();
        match lock(&self.watches).remove(&key) {
            Some(Watch::Record(fields)) => (result, fields),
            _ => (result, None),
        }
    }

    pub(super) fn apply_watch(&self, caller: &Caller, state: &Secret) -> Result<()> {
        let key = (caller.directory().to_owned(), caller.workspace().to_owned());
        if !lock(&self.watches).contains_key(&key) {
            return Ok(());
        }
        // `tofu` reports a state that is not JSON.
        let Some(fields) = Fields::of(state.expose()) else {
            return Ok(());
        };
        let is_withheld = match lock(&self.watches).get_mut(&key) {
            Some(Watch::Record(recorded)) => {
                *recorded = Some(fields);
                false
            }
            Some(Watch::Allow(kept)) => !fields.are_among(kept),
            None => false,
        };
        if is_withheld {
            self.record(caller, |activity| activity.refusals.new_fields = true);
            return Err(failure(NEW_FIELDS));
        }
        Ok(())
    }
}

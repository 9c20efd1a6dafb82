//! What the agent refused a `tofu` that keyhost runs. `tofu` quotes these errors, but it also quotes
//! the state, so its output is no evidence.

use std::mem;
use std::path::Path;

use keyhost_secrets::message::Message;

use super::expected::Overridden;
use super::sessions::Agent;
use crate::keys::key_provider::cache::lock;

#[derive(Clone, Default)]
pub(crate) struct Refusals {
    /// `tofu` tried to write with read-only access.
    pub(crate) write: bool,
    /// The state had other fields than [`Watch::Allow`](super::watch::Watch::Allow) allows.
    pub(crate) new_fields: bool,
    /// The first error that `tofu` got while it rewrote the state.
    pub(crate) rekey: Option<Message>,
    pub(crate) overridden: Option<Overridden>,
}

impl Agent {
    /// Returns and forgets the refusals for one directory and workspace.
    pub(crate) fn take_refusals(&self, directory: &Path, workspace: &str) -> Refusals {
        let (mut all, key) = (
            lock(&self.activity),
            (directory.to_owned(), workspace.to_owned()),
        );
        let activity = all.get_mut(&key);
        activity
            .map(|it| mem::take(&mut it.refusals))
            .unwrap_or_default()
    }
}

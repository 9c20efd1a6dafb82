//! The user interface, with a record of past confirmations and warnings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use keyhost_config::KeySecret;
use keyhost_config::source::ConfigError;
use keyhost_native::Prompter;

use super::cache::lock;
use crate::keys::callbacks::{Callbacks, Unattended, prompter};

/// The user's callbacks, and the state that keeps confirmations and warnings from repeating.
pub(crate) struct User {
    pub(crate) callbacks: Arc<dyn Callbacks>,
    /// For each variable, the result of confirming its secret against its `file` or `command`.
    confirmations: Mutex<BTreeMap<String, Result<(), ConfigError>>>,
    /// Identifies the warnings that were already shown.
    warned: Mutex<BTreeSet<String>>,
}

impl Default for User {
    fn default() -> Self {
        Self {
            callbacks: Arc::new(Unattended),
            confirmations: Mutex::default(),
            warned: Mutex::default(),
        }
    }
}

impl User {
    pub(crate) fn prompter(&self) -> Arc<dyn Prompter> {
        prompter(Arc::clone(&self.callbacks))
    }

    /// Runs `confirm` once per variable and caches the result, so that a mismatch stays an error.
    /// The lock is held while `confirm` runs, so that prompts do not overlap.
    pub(super) fn confirm_once(
        &self,
        secret: &KeySecret,
        confirm: impl FnOnce() -> Result<(), ConfigError>,
    ) -> Result<(), ConfigError> {
        let mut results = lock(&self.confirmations);
        let result = results.entry(secret.variable.clone());
        result.or_insert_with(confirm).clone()
    }

    /// Records a warning, and returns whether it has yet to be shown.
    pub(super) fn is_new_warning(&self, id: String) -> bool {
        lock(&self.warned).insert(id)
    }
}

//! Passes the prompts of age plugins to the application's [`Prompter`].

use std::sync::Arc;

use age::Callbacks;
use age::secrecy::SecretString;

use crate::prompter::{Prompter, Reply};

/// Asks `prompter` first, and falls back to `default` if the reply is [`Reply::Default`].
#[derive(Clone)]
pub(super) struct PluginCallbacks<C> {
    prompter: Arc<dyn Prompter>,
    default: C,
}

impl<C> PluginCallbacks<C> {
    pub(super) fn new(prompter: &Arc<dyn Prompter>, default: C) -> Self {
        let prompter = Arc::clone(prompter);
        Self { prompter, default }
    }
}

impl<C: Callbacks> Callbacks for PluginCallbacks<C> {
    fn display_message(&self, message: &str) {
        if self.prompter.display_message(message) == Reply::Default {
            self.default.display_message(message);
        }
    }

    fn confirm(&self, message: &str, yes: &str, no: Option<&str>) -> Option<bool> {
        match self.prompter.confirm(message, yes, no) {
            Reply::Answer(is_confirmed) => Some(is_confirmed),
            Reply::Refuse => None,
            Reply::Default => self.default.confirm(message, yes, no),
        }
    }

    fn request_public_string(&self, description: &str) -> Option<String> {
        match self.prompter.request_public_string(description) {
            Reply::Answer(text) => Some(text),
            Reply::Refuse => None,
            Reply::Default => self.default.request_public_string(description),
        }
    }

    fn request_passphrase(&self, description: &str) -> Option<SecretString> {
        match self.prompter.request_passphrase(description) {
            Reply::Answer(secret) => str::from_utf8(secret.expose()).ok().map(Into::into),
            Reply::Refuse => None,
            Reply::Default => self.default.request_passphrase(description),
        }
    }
}

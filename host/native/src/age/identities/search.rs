//! Tries private keys, and collects why they cannot decrypt.

use std::env;
use std::sync::Arc;

use age::DecryptError;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::terminal;

use super::key_file::{KeyFile, PrivateKey};
use super::unusable::Unusable;
use super::{Attempt, EXEC_VARIABLE, FILE_VARIABLE, VARIABLE, ssh_directory};
use crate::age::wrapped_key::damaged;
use crate::prompter::Prompter;
use crate::provider::{Error, Result};

/// One search for a matching key. It tries nothing more once the user has cancelled a prompt.
pub(super) struct Search<'p, F> {
    attempt: F,
    prompter: &'p Arc<dyn Prompter>,
    /// The names of the key sources in which a key matched none of the recipients.
    unmatched: Vec<String>,
    problems: Vec<Message>,
    is_cancelled: bool,
}

impl<'p, T, F: Fn(&PrivateKey) -> Attempt<T>> Search<'p, F> {
    pub(super) fn new(attempt: F, prompter: &'p Arc<dyn Prompter>) -> Self {
        Self {
            attempt,
            prompter,
            unmatched: Vec::new(),
            problems: Vec::new(),
            is_cancelled: false,
        }
    }

    /// Reads the source called `name` into `loaded`. For an encrypted file, this prompts for the
    /// passphrase.
    pub(super) fn load(
        &mut self,
        name: &str,
        read: impl FnOnce() -> std::result::Result<Secret, Message>,
        loaded: &mut Option<KeyFile>,
    ) {
        if self.is_cancelled {
            return;
        }
        let bytes = read().map_err(Unusable::Other);
        match bytes.and_then(|bytes| KeyFile::unlock(bytes.expose(), name, self.prompter)) {
            Ok(file) => *loaded = Some(file),
            Err(reason) => self.report(name, reason),
        }
    }

    /// Tries each key. Returns a result if one matches, or if the wrapped key is damaged.
    pub(super) fn try_keys<'a>(
        &mut self,
        name: &str,
        keys: impl Iterator<Item = &'a PrivateKey>,
    ) -> Option<Result<T>> {
        for key in keys {
            if self.is_cancelled {
                break;
            }
            match (self.attempt)(key) {
                Ok(found) => return Some(found),
                Err(DecryptError::NoMatchingKeys) => {
                    if !self.unmatched.iter().any(|other| other == name) {
                        self.unmatched.push(name.to_owned());
                    }
                }
                Err(
                    error @ (DecryptError::InvalidHeader
                    | DecryptError::InvalidMac
                    | DecryptError::DecryptionFailed),
                ) => return Some(Err(damaged(error))),
                Err(error) => self.report(name, error.into()),
            }
        }
        None
    }

    pub(super) fn report(&mut self, name: &str, reason: Unusable) {
        self.is_cancelled |= reason == Unusable::Cancelled;
        self.problems
            .push(message!("cannot use {name}: ", then = reason));
        let needs_terminal = matches!(reason, Unusable::NeedsPrompt | Unusable::PinentryFailed(_));
        if needs_terminal && terminal::is_released() {
            self.problems.push(terminal::unavailable());
        }
    }

    /// Adds what the public keys in `~/.ssh` and in ssh-agent say about a search that found nothing.
    pub(super) fn explain_ssh_keys(&mut self, tags: &[String]) {
        // A problem means that a key was found, which explains more.
        if !self.problems.is_empty() {
            return;
        }
        if let Some(problem) = ssh_directory::missing_private_key(tags) {
            // The user is a recipient, so the advice on becoming one would mislead.
            self.unmatched.clear();
            self.problems.push(problem);
        } else if self.unmatched.is_empty() {
            self.problems.extend(ssh_directory::unsupported_key());
        }
    }

    /// The error for a search that found no key. `advice` applies if the user has keys, but none is
    /// a recipient. `is_default` says that the user named no key.
    pub(super) fn into_error(mut self, advice: Option<&str>, is_default: bool) -> Error {
        if !self.unmatched.is_empty() && !self.is_cancelled {
            let names = self.unmatched.join(", ");
            self.problems.insert(
                0,
                message!("none of your keys ({names}) is a recipient").or_help(advice),
            );
        }
        let mut problems = self.problems.into_iter();
        let removed = (is_default && env::var_os(EXEC_VARIABLE).is_some()).then(|| {
format!("`keyhost exec` hides {VARIABLE} from its command; pass it --keep-env, or set {FILE_VARIABLE}")
});
        let first = match (problems.next(), removed) {
            (Some(problem), removed) => removed.into_iter().fold(problem, Message::help),
            (None, removed) => message!("found no private key in ~/.ssh")
                .help(removed.unwrap_or_else(|| {
                    format!("set {VARIABLE}, {FILE_VARIABLE} or identity_file")
                })),
        };
        Error::AccessDenied(first.causes(problems).to_string())
    }
}

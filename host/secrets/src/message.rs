//! Errors and warnings as data: a summary, causes and advice. Only this module knows their layout.
//!
//! Untrusted text must go through [`shown_text::sanitize`](crate::shown_text::sanitize) before it
//! becomes part of a message, so that it cannot add lines.

mod explain;
mod layout;
mod macros;

#[cfg(test)]
mod tests;

use std::fmt::Display;
use std::mem;

use serde::{Deserialize, Serialize};

pub use explain::Explain;
pub use layout::help_line;

pub use crate::__message as message;
#[allow(deprecated)]
pub use crate::compat::message::{arrange, one_line, sanitized_line, with_help, without_help};

/// What failed, why, and what the user can do about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    summary: String,
    causes: Vec<String>,
    advice: Vec<String>,
}

impl std::error::Error for Message {}

impl Message {
    /// Adds a cause, with its own causes and its advice.
    #[must_use]
    pub fn cause(mut self, cause: &(impl Explain + ?Sized)) -> Self {
        self.causes.push(String::new());
        self.then(cause)
    }

    /// Adds each of several causes.
    #[must_use]
    pub fn causes(self, causes: impl IntoIterator<Item = impl Explain>) -> Self {
        (causes.into_iter()).fold(self, |message, cause| message.cause(&cause))
    }

    /// Like [`Message::cause`], but `rest` continues the last line instead of starting a new one.
    #[must_use]
    pub fn then(mut self, rest: &(impl Explain + ?Sized)) -> Self {
        let rest = rest.explain();
        *self.last_line() += &rest.summary;
        self.causes.extend(rest.causes);
        rest.advice.into_iter().fold(self, Self::help)
    }

    /// Adds advice, unless the message already has the same.
    #[must_use]
    pub fn help(mut self, advice: impl Display) -> Self {
        let advice = advice.to_string();
        if !self.advice.contains(&advice) {
            self.advice.push(advice);
        }
        self
    }

    /// Adds general advice, unless the message has any of its own.
    #[must_use]
    pub fn or_help(self, advice: Option<&str>) -> Self {
        match advice {
            Some(advice) if self.advice.is_empty() => self.help(advice),
            _ => self,
        }
    }

    /// Drops the advice, for a caller that knows better.
    #[must_use]
    pub fn without_help(mut self) -> Self {
        self.advice.clear();
        self
    }

    /// Removes `subject` from the start of the summary, for a caller that names the subject itself.
    #[must_use]
    pub fn without_subject(mut self, subject: &str) -> Self {
        let summary = mem::take(&mut self.summary);
        let rest = summary.strip_prefix(&format!("{subject}: "));
        self.summary = rest.unwrap_or(&summary).to_owned();
        self
    }

    /// What failed.
    pub fn summary(&self) -> &str {
        &self.summary
    }

    /// What the user can do about it.
    pub fn advice(&self) -> &[String] {
        &self.advice
    }

    fn last_line(&mut self) -> &mut String {
        self.causes.last_mut().unwrap_or(&mut self.summary)
    }
}

/// Quotes a word of a suggested shell command, if necessary.
///
/// `shell_words::quote` would leave `{a,b}` and `!` for an interactive shell to expand, and would
/// quote every `NAME=VALUE`.
pub fn shell_word(word: &str) -> String {
    let is_plain =
        |character: char| character.is_alphanumeric() || "/._-+=:,@%".contains(character);
    match word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

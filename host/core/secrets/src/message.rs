//! Errors and warnings as data: a summary, causes and advice. Only this module knows their layout.
//!
//! Untrusted text must go through [`shown_text::sanitize`] before it
//! becomes part of a message, so that it cannot add lines.

mod rule;
mod suggestion;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::{io, mem};

use serde::{Deserialize, Serialize};

use crate::shown_text;

pub use crate::{advice, command, explained as message};
pub use rule::Rule;
pub use suggestion::{Advice, Argument, Command};

const INDENT: &str = "  ";
const HELP: &str = "help: ";

/// What failed, why, and what the user can do about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Message(Box<Parts>);

/// Boxed, because most errors hold a message, and each `Result` is as large as its error.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Parts {
    summary: String,
    causes: Vec<String>,
    advice: Vec<Advice>,
    needs: BTreeSet<Need>,
    rule: Option<Rule>,
    /// How many bytes at the end of the summary are its place, from `at`.
    #[serde(skip)]
    place_length: usize,
}

/// Something that a failed operation lacked. A [`Message`] keeps the needs of its causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Need {
    /// A login is missing, has expired or was rejected.
    Login,
    /// A service has forbidden the request to this user.
    Permission,
    /// A prompt on the terminal might have prevented the failure.
    Terminal,
    /// A service responded that it is sealed, overloaded or broken, so a later attempt may work.
    Service,
}

impl std::error::Error for Message {}

impl Message {
    /// A message without advice. If `text` has indented lines, as a quoted diagnostic does, they
    /// become its causes.
    pub fn new(text: impl Display) -> Self {
        let text = text.to_string();
        let mut lines = text.lines();
        let mut message = Self::default();
        message.0.summary = lines.next().unwrap_or_default().to_owned();

        for line in lines {
            match line.strip_prefix(INDENT) {
                Some(cause) => message.0.causes.push(cause.to_owned()),
                None => message.last_line().extend(["\n", line]),
            }
        }
        message
    }

    /// Adds a cause, with its own causes and its advice.
    #[must_use]
    pub fn cause(mut self, cause: &(impl Explain + ?Sized)) -> Self {
        self.0.causes.push(String::new());
        self.then(cause)
    }

    /// Adds each of several causes.
    #[must_use]
    pub fn causes(self, causes: impl IntoIterator<Item = impl Explain>) -> Self {
        causes
            .into_iter()
            .fold(self, |message, cause| message.cause(&cause))
    }

    /// Like [`Message::cause`], but `rest` continues the last line instead of starting a new one.
    #[must_use]
    pub fn then(mut self, rest: &(impl Explain + ?Sized)) -> Self {
        let rest = rest.explain();
        if self.0.causes.is_empty() {
            self.0.place_length = rest.0.place_length;
        }

        *self.last_line() += &rest.0.summary;
        self.0.causes.extend(rest.0.causes);
        self.0.needs.extend(rest.0.needs);
        self.0.rule = self.0.rule.or(rest.0.rule);
        rest.0.advice.into_iter().fold(self, Self::help)
    }

    /// Adds advice, unless the message already has the same.
    #[must_use]
    pub fn help(mut self, advice: impl Into<Advice>) -> Self {
        let advice = advice.into();
        if !self.0.advice.contains(&advice) {
            self.0.advice.push(advice);
        }
        self
    }

    /// Adds general advice, unless the message has any of its own.
    #[must_use]
    pub fn or_help(self, advice: Option<impl Into<Advice>>) -> Self {
        match advice {
            Some(advice) if self.0.advice.is_empty() => self.help(advice),
            _ => self,
        }
    }

    /// Drops the advice, for a caller that knows better.
    #[must_use]
    pub fn without_help(mut self) -> Self {
        self.0.advice.clear();
        self
    }

    /// Replaces each piece of advice.
    #[must_use]
    pub fn map_advice(mut self, replace: impl Fn(Advice) -> Advice) -> Self {
        let advice = mem::take(&mut self.0.advice);
        advice.into_iter().map(replace).fold(self, Self::help)
    }

    /// Removes `subject` from the start of the summary, for a caller that names the subject itself.
    #[must_use]
    pub fn without_subject(mut self, subject: &str) -> Self {
        self.0.place_length = 0;
        let summary = mem::take(&mut self.0.summary);
        let rest = summary.strip_prefix(&format!("{subject}: "));
        self.0.summary = rest.unwrap_or(&summary).to_owned();
        self
    }

    /// Ends the summary with words that only say where the failure happened, such as ` in app`.
    #[must_use]
    pub fn at(mut self, place: &str) -> Self {
        self.0.summary += place;
        self.0.place_length = place.len();
        self
    }

    /// Drops what [`Message::at`] added, so that one failure compares equal in several places.
    #[must_use]
    pub fn without_place(mut self) -> Self {
        let length = mem::take(&mut self.0.place_length);
        self.0.summary.truncate(self.0.summary.len() - length);
        self
    }

    /// Records what the operation lacked.
    #[must_use]
    pub fn needing(mut self, need: Need) -> Self {
        self.0.needs.insert(need);
        self
    }

    /// Whether the operation, or one that caused its failure, lacked this.
    pub fn needs(&self, need: Need) -> bool {
        self.0.needs.contains(&need)
    }

    /// Makes this a refusal under `rule`, unless it or one of its causes has a rule already.
    ///
    /// The rule is no part of the text, because a command links to it only once for all its states.
    #[must_use]
    pub fn under(mut self, rule: impl Into<Option<Rule>>) -> Self {
        self.0.rule = self.0.rule.or(rule.into());
        self
    }

    /// Drops the rule, for a message whose link another process prints.
    #[must_use]
    pub fn without_rule(mut self) -> Self {
        self.0.rule = None;
        self
    }

    /// The rule behind this message, if it is a refusal.
    pub fn rule(&self) -> Option<Rule> {
        self.0.rule
    }

    /// What failed.
    pub fn summary(&self) -> &str {
        &self.0.summary
    }

    /// What the user can do about it.
    pub fn advice(&self) -> &[Advice] {
        &self.0.advice
    }

    fn last_line(&mut self) -> &mut String {
        self.0.causes.last_mut().unwrap_or(&mut self.0.summary)
    }

    /// Indents the causes, so that they stay below the summary when it becomes a cause itself.
    #[must_use]
    pub fn nested(mut self) -> Self {
        for cause in &mut self.0.causes {
            cause.insert_str(0, INDENT);
        }
        self
    }

    /// The whole text, as part of a report that keeps the commands as data.
    pub fn with_commands(&self) -> Advice {
        let text = Advice::from(self.clone().without_help().to_string());
        self.0
            .advice
            .iter()
            .fold(text, |text, advice| text + "\n" + HELP + advice)
    }

    /// The text on one line, for a JSON field or a row of a report.
    pub fn one_line(&self) -> String {
        let mut line = self.0.summary.clone();
        for cause in &self.0.causes {
            line.extend([": ", cause]);
        }
        for advice in &self.0.advice {
            line.extend(["; ", &advice.to_string()]);
        }
        line
    }

    /// Like [`Message::one_line`], for a message that contains untrusted text.
    pub fn sanitized_line(&self) -> String {
        shown_text::sanitize(&self.one_line())
    }
}

/// Quotes a word of a suggested shell command, if necessary.
///
/// `shell_words::quote` would leave `{a,b}` and `!` for an interactive shell to expand, and would
/// quote every `NAME=VALUE`.
pub fn shell_word(word: &str) -> String {
    let is_plain =
        |character: char| character.is_alphanumeric() || "/._-+=:,@%".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// Like [`shell_word`], for a path, which must not look like an option. `-` is standard input.
pub fn path_word(path: &str) -> String {
    if path.starts_with('-') && path != "-" {
        shell_word(&format!("./{path}"))
    } else {
        shell_word(path)
    }
}

/// The summary, an indented line per cause, then a line per piece of advice.
impl Display for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0.summary)?;
        for cause in &self.0.causes {
            write!(formatter, "\n{INDENT}{cause}")?;
        }
        for advice in &self.0.advice {
            write!(formatter, "\n{}", help_line(&advice.to_string()))?;
        }
        Ok(())
    }
}

impl From<&str> for Message {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl From<String> for Message {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

/// The line for a piece of advice, which may also follow a command that succeeded.
pub fn help_line(advice: &str) -> String {
    format!("{HELP}{advice}")
}

/// An error or warning that may have advice. Its `Display` prints the same message.
pub trait Explain {
    /// The summary, causes and advice, including those of the errors that this one wraps.
    fn explain(&self) -> Message;
}

impl Explain for Message {
    fn explain(&self) -> Message {
        self.clone()
    }
}

/// Text has no advice.
impl Explain for str {
    fn explain(&self) -> Message {
        Message::new(self)
    }
}

impl Explain for String {
    fn explain(&self) -> Message {
        Message::new(self)
    }
}

/// An I/O error has advice if it was created from a [`Message`].
impl Explain for io::Error {
    fn explain(&self) -> Message {
        self.get_ref()
            .and_then(|inner| inner.downcast_ref())
            .cloned()
            .unwrap_or_else(|| Message::new(self))
    }
}

impl<T: Explain + ?Sized> Explain for &T {
    fn explain(&self) -> Message {
        T::explain(self)
    }
}

impl<T: Explain + ?Sized> Explain for &mut T {
    fn explain(&self) -> Message {
        T::explain(self)
    }
}

impl<T: Explain + ?Sized> Explain for Box<T> {
    fn explain(&self) -> Message {
        T::explain(self)
    }
}

/// Builds a [`Message`] from the arguments of `format!`, followed by any
/// number of these, each of which calls the method of that name:
///
/// - `cause = ERROR` and `then = ERROR`, for anything that implements `Explain`
/// - `causes = ITERATOR`
/// - `under = RULE`
/// - `help = "FORMAT", ARGUMENTS…`, as for [`advice!`]
///
/// Pass an error as `cause` or `then`. Inside the format string, its advice would become text.
#[macro_export]
macro_rules! explained {
    ($text:literal $($rest:tt)*) => {
        $crate::explained!(@format [$crate::message::Message::new] [::std::format] [$text] $($rest)*)
    };

    // Collects the arguments of a format string, up to the next keyword.
    (@format [$($call:tt)*] [$($build:tt)*] [$($format:tt)*] $(, $($keyword:ident = $($rest:tt)*)?)?) => {
        $crate::explained!(
            @next [$($call)*($($build)*!($($format)*))] $($($keyword = $($rest)*)?)?
        )
    };
    (@format $call:tt $build:tt [$($format:tt)*], $argument:expr $(, $($rest:tt)*)?) => {
        $crate::explained!(@format $call $build [$($format)*, $argument] $(, $($rest)*)?)
    };

    (@next [$($message:tt)*]) => {
        $($message)*
    };
    (@next [$($message:tt)*] help = $text:literal $($rest:tt)*) => {
        $crate::explained!(@format [$($message)*.help] [$crate::advice] [$text] $($rest)*)
    };
    (@next [$($message:tt)*] causes = $causes:expr $(, $($rest:tt)*)?) => {
        $crate::explained!(@next [$($message)*.causes($causes)] $($($rest)*)?)
    };
    (@next [$($message:tt)*] under = $rule:expr $(, $($rest:tt)*)?) => {
        $crate::explained!(@next [$($message)*.under($rule)] $($($rest)*)?)
    };
    (@next [$($message:tt)*] $method:ident = $error:expr $(, $($rest:tt)*)?) => {
        $crate::explained!(@next [$($message)*.$method(&$error)] $($($rest)*)?)
    };
}

//! The text of a message: its summary, an indented line per cause, then a line per piece of advice.

use std::fmt::{self, Display};

use super::Message;
use crate::shown_text;

const INDENT: &str = "  ";
const HELP: &str = "help: ";

impl Message {
    /// A message without advice. If `text` has indented lines, as a quoted diagnostic does, they
    /// become its causes.
    pub fn new(text: impl Display) -> Self {
        Self::from_lines(text.to_string().lines())
    }

    /// Recovers a message from its text.
    ///
    /// This is the adapter for released interfaces that have only a `String` for a whole message,
    /// such as an error variant. Everything else passes the [`Message`].
    pub fn parse(text: &str) -> Self {
        let mut lines = text.lines();
        let summary = lines.next();
        let advice = lines.clone().filter_map(|line| line.strip_prefix(HELP));
        let causes = lines.filter(|line| !line.starts_with(HELP));
        let message = Self::from_lines(summary.into_iter().chain(causes));
        advice.fold(message, Self::help)
    }

    fn from_lines<'a>(mut lines: impl Iterator<Item = &'a str>) -> Self {
        let mut message = Self {
            summary: lines.next().unwrap_or_default().to_owned(),
            ..Self::default()
        };
        for line in lines {
            match line.strip_prefix(INDENT) {
                Some(cause) => message.causes.push(cause.to_owned()),
                None => message.last_line().extend(["\n", line]),
            }
        }
        message
    }

    /// Indents the causes, so that they stay below the summary when it becomes a cause itself.
    #[must_use]
    pub fn nested(mut self) -> Self {
        for cause in &mut self.causes {
            cause.insert_str(0, INDENT);
        }
        self
    }

    /// The text on one line, for a JSON field or a row of a report.
    pub fn one_line(&self) -> String {
        let causes = self.causes.iter().flat_map(|cause| [": ", cause]);
        let advice = self.advice.iter().flat_map(|advice| ["; ", advice]);
        let parts = [&*self.summary].into_iter().chain(causes).chain(advice);
        parts.collect()
    }

    /// Like [`Message::one_line`], for a message that contains untrusted text.
    pub fn sanitized_line(&self) -> String {
        shown_text::sanitize(&self.one_line())
    }
}

impl Display for Message {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.summary)?;
        for cause in &self.causes {
            write!(formatter, "\n{INDENT}{cause}")?;
        }
        (self.advice.iter()).try_for_each(|advice| write!(formatter, "\n{}", help_line(advice)))
    }
}

/// The line for a piece of advice, which may also follow a command that succeeded.
pub fn help_line(advice: &str) -> String {
    format!("{HELP}{advice}")
}

//! A text of configuration, and errors that point into it.

use std::fmt;
use std::io;
use std::ops::Range;

use keyhost_secrets::message;
use zeroize::Zeroizing;

/// What can stand before a text in UTF-8, and says nothing.
pub(crate) const BYTE_ORDER_MARK: char = '\u{feff}';

/// A place in a configuration's texts, in bytes: each text begins where the one
/// before it ended.
pub(crate) type Span = Range<usize>;

/// One text of a configuration. It may spell secrets, so it is wiped.
pub struct Source {
    name: String,
    text: Zeroizing<String>,
    /// Where it begins among the configuration's texts.
    pub(super) start: usize,
    pub(super) secret: bool,
}

impl fmt::Debug for Source {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Source({})", self.name)
    }
}

/// Something is wrong in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    message: String,
    /// Name, line and column, both from 1.
    place: Option<(String, usize, usize)>,
    /// The line that the error is about, marked.
    shown: String,
    is_unreadable: bool,
}

impl Source {
    /// A source of a name that people know it by.
    pub fn new(name: String, mut text: String) -> Self {
        // Some editors mark the beginning of a file.
        if text.starts_with(BYTE_ORDER_MARK) {
            text.remove(0);
        }
        Self {
            name,
            text: Zeroizing::new(text),
            start: 0,
            secret: false,
        }
    }

    /// A source of which no error quotes a line.
    pub fn secret(name: String, text: String) -> Self {
        Self {
            secret: true,
            ..Self::new(name, text)
        }
    }

    /// The text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// An error at a place. The source's text may spell secrets: it is not
    /// shown.
    pub fn error(&self, span: &Span, message: impl Into<String>) -> ConfigError {
        let (line, column) = self.position(span.start);
        self.error_at(line, column, message)
    }

    /// An error at a line and column, both from 1.
    pub(crate) fn error_at(
        &self,
        line: usize,
        column: usize,
        message: impl Into<String>,
    ) -> ConfigError {
        ConfigError {
            place: Some((self.name.clone(), line, column)),
            ..ConfigError::new(message)
        }
    }

    /// An error at the value of an attribute that is known not to be secret: its first
    /// line is shown, and nothing around it. Where a secret may have gone into the wrong
    /// attribute, `masks` hides texts in quotes.
    pub(crate) fn error_showing(
        &self,
        attribute: &Span,
        value: &Span,
        masks: bool,
        message: impl Into<String>,
    ) -> ConfigError {
        let mut error = self.error(value, message);
        let (line, _) = self.position(value.start);
        if self.secret {
            return error;
        }
        let within = |place: usize| place.saturating_sub(self.start);
        let text = self
            .text
            .get(within(attribute.start)..within(attribute.end));
        let first = text
            .and_then(|text| text.lines().next())
            .unwrap_or_default();
        let before = value.start.saturating_sub(attribute.start).min(first.len());
        let (name, value) = first.split_at_checked(before).unwrap_or(("", first));
        let hidden = value.find(['"', '<']).filter(|_| masks);
        let value = match hidden {
            Some(quote) => format!("{}\"…\"", &value[..quote]),
            None => value.to_owned(),
        };
        let margin = " ".repeat(line.to_string().len());
        let indent = " ".repeat(name.chars().count());
        error.shown = format!("\n  {line} | {name}{value}\n  {margin} | {indent}^");
        error
    }

    /// Name, line and column of a place.
    pub fn place(&self, span: &Span) -> String {
        let (line, column) = self.position(span.start);
        format!("{}:{line}:{column}", self.name)
    }

    /// Where the text ends among the configuration's texts.
    pub(super) fn end(&self) -> usize {
        self.start + self.text.len()
    }

    /// Line and column, both from 1, of a byte.
    fn position(&self, offset: usize) -> (usize, usize) {
        let end = offset.saturating_sub(self.start);
        let before = &self.text[..self.text.floor_char_boundary(end)];
        let line = before.matches('\n').count() + 1;
        let start = before.rfind('\n').map_or(0, |position| position + 1);
        (line, before[start..].chars().count() + 1)
    }
}

impl ConfigError {
    /// An error without a place in a file.
    pub fn new(message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            place: None,
            shown: String::new(),
            is_unreadable: false,
        }
    }

    /// A file or directory of the configuration that cannot be read.
    pub(crate) fn unreadable(name: impl fmt::Display, cause: &io::Error) -> Self {
        Self {
            is_unreadable: true,
            ..Self::new(format!("{name} cannot be read\n  {cause}"))
        }
    }

    /// Whether a file or directory of the configuration cannot be read, and may not be
    /// there.
    pub fn is_unreadable(&self) -> bool {
        self.is_unreadable
    }

    /// The message without its place.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The line of the error, from 1.
    pub fn line(&self) -> Option<usize> {
        self.place.as_ref().map(|(_, line, _)| *line)
    }
}

impl std::error::Error for ConfigError {}

impl fmt::Display for ConfigError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((source, line, column)) = &self.place {
            write!(formatter, "{source}:{line}:{column}: ")?;
        }
        formatter.write_str(&message::arrange(&format!(
            "{}{}",
            self.message, self.shown
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::Source;

    #[test]
    fn points_at_line_and_column_in_characters() {
        let source = Source::new("f.hcl".to_owned(), "a = 1\n  ü = [x]\n".to_owned());
        let start = source.text().find('[').expect("bracket");
        let error = source.error_showing(&(8..16), &(start..start + 3), false, "no");
        assert_eq!(
            error.to_string(),
            "f.hcl:2:7: no\n  2 | ü = [x]\n    |     ^"
        );
    }

    #[test]
    fn hides_texts_of_attributes_that_may_be_secret() {
        let text = "n = [1, \"hunter2\"]";
        let source = Source::new("f".to_owned(), text.to_owned());
        let error = source
            .error_showing(&(0..text.len()), &(4..text.len()), true, "no")
            .to_string();
        assert_eq!(
            error,
            "f:1:1: no\n  1 | n = [1, \"…\"\n    |     ^".replacen("1:1", "1:5", 1)
        );
    }

    #[test]
    fn shows_nothing_of_a_secret_text() {
        let source = Source::secret("ENV".to_owned(), "n = [1, \"hunter2\"]".to_owned());
        let error = source
            .error_showing(&(0..18), &(4..18), true, "no")
            .to_string();
        assert_eq!(error, "ENV:1:5: no");
    }

    #[test]
    fn survives_places_outside_the_text() {
        let source = Source::new("f".to_owned(), "ü".to_owned());
        assert_eq!(source.error(&(1..9), "x").to_string(), "f:1:1: x");
        assert_eq!(source.error(&(99..100), "x").to_string(), "f:1:2: x");
    }
}

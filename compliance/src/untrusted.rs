//! Makes text from a component or case file safe to print.

use keyhost_secrets::message::Message;

/// The maximum length of each string in a finding, in characters.
pub(crate) const MAXIMUM_TEXT_LENGTH: usize = 1_000;

pub(crate) fn truncate(text: &str, length: usize) -> String {
    match text.char_indices().nth(length) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Untrusted text as one line that cannot control a terminal or corrupt a report.
pub(crate) fn shown(text: &str) -> String {
    Message::new(truncate(text, MAXIMUM_TEXT_LENGTH)).sanitized_line()
}

//! Messages as text, which [`Message`] replaces.

use crate::message::Message;

/// The text of [`terminal::unavailable`](crate::terminal::unavailable).
#[deprecated(note = "use `terminal::unavailable`")]
pub const UNAVAILABLE: &str = "`keyhost exec` cannot prompt on the terminal, because it is in the background\n\
     help: if a prompt is needed, exit the shell and start `keyhost exec` again in the module's directory, where it prompts first";

/// Moves the help lines to the end, and removes repeated ones.
#[deprecated(note = "use `Message`")]
pub fn arrange(message: &str) -> String {
    with_help(message, None)
}

/// Like [`arrange`], and appends `help` unless the message already has a help line.
#[deprecated(note = "use `Message::or_help`")]
pub fn with_help(message: &str, help: Option<&str>) -> String {
    Message::parse(message).or_help(help).to_string()
}

/// Removes a message's help lines.
#[deprecated(note = "use `Message::without_help`")]
pub fn without_help(message: &str) -> String {
    Message::parse(message).without_help().to_string()
}

/// Joins a message's lines.
#[deprecated(note = "use `Message::one_line`")]
pub fn one_line(message: &str) -> String {
    Message::parse(message).one_line()
}

/// Like [`one_line`], for a message that contains untrusted text.
#[deprecated(note = "use `Message::sanitized_line`")]
pub fn sanitized_line(message: &str) -> String {
    Message::parse(message).sanitized_line()
}

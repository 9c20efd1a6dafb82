//! The layout of an error message: a summary, an indented line per cause, then `help:` lines.
//!
//! Untrusted text must go through [`shown_text::sanitize`](crate::shown_text::sanitize) before it
//! becomes part of a message, so that it cannot add lines.

const HELP: &str = "help: ";

/// Moves the help lines of nested messages to the end, and removes repeated ones.
pub fn arrange(message: &str) -> String {
    let (help, mut lines): (Vec<_>, Vec<_>) =
        message.lines().partition(|line| line.starts_with(HELP));
    for line in help {
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines.join("\n")
}

/// Like [`arrange`], and appends `help` unless the message already has a help line.
pub fn with_help(message: &str, help: Option<&str>) -> String {
    match help {
        Some(help) if !message.lines().any(|line| line.starts_with(HELP)) => {
            format!("{message}\n{HELP}{help}")
        }
        _ => arrange(message),
    }
}

/// Removes a message's help lines.
pub fn without_help(message: &str) -> String {
    let lines = message.lines().filter(|line| !line.starts_with(HELP));
    lines.collect::<Vec<_>>().join("\n")
}

/// Joins a message's lines, for a JSON field or a row of a report.
pub fn one_line(message: &str) -> String {
    arrange(message)
        .replace("\nhelp: ", "; ")
        .replace("\n  ", ": ")
}

/// Like [`one_line`], for a message that contains untrusted text.
pub fn sanitized_line(message: &str) -> String {
    crate::shown_text::sanitize(&one_line(message))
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

#[cfg(test)]
mod tests {
    use super::{arrange, one_line, with_help};

    const NESTED: &str = "failed\n  a\nhelp: x\n  b\nhelp: y\n  c\nhelp: x";

    #[test]
    fn each_help_line_appears_once_after_the_causes() {
        assert_eq!(arrange(NESTED), "failed\n  a\n  b\n  c\nhelp: x\nhelp: y");
        assert_eq!(one_line(NESTED), "failed: a: b: c; x; y");
    }

    #[test]
    fn with_help_adds_a_help_line_only_if_the_message_has_none() {
        assert_eq!(with_help("a\nhelp: x", Some("z")), "a\nhelp: x");
        assert_eq!(with_help("a", Some("z")), "a\nhelp: z");
    }

    #[test]
    fn an_indented_cause_is_not_treated_as_a_help_line() {
        assert_eq!(
            with_help("a\n  help: x", Some("z")),
            "a\n  help: x\nhelp: z"
        );
    }
}

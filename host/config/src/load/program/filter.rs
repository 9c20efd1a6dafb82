//! Keeps a program's standard error from repeating a secret on its command line. Users mistake a
//! setting that takes a command for one that takes the secret itself.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::{Redactions, is_key_material};

const SHELLS: [&str; 6] = ["ash", "bash", "dash", "ksh", "sh", "zsh"];

/// Replaces a shell's own messages, such as "X: not found". A passphrase cannot be told from the
/// name of a missing program.
const SHELL_MESSAGE: &[u8] =
    b"[redacted: the shell's message may quote a secret; run the command yourself to see it]\n";

/// Filters standard error without delaying it, because a prompt does not end its line.
pub(super) struct Filter {
    /// The words in the arguments that look like a key or token.
    secrets: Redactions,
    /// How the program's own messages start, if it is a shell.
    shell_prefix: Option<String>,
    is_in_shell_message: bool,
    has_shell_message: bool,
}

impl Filter {
    pub(super) fn new(command: &Command) -> Self {
        let mut secrets = Redactions::default();
        for argument in command.get_args().map(OsStr::to_string_lossy) {
            let is_pem = argument.contains("-----BEGIN");
            let words = argument.split(|character: char| {
                !character.is_alphanumeric() && !"+/-_.".contains(character)
            });
            for word in words.filter(|word| !word.is_empty() && (is_pem || is_key_material(word))) {
                secrets.remember(&Secret::from(word.as_bytes()));
            }
        }

        let program = Path::new(command.get_program());
        let is_shell = SHELLS.iter().any(|shell| program.ends_with(shell));
        Self {
            secrets,
            shell_prefix: is_shell.then(|| format!("{}:", program.display())),
            is_in_shell_message: false,
            has_shell_message: false,
        }
    }

    /// Passes on what may be shown of `chunk`. A word is recognized only if it was written at once.
    pub(super) fn forward(&mut self, chunk: &[u8], mut show: impl FnMut(&[u8])) {
        for line in chunk.split_inclusive(|byte| *byte == b'\n') {
            let starts_shell_message = self
                .shell_prefix
                .as_ref()
                .is_some_and(|prefix| line.starts_with(prefix.as_bytes()));

            if self.is_in_shell_message || starts_shell_message {
                if !self.has_shell_message {
                    show(SHELL_MESSAGE);
                }
                self.has_shell_message = true;
                self.is_in_shell_message = !line.ends_with(b"\n");
            } else if self.secrets.occur_in(line) {
                let (text, end) = line.split_at(line.trim_ascii_end().len());
                let text = self.secrets.sanitize(&String::from_utf8_lossy(text));
                show(&[text.as_bytes(), end].concat());
            } else {
                show(line);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::Filter;

    fn shown(script: &str, chunks: &[&str]) -> String {
        let mut filter = Filter::new(Command::new("sh").args(["-c", script]));
        let mut shown = Vec::new();
        for chunk in chunks {
            filter.forward(chunk.as_bytes(), |part| shown.extend_from_slice(part));
        }
        String::from_utf8(shown).expect("UTF-8")
    }

    #[test]
    fn a_shell_message_is_hidden_even_if_it_arrives_in_parts() {
        assert_eq!(
            shown("hunter2", &["sh: 1: ", "hunter2: not found", "\nlocked\n"]),
            "[redacted: the shell's message may quote a secret; run the command yourself to see it]\nlocked\n"
        );
    }

    #[test]
    fn a_prompt_is_shown_at_once_and_unchanged() {
        let prompt = "\u{1b}[1mUnlock the vault: ";
        assert_eq!(shown("vault read key", &[prompt]), prompt);
    }
}

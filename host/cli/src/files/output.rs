//! Standard output, which may be closed or full.

use std::io::{self, Write};

use anyhow::Context;
use keyhost::file::Content;
use keyhost_secrets::process::is_output_closed;
use keyhost_secrets::{shown_text, terminal};
use serde::Serialize;
use zeroize::Zeroizing;

/// Writes to standard output. A broken pipe is not an error.
pub(crate) fn print(text: impl AsRef<[u8]>) -> anyhow::Result<()> {
    terminal::interact(|| print_with(&|writer| writer.write_all(text.as_ref())))
}

/// Like [`print()`], but streams the content.
pub(crate) fn print_with(content: Content<'_>) -> anyhow::Result<()> {
    let mut output = io::stdout().lock();
    let written = if is_output_closed() {
        Err(io::Error::other("the stream is closed"))
    } else {
        content(&mut output).and_then(|()| output.flush())
    };
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(error).context("standard output cannot be written")
        }
        _ => Ok(()),
    }
}

/// Prints JSON, with `\u` escapes for characters that a terminal or CI log could interpret.
pub(crate) fn print_json(value: &impl Serialize) -> anyhow::Result<()> {
    let text = Zeroizing::new(serde_json::to_string_pretty(value)?);
    let mut shown = Zeroizing::new(String::with_capacity(2 * text.len()));
    for character in text.chars() {
        let is_command = shown_text::begins_command(&shown, character);
        // Apart from newlines, the characters to escape occur only inside JSON strings, where
        // escapes are valid.
        if character == '\n' || shown_text::is_harmless(character) && !is_command {
            shown.push(character);
        } else {
            for unit in character.encode_utf16(&mut [0; 2]) {
                shown.push_str(&format!("\\u{unit:04x}"));
            }
        }
    }
    shown.push('\n');
    print(&*shown)
}

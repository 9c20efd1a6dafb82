//! Colours output, as `--color` says.

use std::io::IsTerminal;
use std::sync::OnceLock;

use clap::ColorChoice;

static CHOICE: OnceLock<ColorChoice> = OnceLock::new();

/// The values are the ANSI codes.
#[derive(Clone, Copy)]
pub(crate) enum Color {
    Red = 31,
    Green = 32,
    Yellow = 33,
}

impl Color {
    /// Returns `text` in the form for `stream`.
    pub(crate) fn paint(self, text: &str, stream: &impl IsTerminal) -> String {
        if !is_enabled(stream) {
            return text.to_owned();
        }
        format!("\u{1b}[1;{}m{text}\u{1b}[0m", self as u8)
    }
}

/// Records the value of `--color`. Until then, nothing is coloured.
pub(crate) fn set(choice: ColorChoice) {
    CHOICE.get_or_init(|| choice);
}

pub(crate) fn is_enabled(stream: &impl IsTerminal) -> bool {
    match CHOICE.get() {
        Some(ColorChoice::Always) => true,
        Some(ColorChoice::Auto) => stream.is_terminal() && !is_unwanted(),
        Some(ColorChoice::Never) | None => false,
    }
}

/// Whether the user wants no colours (no-color.org), or the terminal has none.
fn is_unwanted() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
        || std::env::var_os("TERM").is_some_and(|name| name == "dumb")
}

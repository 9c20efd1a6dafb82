//! Keeps `strict` on in a directory that gets its own key.

use std::fs;
use std::path::Path;

use keyhost_config::lookup::sets_strict;

/// Whether a configuration has to copy `strict = true`, which it would not inherit.
#[derive(Clone, Copy)]
pub(crate) struct InheritedStrict(bool);

impl InheritedStrict {
    /// For the configuration `own`, which need not exist yet, and is about to override `parent`.
    pub(crate) fn of(parent: Option<&Path>, own: &Path) -> Self {
        Self(parent.is_some_and(sets_strict) && !has_setting(own))
    }

    pub(crate) fn add_to(self, text: String) -> String {
        if self.0 { append(&text) } else { text }
    }

    pub(crate) fn report(self) -> &'static str {
        if self.0 {
            "copied `strict = true` from that file\n"
        } else {
            ""
        }
    }
}

pub(super) fn append(text: &str) -> String {
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    format!("{text}{newline}strict = true{newline}")
}

fn has_setting(config: &Path) -> bool {
    let text = fs::read_to_string(config).unwrap_or_default();
    text.trim_start_matches('\u{feff}')
        .lines()
        .filter_map(|line| line.split_once('='))
        .any(|(name, _)| name.trim() == "strict")
}

//! Expands the patterns of a `module` block into the locations of one module.

use std::fs;
use std::path::Path;

use glob::{MatchOptions, Pattern};
use keyhost_secrets::message::message;

use super::Declaration;
use crate::source::ConfigError;

const WILDCARD: char = '*';

/// A `*` does not match a `/`. Only `**` matches several directories.
pub(super) fn matches(pattern: &Pattern, path: &Path) -> bool {
    let options = MatchOptions {
        require_literal_separator: true,
        ..MatchOptions::new()
    };
    pattern.matches_path_with(path, options)
}

/// The pattern that a label stands for, if it has a `*`.
pub(super) fn of_label(label: &Path) -> Option<Result<Pattern, &'static str>> {
    let text = label.to_str().filter(|text| text.contains(WILDCARD))?;
    Some(Pattern::new(text).map_err(|error| error.msg))
}

impl Declaration {
    /// Whether the label names or matches `directory`, which is relative to the configuration.
    #[doc(hidden)]
    pub fn applies_to(&self, directory: &Path) -> bool {
        self.directory == directory || (self.pattern.iter()).any(|it| matches(it, directory))
    }

    /// Whether the label is a pattern.
    #[doc(hidden)]
    pub fn is_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    /// The files of `backend_config`, without its `NAME=VALUE` entries.
    #[doc(hidden)]
    pub fn backend_files(&self) -> impl Iterator<Item = &String> {
        self.backend_config.iter().filter(|it| is_file(it))
    }

    pub(super) fn file_patterns(&self) -> impl Iterator<Item = &String> {
        let files = self.backend_files().chain(&self.var_files);
        files.filter(|file| file.contains(WILDCARD))
    }

    /// One declaration for each file in `module` that matches the first file pattern. The `*` of
    /// every other file stands for the same text.
    pub(super) fn expand(
        &self,
        module: &Path,
        is_excluded: impl Fn(&str) -> bool,
    ) -> Result<Vec<Self>, ConfigError> {
        let Some(first) = self.file_patterns().next() else {
            return Ok(vec![self.clone()]);
        };
        let mut stems = stems(module, first);
        stems.retain(|stem| !is_excluded(&first.replace(WILDCARD, stem)));
        // A label that is a pattern also matches child modules, which have no such files.
        if stems.is_empty() && !self.is_pattern() {
            return Err(self.unmatched());
        }
        Ok(stems.iter().map(|stem| self.with_stem(stem)).collect())
    }

    /// The error for a block whose patterns match nothing.
    #[doc(hidden)]
    pub fn unmatched(&self) -> ConfigError {
        ConfigError::from(message!(
            "{}: the block's patterns match no module or file",
            self.place,
            help = "correct them, or remove the block"
        ))
    }

    fn with_stem(&self, stem: &str) -> Self {
        let mut expanded = self.clone();
        let files = expanded.backend_config.iter_mut().filter(|it| is_file(it));
        for file in files.chain(&mut expanded.var_files) {
            *file = file.replace(WILDCARD, stem);
        }
        expanded
    }
}

/// As in `tofu`, a value of `-backend-config` with an `=` is a setting.
fn is_file(entry: &str) -> bool {
    !entry.contains('=')
}

/// The texts that the one `*` of `pattern` stands for in the existing files, sorted. As in a shell,
/// it does not match the leading dot of a name, so an editor's lock file is not a location.
fn stems(module: &Path, pattern: &str) -> Vec<String> {
    let (before, after) = pattern.split_once(WILDCARD).unwrap_or((pattern, ""));
    let (directory, prefix) = before.split_at(before.rfind('/').map_or(0, |slash| slash + 1));
    let suffix = after.split('/').next().unwrap_or_default();
    let entries = fs::read_dir(module.join(directory)).into_iter().flatten();
    let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let stem = |name: String| {
        let stem = name.strip_prefix(prefix)?.strip_suffix(suffix)?;
        let is_hidden = prefix.is_empty() && name.starts_with('.');
        let is_match = !is_hidden && module.join(format!("{before}{stem}{after}")).is_file();
        (is_match && is_file(stem)).then(|| stem.to_owned())
    };
    let mut stems = Vec::from_iter(names.filter_map(stem));
    stems.sort();
    stems
}

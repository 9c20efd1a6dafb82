//! The `states` settings that help messages offer. Each is valid HCL on one line.

use std::path::{Path, PathBuf};

use glob::Pattern;
use keyhost_config::lookup::{FILE_NAME, relative_to};
use keyhost_config::template;
use keyhost_secrets::shown_text::sanitize;

use super::caller::{canonical, directory_of};
use super::declared::Declared;
use super::error::shown;

/// How to declare or exclude one module.
#[derive(Clone, Debug)]
pub(crate) struct Suggestion {
    /// The configuration that gets the settings.
    pub(super) config: PathBuf,
    /// The module's directory, relative to the configuration.
    directory: String,
    pub(super) block: Block,
}

/// What a `module` block has to say.
#[derive(Clone, Debug)]
pub(super) enum Block {
    /// Nothing, because the backend block and the environment are enough.
    Empty,
    BackendFile(String),
    VariablesFile(String),
    /// The backend's type and all of its settings, because the module cannot be evaluated.
    Everything,
    /// As much as the block at this place, which has several settings.
    Like(String),
}

impl Suggestion {
    /// `source` is the module's absolute directory.
    pub(crate) fn new(declared: &Declared, source: &Path) -> Self {
        let (config, directory) = match &declared.nearest {
            Some((config, path)) => (config.clone(), path.clone()),
            None => (
                FILE_NAME.into(),
                relative_to(&canonical("".as_ref()), source),
            ),
        };
        let directory = directory.to_string_lossy();
        Self {
            config,
            directory: if directory.is_empty() {
                "."
            } else {
                &directory
            }
            .to_owned(),
            block: Block::Empty,
        }
    }

    pub(super) fn with(self, block: Block) -> Self {
        Self { block, ..self }
    }

    /// The label of the module's block, escaped for HCL.
    pub(super) fn label(&self) -> String {
        escape(&self.directory)
    }

    pub(super) fn declaration(&self) -> String {
        let body = match &self.block {
            Block::Empty | Block::Everything | Block::Like(_) => String::new(),
            Block::BackendFile(file) => format!(" backend_config = [\"{}\"] ", escape(file)),
            Block::VariablesFile(file) => format!(" var_files = [\"{}\"] ", escape(file)),
        };
        format!("module \"{}\" {{{body}}}", self.label())
    }

    pub(super) fn declare(&self) -> String {
        let (config, declaration) = (shown(&self.config), self.declaration());
        let settings = match &self.block {
            Block::Like(place) => {
                return format!("declare that location too, with a block like the one at {place}");
            }
            Block::Everything => ", with `backend = \"TYPE\"` and `backend_config = [\"FILE\"]`",
            _ => "",
        };
        format!("declare each location in a `states` block of {config}: `{declaration}`{settings}")
    }

    /// Whether the module is in the configuration's own directory.
    pub(super) fn is_top(&self) -> bool {
        self.directory == "."
    }

    pub(super) fn exclude(&self) -> String {
        // Excluding the configuration's own directory would exclude every module below it.
        let advice = match self.is_top() {
            true => format!(
                "add `module \".\" {{}}` to a `states` block of {}",
                shown(&self.config)
            ),
            false => self.exclusion(&self.directory),
        };
        format!("if it has no state, {advice}")
    }

    /// `file` is absolute.
    pub(super) fn exclude_file(&self, file: &Path) -> String {
        self.exclusion(&relative_to(&directory_of(&self.config), file).to_string_lossy())
    }

    fn exclusion(&self, path: &str) -> String {
        let (pattern, config) = (escape(&Pattern::escape(path)), shown(&self.config));
        format!("add `states {{ exclude = [\"{pattern}\"] }}` to {config}")
    }
}

/// A pattern for all `files` if they differ in only one part of their paths, or else the first.
pub(super) fn pattern_of(files: &[String]) -> Option<String> {
    let first = files.first()?;
    let parts = Vec::from_iter(first.split('/'));
    let mut patterns = (0..parts.len()).map(|position| {
        let mut pattern = parts.clone();
        let name = format!("*.{}", first.rsplit('.').next().unwrap_or_default());
        pattern[position] = if position + 1 == parts.len() {
            &name
        } else {
            "*"
        };
        pattern.join("/")
    });
    let covers_all = |pattern: &String| {
        let (before, after) = pattern.split_once('*').unwrap_or_default();
        let is_match = |file: &String| {
            let stem = file
                .strip_prefix(before)
                .and_then(|it| it.strip_suffix(after));
            stem.is_some_and(|stem| !stem.contains('/'))
        };
        files.len() > 1 && files.iter().all(is_match)
    };
    patterns.find(covers_all).or_else(|| Some(first.clone()))
}

fn escape(text: &str) -> String {
    let quoted = template::quote(text);
    sanitize(&quoted[1..quoted.len() - 1])
}

#[cfg(test)]
mod tests {
    use super::pattern_of;

    #[test]
    fn a_pattern_is_offered_only_if_it_matches_every_file() {
        for (files, expected) in [
            ("dev.tfbackend", "dev.tfbackend"),
            ("env/dev.tfbackend env/prod.tfbackend", "env/*.tfbackend"),
            (
                "env/dev/s3.tfbackend env/prod/s3.tfbackend",
                "env/*/s3.tfbackend",
            ),
            ("a.tfbackend env/b.tfbackend", "a.tfbackend"),
        ] {
            let files = Vec::from_iter(files.split(' ').map(str::to_owned));
            assert_eq!(pattern_of(&files).as_deref(), Some(expected));
        }
    }
}

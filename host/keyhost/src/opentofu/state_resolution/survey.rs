//! Searches the modules for settings that affect the generated `TF_ENCRYPTION`.

use std::collections::BTreeSet;
use std::path::Path;

use keyhost_config::inputs::Inputs;
use keyhost_config::module::{GUARD_FILE, is_module_file};
use keyhost_config::outline::{Outline, OwnMethod};
use keyhost_config::target::TargetName;
use keyhost_secrets::file;
use memchr::memmem;
use serde_json::Value;

use super::environment::Environment;
use super::tree::Listing;

const MAXIMUM_FILE_SIZE: usize = 16 << 20;

const TYPE: &str = "terraform_remote_state";

/// The settings found in a set of modules. A flag is set if it holds for at least one
/// of them.
#[derive(Default)]
pub(crate) struct Survey {
    /// Whether a file mentions `terraform_remote_state`. Any mention counts, because it may be in a
    /// string from which Terragrunt generates a file.
    pub(crate) reads_remote_state: bool,
    pub(crate) sources: DataSources,
    /// Whether a module calls a child module, which may not be installed yet.
    pub(crate) has_children: bool,
    /// The data sources for which a module's own `encryption` block has a method that does not come
    /// from keyhost.
    pub(crate) foreign_sources: BTreeSet<String>,
    /// Whether the command may install or generate modules that do not exist yet.
    pub(crate) is_incomplete: bool,
    pub(crate) has_remote_default: bool,
    /// Whether the `default` block of a module's `remote_state_data_sources` might use other
    /// key providers than the module's `state` target.
    pub(crate) has_other_remote_default: bool,
    pub(crate) has_state_fallback: bool,
    pub(crate) has_plan_fallback: bool,
    /// For each module whose own `encryption` block gets the state's key from keyhost, the metadata
    /// key of the key provider in that block.
    pub(crate) own_keys: BTreeSet<String>,
}

impl Survey {
    /// Examines one root module and its installed child modules.
    pub(crate) fn of_module(directory: &Path, environment: &Environment) -> Self {
        let mut survey = Self::of_directory(directory);

        let manifest = environment
            .data_directory(directory)
            .join("modules/modules.json");
        let manifest = file::read(&manifest, MAXIMUM_FILE_SIZE).unwrap_or_default();
        let manifest: Value = serde_json::from_slice(&manifest).unwrap_or_default();

        let children = manifest["Modules"].as_array().into_iter().flatten();
        for child in children.filter_map(|module| module["Dir"].as_str()) {
            let child = Self::of_directory(&directory.join(child));
            survey.reads_remote_state |= child.reads_remote_state;
            survey.sources.extend(child.sources);
        }
        survey
    }

    /// Whether a `remote_state_data_source` block with this label may apply to the module.
    pub(crate) fn may_have_source(&self, label: &str) -> bool {
        self.sources.contains(label) || self.has_children && label.contains('.')
    }

    fn of_directory(directory: &Path) -> Self {
        let mut survey = Self::default();
        survey.add(&Listing::read(directory).unwrap_or_default());
        survey
    }

    pub(crate) fn add(&mut self, listing: &Listing) {
        let mut has_encryption = false;
        for name in &listing.files {
            if name != GUARD_FILE && (is_module_file(name) || name.ends_with(".hcl")) {
                let text =
                    file::read(&listing.path.join(name), MAXIMUM_FILE_SIZE).unwrap_or_default();
                let mentions = |word: &str| memmem::find(&text, word.as_bytes()).is_some();

                self.reads_remote_state |= mentions("terraform_remote_state");
                self.sources.extend(DataSources::in_text(&text));
                self.has_children |= is_module_file(name) && calls_module(&text);
                has_encryption |= is_module_file(name)
                    && ["key_provider", "fallback", "remote_state_data_sources"]
                        .into_iter()
                        .any(mentions);
            }
        }

        if has_encryption {
            self.add_encryption(Outline::read(&listing.path, &Inputs::default()));
        }
    }

    /// Adds the settings of a module's own `encryption` block.
    fn add_encryption(&mut self, outline: Outline) {
        self.has_remote_default |= outline.has_remote_default;
        self.has_other_remote_default |= outline.has_other_remote_default;
        self.has_state_fallback |= outline.state.len() > 1;
        self.has_plan_fallback |= outline.plan.len() > 1;

        for (name, methods) in &outline.targets {
            if let TargetName::Remote(name) = name
                && !matches!(methods.first(), Some(OwnMethod::Keyhost(_)))
            {
                self.foreign_sources.insert(name.clone());
            }
        }

        if let Some(own) = outline.state_provider
            && own.keyhost_address.is_some()
        {
            self.own_keys.insert(own.metadata_key);
        }
    }
}

fn calls_module(text: &[u8]) -> bool {
    let mut lines = text
        .split(|byte| *byte == b'\n')
        .map(<[u8]>::trim_ascii_start);
    let is_block = |line: &[u8]| {
        line.starts_with(b"module ") && !line[7..].trim_ascii_start().starts_with(b"=")
    };
    lines.any(is_block)
        || text.trim_ascii_start().starts_with(b"{") && memmem::find(text, b"\"module\"").is_some()
}

/// The names that some files declare or refer to.
///
/// They are found by searching the text, because Terragrunt generates files from strings.
#[derive(Default)]
pub(crate) struct DataSources(BTreeSet<String>);

impl DataSources {
    pub(crate) fn in_text(text: &[u8]) -> Self {
        let is_name =
            |byte: &&u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte) || **byte > 127;
        let is_punctuation = |byte: &&u8| byte.is_ascii_whitespace() || br#"."\:{["#.contains(byte);

        let mut searched = 0;
        let mut line = 0;
        let mut names = BTreeSet::new();
        for start in memmem::find_iter(text, TYPE) {
            if let Some(end) = memchr::memrchr(b'\n', &text[searched..start]) {
                line = start - text[searched + end..start].trim_ascii_start().len();
            }
            searched = start;
            let is_comment = text[line..].starts_with(b"#") || text[line..].starts_with(b"//");
            if is_comment {
                continue;
            }

            // In prose, the type is not followed by a quote or by a period and a name.
            let rest = &text[start + TYPE.len()..];
            let name = match rest.first() {
                Some(b'.') => &rest[1..],
                Some(b'"' | b'\\') => &rest[rest.iter().take_while(is_punctuation).count()..],
                _ => continue,
            };

            let name: Vec<u8> = name.iter().take_while(is_name).copied().collect();
            if let Ok(name) = String::from_utf8(name)
                && !name.is_empty()
            {
                names.insert(name);
            }
        }
        Self(names)
    }

    pub(super) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Whether the label of a `remote_state_data_source` block may name one of the data sources.
    pub(crate) fn contains(&self, label: &str) -> bool {
        self.0.contains(name_in(label))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The data source's name in a label such as `child[0].network["a.b"]`.
fn name_in(label: &str) -> &str {
    let path = match label.rsplit_once('[') {
        Some((path, _)) if label.ends_with(']') => path,
        _ => label,
    };
    path.rsplit('.').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::DataSources;

    fn names(text: &str) -> Vec<String> {
        DataSources::in_text(text.as_bytes())
            .0
            .into_iter()
            .collect()
    }

    #[test]
    fn declarations_and_references_are_found_in_every_syntax() {
        for text in [
            r#"data "terraform_remote_state" "net-1" {"#,
            r#"contents = "data \"terraform_remote_state\" \"net-1\" {""#,
            r#"{"data": {"terraform_remote_state": {"net-1": {"#,
            "# a comment\nx = data.terraform_remote_state.net-1[0].outputs",
        ] {
            assert_eq!(names(text), ["net-1"], "{text}");
        }
    }

    #[test]
    fn prose_and_cut_off_text_name_nothing() {
        for text in [
            "/* use terraform_remote_state here",
            "/* see terraform_remote_state. Then",
            "# data.terraform_remote_state.a",
            "a = 1\n  // data.terraform_remote_state.a data.terraform_remote_state.b",
            "terraform_remote_state",
            "terraform_remote_state\" ",
        ] {
            assert!(names(text).is_empty(), "{text}");
        }
    }

    #[test]
    fn labels_match_with_a_module_path_and_an_instance_key() {
        let sources = DataSources::in_text(b"data.terraform_remote_state.net");
        for label in ["net", "net[0]", "child.net", "child[0].net[\"a.b\"]"] {
            assert!(sources.contains(label), "{label}");
        }
        for label in ["", "network", "net.other"] {
            assert!(!sources.contains(label), "{label}");
        }
    }
}

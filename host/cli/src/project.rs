//! The component projects that `keyhost new` generates.

pub(crate) mod bindings;
mod name;
mod templates;

use std::fmt;

use clap::ValueEnum;

use crate::contract::{self, Kind};

pub(crate) use name::ProjectName;

/// A language with a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Rust,
    C,
    Python,
    #[value(name = "javascript")]
    JavaScript,
    Go,
}

impl fmt::Display for Language {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{self:?}")
    }
}

/// The relative path and contents of every file of a new project, which uses the latest interface
/// of its kind.
pub(crate) fn files(name: &ProjectName, language: Language, kind: Kind) -> Vec<(String, String)> {
    let folder = language.to_string().to_lowercase();
    let kind = kind.latest();
    let (world, kind) = (kind.world(), kind.name());
    let expand = |text: &str| {
        text.replace("{{name}}", name.as_str())
            .replace("{{identifier}}", &name.identifier())
            .replace("{{kind}}", kind)
            .replace("{{version}}", env!("CARGO_PKG_VERSION"))
            .replace("{{world}}", &world)
            // The templates name their manifest `{{cargo}}.toml`, because Cargo would leave a
            // directory with a Cargo.toml out of keyhost's package.
            .replace("{{cargo}}", "Cargo")
    };
    let layers = [
        "common",
        kind,
        &format!("{folder}/common"),
        &format!("{folder}/{kind}"),
    ];
    let templates = layers.into_iter().flat_map(templates::layer);
    let mut files: Vec<_> = templates
        .map(|(path, text)| (expand(&path), expand(text)))
        .collect();
    let contract = contract::files().into_iter();
    files.extend(contract.map(|(path, text)| (format!("wit/{path}"), text.to_owned())));
    files
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::ValueEnum;

    use super::{Kind, Language};

    #[test]
    fn a_kms_project_names_the_v2_interface_in_its_makefile() {
        let name = "my-thing".parse().expect("name");
        for (language, argument) in [
            (Language::C, "--kind kms-v2 "),
            (Language::Go, "--kind kms-v2 "),
            (Language::Python, "--world kms-provider-v2-plugin "),
            (Language::JavaScript, "--world kms-provider-v2-plugin "),
        ] {
            let files = super::files(&name, language, Kind::Kms);
            let (_, makefile) = files
                .iter()
                .find(|(path, _)| path == "Makefile")
                .expect("a Makefile");
            assert!(makefile.contains(argument), "{language}");
        }
    }

    #[test]
    fn every_project_has_its_files_and_no_placeholders() {
        let name = "my-thing".parse().expect("name");
        for &language in Language::value_variants() {
            for kind in Kind::all() {
                let files = super::files(&name, language, kind);
                let paths: BTreeSet<_> = files.iter().map(|(path, _)| path.as_str()).collect();
                assert_eq!(paths.len(), files.len(), "{language}: duplicate path");
                for path in [
                    "Makefile",
                    "README.md",
                    "BUILDING.md",
                    "my-thing.compliance.toml",
                    ".gitignore",
                    ".github/workflows/ci.yml",
                    "wit/world.wit",
                ] {
                    assert!(paths.contains(path), "{language}, {kind}: {path}");
                }
                for (path, text) in &files {
                    assert!(!path.contains("{{"), "{path}");
                    for placeholder in ["{{name}}", "{{identifier}}", "{{kind}}", "{{world}}"] {
                        assert!(!text.contains(placeholder), "{path}: {placeholder}");
                    }
                    assert!(!text.is_empty(), "{path} is empty");
                }
            }
        }
    }
}

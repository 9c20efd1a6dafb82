//! The component projects that `keyhost new` generates.

pub(crate) mod bindings;
mod name;
pub(crate) mod templates;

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
    let network = kind.has_handles().then(|| format!("{folder}/network"));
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
    let layers = layers.into_iter().chain(network.as_deref());
    let mut files: Vec<_> = layers
        .flat_map(templates::layer)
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
    fn a_kms_project_names_the_v2_interface_in_its_build() {
        let name = "my-thing".parse().expect("name");
        let include = "include kms-provider-v2-plugin;";
        for (language, file, expected) in [
            (Language::C, "Makefile", "--kind kms-v2 "),
            (Language::Go, "Makefile", "--kind kms-v2 "),
            (Language::Python, "wit/project.wit", include),
            (Language::JavaScript, "wit/project.wit", include),
        ] {
            let files = super::files(&name, language, Kind::Kms);
            let (_, text) = files.iter().find(|(path, _)| path == file).expect(file);
            assert!(text.contains(expected), "{language}");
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

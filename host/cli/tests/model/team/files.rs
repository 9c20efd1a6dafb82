//! The files of a generated repository, and the paths of its states.

use std::path::{Path, PathBuf};

use super::case::{Kind, Layout, Name, OUTSIDER, PEOPLE, Repository};
use super::model::StateId;
use crate::case::WORKSPACES;
use crate::files::{Files, IGNORED, MAIN, encryption};
use crate::identities::Identities;

pub(crate) const KEY_FILE: &str = "keyhost.team";
pub(crate) const LIST: &str = "keyhost.team.states";
pub(crate) const CONFIGURATION: &str = "keyhost.hcl";

pub(crate) fn checkout_name(checkout: usize) -> String {
    format!("checkout-{checkout}")
}

pub(crate) fn state_path(repository: &Repository, backend: &Path, id: StateId) -> PathBuf {
    let base = backend.join(repository.directory(id.module));
    match id.workspace {
        0 => base.join("terraform.tfstate"),
        other => base.join(format!(
            "workspaces/{}/terraform.tfstate",
            WORKSPACES[other]
        )),
    }
}

/// Renders all files of the repository except those that keyhost generates.
pub(crate) fn render(repository: &Repository, backend: &Path, identities: &Identities) -> Files {
    let mut files = Files::from([(".gitignore".into(), IGNORED.to_owned())]);
    if repository.layout == Layout::AgeParent {
        let readers = PEOPLE.into_iter().chain([OUTSIDER]);
        files.insert(CONFIGURATION.into(), age_configuration(readers, identities));
    }
    for (index, module) in repository.modules.iter().enumerate() {
        let directory = PathBuf::from(repository.directory(index));
        let base = backend.join(&directory);
        let base = base.display();
        let settings =
            format!("path = \"{base}/terraform.tfstate\"\nworkspace_dir = \"{base}/workspaces\"");
        let block = format!("terraform {{\nbackend \"local\" {{\n{settings}\n}}\n}}\n");
        files.insert(directory.join("backend.tf"), block);
        files.insert(directory.join("main.tf"), MAIN.to_owned());
        if module.kind == Kind::Unit {
            files.insert(directory.join("terragrunt.hcl"), String::new());
        }
    }
    files
}

pub(crate) fn passphrase(name: Name) -> String {
    format!("the-{name}-long-passphrase")
}

/// Adds the block of the provider member to a configuration from `team init`. It has the fewest
/// iterations that keyhost allows.
pub(crate) fn with_provider(configuration: &str) -> String {
    let start = r#"variable "ci" { sensitive = true }
encryption {
  key_provider "pbkdf2" "ci" {
    passphrase    = var.ci
    iterations    = 200000
    hash_function = "sha256"
  }"#;
    configuration.replacen("encryption {", start, 1)
}

pub(crate) fn age_configuration(
    readers: impl IntoIterator<Item = Name>,
    identities: &Identities,
) -> String {
    let keys: Vec<_> = readers
        .into_iter()
        .map(|name| identities.recipient(name))
        .collect();
    encryption("age", "main", &format!("recipients = {keys:?}"), false)
}

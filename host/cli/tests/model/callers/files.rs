//! The files of a generated repository, and the paths of its states.

use std::path::{Path, PathBuf};

use super::case::{Config, Key, Repository, Source, ZONES};
use super::model::{self, DEFAULT, LOCATIONS, StateId};
use crate::files::{EMPTY_BACKEND, Files, MAIN, encryption};
use crate::identities::Identities;

/// The file for keyhost's `--var-file`, in the root.
pub(crate) const VARIABLES: &str = "given.tfvars";

pub(crate) fn state_path(repository: &Repository, id: StateId) -> PathBuf {
    let module = &repository.modules[id.module];
    Path::new(&module.directory()).join(match id.place {
        DEFAULT => "terraform.tfstate".to_owned(),
        location if module.has_locations() => format!("{location}.tfstate"),
        workspace => format!("terraform.tfstate.d/{workspace}/terraform.tfstate"),
    })
}

/// An unencrypted state, for the commands that import one.
pub(crate) fn imported_state(revision: usize) -> String {
    let state = serde_json::json!({
        "version": 4,
        "serial": 1,
        "lineage": format!("imported-{revision}"),
        "outputs": { "revision": { "value": revision.to_string(), "type": "string" } },
        "resources": [],
    });
    state.to_string()
}

/// Renders all files except the team key files. There is no guard file, which would turn a state
/// written in plain text into a refusal.
pub(crate) fn render(repository: &Repository, identities: &Identities) -> Files {
    let assignment = |value: &str| format!("env = \"{value}\"\n");
    let mut files = Files::from([(VARIABLES.into(), assignment(Source::File.value()))]);
    for zone in ZONES {
        let ignored = ".terraform\n*.tfstate*\n*.tfplan\n";
        files.insert(Path::new(zone).join(".gitignore"), ignored.to_owned());
    }
    for (zone, config) in repository.zones() {
        let directory = Path::new(ZONES[zone]);
        let text = configuration(config) + &declarations(repository, zone);
        files.insert(directory.join("keyhost.hcl"), text);
        for list in model::lists(config.key) {
            let line = |name: &String| format!("{} {name}\n", identities.recipient(name));
            let lines = model::readers(zone, list).iter().map(line).collect();
            files.insert(directory.join(format!("readers/{list}.txt")), lines);
        }
    }
    for module in &repository.modules {
        let directory = PathBuf::from(module.directory());
        let mut add = |name: &str, text: &str| files.insert(directory.join(name), text.to_owned());
        add("main.tf", MAIN);
        add("empty.tfvars", "");
        for location in LOCATIONS.iter().filter(|_| module.has_locations()) {
            let backend = format!("path = \"{location}.tfstate\"\n");
            add("backend.tf", EMPTY_BACKEND);
            add(&format!("{location}.tfbackend"), &backend);
            add(&format!("{location}.tfvars"), &assignment(location));
        }
    }
    files
}

fn configuration(config: Config) -> String {
    let list = match config.key {
        Key::Fixed | Key::Team => DEFAULT,
        Key::Workspace => "${terraform.workspace}",
        Key::Variable => "${var.env}",
    };
    let (kind, settings) = match config.key {
        Key::Team => ("team", "file = \"keyhost.team\"".to_owned()),
        _ => ("age", format!("recipients_file = \"readers/{list}.txt\"")),
    };
    // `--var` is an error if the starting configuration does not declare the variable.
    let variable = format!("variable \"env\" {{ default = \"{DEFAULT}\" }}\n");
    variable + &encryption(kind, config.label, &settings, config.enforced)
}

fn declarations(repository: &Repository, zone: usize) -> String {
    let mut body = String::new();
    let modules = repository.modules.iter();
    for module in modules.filter(|module| module.declared_in == Some(zone)) {
        let directory = module.directory();
        let label = directory.trim_start_matches(&format!("{}/", ZONES[zone]));
        for location in LOCATIONS {
            body += &format!(
                "  module \"{label}\" {{\n    backend_config = [\"{location}.tfbackend\"]\n    \
                 var_files = [\"{location}.tfvars\"]\n  }}\n"
            );
        }
    }
    match body.is_empty() {
        true => body,
        false => format!("states {{\n{body}}}\n"),
    }
}

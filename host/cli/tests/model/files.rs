//! The files of a generated repository, and the paths of its states.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost::tofu::guard;

use crate::case::{
    ENVIRONMENTS, Form, Kind, Module, ROOT, Repository, Selector, WORKSPACES, ZONES,
};
use crate::identities::Identities;
use crate::model::{AUDITOR, DECOY, List, Model, OPERATOR, StateId};

/// The module that every Terragrunt unit uses.
pub(crate) const SOURCE: &str = "modules/service";
/// The unit that every stack copies.
pub(crate) const CATALOG: &str = "catalog/service";
pub(crate) const CHILD: &str = "modules/network";
pub(crate) const EXAMPLE: &str = "examples/basic";

pub(crate) const IGNORED: &str =
    ".terraform\n.terragrunt-cache\n.terragrunt-stack\n.downloads\n*.backup\n";
pub(crate) const EMPTY_BACKEND: &str = "terraform {\n  backend \"local\" {}\n}\n";
pub(crate) const MAIN: &str = r#"variable "revision" { default = "0" }
resource "terraform_data" "main" { input = var.revision }
output "revision" { value = var.revision }
"#;
const UNIT: &str = r#"include "root" { path = find_in_parent_folders("root.hcl") }
terraform { source = "${get_repo_root()}/modules/service" }
"#;

/// File contents, by path relative to the checkout.
pub(crate) type Files = BTreeMap<PathBuf, String>;

pub(crate) fn config_path(zone: usize) -> PathBuf {
    Path::new(ZONES[zone]).join("keyhost.hcl")
}

pub(crate) fn list_path((zone, name): List) -> PathBuf {
    Path::new(ZONES[zone]).join(format!("readers/{name}.txt"))
}

pub(crate) fn backend_file(environment: usize) -> String {
    format!("env/{}.tfbackend", ENVIRONMENTS[environment])
}

/// The path of a state file. A module without a backend keeps its states in Git, so its path is
/// relative to the checkout.
pub(crate) fn state_path(repository: &Repository, backend: &Path, id: StateId) -> PathBuf {
    let module = &repository.modules[id.module];
    let base = match module.kind {
        Kind::NoBackend => PathBuf::from(module.directory()),
        _ => backend.join(location_name(module, id.environment)),
    };
    match id.workspace {
        0 => base.join("terraform.tfstate"),
        other => base.join(format!(
            "terraform.tfstate.d/{}/terraform.tfstate",
            WORKSPACES[other]
        )),
    }
}

fn location_name(module: &Module, environment: usize) -> String {
    match module.environments() {
        1 => module.name(),
        _ => format!("{}-{}", module.name(), ENVIRONMENTS[environment]),
    }
}

/// Renders all files of the repository except the modules' guard files and committed blocks, which
/// keyhost generates.
pub(crate) fn render(model: &Model, backend: &Path, identities: &Identities) -> Files {
    let repository = &model.repository;
    let mut files = Files::from([(".gitignore".into(), IGNORED.to_owned())]);
    for (list, readers) in &model.lists {
        let line = |name: &String| format!("{} {name}\n", identities.recipient(name));
        files.insert(list_path(*list), readers.iter().map(line).collect());
    }
    for zone in repository.zones() {
        files.insert(
            config_path(zone),
            config(repository, zone, backend, identities),
        );
    }
    for module in &repository.modules {
        add_module(&mut files, repository, module, backend);
    }
    if repository.uses_terragrunt() {
        add_terragrunt(&mut files, repository, backend, identities);
    }
    if repository.example {
        files.insert(
            Path::new(EXAMPLE).join("main.tf"),
            format!("{EMPTY_BACKEND}{MAIN}"),
        );
    }
    files
}

fn config(repository: &Repository, zone: usize, backend: &Path, identities: &Identities) -> String {
    let config = &repository.configs[zone];
    let (variable, list) = match config.selector {
        Selector::Fixed => ("", "team"),
        Selector::Variable => ("variable \"env\" { default = \"dev\" }\n", "${var.env}"),
        Selector::Workspace => ("", "${terraform.workspace}"),
        Selector::Literal => ("", repository.env()),
    };
    let mut recipients = format!("recipients_file = \"readers/{list}.txt\"");
    if config.auditor {
        recipients += &format!("\n    recipients = [\"{}\"]", identities.recipient(AUDITOR));
    }
    let encryption = encryption("age", config.provider, &recipients, config.enforced);
    format!(
        "{variable}{encryption}{}",
        declarations(repository, zone, backend)
    )
}

pub(crate) fn encryption(kind: &str, provider: &str, settings: &str, enforced: bool) -> String {
    format!(
        r#"encryption {{
  key_provider "{kind}" "{provider}" {{
    {settings}
  }}
  method "aes_gcm" "main" {{ keys = key_provider.{kind}.{provider} }}
  state {{
    method   = method.aes_gcm.main
    enforced = {enforced}
  }}
  plan {{ method = method.aes_gcm.main }}
}}
"#
    )
}

fn declarations(repository: &Repository, zone: usize, backend: &Path) -> String {
    let mut body = String::new();
    if zone == ROOT && repository.example {
        body += "  exclude = [\"examples/**\"]\n";
    }
    for (index, module) in repository.modules.iter().enumerate() {
        // Any configuration above a module may declare its states. To cover both cases, modules in
        // odd slots are declared in the root configuration, and the others in the nearest one.
        let declaring_zone = [repository.zone_of(index), ROOT][module.slot % 2];
        let directory = module.directory();
        let label = directory
            .trim_start_matches(ZONES[declaring_zone])
            .trim_start_matches('/');
        if declaring_zone == zone {
            for entries in backend_configs(module, backend) {
                body += &format!("  module \"{label}\" {{ backend_config = {entries:?} }}\n");
            }
        }
    }
    if body.is_empty() {
        body
    } else {
        format!("states {{\n{body}}}\n")
    }
}

/// The `backend_config` of each of a module's declarations.
fn backend_configs(module: &Module, backend: &Path) -> Vec<Vec<String>> {
    let workspace_dir = |name: &str| {
        let path = backend.join(module.name()).join(name);
        vec![vec![format!("workspace_dir={}", path.display())]]
    };
    let file = |environment| {
        module
            .has_backend_file(environment)
            .then(|| backend_file(environment))
    };

    match module.form {
        Form::DeclaredByWorkspace => workspace_dir("terraform.tfstate.d"),
        Form::Wildcard => workspace_dir("*"),
        _ => (0..ENVIRONMENTS.len())
            .filter(|environment| module.declared[*environment])
            .map(|environment| Vec::from_iter(file(environment)))
            .collect(),
    }
}

fn add_module(files: &mut Files, repository: &Repository, module: &Module, backend: &Path) {
    let directory = PathBuf::from(module.directory());
    let settings = |environment| {
        let base = backend.join(location_name(module, environment));
        let base = base.display();
        let mut directory = format!("\"{base}/terraform.tfstate.d\"");
        if module.depends_on_workspace() {
            directory =
                format!("terraform.workspace == \"default\" ? \"{base}/unused\" : {directory}");
        }
        format!("path = \"{base}/terraform.tfstate\"\nworkspace_dir = {directory}\n")
    };
    let complete = format!(
        "terraform {{\nbackend \"local\" {{\n{}}}\n}}\n",
        settings(0)
    );
    let root = "../".repeat(directory.components().count());
    let mut add = |name: &str, text: String| files.insert(directory.join(name), text);
    match module.kind {
        Kind::NoBackend => {}
        Kind::CompleteBackend => {
            add("backend.tf", complete);
        }
        Kind::PartialBackend if module.form == Form::OwnLocation => {
            add("backend.tf", complete);
            add(&backend_file(1), settings(1));
        }
        Kind::PartialBackend => {
            add("backend.tf", EMPTY_BACKEND.to_owned());
            for environment in 0..ENVIRONMENTS.len() {
                add(&backend_file(environment), settings(environment));
            }
        }
        Kind::Unit => {
            let path = |unit: usize| format!("{root}{}", repository.modules[unit].directory());
            let dependency = module.dependency.map(|unit| dependency(&path(unit)));
            add(
                "terragrunt.hcl",
                format!("{UNIT}{}", dependency.unwrap_or_default()),
            );
            add(guard::FILE_NAME, guard::CONTENTS.to_owned());
        }
        Kind::Stack => {
            let units = (0..ENVIRONMENTS.len()).map(|environment| {
                let name = location_name(module, environment);
                format!(
                    "unit \"{name}\" {{\n  source = \"{root}{CATALOG}\"\n  path = \"{name}\"\n}}\n"
                )
            });
            add("terragrunt.stack.hcl", units.collect());
        }
    }
    if !module.is_terragrunt() {
        add("main.tf", MAIN.to_owned());
    }
    if module.has_child {
        add(
            "network.tf",
            format!("module \"network\" {{ source = \"{root}{CHILD}\" }}\n"),
        );
        files.insert(Path::new(CHILD).join("main.tf"), MAIN.to_owned());
    }
}

fn dependency(path: &str) -> String {
    format!(
        r#"dependency "upstream" {{
  config_path  = "{path}"
  mock_outputs = {{ revision = "0" }}
  mock_outputs_allowed_terraform_commands = ["init", "validate", "plan"]
}}
inputs = {{ upstream = dependency.upstream.outputs.revision }}
"#
    )
}

fn add_terragrunt(files: &mut Files, repository: &Repository, backend: &Path, keys: &Identities) {
    let source = Path::new(SOURCE);
    files.insert(source.join("main.tf"), MAIN.to_owned());
    let mut root = "remote_state {\n  backend = \"local\"\n".to_owned();
    if repository.source_has_backend {
        files.insert(source.join("backend.tf"), EMPTY_BACKEND.to_owned());
    } else {
        root += "  generate = { path = \"backend.tf\", if_exists = \"overwrite\" }\n";
    }
    let path = backend.join("${basename(get_terragrunt_dir())}/terraform.tfstate");
    root += &format!("  config = {{ path = \"{}\" }}\n}}\n", path.display());
    files.insert("root.hcl".into(), root);
    if repository.has(Kind::Stack) {
        files.insert(Path::new(CATALOG).join("terragrunt.hcl"), UNIT.to_owned());
        files.insert(
            Path::new(CATALOG).join(guard::FILE_NAME),
            guard::CONTENTS.to_owned(),
        );
    }
    if repository.decoy {
        // The operator is a recipient of the decoy configuration too, so if keyhost wrongly chose
        // it, the command would succeed and only the readers would differ.
        let recipients = format!(
            "recipients = {:?}",
            [OPERATOR, DECOY].map(|n| keys.recipient(n))
        );
        files.insert(
            source.join("keyhost.hcl"),
            encryption("age", "team", &recipients, false),
        );
    }
}

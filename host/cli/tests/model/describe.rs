//! Describes a failing case so that it can be repeated by hand.

use crate::case::{ENVIRONMENTS, Form, Kind, Module, Repository, Selector, WORKSPACES};
use crate::files;
use crate::model::StateId;

pub(crate) fn state(repository: &Repository, id: StateId) -> String {
    let module = &repository.modules[id.module];
    let mut name = format!("the state of {}", module.directory());
    if module.environments() > 1 {
        name += &format!(" for {}", ENVIRONMENTS[id.environment]);
    }
    if module.has_workspaces {
        name += &format!(" in workspace {}", WORKSPACES[id.workspace]);
    }
    name
}

pub(crate) fn repository(initial: &Repository, last: &Repository) -> Vec<String> {
    let mut lines = Vec::new();
    for zone in last.zones() {
        let config = &last.configs[zone];
        let list = match config.selector {
            Selector::Fixed => "one recipients file",
            Selector::Variable => "a recipients file per var.env (default dev)",
            Selector::Workspace => "a recipients file per workspace",
            Selector::Literal => "a recipients file per var.env, until a literal replaces that",
        };
        let mut line = format!(
            "{}: age.{}, {list}",
            files::config_path(zone).display(),
            config.provider
        );
        line += if config.enforced { ", enforced" } else { "" };
        line += if initial.configs[zone].exists {
            ""
        } else {
            ", created later"
        };
        lines.push(line);
    }
    lines.extend(initial.modules.iter().map(|each| module(initial, each)));
    if initial.uses_terragrunt() {
        let mut line = format!("{}: the source of the units", files::SOURCE);
        line += if initial.source_has_backend {
            ", an empty backend block"
        } else {
            ""
        };
        line += if initial.decoy {
            ", a decoy keyhost.hcl"
        } else {
            ""
        };
        lines.push(line);
    }
    if initial.example {
        lines.push(format!("{}: a partial backend, excluded", files::EXAMPLE));
    }
    lines
}

fn module(repository: &Repository, module: &Module) -> String {
    let mut line = format!("{}: {:?}", module.directory(), module.kind);
    if !module.is_terragrunt() {
        line += &format!(", {:?}", module.protection);
    }
    if module.form != Form::Plain {
        line += &format!(", {:?}", module.form);
    }
    if module.kind == Kind::PartialBackend {
        let names = ENVIRONMENTS.iter().zip(module.declared);
        let declared: Vec<_> = names
            .filter_map(|(name, is_declared)| is_declared.then_some(name))
            .collect();
        line += &format!(", declared {declared:?}");
    }
    if module.has_child {
        line += &format!(", calls {}", files::CHILD);
    }
    if let Some(unit) = module.dependency {
        line += &format!(", depends on {}", repository.modules[unit].directory());
    }
    line
}

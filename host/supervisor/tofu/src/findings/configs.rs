//! Checks configurations without using their keys: that they load, that each component has the
//! pinned bytes, and that the team's key file and its list of states can be parsed.

use std::path::Path;

use keyhost_config::Config;
use keyhost_config::components::{ComponentConfig, require_approval};
use keyhost_config::paths::{argument, identity, shown};
use keyhost_git as git;
use keyhost_keys::error::{Blame, Error, Result};
use keyhost_keys::key_provider::for_reading_blocks;
use keyhost_providers::loaded::request;
use keyhost_sandbox::component::{Refused, kind_of};
use keyhost_secrets::message::{Explain, message};
use keyhost_team::file::KeyFile;

use super::{Finding, Kind};
use crate::checkout::Checkout;
use crate::state_resolution::state_list::StateList;

pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (_, loaded) in checkout.configs() {
        match loaded {
            Ok(config) => {
                // The key file's own finding would only say that it is missing.
                match of_unstaged_key_file(checkout, config) {
                    Some(finding) => findings.push(finding),
                    None => findings.extend(of_config(config)),
                }
            }
            Err(error) => findings.push(invalid("configuration", error)),
        }
    }
    findings
}

/// A commit that has a configuration must have its key file, or no other clone can read the states.
fn of_unstaged_key_file(checkout: &Checkout, config: &Config) -> Option<Finding> {
    let repository = &checkout.repository;
    if repository.unstaged().is_empty() {
        return None;
    }

    let path = identity(&for_reading_blocks(config).teams().key_file_of_states()?);
    let is_left_out = !path.exists()
        && repository.unstaged().contains(&path)
        && !git::is_ignored(&repository.path_on_disk(&path));
    is_left_out.then(|| {
        let message = message!(
            "Git does not track {}, so other clones cannot read the states",
            shown(&path),
            help = "run `git add {} {}`",
            argument(&path),
            argument(&StateList::path_of(&path))
        );
        Finding::new(Kind::Configuration, "team", message)
    })
}

pub(crate) fn of_config(config: &Config) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in config.targets() {
        if let Err(error) = config.target(&name) {
            findings.push(invalid(&name.to_string(), &error.into()));
        }
    }
    findings.extend(
        config
            .components()
            .filter_map(|component| of_pin(config, component)),
    );

    // A variable may select the key file, and an environment need not have one yet. Its list shows
    // that it once had.
    let key_file = for_reading_blocks(config).teams().key_file_of_states();
    if let Some(path) = key_file.filter(|path| path.exists() || StateList::path_of(path).exists()) {
        let parsed = KeyFile::read(&keyhost_config::lookup::relative(&path));
        findings.extend(parsed.err().map(|error| invalid("team", &error.into())));
        findings.extend(of_key_file(&path, StateList::require(&path).map(drop)));
    }
    findings
}

/// The finding for a key file whose list of states could not be `read`.
pub(crate) fn of_key_file(key_file: &Path, read: Result<()>) -> Option<Finding> {
    let error = read.err().filter(|_| key_file.exists())?;
    Some(Finding::new(Kind::List, "list", error.explain()))
}

/// Reads the component's file, but does not compile it.
fn of_pin(config: &Config, component: &ComponentConfig) -> Option<Finding> {
    // A bundled component is part of keyhost, and has no file.
    if component.official.is_some() {
        return None;
    }

    let subject = component_subject(component);
    if let Err(refusal) = require_approval(component) {
        return Some(Finding {
            blame: Blame::Component,
            ..Finding::new(Kind::Configuration, &subject, refusal)
        });
    }
    if let Err(error) = config.require_pin(component) {
        return Some(invalid(&subject, &error.into()));
    }

    // A fresh clone lacks the components that `keyhost pull` downloads.
    if component.source.is_some() && !component.path.exists() {
        return None;
    }
    Some(refusal(&subject, &kind_of(&request(component)).err()?))
}

/// The finding for a component that does not load.
pub(crate) fn refusal(subject: &str, refused: &Refused) -> Finding {
    let blame = match refused {
        Refused::Cache(_) => Blame::Other,
        _ => Blame::Component,
    };
    Finding {
        blame,
        ..Finding::new(Kind::Configuration, subject, refused.explain())
    }
}

pub(crate) fn component_subject(component: &ComponentConfig) -> String {
    format!("component \"{}\"", component.name)
}

fn invalid(subject: &str, error: &Error) -> Finding {
    Finding::of_error(Kind::Configuration, subject, error)
}

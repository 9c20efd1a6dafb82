//! Checks configurations without using their keys: that they load, that each component has the
//! pinned bytes, and that the team's key file and its list of states can be parsed.

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::components::{ComponentConfig, require_approval};
use keyhost_config::paths::{argument, identity, shown};
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Blame, Error, Result};
use keyhost_keys::key_provider::for_reading_blocks;
use keyhost_providers::loaded::request;
use keyhost_sandbox::component::{Refused, kind_of};
use keyhost_secrets::message::{Explain, message};
use keyhost_team::file::KeyFile;
use keyhost_team::has_varying_file;

use super::{Finding, Kind};
use crate::checkout::Checkout;
use crate::state_resolution::state_list::StateList;

pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, loaded) in checkout.configs() {
        match loaded {
            Ok(config) => {
                // The key file's own finding would only say that it is missing.
                match of_unstaged_key_file(checkout, path, config) {
                    Some(finding) => findings.push(finding),
                    None => findings.extend(of_config(config)),
                }
            }
            Err(error) => findings.push(invalid("configuration", error)),
        }
    }

    for path in checkout.repository.deleted_configs() {
        findings.extend(of_deleted(checkout, &path));
    }
    findings
}

/// A commit that has a configuration must have its key file and that file's list of states.
fn of_unstaged_key_file(checkout: &Checkout, path: &Path, config: &Config) -> Option<Finding> {
    let repository = &checkout.repository;
    if !repository.is_staged() || repository.tracked(&identity(path)).is_none() {
        return None;
    }

    let key_file = for_reading_blocks(config).teams().key_file_of_states()?;
    let mut files = vec![key_file.clone(), StateList::path_of(&key_file)];
    files.retain(|file| repository.leaves_out(file));
    let files = Vec::from_iter(files.iter().map(|file| repository.own_path(file)));

    let message = message!(
        "Git does not track {}, so other clones cannot use the team key",
        shown(files.first()?),
        help = "run `git add {}`",
        Vec::from_iter(files.iter().map(|file| argument(file))).join(" ")
    );
    Some(Finding::new(Kind::Configuration, "team", message))
}

/// A commit may move a configuration, or delete it with its team key. If only the configuration is
/// gone, nothing gives the states their key.
fn of_deleted(checkout: &Checkout, config: &Path) -> Option<Finding> {
    let repository = &checkout.repository;
    let mut used = Vec::new();
    for other in checkout.valid_configs() {
        let providers = for_reading_blocks(other);
        let Some(team) = providers.teams().team_of(&TargetName::State) else {
            continue;
        };
        // Any key file may be the one that a variable selects.
        if has_varying_file(other, &team) {
            return None;
        }
        used.extend(providers.teams().key_file_of_states());
    }

    let key_files = repository.key_files();
    let is_abandoned = |path: &&PathBuf| {
        path.starts_with(&checkout.top)
            && path.parent() == config.parent()
            && !used.contains(path)
            && !checkout.lookup.excludes(path)
    };
    let key_file = key_files
        .valid
        .iter()
        .map(|(path, _)| path)
        .find(is_abandoned)?;

    let message = message!(
        "this commit deletes {}, so no configuration uses {}",
        shown(config),
        shown(key_file),
        help = "run `git checkout HEAD -- {}`; if no state has that key any longer, delete the key file too",
        argument(config)
    );
    Some(Finding::new(Kind::Configuration, "configuration", message))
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

//! Evaluates Terragrunt units without credentials, so that `keyhost init` can list their locations.
//!
//! In a *preview*, Terragrunt runs no hooks and reads no outputs of dependencies. It puts a mock
//! output or an empty string in place of each value that needs one. A location whose expression
//! refers to a dependency is therefore unknown, and the unit is refused. The files that Terragrunt
//! generates may have mocks too, so its copies of the units go into a temporary directory.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use keyhost_config::paths::canonical;
use keyhost_config::terragrunt::{Includes, dependent_settings};
use keyhost_keys::error::tofu::temporary_failure;
use keyhost_keys::error::{Error, Result, failure};
use keyhost_secrets::message::message;
use serde_json::Value;
use tempfile::TempDir;

use super::scratch::disposable_directory;
use crate::state_resolution::backend::is_any_option;

/// For each Terragrunt command. A `run_cmd` may wait for a login, and a download for a server that
/// is out of reach. `init` must finish all the same, and can do without that unit.
pub(crate) const TIME_LIMIT: Duration = Duration::from_secs(60);

/// Terragrunt passes each of a unit's `inputs` in an environment variable with this prefix.
pub(crate) const INPUT_PREFIX: &str = "TF_VAR_";

pub(crate) struct Preview {
    downloads: TempDir,
}

impl Preview {
    pub(super) fn new() -> Result<Self> {
        let downloads = disposable_directory().map_err(temporary_failure)?;
        Ok(Self { downloads })
    }

    /// Terragrunt 1.0 would refuse the options, but ignores these variables.
    pub(super) fn configure(&self, terragrunt: &mut Command) {
        terragrunt
            .env("TG_NO_HOOKS", "true")
            .env("TG_NO_DEPENDENCY_OUTPUTS", "true")
            .env("TG_DOWNLOAD_DIR", canonical(self.downloads.path()));
        // The downloads of several units would ask for a password at once.
        terragrunt.env("GIT_TERMINAL_PROMPT", "0");
    }

    /// Whether a path leads out of the copy in `working`, and so depends on where that copy is.
    pub(crate) fn displaces(&self, path: &Path, working: &Path) -> bool {
        let downloads = canonical(self.downloads.path());
        path.starts_with(&downloads) && !path.starts_with(working)
    }
}

/// The error for a unit whose location a preview cannot show.
pub(crate) fn needs_outputs() -> Error {
    failure(message!("its location needs the outputs of a dependency"))
}

/// Checks the result of `terragrunt render` for the unit in `directory`. Returns the names of the
/// environment variables that `tofu` would get without their real values. `includes` asks
/// Terragrunt for the unit's included files, which is needed only if a path has to be evaluated.
pub(super) fn check_rendered(
    directory: &Path,
    config: &Value,
    includes: impl FnOnce() -> Result<Includes>,
) -> Result<Vec<String>> {
    let settings = match dependent_settings(directory, &Includes::new()) {
        Some(settings) => settings,
        None if names(&config["dependency"]).is_empty() => return Ok(Vec::new()),
        None => dependent_settings(directory, &includes()?).ok_or_else(|| {
            failure(message!(
                "it has a dependency, and keyhost cannot find or parse all of its files"
            ))
        })?,
    };

    let of_input = |name: &str| format!("{INPUT_PREFIX}{name}");
    let mut variables = Vec::new();
    for path in &settings {
        let path = Vec::from_iter(path.iter().map(String::as_str));
        match path[..] {
            ["inputs"] => {
                variables.extend(names(&config["inputs"]).iter().map(|name| of_input(name)));
            }
            ["inputs", name, ..] => variables.push(of_input(name)),
            ["terraform", "extra_arguments", block, "env_vars"] => {
                let block = &config["terraform"]["extra_arguments"][block];
                variables.extend(names(&block["env_vars"]));
            }
            ["terraform", "extra_arguments", _, "env_vars", name, ..] => {
                variables.push(name.to_owned());
            }
            _ if may_select_location(&path, config) => return Err(needs_outputs()),
            _ => {}
        }
    }
    Ok(variables)
}

/// Whether the setting at `path` of the rendered `config` can affect where the unit's states are.
fn may_select_location(path: &[&str], config: &Value) -> bool {
    // Terragrunt renders the whole text as empty if an output in it has no mock.
    let may_generate_backend = |name: &str| {
        let contents = config["generate"][name]["contents"].as_str();
        !config["remote_state"].is_object()
            && contents.is_none_or(|text| text.is_empty() || text.contains("backend"))
    };

    match *path {
        ["remote_state"] | ["remote_state", "backend" | "config"] => true,
        ["remote_state", "config", name, ..] => !is_any_option(name),
        ["generate"] => names(&config["generate"])
            .iter()
            .any(|name| may_generate_backend(name)),
        ["generate", name, ..] => may_generate_backend(name),
        // These can pass `-backend-config`.
        ["terraform", "extra_arguments", name, "arguments"] => {
            let commands = config["terraform"]["extra_arguments"][name]["commands"].as_array();
            commands.is_none_or(|commands| commands.contains(&"init".into()))
        }
        _ => false,
    }
}

fn names(object: &Value) -> Vec<String> {
    let fields = object.as_object().into_iter().flatten();
    fields.map(|(name, _)| name.clone()).collect()
}

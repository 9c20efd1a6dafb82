//! Locates the plugin directory and CLI configuration of OpenTofu and Terraform.
//!
//! `tofu` ignores its XDG configuration directory if `~/.terraform.d` exists. It also ignores the
//! `tofurc` in that directory if `~/.tofurc` or `~/.terraformrc` exists. Installing the helper must
//! not make `tofu` ignore files that it reads now.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::bail;
use keyhost_secrets::env_path;
use keyhost_secrets::message::message;

use crate::files;

const HOME_DIRECTORY: &str = ".terraform.d";

/// The plugin directory to install into.
pub(super) fn plugin_directory() -> anyhow::Result<PathBuf> {
    let shared = home()?.join(HOME_DIRECTORY);
    if let Some(config) = xdg_directory("XDG_CONFIG_HOME")
        && !shared.exists()
    {
        if let Some(data) = xdg_directory("XDG_DATA_HOME") {
            return Ok(data.join("plugins"));
        }
        if has_configuration(&config) {
            bail!(message!(
                "creating ~/{HOME_DIRECTORY} would make tofu ignore the files in {}",
                files::shown(&config),
                help = "export XDG_DATA_HOME=~/.local/share in your shell profile, or move the files to ~/{HOME_DIRECTORY}"
            ));
        }
    }
    Ok(shared.join("plugins"))
}

/// Every directory that [`plugin_directory`] may have chosen earlier.
pub(super) fn plugin_directories() -> anyhow::Result<Vec<PathBuf>> {
    let parents = [
        Some(home()?.join(HOME_DIRECTORY)),
        xdg_directory("XDG_DATA_HOME"),
    ];
    Ok(parents
        .into_iter()
        .flatten()
        .map(|parent| parent.join("plugins"))
        .collect())
}

/// Names the file that should get the `credentials_helper` block.
pub(super) fn cli_configuration() -> String {
    let exists = |name| home().is_ok_and(|home| home.join(name).exists());
    match xdg_directory("XDG_CONFIG_HOME").map(|config| config.join("tofurc")) {
        Some(path) if path.exists() && !exists(".tofurc") && !exists(".terraformrc") => {
            files::shown(&path)
        }
        _ => "~/.terraformrc or ~/.tofurc".to_owned(),
    }
}

fn has_configuration(directory: &Path) -> bool {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name()).any(|name| {
        let name = name.as_encoded_bytes();
        name.ends_with(b".tfrc") || name.ends_with(b".tfrc.json")
    })
}

/// The `opentofu` directory under the XDG variable `name`. `None` if the variable is not set,
/// because `tofu` does not apply the XDG defaults.
fn xdg_directory(name: &str) -> Option<PathBuf> {
    Some(env_path::get(name)?.join("opentofu"))
}

fn home() -> anyhow::Result<PathBuf> {
    env_path::get("HOME")
        .ok_or_else(|| message!("HOME is not set", help = "pass --directory DIRECTORY").into())
}

//! The files that `tofu` keeps in a module's directory.

use std::path::{Path, PathBuf};
use std::{env, fs, iter};

use keyhost_config::workspace;
use keyhost_secrets::file;
use serde_json::Value;

use crate::envelope::{Contents, is_encrypted};
use crate::external_key_provider::metadata::unwrap;
use crate::key_provider::metadata::StoredMetadata;

const STATE: &str = "terraform.tfstate";
const WORKSPACES: &str = "terraform.tfstate.d";

/// Larger files are not examined.
pub(super) const MAXIMUM_SIZE: usize = 64 << 20;

/// Reads a JSON file that `tofu init` wrote. The result is null if there is none.
pub(super) fn data_file(module: &Path, name: &str) -> Value {
    let directory = env::var_os("TF_DATA_DIR").filter(|path| !path.is_empty());
    let path = module
        .join(directory.unwrap_or_else(|| ".terraform".into()))
        .join(name);
    let bytes = file::read(&path, 4 << 20).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

/// The path of a workspace's state, or `None` if the module was initialized with a remote backend.
pub(super) fn path(module: &Path, workspace: &str) -> Option<PathBuf> {
    let backend = &data_file(module, STATE)["backend"];
    if backend["type"].as_str().is_some_and(|kind| kind != "local") {
        return None;
    }
    let setting = |name: &str, default: &str| {
        module.join(backend["config"][name].as_str().unwrap_or(default))
    };
    Some(match workspace {
        workspace::DEFAULT => setting("path", STATE),
        _ => setting("workspace_dir", WORKSPACES)
            .join(workspace)
            .join(STATE),
    })
}

/// The key providers' metadata in a workspace's state, if it is local and encrypted.
pub(crate) fn metadata(module: &Path, workspace: &str) -> Option<StoredMetadata> {
    let bytes = file::read(&path(module, workspace)?, MAXIMUM_SIZE).ok()?;
    match Contents::of(bytes).ok()? {
        Contents::Encrypted(envelope) => Some(unwrap(envelope.metadata).0),
        Contents::Plain(..) => None,
    }
}

/// Whether a file is encrypted, or `None` if it is not a readable state or plan.
pub(super) fn is_file_encrypted(path: &Path) -> Option<bool> {
    is_encrypted(file::read(path, MAXIMUM_SIZE).ok()?).ok()
}

/// The default workspace and those that have a local directory.
pub(super) fn workspaces(module: &Path) -> Vec<String> {
    iter::once(workspace::DEFAULT.to_owned())
        .chain(file_names(&module.join(WORKSPACES)))
        .collect()
}

/// The unencrypted backups of all workspaces.
pub(super) fn unencrypted_backups(module: &Path) -> Vec<PathBuf> {
    let workspaces = module.join(WORKSPACES);
    let directories = file_names(&workspaces)
        .into_iter()
        .map(|name| workspaces.join(name));
    let mut backups = Vec::new();
    for directory in iter::once(module.to_owned()).chain(directories) {
        let names = file_names(&directory).into_iter();
        let names = names.filter(|name| name.starts_with(STATE) && name.ends_with(".backup"));
        backups.extend(names.map(|name| directory.join(name)));
    }
    backups.retain(|path| is_file_encrypted(path) == Some(false));
    backups
}

fn file_names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory.join("."))
        .into_iter()
        .flatten()
        .flatten();
    let mut names: Vec<_> = entries
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names
}

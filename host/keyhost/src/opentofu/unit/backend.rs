//! A module's backend: its settings, and what keyhost knows about each type.

mod describe;
pub(super) mod identity;

use std::path::{Path, PathBuf};

use keyhost_config::backend::Settings;
use keyhost_config::workspace;
use keyhost_secrets::file;
use serde_json::Value;

use super::caller::canonical;
use super::environment::Environment;

pub(crate) const STATE_FILE: &str = "terraform.tfstate";
const WORKSPACE_DIRECTORY: &str = "terraform.tfstate.d";

/// A backend with evaluated settings. Paths in them are absolute.
#[derive(Clone)]
pub(crate) struct Backend {
    pub(crate) kind: String,
    /// The settings, which can include credentials.
    pub(crate) settings: Settings,
    /// The first setting that the location needs and that was not given.
    pub(crate) missing: Option<&'static str>,
}

impl Backend {
    /// `module` is the absolute directory in which `tofu` runs.
    pub(crate) fn new(kind: &str, mut settings: Settings, module: &Path) -> Self {
        remove_nulls(&mut settings);
        let missing = identity::required(kind).find(|name| !settings.contains_key(*name));
        if kind == "local" {
            for (name, default) in [("path", STATE_FILE), ("workspace_dir", WORKSPACE_DIRECTORY)] {
                let path = settings.get(name).and_then(Value::as_str);
                let path = absolute(
                    module,
                    path.filter(|path| !path.is_empty()).unwrap_or(default),
                );
                settings.insert(name.to_owned(), path.to_string_lossy().into());
            }
        }
        for (name, value) in &mut settings {
            let suffixes = [
                "_file",
                "_files",
                "_path",
                "_paths",
                "_bundle",
                "credentials",
            ];
            if suffixes.iter().any(|suffix| name.ends_with(suffix)) {
                make_files_absolute(value, module);
            }
        }
        Self {
            kind: kind.to_owned(),
            settings,
            missing,
        }
    }

    /// The backend of a module without a `backend` block.
    pub(crate) fn implicit(module: &Path) -> Self {
        Self {
            missing: None,
            ..Self::new("local", Settings::new(), module)
        }
    }

    /// The backend that `tofu init` saved.
    pub(crate) fn saved(module: &Path, data_directory: &Path) -> Option<Self> {
        let bytes = file::read(&data_directory.join(STATE_FILE), 4 << 20).ok()?;
        let saved = &serde_json::from_slice::<Value>(&bytes).ok()?["backend"];
        let settings = saved["config"].as_object().cloned().unwrap_or_default();
        let kind = saved["type"].as_str().filter(|kind| !kind.is_empty())?;
        Some(Self::new(kind, settings, module))
    }

    /// The backend that `tofu` uses in a module now.
    pub(crate) fn current(environment: &Environment, module: &Path) -> Self {
        let module = canonical(module);
        let saved = Self::saved(&module, &environment.data_directory(&module));
        saved.unwrap_or_else(|| Self::implicit(&module))
    }

    fn text(&self, name: &str) -> Option<&str> {
        let value = self.settings.get(name)?.as_str();
        value.filter(|text| !text.is_empty())
    }

    /// The file of a workspace's state, if this is the local backend.
    pub(crate) fn state_path(&self, workspace: &str) -> Option<PathBuf> {
        Some(match workspace {
            workspace::DEFAULT => self.text("path").filter(|_| self.is_local())?.into(),
            _ => self.workspace_directory()?.join(workspace).join(STATE_FILE),
        })
    }

    pub(crate) fn workspace_directory(&self) -> Option<&Path> {
        let path = self.text("workspace_dir").filter(|_| self.is_local());
        path.map(Path::new)
    }

    pub(crate) fn is_local(&self) -> bool {
        self.kind == "local"
    }

    /// Whether `tofu` sends the backend plaintext in addition to the encrypted state.
    pub(crate) fn receives_plaintext(&self) -> bool {
        matches!(self.kind.as_str(), "cloud" | "remote")
    }

    /// The setting that would turn on state locking, if locking is known to be off in this backend.
    pub(crate) fn missing_lock_setting(&self, environment: &Environment) -> Option<&'static str> {
        // Strings are accepted too, because `-backend-config` passes Booleans as strings.
        let is = |name: &str, flag: bool| {
            let value = self.settings.get(name);
            value.is_some_and(|value| {
                *value == flag || value.as_str().map(str::parse) == Some(Ok(flag))
            })
        };
        let is_set = |name: &str, variable: &str| {
            self.text(name).is_some() || environment.get(variable).is_some()
        };
        match self.kind.as_str() {
            "consul" if is("lock", false) => Some("lock"),
            "http" if !is_set("lock_address", "TF_HTTP_LOCK_ADDRESS") => Some("lock_address"),
            // Without it, the first command would leave the state locked.
            "http" if !is_set("unlock_address", "TF_HTTP_UNLOCK_ADDRESS") => Some("unlock_address"),
            "oss" if self.text("tablestore_table").is_none() => Some("tablestore_table"),
            "s3" if self.text("dynamodb_table").is_none() && !is("use_lockfile", true) => {
                Some("use_lockfile")
            }
            _ => None,
        }
    }
}

fn remove_nulls(settings: &mut Settings) {
    settings.retain(|_, value| !value.is_null());
    let objects = settings.values_mut().filter_map(Value::as_object_mut);
    objects.for_each(remove_nulls);
}

/// Resolves `path` so that two spellings of one file compare equal, even before the file exists.
pub(super) fn absolute(module: &Path, path: impl AsRef<Path>) -> PathBuf {
    let path = module.join(path);
    let resolved = path.ancestors().skip(1).find_map(|parent| {
        let rest = path.strip_prefix(parent).ok()?;
        Some(parent.canonicalize().ok()?.join(rest))
    });
    resolved.unwrap_or(path)
}

/// Makes the paths of existing files absolute. Other strings are left unchanged, because the same
/// settings can also hold a file's contents.
fn make_files_absolute(value: &mut Value, module: &Path) {
    match value {
        Value::Array(values) => values
            .iter_mut()
            .for_each(|value| make_files_absolute(value, module)),
        Value::String(path) if module.join(&*path).is_file() => {
            *path = module.join(&*path).to_string_lossy().into_owned();
        }
        _ => {}
    }
}

//! A snapshot of a process's environment.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::workspace;

/// Environment variables. Clones are cheap.
#[derive(Clone, Default)]
pub(crate) struct Environment(Arc<[(OsString, OsString)]>);

impl FromIterator<(OsString, OsString)> for Environment {
    fn from_iter<T: IntoIterator<Item = (OsString, OsString)>>(variables: T) -> Self {
        Self(variables.into_iter().collect())
    }
}

impl Environment {
    pub(crate) fn current() -> Self {
        env::vars_os().collect()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (OsString, OsString)> {
        self.0.iter().cloned()
    }

    /// A variable's value, unless it is empty.
    pub(crate) fn get(&self, name: &str) -> Option<&OsStr> {
        let (_, value) = self.0.iter().find(|(other, _)| other == name)?;
        (!value.is_empty()).then_some(value.as_os_str())
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.get(name)?.to_str()
    }

    /// The configuration inputs in these variables. Errors are ignored, because values that are not
    /// UTF-8 were already refused when the command started.
    pub(crate) fn inputs(&self) -> Inputs {
        Inputs::from_environment(self.iter()).unwrap_or_default()
    }

    /// The directory in which `tofu init` saves the backend of a module.
    pub(crate) fn data_directory(&self, module: &Path) -> PathBuf {
        module.join(self.get("TF_DATA_DIR").unwrap_or(".terraform".as_ref()))
    }

    pub(crate) fn workspace(&self, module: &Path) -> String {
        workspace::selected(self.get("TF_WORKSPACE"), &self.data_directory(module))
    }
}

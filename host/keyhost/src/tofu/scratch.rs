//! A temporary module that has only another module's backend.
//!
//! `tofu` accesses the states there without modules, providers or a lock file. So a fresh clone
//! works, the checkout is unchanged, and an untrusted state cannot cause a provider to be
//! installed.

use std::ffi::OsString;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use keyhost_config::module::is_module_file;
use keyhost_config::template;
use serde_json::{Value, json};
use tempfile::TempDir;
use zeroize::Zeroizing;

use super::messages::BACKEND_FILE;
use crate::unit::backend::{Backend, STATE_FILE};
use crate::unit::caller::canonical;
use crate::unit::site::Site;

pub(super) struct Scratch(TempDir);

impl Scratch {
    pub(super) fn new(site: &Site) -> io::Result<Self> {
        let directory = tempfile::Builder::new()
            .prefix("keyhost-")
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()?;
        let scratch = Self(directory);
        let module = scratch.module();
        fs::create_dir(&module)?;
        fs::create_dir(scratch.empty_directory())?;
        let Backend { kind, settings, .. } = &site.backend;
        // `tofu` treats strings in a JSON module as templates, so they have to be escaped.
        let settings = template::escape_value(&Value::Object(settings.clone()));
        let text =
            Zeroizing::new(json!({ "terraform": { "backend": { kind: settings } } }).to_string());
        fs::write(module.join(BACKEND_FILE), text)?;
        // Link the module's other files into the scratch module, because a backend can name files
        // in ways that keyhost does not recognize, such as in a connection string.
        for entry in fs::read_dir(&site.working)? {
            let name = entry?.file_name();
            let text = name.to_string_lossy();
            let is_for_tofu = is_module_file(&text)
                || text.starts_with(STATE_FILE)
                || text.starts_with(".terraform")
                || text.contains(".tfvars");
            if !is_for_tofu {
                symlink(site.working.join(&name), module.join(&name))?;
            }
        }
        Ok(scratch)
    }

    pub(super) fn module(&self) -> PathBuf {
        canonical(self.0.path()).join("module")
    }

    pub(super) fn chdir_option(&self) -> OsString {
        let mut option = OsString::from("-chdir=");
        option.push(self.module());
        option
    }

    /// An empty directory to pass as `-plugin-dir`. That option turns off every other source of
    /// providers.
    pub(super) fn empty_directory(&self) -> PathBuf {
        self.0.path().join("empty")
    }

    pub(super) fn log(&self) -> PathBuf {
        self.0.path().join("log")
    }

    pub(super) fn is_initialized(&self) -> bool {
        Backend::saved(&self.module(), &self.module().join(".terraform")).is_some()
    }
}

/// Makes an environment variable's value absolute if it names a file above the module, so that it
/// also works in the scratch directory.
pub(super) fn make_absolute(value: OsString, module: &Path) -> OsString {
    match Path::new(&value).starts_with("..") && module.join(&value).exists() {
        true => module.join(value).into(),
        false => value,
    }
}

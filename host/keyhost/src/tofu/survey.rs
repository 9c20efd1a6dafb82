//! Looks for settings in the modules that affect the generated `TF_ENCRYPTION`.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::module::{GUARD_FILE, is_module_file};
use keyhost_config::outline::Outline;
use keyhost_secrets::file;
use memchr::memmem;

use super::local_state;

/// The search stops after this many directory entries.
const MAXIMUM_ENTRIES: usize = 20_000;

const MAXIMUM_FILE_SIZE: usize = 16 << 20;

/// What at least one of the modules has.
#[derive(Default)]
pub(super) struct Survey {
    /// A mention of `terraform_remote_state`.
    pub(super) reads_remote_state: bool,
    pub(super) has_backend: bool,
    pub(super) has_remote_default: bool,
    pub(super) has_state_fallback: bool,
    pub(super) has_plan_fallback: bool,
    entries: usize,
}

impl Survey {
    /// Examines one root module and its installed child modules.
    pub(super) fn of_module(directory: &Path) -> Self {
        let mut survey = Self::default();
        survey.visit(directory);
        let manifest = local_state::data_file(directory, "modules/modules.json");
        let children = manifest["Modules"].as_array().into_iter().flatten();
        for child in children.filter_map(|module| module["Dir"].as_str()) {
            let mut other = Self::default();
            other.visit(&directory.join(child));
            survey.reads_remote_state |= other.reads_remote_state;
        }
        survey
    }

    /// Also examines every module below `top`, nearest first.
    pub(super) fn with_tree(mut self, top: &Path) -> Self {
        let mut queue = VecDeque::from([top.to_owned()]);
        while let Some(directory) = queue.pop_front() {
            queue.extend(self.visit(&directory));
        }
        self
    }

    /// Returns the subdirectories.
    fn visit(&mut self, directory: &Path) -> Vec<PathBuf> {
        let mut subdirectories = Vec::new();
        let mut has_encryption = false;
        let entries = fs::read_dir(directory.join("."))
            .into_iter()
            .flatten()
            .flatten();
        for entry in entries.take(MAXIMUM_ENTRIES - self.entries) {
            self.entries += 1;
            let name = entry.file_name().to_string_lossy().into_owned();
            let path = directory.join(&name);
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                if name == ".terragrunt-cache" || !(name.starts_with('.') || name == "node_modules")
                {
                    subdirectories.push(path);
                }
            // Terragrunt generates module files from its `.hcl` files.
            } else if name != GUARD_FILE && (is_module_file(&name) || name.ends_with(".hcl")) {
                let text = file::read(&path, MAXIMUM_FILE_SIZE).unwrap_or_default();
                let mentions = |word: &str| memmem::find(&text, word.as_bytes()).is_some();
                self.reads_remote_state |= mentions("terraform_remote_state");
                self.has_backend |= ["backend \"", "\"backend\"", "cloud {"]
                    .into_iter()
                    .any(mentions);
                has_encryption |= mentions("fallback") || mentions("remote_state_data_sources");
            }
        }
        if has_encryption {
            let outline = Outline::read(directory, &Inputs::default());
            self.has_remote_default |= outline.has_remote_default;
            self.has_state_fallback |= outline.state.len() > 1;
            self.has_plan_fallback |= outline.plan.len() > 1;
        }
        subdirectories
    }
}

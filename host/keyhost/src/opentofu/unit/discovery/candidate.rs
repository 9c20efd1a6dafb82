//! A directory that may have states, and the evidence that it does.

use std::collections::BTreeSet;
use std::path::{Component, PathBuf};

use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::module::GUARD_FILE;
use keyhost_config::outline::Outline;

use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::caller::canonical;
use crate::opentofu::unit::declared::Declared;
use crate::opentofu::unit::download::to_logical_path;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::tree::Listing;

pub(crate) struct Candidate {
    pub(crate) listing: Listing,
    /// The absolute path.
    pub(crate) source: PathBuf,
    pub(crate) declared: Declared,
    /// The backend files that no declaration uses, as paths relative to the directory.
    pub(crate) backend_files: Vec<String>,
    /// Those that only other modules use, beside one that they share with this one.
    pub(crate) shared_files: Vec<String>,
    /// The other absolute paths of a module, which lead through a symbolic link.
    pub(crate) links: Vec<PathBuf>,
}

impl Candidate {
    /// The absolute path with symbolic links unresolved, as in a shell. Terragrunt derives the
    /// state's location and its download directory from it.
    pub(crate) fn logical_path(&self, environment: &Environment) -> PathBuf {
        let path = &self.listing.path;
        match path.components().any(|part| part == Component::ParentDir) {
            true => to_logical_path(&self.source, environment),
            false => to_logical_path(&canonical("".as_ref()), environment)
                .join(path)
                .components()
                .collect(),
        }
    }

    /// The module's variables that its backend depends on.
    pub(crate) fn backend_variables(&self) -> BTreeSet<String> {
        let block = BackendBlock::read(&self.source).ok().flatten();
        block
            .map(|block| block.variables(&self.source))
            .unwrap_or_default()
    }

    /// Whether this directory has a local state, extra local workspaces or an initialized backend,
    /// or the `states` block declares a location for it.
    pub(crate) fn is_in_use(&self, environment: &Environment) -> bool {
        let local = Backend::implicit(&self.source);
        !self.declared.locations.is_empty()
            || local.local_workspaces().len() > 1
            || local.has_local_state("default")
            || Backend::saved(&self.source, &environment.data_directory(&self.source)).is_some()
    }

    /// Whether the module is set up to encrypt a state, which only a root module can have.
    pub(crate) fn encrypts_state(&self) -> bool {
        self.listing.has(GUARD_FILE)
            || (Outline::read(&self.source, &Inputs::default()).state_provider)
                .is_some_and(|provider| provider.keyhost_address.is_some())
    }

    /// Whether this is a root module that can have a state. A module that cannot be parsed counts
    /// as one, because it may have a backend.
    pub(crate) fn is_root_module(&self, environment: &Environment) -> bool {
        self.listing.is_module()
            && (self.is_in_use(environment)
                || !matches!(BackendBlock::read(&self.source), Ok(None)))
    }
}

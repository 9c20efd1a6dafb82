//! The one view of a repository's files that all checks share.
//!
//! If each check listed directories and chose files for itself, one would pass what another finds.
//! So every [search](crate::findings) is a function of a [`Checkout`]. It reads each part when a
//! search first needs it.
//!
//! A checkout has one of two [`Source`]s. Most commands look at the working directory.
//! `doctor --offline` is a pre-commit hook, so it looks at Git's index.

pub(crate) mod content;
pub(crate) mod key_files;

mod ordinary;
mod source;
mod staged;
mod tracked;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::relative;
use keyhost_config::paths::{canonical, identity, repository};
use keyhost_config::{Config, workspace};
use keyhost_git::ownership::trust_owner_of;
use keyhost_keys::error::Result;
use keyhost_secrets::message::Message;

use crate::inventory::discovery::{Found, mark_shared_data, search};
use crate::safeguards::guard::Coverage;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::standalone::load::load_nested_config;
use crate::state_resolution::tree::{Listing, Tree};

pub(crate) use source::Repository;
pub use source::Source;
pub(crate) use tracked::Notable;

/// A directory and all below it, with the configurations that apply there.
pub struct Checkout {
    pub(crate) lookup: Lookup,
    /// The repository around the directory, and what Git knows about it.
    pub(crate) repository: Arc<Repository>,
    /// The directory, as the user has named it.
    pub(crate) directory: PathBuf,
    /// Its absolute path.
    pub(crate) top: PathBuf,
    /// Each configuration's path, and the result of loading it.
    configs: Vec<(PathBuf, Result<Config>)>,
    /// The visible directories, and the hidden ones.
    trees: [Tree; 2],
    found: OnceLock<BTreeMap<PathBuf, Found>>,
    coverage: OnceLock<Coverage>,
}

impl Checkout {
    /// Lists `directory`, and loads its configurations. If `is_named`, `config` applies to every
    /// module. Otherwise it need not exist, and only ends the search for each module's
    /// configuration outside Git.
    pub fn read(
        source: &Source,
        directory: &Path,
        config: &Path,
        is_named: bool,
        inputs: &Inputs,
    ) -> Self {
        let top = canonical(directory);
        let visible = Tree::read(&top);
        let hidden = visible.read_hidden();
        let start = (is_named || config.exists()).then_some(config);
        let lookup = Lookup::new(Environment::current(), start, !is_named);

        let mut configs = Vec::new();
        for path in config_paths(&lookup, &visible, &hidden) {
            trust_owner_of(&path);
            let loaded = load_nested_config(&path, inputs, workspace::DEFAULT);
            configs.push((path, loaded));
        }

        Self {
            lookup,
            repository: source.repository_of(&top),
            directory: Path::new(".").join(directory),
            top,
            configs,
            trees: [visible, hidden],
            found: OnceLock::new(),
            coverage: OnceLock::new(),
        }
    }

    /// Whether any configuration applies in or below the directory, or the next commit deletes one.
    pub fn uses_keyhost(&self) -> bool {
        !self.configs.is_empty() || !self.repository.deleted_configs().is_empty()
    }

    /// The directory's configuration and the others below it, whether they load or not.
    pub(crate) fn configs(&self) -> &[(PathBuf, Result<Config>)] {
        &self.configs
    }

    /// The [`Checkout::configs`] that load.
    pub(crate) fn valid_configs(&self) -> impl Iterator<Item = &Config> {
        self.configs.iter().flat_map(|(_, loaded)| loaded)
    }

    /// The modules and Terragrunt units, including Terragrunt's copies and the excluded ones.
    pub(crate) fn modules(&self) -> impl Iterator<Item = &Listing> {
        self.trees
            .iter()
            .flat_map(|tree| &tree.listings)
            .filter(|listing| listing.is_module() || listing.is_unit())
            .filter(|listing| is_in_same_repository(&listing.path, &self.top))
    }

    /// The modules, units and stacks that may have states, with what is declared about them.
    pub(crate) fn candidates(&self) -> &BTreeMap<PathBuf, Found> {
        self.found.get_or_init(|| {
            let mut found = search(&self.lookup, &self.directory);
            mark_shared_data(found.values_mut(), &self.lookup.environment);
            found
        })
    }

    /// The directories that need a guard.
    pub(crate) fn coverage(&self) -> &Coverage {
        self.coverage
            .get_or_init(|| Coverage::among(self.candidates(), &self.lookup, &self.directory))
    }

    /// Describes what could not be listed.
    pub(crate) fn omissions(&self) -> impl Iterator<Item = Message> {
        self.trees
            .iter()
            .flat_map(|tree| self.lookup.omissions(tree))
    }
}

fn config_paths(lookup: &Lookup, tree: &Tree, hidden: &Tree) -> Vec<PathBuf> {
    let start = lookup.start().map(Path::to_owned);
    if !lookup.searches_for_configs {
        return Vec::from_iter(start);
    }

    // The command may have started elsewhere, as in `keyhost status --check prod/app`.
    let own = lookup
        .state_config(&tree.top, None)
        .ok()
        .flatten()
        .or(start);
    let own_identity = own.as_deref().map(identity);

    let below = tree
        .configs
        .iter()
        .chain(&hidden.configs)
        .filter(|path| Some(*path) != own_identity.as_ref())
        .filter(|path| is_in_same_repository(path, &tree.top) && !lookup.excludes(path))
        .map(|path| relative(path));
    own.into_iter().chain(below).collect()
}

/// Another repository is examined only if the search starts in it.
fn is_in_same_repository(path: &Path, top: &Path) -> bool {
    repository(path) == repository(top)
}

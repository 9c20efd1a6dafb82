//! Finds out which directories of a repository other modules are built from.
//!
//! A directory with module files, but without a backend or a state, may be a new root module, and
//! would then need a guard. These uses show that it is not one.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::backend::BackendBlock;
use keyhost_config::module::{GUARD_FILES, is_module_file};
use keyhost_config::paths::{canonical, repository};

use super::discovery::Candidate;
use super::root_modules::sources;
use crate::state_resolution::tree::{Listing, Tree};

/// All paths are absolute.
#[derive(Default)]
pub(crate) struct Uses {
    /// The directories that a `source` names.
    sources: BTreeSet<PathBuf>,
    /// Those that are named from outside, and not only by their own examples.
    called: BTreeSet<PathBuf>,
    /// The files to which a module in another directory has a link.
    linked: BTreeSet<PathBuf>,
}

impl Uses {
    /// Reads every module file in the repository around a directory.
    pub(crate) fn around(directory: &Path) -> Self {
        let directory = canonical(directory);
        let tree = Tree::read(repository(&directory).unwrap_or(&directory));

        let mut uses = Self::default();
        for listing in &tree.listings {
            for source in sources(listing).into_iter().flatten() {
                if !listing.path.starts_with(&source) {
                    uses.called.insert(source.clone());
                }
                uses.sources.insert(source);
            }

            if listing.has_special_file {
                let targets = code_of(listing, &listing.path).map(|file| canonical(&file));
                let is_elsewhere = |target: &PathBuf| target.parent() != Some(&listing.path);
                uses.linked.extend(targets.filter(is_elsewhere));
            }
        }
        uses
    }

    /// Whether a `source` names the module.
    pub(crate) fn names(&self, module: &Candidate) -> bool {
        self.sources.contains(&module.source)
    }

    /// Whether a directory that no `source` names is part of other modules all the same. It may be an
    /// example that came with a vendored module, or have only files that the others link to.
    pub(crate) fn is_part_of_others(&self, module: &Candidate) -> bool {
        let is_child_module = |parent: &Path| {
            self.called.contains(parent) && matches!(BackendBlock::read(parent), Ok(None))
        };

        module.source.ancestors().skip(1).any(is_child_module)
            || code_of(&module.listing, &module.source).all(|file| self.linked.contains(&file))
    }
}

/// The paths of a listing's module files in `directory`, apart from a guard.
fn code_of(listing: &Listing, directory: &Path) -> impl Iterator<Item = PathBuf> {
    let names = listing.files.iter();
    names
        .filter(|name| is_module_file(name) && !GUARD_FILES.contains(&name.as_str()))
        .map(|name| directory.join(name))
}

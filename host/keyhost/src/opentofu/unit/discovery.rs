//! Finds the directories that have a module or a Terragrunt configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use keyhost_config::backend::BackendBlock;
use keyhost_config::lookup::FILE_NAME;
use keyhost_config::states::States;
use keyhost_secrets::file;
use memchr::memmem;

use super::backend::Backend;
use super::caller::{canonical, directory_of};
use super::declared::Declared;
use super::download::to_logical_path;
use super::environment::Environment;
use super::error::UnitError;
use super::lookup::Lookup;
use super::tree::{Listing, UNIT_FILES};
use crate::error::{Error, Result};

/// Why keyhost skips a directory when it searches for states.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Skipped {
    /// A module with no `backend` block and no local state: a child module, or a root module that
    /// was never applied in this checkout.
    #[error("no backend and no local state")]
    NoState,
    /// Terragrunt units use this module as their source.
    #[error("the source of a Terragrunt unit")]
    Source,
    /// Other Terragrunt units include this configuration.
    #[error("included by other Terragrunt units")]
    Included,
    /// A Terragrunt configuration that works only with the `values` of a stack.
    #[error("a template for Terragrunt stacks")]
    Template,
    /// The `states` block excludes the directory.
    #[error("excluded")]
    Excluded,
    /// Another repository or a submodule. It is searched only if the search starts in it.
    #[error("another repository")]
    Repository,
    /// A symbolic link that points outside the searched directory. Its target is searched only if
    /// it is named explicitly.
    #[error("a symbolic link")]
    Link,
}

/// One result of [`search`].
pub(crate) enum Found {
    /// A module, or a Terragrunt unit or stack.
    Directory(Candidate),
    Skipped(Skipped),
    Failed(Error),
}

pub(crate) struct Candidate {
    pub(crate) listing: Listing,
    /// The absolute path.
    pub(crate) source: PathBuf,
    pub(crate) declared: Declared,
    /// The `*.tfbackend` files in and below the directory, as paths relative to it.
    pub(crate) backend_files: Vec<String>,
}

impl Found {
    pub(crate) fn candidate(&self) -> Option<&Candidate> {
        match self {
            Self::Directory(candidate) => Some(candidate),
            Self::Skipped(_) | Self::Failed(_) => None,
        }
    }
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

    /// Whether this is a root module that can have a state. A module that cannot be parsed counts
    /// as one, because it may have a backend.
    pub(crate) fn is_root_module(&self, environment: &Environment) -> bool {
        self.listing.is_module()
            && (self.is_in_use(environment)
                || !matches!(BackendBlock::read(&self.source), Ok(None)))
    }
}

/// Searches the directory `top` and those below it. The paths in the result start with `top`.
pub(crate) fn search(lookup: &Lookup, top: &Path) -> BTreeMap<PathBuf, Found> {
    let mut search = Search {
        lookup,
        top: canonical(top),
        configs: Vec::from_iter(lookup.candidates(&canonical(top)).into_iter().flatten()),
        found: BTreeMap::new(),
        is_in_link: false,
    };
    search.visit(top, None);
    search.check_declarations(top);
    search.found
}

struct Search<'a> {
    lookup: &'a Lookup,
    top: PathBuf,
    configs: Vec<PathBuf>,
    found: BTreeMap<PathBuf, Found>,
    is_in_link: bool,
}

impl Search<'_> {
    /// `module` is the nearest module above the directory.
    fn visit(&mut self, path: &Path, module: Option<&Path>) {
        if let Err(error) = self.try_visit(path, module) {
            self.found.insert(path.to_owned(), Found::Failed(error));
        }
    }

    fn try_visit(&mut self, path: &Path, module: Option<&Path>) -> Result<()> {
        let source = canonical(path);
        let listing = match Listing::read(path) {
            Ok(listing) if listing.is_download() && source != self.top => return Ok(()),
            Ok(listing) if listing.is_repository && source != self.top => {
                return self.skip(path, Skipped::Repository);
            }
            Ok(listing) => listing,
            Err(_) if self.lookup.declared(&source)?.is_excluded => {
                return self.skip(path, Skipped::Excluded);
            }
            Err(error) => return Err(UnitError::unreadable(path, &error).into()),
        };
        if listing.has(FILE_NAME) && self.lookup.is_enabled {
            self.configs.push(path.join(FILE_NAME));
        }
        let is_candidate =
            listing.is_module() && !self.is_in_link || listing.is_unit() || listing.is_stack();
        if is_candidate {
            let declared = self.lookup.declared(&source)?;
            if declared.is_excluded {
                return self.skip(path, Skipped::Excluded);
            }
            if self.is_in_link {
                self.lookup.check_link(&canonical("".as_ref()).join(path))?;
            }
            let candidate = Candidate {
                listing: listing.clone(),
                source: source.clone(),
                declared,
                backend_files: Vec::new(),
            };
            self.found
                .insert(path.to_owned(), Found::Directory(candidate));
        }
        let module = if is_candidate { Some(path) } else { module };
        if let Some(module) = module
            && let Some(Found::Directory(candidate)) = self.found.get_mut(module)
        {
            let names = listing
                .files
                .iter()
                .filter(|name| name.ends_with(".tfbackend"));
            let below = path.strip_prefix(module).unwrap_or(path);
            let paths = names.map(|name| below.join(name).to_string_lossy().into_owned());
            candidate.backend_files.extend(paths);
        }
        for link in &listing.links {
            let target = canonical(link);
            let own = source.join(link.file_name().unwrap_or_default());
            if !target.starts_with(&self.top) {
                self.skip(link, Skipped::Link)?;
            } else if self.lookup.declared(&own)?.is_excluded {
                self.skip(link, Skipped::Excluded)?;
            } else if !self.is_in_link && !source.starts_with(&target) {
                // Search the link too. Terragrunt does not resolve links, so a unit can have a
                // different state under the link's path.
                self.is_in_link = true;
                self.visit(link, None);
                self.is_in_link = false;
            }
        }
        for child in &listing.directories {
            self.visit(child, module);
        }
        Ok(())
    }

    fn skip(&mut self, path: &Path, reason: Skipped) -> Result<()> {
        self.found.insert(path.to_owned(), Found::Skipped(reason));
        Ok(())
    }

    /// Reports declared modules that were not found, so that a mistyped or outdated label does not
    /// silently leave a module out.
    fn check_declarations(&mut self, top: &Path) {
        for config in &self.configs {
            for module in States::read(config).unwrap_or_default().modules {
                let source = directory_of(config).join(&module.directory);
                let Ok(below) = source.strip_prefix(&self.top) else {
                    continue;
                };
                let path: PathBuf = top.components().chain(below.components()).collect();
                let error = UnitError::MissingModule {
                    place: module.place,
                };
                self.found
                    .entry(path)
                    .or_insert(Found::Failed(error.into()));
            }
        }
    }
}

/// Returns the result of [`find_root_modules`], and `directory` itself if it has module files.
///
/// # Errors
/// If a directory cannot be read, or nothing is found.
pub fn find_modules(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = find_root_modules(directory)?;
    let is_module = Listing::read(directory).is_ok_and(|listing| listing.is_module());
    if is_module && !found.iter().any(|path| path == directory) {
        found.insert(0, directory.to_owned());
    }
    match found.is_empty() {
        true => Err(UnitError::NoModule.into()),
        false => Ok(found),
    }
}

/// Returns every Terragrunt unit and every module with a backend or a local state in or below
/// `directory`, except in other repositories and excluded directories.
///
/// This runs no program, so it misses stacks that Terragrunt has not generated yet, and includes
/// modules that are only a unit's `source`. [`Inventory`](crate::inventory::Inventory) asks
/// Terragrunt about both.
///
/// # Errors
/// If a directory cannot be read.
pub fn find_root_modules(directory: &Path) -> Result<Vec<PathBuf>> {
    let lookup = Lookup::new(Environment::current(), None, true);
    let mut modules: Vec<PathBuf> = Vec::new();
    // Iterate in reverse, so that subdirectories come before their parent.
    for (path, found) in search(&lookup, directory).into_iter().rev() {
        let is_module = match found {
            // A `terragrunt.hcl` above other units is usually only included by them.
            Found::Directory(Candidate { listing, .. }) if listing.is_unit() => {
                let is_leaf = modules.last().is_none_or(|last| !last.starts_with(&path));
                is_leaf || listing.is_module() || mentions_source(&path)
            }
            Found::Directory(candidate) => candidate.is_root_module(&lookup.environment),
            Found::Failed(error @ Error::Unit(UnitError::Unreadable { .. })) => return Err(error),
            Found::Skipped(_) | Found::Failed(_) => false,
        };
        modules.extend(is_module.then_some(path));
    }
    modules.reverse();
    Ok(modules)
}

fn mentions_source(unit: &Path) -> bool {
    let mut texts = UNIT_FILES
        .iter()
        .flat_map(|name| file::read(&unit.join(name), 16 << 20));
    texts.any(|text| memmem::find(&text, b"source").is_some())
}

//! Lists root modules and Terragrunt units without running a program.

use std::path::{Path, PathBuf};

use keyhost_config::module::is_module_file;
use keyhost_secrets::file;
use memchr::memmem;

use super::discovery::{Candidate, Found, search};
use crate::error::{Error, Result, UnitError};
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::tree::{Listing, Tree, UNIT_FILES};
use crate::paths::canonical;

/// The limit for a file that is searched for `source` arguments.
const MAXIMUM_FILE_SIZE: usize = 16 << 20;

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

    if found.is_empty() {
        return Err(UnitError::NoModule.into());
    }
    Ok(found)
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
        if is_module {
            modules.push(path);
        }
    }

    modules.reverse();
    Ok(modules)
}

/// Returns the modules in or below `directory` that [`find_root_modules`] leaves out, and that no
/// `source` there names. Each is either a root module whose local state does not exist yet, or a
/// child module that is used elsewhere.
#[doc(hidden)]
pub fn find_unused_modules(directory: &Path) -> Vec<PathBuf> {
    let lookup = Lookup::new(Environment::current(), None, true);
    let tree = Tree::read(directory);
    let sources: Vec<_> = tree.listings.iter().flat_map(local_sources).collect();
    let is_unused = |candidate: &Candidate| {
        candidate.listing.is_module()
            && !candidate.listing.is_unit()
            && !candidate.is_root_module(&lookup.environment)
            && !sources.contains(&candidate.source)
    };

    let mut found = search(&lookup, directory);
    found.retain(|_, found| found.candidate().is_some_and(is_unused));
    found.into_keys().collect()
}

/// The absolute paths in a directory's `source` arguments. Interpolations are not evaluated.
fn local_sources(listing: &Listing) -> Vec<PathBuf> {
    let names = listing
        .files
        .iter()
        .filter(|name| is_module_file(name) || name.ends_with(".hcl"));

    let mut sources = Vec::new();
    for bytes in names.flat_map(|name| file::read(&listing.path.join(name), MAXIMUM_FILE_SIZE)) {
        let text = String::from_utf8_lossy(&bytes);
        let paths = text
            .lines()
            .filter(|line| {
                !line.trim_start().starts_with(['#', '/'])
                    && line
                        .split([' ', '\t', '"', '='])
                        .any(|word| word == "source")
            })
            .flat_map(|line| line.split('"'))
            .filter(|string| string.starts_with('.'));
        sources.extend(paths.map(|path| canonical(&listing.path.join(path))));
    }
    sources
}

fn mentions_source(unit: &Path) -> bool {
    UNIT_FILES
        .iter()
        .flat_map(|name| file::read(&unit.join(name), MAXIMUM_FILE_SIZE))
        .any(|text| memmem::find(&text, b"source").is_some())
}

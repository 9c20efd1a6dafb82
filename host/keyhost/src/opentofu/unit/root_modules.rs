//! Lists root modules and Terragrunt units without running a program.

use std::path::{Path, PathBuf};

use keyhost_secrets::file;
use memchr::memmem;

use super::discovery::{Candidate, Found, search};
use super::environment::Environment;
use super::error::UnitError;
use super::lookup::Lookup;
use super::tree::{Listing, UNIT_FILES};
use crate::error::{Error, Result};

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

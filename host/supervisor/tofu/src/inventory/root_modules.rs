//! Lists root modules and Terragrunt units without running a program.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::module::is_module_file;
use keyhost_config::paths::canonical;
use keyhost_config::terragrunt::{merged_into_stack, resolve_path};
use keyhost_keys::error::{Error, Result, UnitError};
use keyhost_secrets::file;
use memchr::memmem;

use super::child_modules::Uses;
use super::discovery::{Candidate, Found, search};
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::tree::{Listing, STACK_FILE, UNIT_FILES};

/// The limit for a file that is searched for `source` arguments.
const MAXIMUM_FILE_SIZE: usize = 16 << 20;

/// The files of `tofu test`, and its default directory for them.
const TEST_ENDINGS: [&str; 2] = [".tftest.hcl", ".tofutest.hcl"];
const TEST_DIRECTORY: &str = "tests";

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
    let found = search(&lookup, directory);
    let modules = roots_among(&found, &lookup.environment);

    for result in found.into_values() {
        if let Found::Failed(error @ Error::Unit(UnitError::Unreadable { .. })) = result {
            return Err(error);
        }
    }
    Ok(modules)
}

/// The root modules and Terragrunt units among the results of a search.
pub(crate) fn roots_among(
    found: &BTreeMap<PathBuf, Found>,
    environment: &Environment,
) -> Vec<PathBuf> {
    let mut modules: Vec<PathBuf> = Vec::new();
    // Iterate in reverse, so that subdirectories come before their parent.
    for (path, found) in found.iter().rev() {
        let is_module = match found.candidate() {
            // A `terragrunt.hcl` above other units is usually only included by them.
            Some(Candidate { listing, .. }) if listing.is_unit() => {
                let is_leaf = modules.last().is_none_or(|last| !last.starts_with(path));
                is_leaf || listing.is_module() || mentions_source(path)
            }
            Some(candidate) => candidate.is_root_module(environment),
            None => false,
        };
        if is_module {
            modules.push(path.clone());
        }
    }

    modules.reverse();
    modules
}

/// Returns the modules in or below `directory` that [`find_root_modules`] leaves out, and that no
/// `source` in the repository names. Each is either a root module whose local state does not exist
/// yet, or a child module that is used elsewhere.
pub(crate) fn find_unused_modules(directory: &Path) -> Vec<PathBuf> {
    let lookup = Lookup::new(Environment::current(), None, true);
    let found = search(&lookup, directory);
    let roots = BTreeSet::from_iter(roots_among(&found, &lookup.environment));
    unused_among(&found, &roots, &LazyCell::new(|| Uses::around(directory)))
}

/// Like [`find_unused_modules`], for the results of a search, and the [`roots_among`] them.
pub(crate) fn unused_among(
    found: &BTreeMap<PathBuf, Found>,
    roots: &BTreeSet<PathBuf>,
    uses: &LazyCell<Uses, impl FnOnce() -> Uses>,
) -> Vec<PathBuf> {
    found
        .values()
        .filter_map(Found::candidate)
        .filter(|candidate| candidate.listing.is_module() && !candidate.listing.is_unit())
        .filter(|module| !roots.contains(&module.listing.path) && !uses.names(module))
        .map(|module| module.listing.path.clone())
        .collect()
}

/// The absolute path of each `source` argument in a directory's files, or `None` for one that is not
/// a local path. The only interpolations that are evaluated are those of [`resolve_path`].
pub(crate) fn sources(listing: &Listing) -> Vec<Option<PathBuf>> {
    let directory = canonical(&listing.path);
    let resolve = |start: &Path, value: &str| {
        let (path, _) = value.trim_start().strip_prefix('"')?.split_once('"')?;
        if path.starts_with("${") {
            return resolve_path(&directory, path);
        }
        path.starts_with('.').then(|| start.join(path))
    };
    let mut paths: BTreeSet<_> = listing
        .files
        .iter()
        .filter(|name| is_module_file(name) || name.ends_with(".hcl"))
        .map(|name| directory.join(name))
        .collect();

    let mut sources = Vec::new();
    // The sources in a file that a stack includes are relative to the stack.
    if listing.is_stack() {
        match merged_into_stack(&directory.join(STACK_FILE)) {
            Some(merged) => paths.extend(merged),
            None => sources.push(None),
        }
    }

    for path in &paths {
        let Ok(bytes) = file::read(path, MAXIMUM_FILE_SIZE) else {
            continue;
        };
        let tested = module_under_test(path);
        let start = tested.unwrap_or(&directory);
        let text = String::from_utf8_lossy(&bytes);
        let values = text
            .lines()
            .filter(|line| !line.trim_start().starts_with(['#', '/']))
            // The value may have the word too, as `../resources` does.
            .flat_map(|line| {
                let words = line.match_indices("source");
                words.map(|(start, word)| &line[start + word.len()..])
            })
            // In JSON, a quotation mark and a colon follow the name.
            .filter_map(|rest| {
                rest.trim_start_matches([' ', '\t', '"'])
                    .strip_prefix(['=', ':'])
            });
        for value in values {
            let source = resolve(start, value).map(|path| canonical(&path));
            // A test may name the root module itself.
            if tested.is_none() || source.as_deref() != tested {
                sources.push(source);
            }
        }
    }
    sources
}

/// The directory in which the paths of a test file start, if this is one.
fn module_under_test(file: &Path) -> Option<&Path> {
    let name = file.file_name()?.to_str()?;
    if !TEST_ENDINGS.iter().any(|ending| name.ends_with(ending)) {
        return None;
    }

    let directory = file.parent()?;
    if directory.ends_with(TEST_DIRECTORY) {
        return directory.parent();
    }
    Some(directory)
}

fn mentions_source(unit: &Path) -> bool {
    UNIT_FILES
        .iter()
        .flat_map(|name| file::read(&unit.join(name), MAXIMUM_FILE_SIZE))
        .any(|text| memmem::find(&text, b"source").is_some())
}

//! Finds every configuration file below some directories. The result must be complete, so a
//! directory that cannot be read is an error.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Component, Path, PathBuf};
use std::{env, fs, io};

use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;

use super::lookup::{self, CACHES, relative_to};
use super::module::OWN_FILES;
use super::paths::{canonical, identity};
use crate::source::ConfigError;

/// Like the [`CACHES`], these differ between checkouts, and hold no configuration that keyhost uses.
const GENERATED: [&str; 2] = [".git", ".terragrunt-stack"];

/// The files among `operands`, and each `keyhost.hcl` and `keyhost.json` below the directories among
/// them. The paths are sorted, and relative to the working directory.
pub(crate) fn configurations(operands: &[PathBuf]) -> Result<Vec<PathBuf>, ConfigError> {
    let mut files = Vec::new();
    let mut empty = Vec::new();
    for operand in operands {
        let path = relative(operand);
        if !Path::new(".").join(&path).is_dir() {
            files.push(path);
            continue;
        }

        let found = search(path)?;
        if found.is_empty() {
            empty.push(operand);
        }
        files.extend(found);
    }

    files.sort();
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(identity(file)));

    // An empty list would pass a check, although keyhost runs a parent's components there.
    for directory in empty {
        if let Some(parent) = lookup::find(directory)?
            && !seen.contains(&identity(&parent))
        {
            return Err(ConfigError::from(message!(
                "{} has no configuration of its own, but uses {}",
                shown_text::path(directory),
                shown_text::path(&parent),
                help = "pass that file, or the root of the repository"
            )));
        }
    }
    Ok(files)
}

/// The path without `.` components. The working directory itself is the empty path.
fn relative(path: &Path) -> PathBuf {
    // A pipe, as in `<(git show …)`, has no location in a checkout.
    let is_stored = path.is_file() || path.is_dir();
    if path.is_absolute()
        && is_stored
        && let Ok(here) = env::current_dir()
    {
        return relative_to(&here, &identity(path));
    }

    path.components()
        .filter(|part| *part != Component::CurDir)
        .collect()
}

/// Links to directories are followed last, so that a directory gets its own name if it has one here.
fn search(top: PathBuf) -> Result<Vec<PathBuf>, ConfigError> {
    let resolved_top = canonical(&top);
    let mut files = Vec::new();
    let mut visited = BTreeSet::new();
    let mut directories = VecDeque::from([top]);
    let mut links = VecDeque::new();

    while let Some(directory) = directories.pop_front().or_else(|| links.pop_front()) {
        let resolved = canonical(&directory);
        // A link to a parent would add everything around the directory, or the whole disk.
        let is_parent = resolved != resolved_top && resolved_top.starts_with(&resolved);
        if is_parent || !visited.insert(resolved) {
            continue;
        }

        let entries = entries(&directory).map_err(|error| {
            ConfigError::unreadable(shown_text::path(&directory.join("")), &error)
        })?;
        for (path, kind) in entries {
            let is_named = |names: &[&str]| names.iter().any(|name| path.ends_with(name));
            if is_named(&CACHES) || is_named(&GENERATED) {
                continue;
            }

            if kind.is_dir() {
                directories.push_back(path);
            } else if kind.is_symlink() && path.is_dir() {
                links.push_back(path);
            } else if is_named(&OWN_FILES) {
                files.push(path);
            }
        }
    }

    Ok(files)
}

/// The entries of a directory, sorted by name.
fn entries(directory: &Path) -> io::Result<Vec<(PathBuf, fs::FileType)>> {
    let mut entries = Vec::new();
    for entry in fs::read_dir(Path::new(".").join(directory))? {
        let entry = entry?;
        entries.push((directory.join(entry.file_name()), entry.file_type()?));
    }

    entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(entries)
}

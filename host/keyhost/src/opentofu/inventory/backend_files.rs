//! Finds the backend files that may name a location which no declaration has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::Context;
use keyhost_config::lookup::relative_to;

use super::discovery::Candidate;
use crate::opentofu::state_resolution::backend::{is_any_option, is_ever_required};
use crate::opentofu::state_resolution::tree::Listing;
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::absolute;

/// Leaves each module with the backend files that none of its declarations uses or excludes. Besides
/// its own `*.tfbackend` files, those are the files beside a declared one that look like it. Only
/// directories below `top` are searched for them, because other modules may use any other.
pub(super) fn keep_unused(candidates: &mut [&mut Candidate], top: &Path) {
    let mut users = BTreeMap::<_, usize>::new();
    for file in candidates.iter().flat_map(|candidate| declared(candidate)) {
        *users.entry(file).or_default() += 1;
    }

    let mut searched = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for candidate in candidates {
        let source = &candidate.source;
        let own = declared(candidate);

        let mut unused: Vec<_> = candidate
            .backend_files
            .iter()
            .map(|file| absolute(source, file))
            .collect();
        let mut shared = Vec::new();
        for file in own.iter().filter(|file| file.starts_with(top)) {
            let names = location_settings(file);
            let kind = file.extension().map(ToOwned::to_owned);
            let similar = searched.entry((file.with_file_name(""), kind, names.clone()));
            for other in similar.or_insert_with(|| look_alikes(file, &names)) {
                if users.contains_key(other) {
                    // A file that several modules use stands for an environment, not for a module.
                    if users[file] > 1 {
                        shared.push(other.clone());
                    }
                } else if reported.insert(other.clone()) {
                    unused.push(other.clone());
                }
            }
        }

        candidate.backend_files = relative_names(candidate, &own, unused);
        candidate.shared_files = relative_names(candidate, &own, shared);
    }
}

/// The sorted paths from the module to those `files` that are neither its `own` nor excluded.
fn relative_names(
    candidate: &Candidate,
    own: &BTreeSet<PathBuf>,
    mut files: Vec<PathBuf>,
) -> Vec<String> {
    files.retain(|file| !own.contains(file) && !candidate.declared.excludes(file));

    let source = &candidate.source;
    let names: BTreeSet<_> = files
        .iter()
        .map(|file| relative_to(source, file))
        .map(|name| name.to_string_lossy().into_owned())
        .collect();
    Vec::from_iter(names)
}

fn declared(candidate: &Candidate) -> BTreeSet<PathBuf> {
    candidate
        .declared
        .locations
        .iter()
        .flat_map(|location| location.backend_files())
        .map(|file| absolute(&candidate.source, file))
        .collect()
}

/// The names that a file sets, apart from credentials and options.
fn location_settings(file: &Path) -> BTreeSet<String> {
    Context::default()
        .variables_in(file)
        .into_iter()
        .flatten()
        .filter(|name| !is_any_option(name))
        .collect()
}

/// The files beside `file` that set its `names`, and otherwise only settings of a backend. A file
/// that cannot be read may be one.
fn look_alikes(file: &Path, names: &BTreeSet<String>) -> Vec<PathBuf> {
    let mut others = siblings(file);
    others.retain(|other| {
        if Unreadable::at(other).is_some() {
            return !names.is_empty();
        }

        let own = location_settings(other);
        !names.is_empty()
            && own.is_superset(names)
            && own.difference(names).all(|name| is_ever_required(name))
    });
    others
}

/// The files in the directory of `file` that have its extension.
pub(super) fn siblings(file: &Path) -> Vec<PathBuf> {
    let listing = Listing::read(&file.with_file_name("")).unwrap_or_default();
    listing
        .files
        .iter()
        .map(|name| file.with_file_name(name))
        .filter(|other| other.extension() == file.extension())
        .collect()
}

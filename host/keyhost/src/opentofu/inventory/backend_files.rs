//! Finds the backend files that may name a location which no declaration has.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::Context;
use keyhost_config::lookup::relative_to;

use super::discovery::Candidate;
use crate::opentofu::paths::absolute;
use crate::opentofu::unit::backend::{is_any_option, is_ever_required};
use crate::opentofu::unit::tree::Listing;

/// Leaves each module with the backend files that none of its declarations uses or excludes. Besides
/// its own `*.tfbackend` files, those are the files beside a declared one that look like it. Only
/// directories below `top` are searched for them, because other modules may use any other.
pub(super) fn keep_unused(candidates: &mut [&mut Candidate], top: &Path) {
    let mut users = BTreeMap::<_, usize>::new();
    for file in candidates.iter().flat_map(|it| declared(it)) {
        *users.entry(file).or_default() += 1;
    }
    let mut searched = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for candidate in candidates {
        let source = &candidate.source;
        let own = declared(candidate);
        let files = candidate.backend_files.iter();
        let mut unused = Vec::from_iter(files.map(|file| absolute(source, file)));
        let mut shared = Vec::new();
        for file in own.iter().filter(|file| file.starts_with(top)) {
            let names = location_settings(file);
            let kind = file.extension().map(ToOwned::to_owned);
            let similar = searched.entry((file.with_file_name(""), kind, names.clone()));
            for other in similar.or_insert_with(|| look_alikes(file, &names)) {
                match users.contains_key(other) {
                    // A file that several modules use stands for an environment, not for a module.
                    true if users[file] > 1 => shared.push(other.clone()),
                    false if reported.insert(other.clone()) => unused.push(other.clone()),
                    _ => {}
                }
            }
        }
        let names = |mut files: Vec<PathBuf>| {
            files.retain(|file| !own.contains(file) && !candidate.declared.excludes(file));
            let names = files.iter().map(|file| relative_to(source, file));
            let names: BTreeSet<_> = names.map(|it| it.to_string_lossy().into_owned()).collect();
            Vec::from_iter(names)
        };
        (candidate.backend_files, candidate.shared_files) = (names(unused), names(shared));
    }
}

fn declared(candidate: &Candidate) -> BTreeSet<PathBuf> {
    let locations = candidate.declared.locations.iter();
    let files = locations.flat_map(|it| it.backend_files());
    files.map(|it| absolute(&candidate.source, it)).collect()
}

/// The names that a file sets, apart from credentials and options.
fn location_settings(file: &Path) -> BTreeSet<String> {
    let names = Context::default().variables_in(file).into_iter().flatten();
    names.filter(|name| !is_any_option(name)).collect()
}

/// The files beside `file` that set its `names`, and otherwise only settings of a backend.
fn look_alikes(file: &Path, names: &BTreeSet<String>) -> Vec<PathBuf> {
    let mut others = siblings(file);
    others.retain(|other| {
        let own = location_settings(other);
        !names.is_empty()
            && own.is_superset(names)
            && own.difference(names).all(|it| is_ever_required(it))
    });
    others
}

/// The files in the directory of `file` that have its extension.
pub(super) fn siblings(file: &Path) -> Vec<PathBuf> {
    let listing = Listing::read(&file.with_file_name("")).unwrap_or_default();
    let others = listing.files.iter().map(|name| file.with_file_name(name));
    others
        .filter(|it| it.extension() == file.extension())
        .collect()
}

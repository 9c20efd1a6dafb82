//! Finds the backend files that may name a location which no declaration has.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::Context;
use keyhost_config::lookup::relative_to;

use super::backend::absolute;
use super::discovery::Candidate;
use super::tree::Listing;

/// Leaves each module with the backend files that no declaration uses or excludes. Besides its own
/// `*.tfbackend` files, those are the files beside a declared one that look like it. Only
/// directories below `top` are searched for them, because other modules may use any other.
pub(super) fn keep_unused(candidates: &mut [&mut Candidate], top: &Path) {
    let used: BTreeSet<_> = candidates.iter().flat_map(|it| declared(it)).collect();
    let mut searched = BTreeSet::new();
    for candidate in candidates {
        let (source, own) = (&candidate.source, declared(candidate));
        let files = candidate.backend_files.iter();
        let mut files = Vec::from_iter(files.map(|file| absolute(source, file)));
        for file in own.iter().filter(|file| file.starts_with(top)) {
            let kind = (
                file.with_file_name(""),
                file.extension().map(ToOwned::to_owned),
            );
            if searched.insert(kind) {
                files.extend(look_alikes(file, &used));
            }
        }
        files.retain(|file| !own.contains(file) && !candidate.declared.excludes(file));
        let names = files.iter().map(|file| relative_to(source, file));
        let names: BTreeSet<_> = names.map(|it| it.to_string_lossy().into_owned()).collect();
        candidate.backend_files = names.into_iter().collect();
    }
}

fn declared(candidate: &Candidate) -> BTreeSet<PathBuf> {
    let locations = candidate.declared.locations.iter();
    let files = locations.flat_map(|it| it.backend_files());
    files.map(|it| absolute(&candidate.source, it)).collect()
}

/// The unused files beside `file` that have its extension and set the same names.
fn look_alikes(file: &Path, used: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
    let names = |path: &Path| {
        Some(BTreeSet::from_iter(
            Context::default().variables_in(path).ok()?,
        ))
    };
    let own = names(file).filter(|names| !names.is_empty());
    let listing = Listing::read(&file.with_file_name("")).unwrap_or_default();
    let others = listing.files.iter().map(|name| file.with_file_name(name));
    let others = others.filter(|it| it.extension() == file.extension() && !used.contains(it));
    others
        .filter(|it| own.is_some() && names(it) == own)
        .collect()
}

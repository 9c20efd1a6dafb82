//! Remembers what a scan has covered, so that a command can compare it with a [list of states](StateList).
//!
//! Each line of that list, a [`Record`], has a module's directory and the digest of one of its backend
//! locations. A line is *located* if the scan has found that location, whether or not a state is there.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::paths::{canonical, repository};

use super::{Entry, Skipped, Verdict};
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::state_list::{Destination, Record, StateList};

/// What a scan has found.
#[derive(Clone, Default)]
pub(crate) struct Scanned {
    /// The absolute directories that it searched, each with its rules.
    pub(crate) directories: Vec<(PathBuf, Lookup)>,
    locations: Vec<Destination>,
    /// The absolute directories that have an error or a gap.
    incomplete: BTreeSet<PathBuf>,
    /// The absolute directories that Terragrunt only builds its units from.
    pub(crate) parts_of_units: BTreeSet<PathBuf>,
}

impl Scanned {
    pub(super) fn new(directories: Vec<(PathBuf, Lookup)>, entries: &[Entry]) -> Self {
        let mut scanned = Self {
            directories,
            ..Self::default()
        };
        for entry in entries {
            if let Verdict::Covered(location) = &entry.verdict {
                scanned.locations.push(location.destination());
            }
            if let Verdict::Skipped(Skipped::Source | Skipped::Included | Skipped::Template) =
                entry.verdict
            {
                scanned.parts_of_units.insert(canonical(&entry.directory));
            }
            if matches!(entry.verdict, Verdict::Unknown(_)) || !entry.gaps.is_empty() {
                scanned.incomplete.insert(canonical(&entry.directory));
            }
        }
        scanned
    }

    /// Returns the test of whether a line of `list` is located. A module without a `backend` block
    /// is skipped if it has no state, but its location is known all the same.
    pub(crate) fn locates(&self, list: &StateList) -> impl Fn(&Record) -> bool {
        let digest = |location: &Destination| list.record(location).digest;
        let mut found: BTreeSet<_> = self.locations.iter().map(digest).collect();
        let earlier = self.locations.iter().filter_map(|it| list.any_cluster(it));
        found.extend(earlier.map(|record| record.digest));

        move |record| {
            found.contains(&record.digest)
                || record.digest == digest(&Destination::implicit(&list.module_of(record)))
        }
    }

    /// The rules of the search that included an absolute directory, if one did.
    pub(crate) fn lookup_of(&self, directory: &Path) -> Option<&Lookup> {
        let (_, lookup) = self.directories.iter().find(|(top, _)| {
            directory.starts_with(top) && repository(directory) == repository(top)
        })?;
        Some(lookup)
    }

    /// Whether the scan has an error or a gap for an absolute directory, or for one above it.
    pub(crate) fn is_incomplete_at(&self, directory: &Path) -> bool {
        let mut ancestors = directory.ancestors();
        ancestors.any(|path| self.incomplete.contains(path))
    }
}

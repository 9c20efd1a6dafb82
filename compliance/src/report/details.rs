//! Facts about a run that a report shows in addition to its verdicts.

use crate::check::Note;
use crate::harness::Report;

/// Optional additions to a report.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Details {
    /// Flags to add to each command that reruns a check.
    pub flags: Vec<String>,
    /// Each component's hexadecimal SHA-256 digest, in the order of the verdicts. `None` if the
    /// component could not be loaded.
    pub digests: Vec<Option<String>>,
    /// Each component's notes, in the order of the verdicts.
    pub notes: Vec<Vec<Note>>,
}

impl Details {
    /// The digests and notes of these reports.
    pub fn of(reports: &[Report]) -> Self {
        Self {
            flags: Vec::new(),
            digests: reports.iter().map(|report| report.sha256.clone()).collect(),
            notes: reports.iter().map(|report| report.notes.clone()).collect(),
        }
    }

    /// The notes of one check of a component.
    pub(super) fn notes(&self, index: usize, check: &str) -> Vec<&str> {
        let notes = self.notes.get(index).into_iter().flatten();
        notes
            .filter(|note| note.check == check)
            .map(|note| note.text.as_str())
            .collect()
    }

    pub(super) fn digest(&self, index: usize) -> Option<&str> {
        self.digests.get(index)?.as_deref()
    }
}

//! Facts about a run that a report shows in addition to its verdicts.

/// Optional additions to a report.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Details {
    /// Flags to add to each command that reruns a check.
    pub flags: Vec<String>,
    /// Each component's hexadecimal SHA-256 digest, in the order of the verdicts. `None` if the
    /// component could not be loaded.
    pub digests: Vec<Option<String>>,
}

impl Details {
    pub(super) fn digest(&self, index: usize) -> Option<&str> {
        self.digests.get(index)?.as_deref()
    }
}

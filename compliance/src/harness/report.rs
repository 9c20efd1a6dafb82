//! The result of testing one component.

use std::fmt;

use crate::check::Note;
use crate::report::{Details, Verdict, text};

/// The result of [`Harness::test`](super::Harness::test). It displays as the text report.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[must_use = "call `assert_passed`, or read the verdict"]
pub struct Report {
    /// The outcome of each check.
    pub verdict: Verdict,
    /// What the checks observed or left out. Notes never fail a component.
    pub notes: Vec<Note>,
    /// The attributes of a key provider whose change makes existing data unreadable.
    pub selects_key: Vec<String>,
    /// The hexadecimal SHA-256 digest of the component, if it loaded.
    pub sha256: Option<String>,
    /// The hexadecimal SHA-256 digest of the case file, if there is one.
    pub cases_sha256: Option<String>,
    /// Whether the component makes HTTP requests, and had no mock to answer them.
    pub needs_mock: bool,
}

impl Report {
    pub(super) fn new(verdict: Verdict) -> Self {
        Self {
            verdict,
            notes: Vec::new(),
            selects_key: Vec::new(),
            sha256: None,
            cases_sha256: None,
            needs_mock: false,
        }
    }

    /// Requires what `keyhost compliance --strict` requires.
    ///
    /// # Panics
    /// With the text report, if the component did not pass.
    #[track_caller]
    pub fn assert_passed(&self) {
        assert!(
            self.verdict.passed(true),
            "the component did not pass the compliance suite\n\n{self}"
        );
    }
}

impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let details = Details::of(std::slice::from_ref(self));
        let verdicts = std::slice::from_ref(&self.verdict);
        formatter.write_str(&text::render_with(verdicts, true, false, &details))
    }
}

//! The results of a run, and the formats of their report.

pub mod in_toto;
pub mod json;
pub mod junit;
pub mod markdown;
pub mod text;

use std::fmt;

use keyhost_secrets::message::shell_word;

use crate::check::{Judgement, Note, Outcome};
use crate::suites;

/// The result of [`Harness::test`](crate::Harness::test). It displays as the text report.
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
    /// Whether the component makes HTTP requests, and had neither a mock nor examples to answer them.
    pub needs_mock: bool,
    /// What responded in place of the component's service, if it has one.
    pub responses: Option<Responses>,
    /// The backtrace and log of the first trap that kept a check from passing, as lines of text.
    pub crash: Option<String>,
}

impl Report {
    pub(crate) fn new(verdict: Verdict) -> Self {
        Self {
            verdict,
            notes: Vec::new(),
            selects_key: Vec::new(),
            sha256: None,
            cases_sha256: None,
            needs_mock: false,
            responses: None,
            crash: None,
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
        formatter.write_str(&text::render_with(verdicts, true, false, &details))?;
        self.crash
            .iter()
            .try_for_each(|crash| writeln!(formatter, "\n{crash}"))
    }
}

/// The source of the responses that a component got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Responses {
    /// Only the case file, which the component's author wrote.
    Examples,
    /// A server, for every check but `examples/results`.
    Mock,
}

impl Responses {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Examples => "examples",
            Self::Mock => "mock",
        }
    }
}

/// A component and its results.
#[derive(Clone, Debug)]
pub struct Verdict {
    /// The component's file.
    pub component: String,
    /// The path of the case file, if it is not the default one beside the component.
    pub cases: Option<String>,
    /// The results of the checks, or why the component could not be loaded.
    pub result: Result<Vec<Judgement>, String>,
}

impl Verdict {
    /// Whether the component passes. With `strict`, warnings count as failures.
    pub fn passed(&self, strict: bool) -> bool {
        self.result.as_ref().is_ok_and(|judgements| {
            let none_failed = self.failed_checks(strict).is_empty();
            // A component does not pass if a suite has skipped checks and none that ran.
            let is_tested = |suite| {
                let [passed, failed, skipped, _] = self.counts(suite);
                passed + failed > 0 || skipped == 0
            };
            none_failed && !judgements.is_empty() && suites::names().into_iter().all(is_tested)
        })
    }

    /// The IDs of the checks that failed. With `strict`, warnings count as failures.
    #[doc(hidden)]
    pub fn failed_checks(&self, strict: bool) -> Vec<&'static str> {
        let judgements = self.result.iter().flatten();
        let failed = judgements.filter(|judgement| match judgement.outcome {
            Outcome::Failed(_) => true,
            Outcome::Warned(_) => strict,
            _ => false,
        });
        failed.map(|judgement| judgement.check.id).collect()
    }

    /// How a key provider makes the key of the `[provide]` block, if the host accepted that key.
    #[doc(hidden)]
    pub fn recipe(&self) -> Option<&str> {
        let mut judgements = self.result.iter().flatten();
        match &judgements
            .find(|it| it.check.id == "provide/may-encrypt")?
            .outcome
        {
            Outcome::Passed(recipe) => Some(recipe),
            _ => None,
        }
    }

    /// Skips each check that only asked for another case, and only warns about an attribute whose
    /// effect another case might show.
    pub(crate) fn allow_gaps(&mut self) {
        for Judgement { check, outcome, .. } in self.result.iter_mut().flatten() {
            if let Outcome::Failed(findings) | Outcome::Warned(findings) = outcome
                && let [missing] = &findings[..]
                && suites::OPTIONAL_CASES.contains(&check.id)
            {
                *outcome = Outcome::Skipped(format!("the case file lacks {}", missing.expected));
            } else if let Outcome::Failed(findings) = outcome
                && matches!(check.id, "generated/effect" | "kms/attribute-use")
            {
                *outcome = Outcome::Warned(std::mem::take(findings));
            }
        }
    }

    /// A note for each check that applies but could not run, if the component passes regardless.
    pub(crate) fn unexplained_skips(&self) -> Vec<Note> {
        let judgements = self.result.iter().filter(|_| self.passed(false)).flatten();
        let notes = judgements.filter_map(|Judgement { check, outcome, .. }| match outcome {
            Outcome::Skipped(reason) if !outcome.is_not_applicable() => Some(Note {
                check: check.id,
                text: format!("not covered: {reason}"),
            }),
            _ => None,
        });
        notes.collect()
    }

    /// The command that runs only this check.
    fn reproduce(&self, judgement: &Judgement, flags: &[String]) -> String {
        let cases = self.cases.as_deref();
        let cases = cases.map_or_else(String::new, |cases| {
            format!(" --cases {}", quote_path(cases))
        });
        let component = quote_path(&self.component);
        let id = judgement.check.id;
        let flags = flags.iter().map(|flag| format!(" {}", shell_word(flag)));
        let flags: String = flags.collect();
        format!("keyhost compliance {component}{cases}{flags} --suite {id}")
    }

    /// The IDs of the checks that had nothing to test.
    fn not_applicable(&self) -> Vec<&'static str> {
        let judgements = self.result.iter().flatten();
        judgements
            .filter(|judgement| judgement.outcome.is_not_applicable())
            .map(|judgement| judgement.check.id)
            .collect()
    }

    /// Whether the check's whole suite was skipped, and no failed check explains why.
    fn is_untested(&self, judgement: &Judgement) -> bool {
        let mut judgements = self.result.iter().flatten();
        !judgement.outcome.is_not_applicable()
            && matches!(self.counts(judgement.check.suite()), [0, 0, ..])
            && !judgements.any(|other| matches!(other.outcome, Outcome::Failed(_)))
    }

    /// How many checks of a suite passed, failed, could not run and were not applicable.
    fn counts(&self, suite: &str) -> [usize; 4] {
        let mut counts = [0; 4];
        let judgements = self.result.iter().flatten();
        for judgement in judgements.filter(|judgement| judgement.check.suite() == suite) {
            counts[match judgement.outcome {
                Outcome::Passed(_) | Outcome::Warned(_) => 0,
                Outcome::Failed(_) => 1,
                Outcome::Skipped(_) if judgement.outcome.is_not_applicable() => 3,
                Outcome::Skipped(_) => 2,
            }] += 1;
        }
        counts
    }
}

/// Quotes a path as one shell word that cannot be mistaken for an option.
fn quote_path(path: &str) -> String {
    if path.starts_with('-') {
        shell_word(&format!("./{path}"))
    } else {
        shell_word(path)
    }
}

/// The suites that have checks for any of the components.
fn suites(verdicts: &[Verdict]) -> Vec<&'static str> {
    let judgements = || {
        verdicts
            .iter()
            .flat_map(|verdict| &verdict.result)
            .flatten()
    };
    let mut suites = suites::names();
    suites.retain(|suite| judgements().any(|judgement| judgement.check.suite() == *suite));
    suites
}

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
    responses: Vec<Option<Responses>>,
}

impl Details {
    /// The digests and notes of these reports.
    pub fn of(reports: &[Report]) -> Self {
        Self {
            flags: Vec::new(),
            digests: reports.iter().map(|report| report.sha256.clone()).collect(),
            notes: reports.iter().map(|report| report.notes.clone()).collect(),
            responses: reports.iter().map(|report| report.responses).collect(),
        }
    }

    /// The notes of one check of a component.
    fn notes(&self, index: usize, check: &str) -> Vec<&str> {
        let notes = self.notes.get(index).into_iter().flatten();
        notes
            .filter(|note| note.check == check)
            .map(|note| note.text.as_str())
            .collect()
    }

    fn digest(&self, index: usize) -> Option<&str> {
        self.digests.get(index)?.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::quote_path;

    #[test]
    fn a_path_is_quoted_as_one_shell_word() {
        assert_eq!(quote_path("guests/a-1.wasm"), "guests/a-1.wasm");
        assert_eq!(quote_path("x;touch it's;.wasm"), r"'x;touch it'\''s;.wasm'");
        assert_eq!(quote_path("--format=x"), "./--format=x");
    }
}

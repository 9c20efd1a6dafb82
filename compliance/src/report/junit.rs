//! The JUnit XML report, for CI systems.

use std::time::Duration;

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::{Details, Verdict, reproduce};
use crate::check::{Finding, Judgement, Outcome};

/// The report as XML: a test suite for each component.
///
/// # Errors
/// [`SerializeError`] if the XML cannot be written.
pub fn render(verdicts: &[Verdict], strict: bool) -> Result<String, SerializeError> {
    render_with(verdicts, strict, &Details::default())
}

/// Like [`render`], and adds each component's digest and extra flags for the commands that rerun a
/// check.
pub fn render_with(
    verdicts: &[Verdict],
    strict: bool,
    details: &Details,
) -> Result<String, SerializeError> {
    let mut report = Report::new("keyhost compliance");
    for (index, verdict) in verdicts.iter().enumerate() {
        let mut suite = TestSuite::new(verdict.component.as_str());
        if let Some(digest) = details.digest(index) {
            suite.add_property(("sha256", digest));
        }

        match &verdict.result {
            Err(reason) => {
                let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
                status.set_message(reason.as_str());
                suite.add_test_case(TestCase::new("load", status));
            }
            Ok(judgements) => {
                let command = details.command(index, verdict);
                for judgement in judgements {
                    let notes = details.notes(index, judgement.check.id);
                    suite.add_test_case(test_case(judgement, strict, &command, &notes));
                }
            }
        }

        report.add_test_suite(suite);
    }

    report.to_string()
}

fn test_case(judgement: &Judgement, strict: bool, command: &str, notes: &[&str]) -> TestCase {
    let status = match &judgement.outcome {
        Outcome::Failed(findings) => failure(judgement, findings, strict, command),
        Outcome::Warned(findings) if strict => failure(judgement, findings, strict, command),
        Outcome::Passed(_) | Outcome::Warned(_) => TestCaseStatus::success(),
        Outcome::Skipped(reason) => {
            let mut status = TestCaseStatus::skipped();
            status.set_message(reason.as_str());
            status
        }
    };

    let mut case = TestCase::new(judgement.check.id, status);
    case.set_classname(judgement.check.suite());
    case.set_time(Duration::from_millis(judgement.milliseconds));

    let mut output: String = notes.iter().map(|note| format!("note: {note}\n")).collect();
    if let Outcome::Warned(findings) = &judgement.outcome {
        output += &describe(findings);
    }
    if !output.is_empty() {
        case.set_system_out(output);
    }

    case
}

fn failure(
    judgement: &Judgement,
    findings: &[Finding],
    strict: bool,
    command: &str,
) -> TestCaseStatus {
    let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
    status.set_message(judgement.check.demand);
    let found = describe(findings);
    let command = reproduce(command, judgement, strict);
    status.set_description(format!("{found}rerun: {command}"));
    status
}

fn describe(findings: &[Finding]) -> String {
    findings
        .iter()
        .map(|finding| {
            let Finding {
                case,
                expected,
                actual,
            } = finding;
            format!("{case}: expected {expected}; got {actual}\n")
        })
        .collect()
}

//! The JUnit XML report, for CI systems.

use std::time::Duration;

use quick_junit::{NonSuccessKind, SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::{Report, reproduce};
use crate::check::{Finding, Judgement, Outcome};

/// The report as XML: a test suite for each component.
///
/// # Errors
/// [`SerializeError`] if the XML cannot be written.
pub fn render(reports: &[Report], strict: bool) -> Result<String, SerializeError> {
    let mut xml = quick_junit::Report::new("keyhost compliance");
    for report in reports {
        let mut suite = TestSuite::new(report.component.as_str());
        if let Some(digest) = &report.sha256 {
            suite.add_property(("sha256", digest.as_str()));
        }

        match &report.result {
            Err(reason) => {
                let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
                status.set_message(reason.as_str());
                suite.add_test_case(TestCase::new("load", status));
            }
            Ok(judgements) => {
                let command = report.command();
                for judgement in judgements {
                    let notes = report.notes_of(judgement.check.id);
                    suite.add_test_case(test_case(judgement, strict, &command, &notes));
                }
            }
        }

        xml.add_test_suite(suite);
    }

    xml.to_string()
}

fn test_case(judgement: &Judgement, strict: bool, command: &str, notes: &[&str]) -> TestCase {
    let status = match &judgement.outcome {
        Outcome::Failed(findings) => failure(judgement, findings, strict, command),
        Outcome::Warned(findings) if strict => failure(judgement, findings, strict, command),
        Outcome::Passed(_) | Outcome::Warned(_) => TestCaseStatus::success(),
        Outcome::Skipped(reason) => skipped(reason),
        Outcome::NotApplicable(reason) => skipped(&format!("not applicable: {reason}")),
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

fn skipped(reason: &str) -> TestCaseStatus {
    let mut status = TestCaseStatus::skipped();
    status.set_message(reason);
    status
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

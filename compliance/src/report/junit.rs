//! The JUnit XML report, for CI systems.

use std::time::Duration;

use quick_junit::{NonSuccessKind, SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::{Failure, NO_CHECK, Report};
use crate::check::{Finding, Judgement, Outcome};

const NAME: &str = "keyhost compliance";

/// The report as XML: a test suite for each component.
///
/// # Errors
/// [`SerializeError`] if the XML cannot be written.
pub fn render(reports: &[Report]) -> Result<String, SerializeError> {
    let mut xml = quick_junit::Report::new(NAME);
    xml.add_test_suites(reports.iter().map(test_suite));
    xml.to_string()
}

/// The report of a run that an error ended before it tested any component.
///
/// # Errors
/// [`SerializeError`] if the XML cannot be written.
pub fn render_error(error: String) -> Result<String, SerializeError> {
    let mut report = Report::new(NAME.to_owned());
    report.result = Err(error);
    render(&[report])
}

fn test_suite(report: &Report) -> TestSuite {
    let mut suite = TestSuite::new(report.component.as_str());
    if let Some(digest) = &report.sha256 {
        suite.add_property(("sha256", digest.as_str()));
    }

    let mut failures = report.failures();
    for judgement in report.judgements() {
        let own = failures
            .iter()
            .position(|failure| failure.name() == judgement.check.id);
        let status = match own {
            Some(position) => failed(report, &failures.remove(position)),
            None => not_failed(&judgement.outcome),
        };
        suite.add_test_case(test_case(report, judgement, status));
    }

    // The remaining failures belong to no check.
    for failure in failures {
        suite.add_test_case(TestCase::new(failure.name(), failed(report, &failure)));
    }
    suite
}

fn test_case(report: &Report, judgement: &Judgement, status: TestCaseStatus) -> TestCase {
    let mut case = TestCase::new(judgement.check.id, status);
    case.set_classname(judgement.check.suite());
    case.set_time(Duration::from_millis(judgement.milliseconds));

    let notes = report.notes_of(judgement.check.id);
    let output: String = notes.iter().map(|note| format!("note: {note}\n")).collect();
    if !output.is_empty() {
        case.set_system_out(output);
    }

    case
}

fn not_failed(outcome: &Outcome) -> TestCaseStatus {
    let message = match outcome {
        Outcome::Skipped(reason) => reason.clone(),
        Outcome::NotApplicable(reason) => format!("not applicable: {reason}"),
        _ => return TestCaseStatus::success(),
    };

    let mut status = TestCaseStatus::skipped();
    status.set_message(message);
    status
}

fn failed(report: &Report, failure: &Failure<'_>) -> TestCaseStatus {
    let (kind, message) = match *failure {
        Failure::Refused(reason) => (NonSuccessKind::Error, reason.to_owned()),
        Failure::NoCheck => (NonSuccessKind::Failure, NO_CHECK.to_owned()),
        Failure::Check(check, _) => (NonSuccessKind::Failure, check.demand.to_owned()),
        Failure::Untested(_, reason) => (NonSuccessKind::Failure, format!("not tested: {reason}")),
    };

    let mut status = TestCaseStatus::non_success(kind);
    status.set_message(message);
    if let Failure::Check(check, findings) = *failure {
        let command = report.rerun_command(check);
        status.set_description(format!("{}rerun: {command}", describe(findings)));
    }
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

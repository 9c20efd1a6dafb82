//! The plain-text report.

use super::{Counts, Report, reproduce, suites};
use crate::check::{Finding, Judgement, Outcome};

const BOLD: &str = "1";
const RED: &str = "1;31";
const GREEN: &str = "1;32";
const YELLOW: &str = "1;33";

/// The report as text, optionally coloured for a terminal.
pub fn render(reports: &[Report], strict: bool, coloured: bool) -> String {
    let paint = |colour: &str, text: &str| {
        if coloured {
            format!("\u{1b}[{colour}m{text}\u{1b}[0m")
        } else {
            text.to_owned()
        }
    };
    let colour = if reports.iter().all(|report| report.passed(strict)) {
        GREEN
    } else {
        RED
    };

    let mut digests = String::new();
    for report in reports {
        if let Some(digest) = &report.sha256 {
            digests += &format!("sha256:{digest}  {}\n", report.component);
        }
    }

    format!(
        "{}{}{}{}{digests}{}\n",
        findings(reports, strict, paint),
        table(reports, strict),
        recipes(reports),
        not_applicable(reports),
        paint(colour, &summary(reports, strict)),
    )
}

/// The part of the report above the table, without colours. A component or case file cannot make a
/// line start with `::`, which GitHub Actions would read as a command.
pub fn plain_findings(reports: &[Report], strict: bool) -> String {
    findings(reports, strict, |_, label| label.to_owned())
}

/// The failures and warnings, each with the command that reruns its check, and the notes.
fn findings(reports: &[Report], strict: bool, paint: impl Fn(&str, &str) -> String) -> String {
    let mut text = String::new();
    for report in reports {
        let component = &report.component;
        let judgements = match &report.result {
            Ok(judgements) => judgements,
            Err(reason) => {
                text += &format!("{} {reason}\n\n", paint(RED, "REFUSED"));
                continue;
            }
        };
        if judgements.is_empty() {
            let label = paint(RED, "NOT JUDGED");
            text += &format!("{label} {component}: none of the selected checks applies\n\n");
        }

        let command = report.command();
        for judgement in judgements {
            text += &problem(report, judgement, strict, &command, &paint);
        }

        for id in judgements.iter().map(|judgement| judgement.check.id) {
            let notes = report.notes_of(id).join("\n  - ");
            if !notes.is_empty() {
                text += &format!(
                    "{} {id} of {component}\n  - {notes}\n\n",
                    paint(BOLD, "NOTE")
                );
            }
        }
    }

    text
}

/// The paragraph for a check that failed, warned or left its suite untested. Otherwise empty.
fn problem(
    report: &Report,
    judgement: &Judgement,
    strict: bool,
    command: &str,
    paint: impl Fn(&str, &str) -> String,
) -> String {
    let component = &report.component;
    let check = &judgement.check;
    let (label, findings) = match &judgement.outcome {
        Outcome::Failed(findings) => (paint(RED, "FAILED"), findings),
        Outcome::Warned(findings) => (paint(YELLOW, "WARNING"), findings),
        Outcome::Skipped(reason) if report.is_untested(judgement) => {
            let label = paint(RED, "NOT TESTED");
            return format!("{label} {} of {component}: {reason}\n\n", check.id);
        }
        Outcome::Passed(_) | Outcome::Skipped(_) | Outcome::NotApplicable(_) => {
            return String::new();
        }
    };

    let mut text = format!("{label} {} of {component}\n  {}\n", check.id, check.demand);
    for finding in findings {
        let Finding {
            case,
            expected,
            actual,
        } = finding;
        let case = case.replace('\n', "\n    ");
        text += &format!("  - {case}\n      expected: {expected}\n      got:      {actual}\n");
    }

    text + &format!("  rerun: {}\n\n", reproduce(command, judgement, strict))
}

/// A table of components by suites, with the number of checks that passed.
fn table(reports: &[Report], strict: bool) -> String {
    let suites = suites(reports);
    if suites.is_empty() {
        return String::new();
    }

    let width = reports
        .iter()
        .map(|report| report.component.chars().count())
        .max()
        .unwrap_or(0);
    let mut text = format!("{:width$}", "");
    for suite in &suites {
        text += &format!("  {suite:>5}");
    }
    text.push('\n');

    for report in reports {
        text += &format!("{:width$}", report.component);
        for suite in &suites {
            let cell = cell(&report.counts(suite, strict));
            text += &format!("  {cell:>width$}", width = suite.len().max(5));
        }
        text.push('\n');
    }

    text + "\n"
}

fn cell(counts: &Counts) -> String {
    if counts.ran() > 0 {
        let mark = if counts.failed > 0 { " ✗" } else { "" };
        format!("{}/{}{mark}", counts.passed, counts.ran())
    } else if counts.skipped > 0 {
        "skipped".to_owned()
    } else if counts.not_applicable > 0 {
        "n/a".to_owned()
    } else {
        "-".to_owned()
    }
}

/// One line for each key provider.
fn recipes(reports: &[Report]) -> String {
    let mut text = String::new();
    for report in reports {
        if let Some(recipe) = report.recipe() {
            text += &format!("key of {}: {recipe}\n", report.component);
        }
    }
    text
}

/// One line for each component that has checks with nothing to test.
fn not_applicable(reports: &[Report]) -> String {
    let mut text = String::new();
    for report in reports {
        let ids = report.not_applicable().join(", ");
        if !ids.is_empty() {
            text += &format!("not applicable to {}: {ids}\n", report.component);
        }
    }
    text
}

/// How many components passed, in one line.
pub(super) fn summary(reports: &[Report], strict: bool) -> String {
    if reports.is_empty() {
        return "no component to test".to_owned();
    }

    let passing = reports.iter().filter(|report| report.passed(strict));
    let skipped = reports
        .iter()
        .flat_map(Report::judgements)
        .map(|judgement| &judgement.outcome)
        .filter(|outcome| matches!(outcome, Outcome::Skipped(_)));
    let skipped = match skipped.count() {
        0 => String::new(),
        1 => "; 1 check was skipped".to_owned(),
        count => format!("; {count} checks were skipped"),
    };

    let all = reports.len();
    format!("{} of {all} components passed{skipped}", passing.count())
}

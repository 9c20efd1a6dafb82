//! Writes the report in the chosen format.

use std::io::IsTerminal;
use std::path::Path;

use keyhost_compliance::Report;
use keyhost_compliance::report::{Details, Verdict, in_toto, json, junit, markdown, text};
use serde_json::{Value, json};

use super::flags::rerun_flags;
use crate::cli::{Compliance, ReportFormat};
use crate::{files, stderr};

pub(super) fn write(command: &Compliance, results: &[Report]) -> anyhow::Result<()> {
    let coloured =
        command.output.is_none() && std::io::stdout().is_terminal() && !stderr::is_colourless();
    let strict = command.strict;
    let verdicts: Vec<_> = results
        .iter()
        .map(|tested| tested.verdict.clone())
        .collect();
    let mut details = Details::of(results);
    details.flags = rerun_flags(command);
    let pretty = |value: Value| format!("{value:#}\n");
    let report = match command.format {
        ReportFormat::Text => text::render_with(&verdicts, strict, coloured, &details),
        ReportFormat::Json => pretty(json::render_with(&verdicts, strict, &details)),
        ReportFormat::Junit => junit::render_with(&verdicts, strict, &details)?,
        ReportFormat::Markdown => markdown::render_with(&verdicts, strict, &details),
        ReportFormat::InToto => results
            .iter()
            .map(|tested| pretty(predicate(command, tested)))
            .collect(),
    };
    let path = command.output.as_deref().unwrap_or(Path::new("-"));
    files::publish(path, report.as_bytes())?;
    if command.format != ReportFormat::Text || !files::is_standard_stream(path) {
        // A CI job's log would otherwise not say what failed.
        for verdict in verdicts.iter().filter(|verdict| !verdict.passed(strict)) {
            stderr::note(&failure(verdict, strict));
        }
    }
    Ok(())
}

/// One line that names a component and the checks that it failed. It has none of the component's
/// own text, which a CI service might read as a command.
fn failure(verdict: &Verdict, strict: bool) -> String {
    let checks = verdict.failed_checks(strict);
    let reason = match checks.is_empty() {
        true => "could not be tested".to_owned(),
        false => checks.join(", "),
    };
    format!("failed: {}: {reason}", verdict.component)
}

fn predicate(command: &Compliance, report: &Report) -> Value {
    let inputs: Vec<_> = [
        ("component", &report.sha256),
        ("cases", &report.cases_sha256),
    ]
    .into_iter()
    .filter_map(|(name, digest)| Some((name.to_owned(), digest.clone()?)))
    .collect();
    let settings = json!({ "suites": command.suite, "flags": rerun_flags(command) });
    in_toto::render(&report.verdict, command.strict, &inputs, &settings)
}

//! Writes the report in the chosen format.

use std::io::IsTerminal;
use std::path::Path;

use keyhost_compliance::report::{Details, Verdict, in_toto, json, junit, markdown, text};
use keyhost_secrets::sha256::Digest;
use serde_json::{Value, json};

use super::grants::rerun_flags;
use crate::cli::{Compliance, ReportFormat};
use crate::{files, stderr};

/// The result for one component.
pub(crate) struct Tested {
    pub(crate) verdict: Verdict,
    pub(super) digests: Digests,
}

/// The digests of the bytes that were tested, taken when they were read.
#[derive(Default)]
pub(super) struct Digests {
    pub(super) component: Option<Digest>,
    pub(super) cases: Option<Digest>,
}

pub(super) fn write(command: &Compliance, results: &[Tested]) -> anyhow::Result<()> {
    let coloured =
        command.output.is_none() && std::io::stdout().is_terminal() && !stderr::is_colourless();
    let strict = command.strict;
    let verdicts: Vec<_> = results
        .iter()
        .map(|tested| tested.verdict.clone())
        .collect();
    let mut details = Details::default();
    details.flags = rerun_flags(command);
    details.digests = results
        .iter()
        .map(|tested| Some(tested.digests.component?.to_string()))
        .collect();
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
    files::publish(path, report.as_bytes())
}

fn predicate(command: &Compliance, Tested { verdict, digests }: &Tested) -> Value {
    let inputs: Vec<_> = [("component", digests.component), ("cases", digests.cases)]
        .into_iter()
        .filter_map(|(name, digest)| Some((name.to_owned(), digest?.to_string())))
        .collect();
    let settings = json!({ "suites": command.suite, "flags": rerun_flags(command) });
    in_toto::render(verdict, command.strict, &inputs, &settings)
}

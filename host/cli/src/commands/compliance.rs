//! `keyhost compliance`.

use std::path::{Path, PathBuf};
use std::slice;
use std::sync::Arc;

use keyhost_compliance::case::Cases;
use keyhost_compliance::report::{Details, in_toto, json, junit, markdown, text};
use keyhost_compliance::runner::{self, Options};
use keyhost_compliance::{Grant, Harness, Report};
use keyhost_config::source::ConfigError;
use keyhost_policy::log::LogSink;
use keyhost_secrets::message::{Message, message};
use serde_json::{Value, json};

use crate::cli::{Compliance, Global, LogLevel, ReportFormat};
use crate::error::{NotCompliant, UsageError};
use crate::{color, files, progress, stderr};

/// Runs the compliance suite on components, and writes the report.
pub(crate) fn run(global: &Global, command: &Compliance) -> anyhow::Result<()> {
    if command.schema {
        return files::print_json(&Cases::schema());
    }

    check_output_path(command)?;
    if command.format == ReportFormat::InToto
        && shard(&command.components, command.shard).len() != 1
    {
        return Err(UsageError::new("--format in-toto takes exactly one component").into());
    }
    if command.against.is_some() && command.components.len() != 1 {
        return Err(UsageError::new("--against takes exactly one new component").into());
    }

    let results = test(global, command)?;
    write_report(command, &results)?;
    for crash in results.iter().filter_map(|tested| tested.crash.as_ref()) {
        stderr::note(&format!("\n{crash}\n"));
    }

    if results.iter().any(|tested| tested.verdict.result.is_err()) {
        return Err(NotCompliant::Refused.into());
    }
    if !results
        .iter()
        .all(|tested| tested.verdict.passed(command.strict))
    {
        return Err(NotCompliant::Failed.into());
    }
    Ok(())
}

/// Runs the selected checks on each component.
pub(super) fn test(global: &Global, command: &Compliance) -> anyhow::Result<Vec<Report>> {
    let harness = harness(global, command)?;
    let components = shard(&command.components, command.shard);

    Ok(progress::map_files(&components, command.jobs, |path| {
        let report = harness.test(path);
        if report.needs_mock {
            stderr::warning(&message!(
                "{} makes HTTP requests, which fail without `--mock http://127.0.0.1:PORT`",
                files::shown(path),
                help = "a helper or lease needs no mock if its case file has an [[example]] with `http`"
            ));
        }
        report
    }))
}

/// The harness that the flags describe.
pub(super) fn harness(global: &Global, command: &Compliance) -> anyhow::Result<Harness> {
    // The suite makes thousands of calls, so the components' log messages are shown only with
    // `--log info` or `--log debug`.
    let log = (global.log < LogLevel::Warn).then(|| global.log_sink() as Arc<dyn LogSink>);
    let mut harness = Harness::new()?.with_host(global.cache(), log);

    for grant in grants(command) {
        harness = harness.with_grant(grant);
    }
    if let Some(mock) = &command.mock {
        harness = harness.with_mock(mock.clone());
    }
    if let Some(previous) = &command.against {
        harness = harness.against(previous);
    }
    if let Some(path) = &command.cases {
        harness = harness.with_cases(path).map_err(|error| {
            ConfigError::from(
                Message::new(error)
                    .help("`keyhost compliance --schema` prints the format of case files"),
            )
        })?;
    }

    let options = Options {
        seed: command.seed,
        memory: command.memory,
        fuel: command.fuel,
        time: command.time_limit,
        ..Options::default()
    };
    Ok(harness
        .allowing_gaps(command.allows_gaps)
        .with_checks(runner::select(&command.suite)?)
        .with_options(options))
}

/// Fails if `--output` names a component or case file under test. The report may overwrite any
/// other file.
fn check_output_path(command: &Compliance) -> Result<(), UsageError> {
    let Some(output) = &command.output else {
        return Ok(());
    };
    let Ok(report) = output.canonicalize() else {
        return Ok(());
    };

    let is_input = command
        .components
        .iter()
        .chain(&command.against)
        .flat_map(|path| [path.clone(), path.with_extension("compliance.toml")])
        .chain(command.cases.clone())
        .any(|path| path.canonicalize().is_ok_and(|path| path == report));
    if is_input {
        return Err(UsageError::new(message!(
            "the report would overwrite the input file {}",
            files::shown(output),
            help = "choose another path for --output"
        )));
    }
    Ok(())
}

/// Selects shard K of N: every N-th component, starting with the K-th. Sorting makes the shard
/// independent of the order of the arguments.
fn shard(components: &[PathBuf], shard: Option<(usize, usize)>) -> Vec<PathBuf> {
    let (part, parts) = shard.unwrap_or((1, 1));
    let mut sorted = components.to_vec();
    sorted.sort();
    sorted.into_iter().skip(part - 1).step_by(parts).collect()
}

/// The grants that the flags select.
fn grants(command: &Compliance) -> Vec<Grant> {
    let has = |grant: &str| command.grant.iter().any(|name| name == grant);

    let mut grants = Vec::new();
    if has("secrets") || command.reveal {
        grants.push(Grant::Secrets);
    }
    if has("choose_keys") {
        grants.push(Grant::ChooseKeys);
    }
    if has("network") {
        grants.push(Grant::Network);
    }
    grants
}

/// The flags needed to reproduce the results of this run.
fn rerun_flags(command: &Compliance) -> Vec<String> {
    let mut flags = Vec::new();
    let mut add =
        |name: &str, value: &dyn ToString| flags.extend([name.to_owned(), value.to_string()]);

    for grant in &command.grant {
        add("--grant", grant);
    }
    if command.reveal {
        add("--grant", &"secrets");
    }
    if let Some(mock) = &command.mock {
        add("--mock", mock);
    }
    if let Some(previous) = &command.against {
        add("--against", &files::shown(previous));
    }

    let defaults = Options::default();
    if command.seed != defaults.seed {
        add("--seed", &command.seed);
    }
    if command.memory != defaults.memory {
        add("--memory", &command.memory);
    }
    if command.fuel != defaults.fuel {
        add("--fuel", &command.fuel);
    }
    flags
}

/// Writes the report in the chosen format.
fn write_report(command: &Compliance, results: &[Report]) -> anyhow::Result<()> {
    let coloured = command.output.is_none() && color::is_enabled(&std::io::stdout());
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
        // A CI job's log would otherwise not say what failed, or why.
        for tested in results {
            if !tested.verdict.passed(strict) {
                stderr::note(&failure(command, tested));
            }
        }
    }
    Ok(())
}

/// A component's findings, and a line that names the checks that it failed.
fn failure(command: &Compliance, report: &Report) -> String {
    let verdict = &report.verdict;
    let mut details = Details::of(slice::from_ref(report));
    details.flags = rerun_flags(command);
    let findings = text::plain_findings(slice::from_ref(verdict), command.strict, &details);

    let checks = verdict.failed_checks(command.strict);
    let reason = if checks.is_empty() {
        "could not be tested".to_owned()
    } else {
        checks.join(", ")
    };
    format!("{findings}failed: {}: {reason}", verdict.component)
}

fn predicate(command: &Compliance, report: &Report) -> Value {
    let inputs: Vec<_> = [
        ("component", &report.sha256),
        ("cases", &report.cases_sha256),
    ]
    .into_iter()
    .filter_map(|(name, digest)| Some((name.to_owned(), digest.clone()?)))
    .collect();

    let mut settings = json!({ "suites": command.suite, "flags": rerun_flags(command) });
    if let Some(responses) = report.responses {
        settings["responses"] = responses.name().into();
    }
    in_toto::render(&report.verdict, command.strict, &inputs, &settings)
}

mod flags;
mod report;

use std::path::PathBuf;
use std::sync::Arc;

use keyhost_compliance::case::Cases;
use keyhost_compliance::runner::{self, Options};
use keyhost_compliance::{Harness, Report};
use keyhost_config::source::ConfigError;
use keyhost_policy::log::LogSink;
use keyhost_secrets::message::{Message, message};

use crate::cli::{Compliance, Global, LogLevel, ReportFormat};
use crate::error::{NotCompliant, UsageError};
use crate::{files, progress, stderr};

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
    report::write(command, &results)?;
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
            stderr::warning(&format!(
                "{} makes HTTP requests, which fail without `--mock http://127.0.0.1:PORT`",
                files::shown(path)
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
    harness = flags::grants(command).fold(harness, Harness::with_grant);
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
        time: command.time_limit,
        ..Options::default()
    };
    Ok(harness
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
    let components = command.components.iter().chain(&command.against);
    let inputs = components.flat_map(|path| [path.clone(), path.with_extension("compliance.toml")]);
    let mut inputs = inputs.chain(command.cases.clone());
    match inputs.any(|path| path.canonicalize().is_ok_and(|path| path == report)) {
        true => Err(UsageError::new(message!(
            "the report would overwrite the input file {}",
            files::shown(output),
            help = "choose another path for --output"
        ))),
        false => Ok(()),
    }
}

/// Selects shard K of N: every N-th component, starting with the K-th. Sorting makes the shard
/// independent of the order of the arguments.
fn shard(components: &[PathBuf], shard: Option<(usize, usize)>) -> Vec<PathBuf> {
    let (part, parts) = shard.unwrap_or((1, 1));
    let mut sorted = components.to_vec();
    sorted.sort();
    sorted.into_iter().skip(part - 1).step_by(parts).collect()
}

mod grants;
mod report;
mod subject;
#[cfg(feature = "oci")]
pub(super) mod upgrade;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_compliance::case::{CaseFile, Cases};
use keyhost_compliance::check::{Check, Judgement, Outcome};
use keyhost_compliance::mock::{self, Mock};
use keyhost_compliance::report::Verdict;
use keyhost_compliance::runner::{self, Options};
use keyhost_config::source::ConfigError;
use keyhost_policy::grants::Grants;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::engine::Engine;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, message, shown_text};

use crate::cli::{Compliance, Global, LogLevel, ReportFormat};
use crate::error::{NotCompliant, UsageError};
use crate::files;
use crate::progress;
use crate::stderr::{self, StderrLog};
use report::{Digests, Tested};

/// The maximum size of a case file, in bytes.
const MAXIMUM_CASES_SIZE: usize = 1 << 20;

/// Runs the compliance suite on components, and writes the report.
pub(crate) fn run(global: &Global, command: &Compliance) -> anyhow::Result<()> {
    if command.schema {
        return files::print_json(&Cases::schema());
    }
    check_output_path(command)?;
    if command.format == ReportFormat::InToto
        && shard(&command.components, command.shard).len() != 1
    {
        return Err(UsageError("--format in-toto takes exactly one component".to_owned()).into());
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
pub(super) fn test(global: &Global, command: &Compliance) -> anyhow::Result<Vec<Tested>> {
    let named_cases = |path| named_cases(path, command.mock.as_ref());
    let tester = Tester {
        engine: Engine::pooling()?,
        cache: global.cache(),
        cases: command.cases.as_deref().map(named_cases).transpose()?,
        // The suite makes thousands of calls, so the components' log messages are shown only with
        // `--log info` or `--log debug`.
        log: (global.log < LogLevel::Warn).then(|| global.log_sink()),
        grants: grants::from_flags(command)?,
        mock: command.mock.clone(),
        checks: runner::select(&command.suite)?,
        options: Options {
            seed: command.seed,
            memory: command.memory,
            time: command.time_limit,
            ..Options::default()
        },
    };
    let components = shard(&command.components, command.shard);
    Ok(progress::map_files(&components, command.jobs, |path| {
        tester.test(path)
    }))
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
    let components = command.components.iter();
    let inputs = components.flat_map(|path| [path.clone(), default_cases(path)]);
    let mut inputs = inputs.chain(command.cases.clone());
    match inputs.any(|path| path.canonicalize().is_ok_and(|path| path == report)) {
        true => Err(UsageError(format!(
            "the report would overwrite the input file {}\n\
             help: choose another path for --output",
            files::shown(output)
        ))),
        false => Ok(()),
    }
}

/// The default case file of a component.
fn default_cases(component: &Path) -> PathBuf {
    component.with_extension("compliance.toml")
}

/// Selects shard K of N: every N-th component, starting with the K-th. Sorting makes the shard
/// independent of the order of the arguments.
fn shard(components: &[PathBuf], shard: Option<(usize, usize)>) -> Vec<PathBuf> {
    let (part, parts) = shard.unwrap_or((1, 1));
    let mut sorted = components.to_vec();
    sorted.sort();
    sorted.into_iter().skip(part - 1).step_by(parts).collect()
}

/// Sanitizes the strings of an outcome. The component and its case file are untrusted, and must not
/// control the terminal or corrupt a report.
fn sanitize(outcome: &mut Outcome) {
    match outcome {
        Outcome::Passed(text) | Outcome::Skipped(text) => *text = message::sanitized_line(text),
        Outcome::Failed(findings) | Outcome::Warned(findings) => {
            for finding in findings {
                for text in [
                    &mut finding.case,
                    &mut finding.expected,
                    &mut finding.actual,
                ] {
                    *text = message::sanitized_line(text);
                }
            }
        }
    }
}

struct Tester {
    engine: Engine,
    cache: Cache,
    /// The name and contents of the file from `--cases`.
    cases: Option<(String, LoadedCases)>,
    log: Option<Arc<StderrLog>>,
    grants: Grants,
    mock: Option<Mock>,
    checks: Vec<Check>,
    options: Options,
}

impl Tester {
    fn test(&self, path: &Path) -> Tested {
        let mut digests = Digests::default();
        let result = self.run_checks(path, &mut digests);
        let verdict = Verdict {
            component: files::shown(path),
            cases: self.cases.as_ref().map(|(name, _)| name.clone()),
            result: result.map_err(|refused| message::sanitized_line(&refused)),
        };
        Tested { verdict, digests }
    }

    /// Runs the checks. An error means that the component or its case file could not be loaded.
    fn run_checks(&self, path: &Path, digests: &mut Digests) -> Result<Vec<Judgement>, String> {
        let beside = default_cases(path);
        let beside = match self.cases {
            // Do not follow a link: it came with the untrusted component, and could point to any
            // file.
            None if beside.is_symlink() => {
                let name = files::shown(&beside);
                return Err(format!(
                    "{name} is a symbolic link; if you trust it, pass it with --cases"
                ));
            }
            None if beside.exists() => Some(cases(&beside, self.mock.as_ref())?),
            _ => None,
        };
        let cases = self
            .cases
            .as_ref()
            .map(|(_, cases)| cases)
            .or(beside.as_ref());
        digests.cases = cases.map(|loaded| loaded.digest);
        let (grants, log) = (self.grants.clone(), self.log.clone());
        let subject = subject::load(&self.engine, &self.cache, path, grants, log);
        let subject = subject.map_err(|refused| grants::explain(&refused))?;
        let subject = subject.with_exchanges(cases.map_or(&[], |loaded| &loaded.file.exchanges));
        digests.component = Some(subject.digest());
        if subject.uses_network() && self.mock.is_none() {
            stderr::warning(&format!(
                "{} makes HTTP requests, which fail without `--mock http://127.0.0.1:PORT`",
                files::shown(path)
            ));
        }
        let mut results = runner::run(
            &subject,
            cases.map(|loaded| &loaded.file.cases),
            &self.checks,
            self.options,
        );
        for result in &mut results {
            sanitize(&mut result.outcome);
        }
        Ok(results)
    }
}

struct LoadedCases {
    file: CaseFile,
    digest: Digest,
}

fn named_cases(path: &Path, mock: Option<&Mock>) -> anyhow::Result<(String, LoadedCases)> {
    Ok((
        files::shown(path),
        cases(path, mock).map_err(|error| {
            ConfigError::new(format!(
                "{error}\nhelp: `keyhost compliance --schema` prints the format of case files"
            ))
        })?,
    ))
}

/// Reads an untrusted case file.
fn cases(path: &Path, mock: Option<&Mock>) -> Result<LoadedCases, String> {
    let name = files::shown(path);
    let bytes = file::read(path, MAXIMUM_CASES_SIZE);
    let bytes = bytes.map_err(|error| format!("{name} cannot be read: {error}"))?;
    let text = std::str::from_utf8(&bytes).map_err(|_| format!("{name} is not UTF-8"))?;
    let text = &mock::expand(text, mock);
    let file =
        CaseFile::parse(&name, text).map_err(|error| shown_text::sanitize(&error.to_string()))?;
    Ok(LoadedCases {
        file,
        digest: Digest::of(&bytes),
    })
}

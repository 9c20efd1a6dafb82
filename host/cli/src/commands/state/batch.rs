//! Processes files in parallel. A failure does not stop the other files.

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_secrets::message::Message;
use keyhost_secrets::threads::cores;
use keyhost_states::file::parallelism;
use keyhost_tofu::state_files::Bytes;
use serde_json::{Value, json};

use crate::cli::{Format, StateFiles};
use crate::error::{self, Context, Result, SeveralFailed, UsageError};
use crate::{files, progress, stderr};

/// The files of a command, and how many to process in parallel.
pub(super) struct Batch<'a> {
    files: &'a [PathBuf],
    jobs: Option<usize>,
}

impl<'a> Batch<'a> {
    /// Fails if standard input, which can be read only once, is listed twice.
    pub(super) fn new(files: &'a [PathBuf], jobs: Option<usize>) -> Result<Self, UsageError> {
        let streams = files.iter().filter(|path| files::is_standard_stream(path));
        if streams.count() > 1 {
            return Err(UsageError::new("standard input (-) can be used only once"));
        }
        Ok(Self { files, jobs })
    }

    /// Chooses the default number of jobs for the configuration's key providers.
    pub(super) fn tune_for(&mut self, config: &Config) {
        self.jobs
            .get_or_insert_with(|| parallelism(config, self.files));
    }

    pub(super) fn len(&self) -> usize {
        self.files.len()
    }

    /// Runs `work` on every file, and returns the results in order.
    pub(super) fn map<T: Send>(&self, work: impl Fn(&Path) -> Result<T> + Sync) -> Vec<Result<T>> {
        progress::map_files(self.files, self.jobs.unwrap_or_else(cores), work)
    }

    /// Prints each file's result as text or JSON, and fails if any file failed.
    pub(super) fn report(
        &self,
        format: Format,
        separator: &str,
        results: Vec<Result<(String, Value)>>,
    ) -> Result<()> {
        match format {
            Format::Text => {
                let texts: Vec<_> = results
                    .iter()
                    .flatten()
                    .map(|(text, _)| text.as_str())
                    .collect();
                files::print(texts.join(separator))?;
            }
            Format::Json => {
                let entries: Value = self
                    .files
                    .iter()
                    .zip(&results)
                    .map(|(path, result)| match result {
                        Ok((_, entry)) => entry.clone(),
                        Err(error) => json!({
                            "file": path.display().to_string(),
                            "error": error::one_line(error),
                        }),
                    })
                    .collect();
                files::print_json(&entries)?;
            }
        }

        self.finish(results)
    }

    /// Fails if any file failed. With a single file, returns its error. With several, prints every
    /// error and returns a summary.
    pub(super) fn finish<T>(&self, results: Vec<Result<T>>) -> Result<()> {
        let mut errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        if self.len() > 1 && !errors.is_empty() {
            for error in &errors {
                stderr::error(error);
            }
            return Err(SeveralFailed::of(&errors, self.len()).into());
        }
        errors.pop().map_or(Ok(()), Err)
    }
}

/// Reads a file, and passes its contents to `work`. `failure` follows the file's name in errors, as in
/// "cannot be verified".
pub(super) fn with_bytes<T>(
    path: &Path,
    failure: &str,
    work: impl FnOnce(Bytes) -> Result<T>,
) -> Result<T> {
    work(files::read(path)?).with_context(|| format!("{} {failure}", files::name(path)))
}

/// Some files failed `--check`.
#[derive(Debug, thiserror::Error)]
#[error(
    "{changed} of {all} files {be} not {expected}{others}",
    be = if *changed == 1 { "is" } else { "are" },
    others = if *unknown == 0 { String::new() } else { format!(", and {unknown} could not be checked") }
)]
struct CheckFailed {
    changed: usize,
    unknown: usize,
    all: usize,
    expected: &'static str,
}

/// Prints the files that fail `check`, one per line, and fails if there are any. Files that could
/// not be checked are also reported. Their errors determine the exit code, because the status of
/// those files is unknown.
pub(super) fn check(
    files: &StateFiles,
    config: Option<&Config>,
    expected: &'static str,
    check: impl Fn(&Path) -> Result<bool> + Sync,
) -> Result<()> {
    let mut batch = Batch::new(&files.files, files.jobs)?;
    if let Some(config) = config {
        batch.tune_for(config);
    }

    let results = batch.map(check);
    let names: Vec<_> = files
        .files
        .iter()
        .zip(&results)
        .filter(|(_, result)| matches!(result, Ok(false)))
        .map(|(path, _)| files::shown(path) + "\n")
        .collect();
    files::print(names.concat())?;

    let unknown = results.iter().filter(|result| result.is_err()).count();
    let finished = batch.finish(results);
    if names.is_empty() {
        return finished;
    }

    let summary = CheckFailed {
        changed: names.len(),
        unknown,
        all: batch.len(),
        expected,
    };
    match finished {
        Ok(()) => Err(Message::new(summary).into()),
        Err(error) => Err(error.context(Message::new(summary))),
    }
}

//! The `--check` option, which lists the files that a command would change.

use std::path::Path;

use keyhost_config::Config;

use super::batch::Batch;
use crate::cli::StateFiles;
use crate::files;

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
pub(super) fn run(
    files: &StateFiles,
    config: Option<&Config>,
    expected: &'static str,
    check: impl Fn(&Path) -> anyhow::Result<bool> + Sync,
) -> anyhow::Result<()> {
    let mut batch = Batch::new(&files.files, files.jobs)?;
    if let Some(config) = config {
        batch.tune_for(config);
    }
    let results = batch.map(check);
    let checked = files.files.iter().zip(&results);
    let changed = checked.filter(|(_, result)| matches!(result, Ok(false)));
    let names: Vec<_> = changed.map(|(path, _)| files::shown(path) + "\n").collect();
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
        Ok(()) => Err(summary.into()),
        Err(error) => Err(error.context(summary)),
    }
}

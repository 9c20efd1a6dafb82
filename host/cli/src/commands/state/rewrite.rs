//! Reads, changes and writes the files of `state decrypt`, `state encrypt` and `state rotate`.
//!
//! The result goes to standard output, to the file of `--output`, or over the input. In that last case,
//! the file stays locked from the read to the write, so that no change of a running `tofu` is lost.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use keyhost_keys::state::Sealed;
use keyhost_states::file::LockedFile;
use keyhost_tofu::state_files::{Bytes, FileKeys, FilePaths, Outcome};

use super::batch::{Batch, with_bytes};
use super::{file_options, with_keys};
use crate::cli::{Destination, Global, StateFiles};
use crate::error::{Context, Result, UsageError};
use crate::files::{self, Access};
use crate::stderr;

/// Applies `change` to every file. Nothing is written for a file that fails. `verb` is the past
/// participle for messages, such as "encrypted".
pub(super) fn run(
    global: &Global,
    files: &StateFiles,
    destination: &Destination,
    verb: &str,
    change: impl Fn(&FileKeys<'_>, Bytes, FilePaths<'_>) -> Result<(Sealed, Outcome)> + Sync,
) -> Result<()> {
    if !destination.in_place && files.files.len() > 1 {
        return Err(UsageError::new("multiple files require --in-place").into());
    }

    let inputs = without_duplicates(&files.files);
    let mut batch = Batch::new(&inputs, files.jobs)?;
    let config = global.load_config()?;
    batch.tune_for(&config);

    let options = file_options(global, files, &inputs, destination.output.as_deref());
    let failure = format!("cannot be {verb}");
    with_keys(global, &config, options, |keys| {
        let results = batch.map(|input| {
            let paths = paths_of(input, destination);
            let change = |bytes| change(keys, bytes, paths);
            rewrite(paths, destination, &failure, change)
        });

        if destination.in_place {
            note_results(global, &results, verb);
        }
        batch.finish(results)
    })
}

/// Removes duplicate paths, so that a file that is listed twice, or also through a symbolic link,
/// is changed only once.
fn without_duplicates(paths: &[PathBuf]) -> Vec<PathBuf> {
    let mut seen = BTreeSet::new();
    paths
        .iter()
        .filter(|path| match fs::canonicalize(path) {
            Ok(canonical) => seen.insert(canonical),
            Err(_) => true,
        })
        .cloned()
        .collect()
}

fn paths_of<'a>(input: &'a Path, destination: &'a Destination) -> FilePaths<'a> {
    // Standard input cannot be replaced, so its result is printed even with `--in-place`.
    if destination.in_place && !files::is_standard_stream(input) {
        return FilePaths {
            input,
            output: Some(input),
            replaces_input: true,
        };
    }

    let output = destination.output.as_deref();
    FilePaths {
        input,
        output,
        replaces_input: output.is_some_and(|output| files::is_same_file(input, output)),
    }
}

/// `failure` follows the input's name in errors, as in "cannot be encrypted".
fn rewrite(
    paths: FilePaths<'_>,
    destination: &Destination,
    failure: &str,
    change: impl Fn(Bytes) -> Result<(Sealed, Outcome)>,
) -> Result<Outcome> {
    let change = |bytes| {
        let (sealed, outcome) = change(bytes)?;
        // With `--in-place`, the summary counts these files.
        if !destination.in_place
            && let Some(fallback) = &outcome.fallback
        {
            stderr::note(&format!("decrypted by the fallback {fallback}"));
        }
        Ok((sealed, outcome))
    };

    if paths.replaces_input
        && let Some(output) = paths.output
    {
        return replace(output, destination, change)
            .with_context(|| format!("{} {failure}", files::name(paths.input)));
    }

    let (sealed, outcome) = with_bytes(paths.input, failure, change)?;
    let content = |writer: &mut dyn Write| sealed.write(writer);
    match paths.output {
        Some(output) => files::replace_with(output, &content, access(&sealed))?,
        None => files::print_with(&content)?,
    }
    Ok(outcome)
}

/// Locks a file, and replaces it with the result of `change`.
fn replace(
    path: &Path,
    destination: &Destination,
    change: impl Fn(Bytes) -> Result<(Sealed, Outcome)>,
) -> Result<Outcome> {
    let original = LockedFile::open(path)?;
    let (sealed, outcome) = change(original.read(files::MAXIMUM_SIZE)?)?;
    // A file of `--output` is always written, so that it gets the permissions of its contents.
    if destination.in_place && !outcome.is_changed {
        return Ok(outcome);
    }

    let content = |writer: &mut dyn Write| sealed.write(writer);
    original.refuse_hard_links()?;
    files::warn(path, &original.replace(&content, access(&sealed))?);
    Ok(outcome)
}

/// The permissions of an output file. Only the owner may read plaintext.
fn access(sealed: &Sealed) -> Access {
    match sealed {
        Sealed::Envelope(_) => Access::Kept(0o600),
        Sealed::Unencrypted(_) => Access::OwnerOnly,
    }
}

/// Prints a line such as "2 of 3 files rotated, 1 failed", and then who has gained or lost access.
fn note_results(global: &Global, results: &[Result<Outcome>], verb: &str) {
    let outcomes: Vec<_> = results.iter().flatten().collect();
    let changed = outcomes.iter().filter(|file| file.is_changed).count();
    let by_fallback = outcomes
        .iter()
        .filter(|file| file.fallback.is_some())
        .count();
    let earlier_key = match global.old_secrets {
        Some(_) => "had an earlier key",
        None => "decrypted by a fallback",
    };

    let mut summary = format!("{changed} of {} files {verb}", results.len());
    for (number, label) in [
        (by_fallback, earlier_key),
        (outcomes.len() - changed, "unchanged"),
        (results.len() - outcomes.len(), "failed"),
    ] {
        if number > 0 {
            summary += &format!(", {number} {label}");
        }
    }
    stderr::note(&summary);

    let changes: BTreeSet<_> = outcomes
        .iter()
        .flat_map(|file| &file.reader_changes)
        .collect();
    for change in changes {
        stderr::note(&format!("  {change}"));
    }
}

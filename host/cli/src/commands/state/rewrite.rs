//! Files that are read and written again, on the spot or elsewhere.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use keyhost::file::LockedFile;
use keyhost::state::Sealed;

use super::batch::{Batch, Bytes, with_bytes};
use super::targets::Targets;
use crate::cli::{Destination, Global, StateFiles};
use crate::error::UsageError;
use crate::files::{self, Access};
use crate::stderr;

/// What became of a file.
pub(super) struct Outcome {
    /// Whether it is another one now.
    pub(super) changed: bool,
    /// The fallback that opened it.
    pub(super) fallback: Option<String>,
}

/// Changes all files. On a file's failure nothing of it is written. `done` says what
/// is done to them.
pub(super) fn run(
    global: &Global,
    files: &StateFiles,
    destination: &Destination,
    done: &str,
    change: impl Fn(&Targets<'_>, Bytes) -> anyhow::Result<(Sealed, Outcome)> + Sync,
) -> anyhow::Result<()> {
    if !destination.in_place && files.files.len() > 1 {
        return Err(UsageError("multiple files require --in-place".to_owned()).into());
    }
    let paths = without_duplicates(&files.files);
    let mut batch = Batch::new(&paths, files.jobs)?;
    let config = global.load_config()?;
    batch.tune_for(&config);
    let targets = Targets::new(global, &config, files);
    let failure = format!("cannot be {done}");
    let results = batch.map(|path| {
        one(path, destination, &failure, |bytes| {
            let (sealed, outcome) = change(&targets, bytes)?;
            if outcome.changed
                && let Sealed::Envelope(envelope) = &sealed
            {
                ensure!(
                    !files::parent(path).ends_with(".terraform"),
                    "the file holds tofu's backend settings, not a state\n\
                     help: leave out the files in .terraform"
                );
                let written = destination
                    .in_place
                    .then_some(path)
                    .or(destination.output.as_deref());
                if let Some(replaced) = written.filter(|path| path.is_file())
                    && let Some(reason) = targets.encrypt_only(envelope.kind())
                {
                    let name = files::shown(replaced);
                    stderr::warning(&format!(
                        "replacing {name} with a file that you cannot decrypt\n  {reason}"
                    ));
                }
            }
            if let (false, Some(fallback)) = (destination.in_place, &outcome.fallback) {
                stderr::note(&format!("decrypted by the fallback {fallback}"));
            }
            Ok((sealed, outcome))
        })
    });
    if destination.in_place {
        stderr::note(&summary(&results, done));
    }
    batch.finish(results)
}

fn one(
    path: &Path,
    destination: &Destination,
    failure: &str,
    change: impl Fn(Bytes) -> anyhow::Result<(Sealed, Outcome)>,
) -> anyhow::Result<Outcome> {
    let in_place = destination.in_place;
    let output = destination.output.as_deref();
    // Of two hard links, the one that is named is replaced.
    let same = output.filter(|output| files::are_one(path, output));
    if same.is_some() || in_place && !files::is_standard_stream(path) {
        return replace(same.unwrap_or(path), in_place, change)
            .with_context(|| format!("{} {failure}", files::name(path)));
    }
    let (sealed, outcome) = with_bytes(path, failure, change)?;
    let content = |writer: &mut dyn Write| sealed.write(writer);
    match output {
        Some(output) => files::replace_with(output, &content, access(&sealed))?,
        None => files::print_with(&content)?,
    }
    Ok(outcome)
}

/// Who may read an output. A plaintext is its owner's alone.
fn access(sealed: &Sealed) -> Access {
    match sealed {
        Sealed::Envelope(_) => Access::Kept(0o600),
        Sealed::Unencrypted(_) => Access::OwnerOnly,
    }
}

/// Writes a file over itself: in place its access stays, as an output it has that of one.
fn replace(
    path: &Path,
    in_place: bool,
    change: impl Fn(Bytes) -> anyhow::Result<(Sealed, Outcome)>,
) -> anyhow::Result<Outcome> {
    let original = LockedFile::open(path)?;
    let (sealed, outcome) = change(original.read(files::MAXIMUM_SIZE)?)?;
    if in_place && !outcome.changed {
        return Ok(outcome);
    }
    let content = |writer: &mut dyn Write| sealed.write(writer);
    let name = files::name(path);
    if in_place && matches!(sealed, Sealed::Unencrypted(_)) {
        files::warn(path, &original.replace_with_plaintext(&content)?);
        if original.is_readable_by_others() {
            stderr::warning(&format!(
                "{name} is unencrypted and readable by other users"
            ));
        }
    } else {
        files::warn(path, &original.replace(&content, access(&sealed))?);
    }
    if in_place && original.has_hard_links() {
        stderr::warning(&format!(
            "{name} has other hard links, which keep the old contents"
        ));
    }
    Ok(outcome)
}

fn summary(results: &[anyhow::Result<Outcome>], done: &str) -> String {
    let count = |wanted: fn(&Outcome) -> bool| {
        let outcomes = results.iter().flatten();
        outcomes.filter(|outcome| wanted(outcome)).count()
    };
    let changed = count(|outcome| outcome.changed);
    let mut summary = format!("{changed} of {} files {done}", results.len());
    let by_fallback = count(|outcome| outcome.fallback.is_some());
    let failed = results.iter().filter(|result| result.is_err()).count();
    for (number, what) in [
        (by_fallback, "decrypted by a fallback"),
        (results.len() - changed - failed, "unchanged"),
        (failed, "failed"),
    ] {
        if number > 0 {
            summary += &format!(", {number} {what}");
        }
    }
    summary
}

/// A file that is named twice, or by a link, is changed once.
fn without_duplicates(paths: &[PathBuf]) -> Vec<PathBuf> {
    let mut seen = BTreeSet::new();
    let once = paths.iter().filter(|path| match fs::canonicalize(path) {
        Ok(canonical) => seen.insert(canonical),
        Err(_) => true,
    });
    once.cloned().collect()
}

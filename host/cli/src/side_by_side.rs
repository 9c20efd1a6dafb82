//! The same work on many files, on several threads, with progress on a terminal.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressStyle};

use crate::files;

/// Works on every file, on up to `threads` at once. The results are in the order
/// of the files.
pub(crate) fn map<T: Send>(
    paths: &[PathBuf],
    threads: usize,
    work: impl Fn(&Path) -> T + Sync,
) -> Vec<T> {
    let progress = progress(paths.len());
    let results = keyhost_secrets::threads::map(paths, threads, |path| {
        progress.set_message(files::name(path));
        let result = work(path);
        progress.inc(1);
        result
    });
    progress.finish_and_clear();
    results
}

/// Shown on a terminal, and for more than one file.
fn progress(files: usize) -> ProgressBar {
    if files < 2 || !std::io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(files as u64);
    let style = ProgressStyle::with_template("{bar:30} {pos}/{len} {msg}");
    match style {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

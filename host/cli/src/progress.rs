//! The progress bar of a command that works on many files or states.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressStyle};
use keyhost_secrets::{terminal, threads};
use parking_lot::{Mutex, MutexGuard};

use crate::files;

/// The bar that is currently shown. It is hidden while a prompt or message uses the terminal.
static VISIBLE: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// A progress bar that is cleared when dropped.
pub(crate) struct Progress(ProgressBar);

impl Progress {
    /// Creates a bar, which is shown only on a terminal and only for more than one item.
    pub(crate) fn new(items: usize) -> Self {
        if items < 2 || !io::stderr().is_terminal() {
            return Self(ProgressBar::hidden());
        }

        let style = ProgressStyle::with_template("{bar:30} {pos}/{len} {wide_msg}")
            .expect("the template is valid");
        let bar = ProgressBar::new(items as u64).with_style(style);

        terminal::set_suspend(suspend);
        *visible() = Some(bar.clone());
        Self(bar)
    }

    pub(crate) fn advance(&self) {
        self.0.inc(1);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        visible().take();
        self.0.finish_and_clear();
    }
}

/// Works on up to `jobs` files at once, and returns the results in the order of the files.
pub(crate) fn map_files<T: Send>(
    paths: &[PathBuf],
    jobs: usize,
    work: impl Fn(&Path) -> T + Sync,
) -> Vec<T> {
    map(paths, jobs, |path| files::name(path), |path| work(path))
}

/// Like [`map_files`], for any items that have a name.
pub(crate) fn map<I: Sync, T: Send>(
    items: &[I],
    jobs: usize,
    name: impl Fn(&I) -> String + Sync,
    work: impl Fn(&I) -> T + Sync,
) -> Vec<T> {
    let progress = Progress::new(items.len());
    threads::map(items, jobs, |item| {
        progress.0.set_message(name(item));
        let result = work(item);
        progress.advance();
        result
    })
}

fn suspend(action: &mut dyn FnMut()) {
    let bar = visible().clone();
    match bar {
        Some(bar) => bar.suspend(action),
        None => action(),
    }
}

fn visible() -> MutexGuard<'static, Option<ProgressBar>> {
    VISIBLE.lock()
}

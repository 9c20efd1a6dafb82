//! Keeps the traps of a component, to show where a failed check crashed.

use std::sync::{Mutex, PoisonError};

use keyhost_policy::log::Crash;

/// The maximum number of different traps that are kept.
const MAXIMUM_CRASHES: usize = 64;

/// The first trap for each reason and innermost function. Checks share the results of calls and
/// tolerate some traps, so a trap belongs to the check whose result names it.
#[derive(Default)]
pub(crate) struct Crashes(Mutex<Vec<Crash>>);

impl Crashes {
    pub(crate) fn record(&self, crash: &Crash) {
        let mut crashes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = !crashes
            .iter()
            .any(|known| identity(known).eq(identity(crash)));
        if is_new && crashes.len() < MAXIMUM_CRASHES {
            crashes.push(crash.clone());
        }
    }

    /// Describes the crash that a check's `result` names, if any.
    pub(crate) fn describe(&self, component: &str, check: &str, result: &str) -> Option<String> {
        let crashes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let crash = crashes
            .iter()
            .find(|crash| identity(crash).all(|part| result.contains(part)))?;
        Some(describe(component, check, crash))
    }
}

/// The parts of a crash that the error of its call shows.
fn identity(crash: &Crash) -> impl Iterator<Item = &String> {
    [&crash.reason].into_iter().chain(crash.backtrace.first())
}

/// The `test.sh` of generated projects reads the first line, and the lines of the log. Every line
/// starts with keyhost's own text, so that a component cannot forge one.
fn describe(component: &str, check: &str, crash: &Crash) -> String {
    // Rust's frames for handling a panic are the same in every backtrace.
    let panic = crash
        .backtrace
        .iter()
        .rposition(|name| name.starts_with("core::panicking::"));
    let mut functions = Vec::from_iter(&crash.backtrace[panic.unwrap_or(0)..]);
    functions.dedup();

    // If the component logged its own stack trace, these are only its interpreter's frames.
    if crash.log.iter().any(|line| line.starts_with("  at ")) {
        functions.clear();
    }

    let mut text = format!("CRASHED {check} of {component}: {}", crash.reason);
    text.extend(functions.iter().map(|name| format!("\n  in {name}")));
    text.extend(crash.log.iter().map(|line| format!("\n  log: {line}")));
    text
}

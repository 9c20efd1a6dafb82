//! Keeps the traps and exceeded limits of a component, to show where a failed check crashed.

use keyhost_policy::log::Crash;
use keyhost_sandbox::fault::Fault;
use parking_lot::{Mutex, MutexGuard};

/// The maximum number of different traps that are kept.
const MAXIMUM_TRAPS: usize = 64;

/// Checks share the results of calls and tolerate some crashes, so a crash belongs to the check
/// whose result quotes the error of its call. The public `Finding` can hold nothing but that text.
#[derive(Default)]
pub(crate) struct Crashes(Mutex<State>);

#[derive(Default)]
struct State {
    running_check: &'static str,
    /// The first trap for each error.
    traps: Vec<(Fault, Crash)>,
    /// The first exceeded limit of each check. Their errors name no function to tell them apart.
    limits: Vec<(&'static str, Crash)>,
}

impl Crashes {
    pub(crate) fn start_check(&self, check: &'static str) {
        self.state().running_check = check;
    }

    pub(crate) fn record(&self, crash: &Crash) {
        let fault = Fault::Trap {
            reason: crash.reason.clone(),
            function: crash.backtrace.first().cloned(),
        };

        let traps = &mut self.state().traps;
        if traps.len() < MAXIMUM_TRAPS && traps.iter().all(|(known, _)| *known != fault) {
            traps.push((fault, crash.clone()));
        }
    }

    pub(crate) fn record_limit(&self, crash: &Crash) {
        let mut state = self.state();
        let running = state.running_check;
        if state.limits.iter().all(|(check, _)| *check != running) {
            state.limits.push((running, crash.clone()));
        }
    }

    /// Describes the crash that a check's `result` names, if any.
    pub(crate) fn describe(&self, component: &str, check: &str, result: &str) -> Option<String> {
        let state = self.state();
        let trap = state
            .traps
            .iter()
            .find(|(fault, _)| result.contains(&fault.to_string()))
            .map(|(_, crash)| crash);
        let limit = state
            .limits
            .iter()
            .filter(|(_, crash)| result.contains(&crash.reason))
            .min_by_key(|(during, _)| *during != check)
            .map(|(_, crash)| crash);
        Some(describe(component, check, trap.or(limit)?))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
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

#[cfg(test)]
mod tests {
    use super::{Crash, Crashes};

    #[test]
    fn a_check_shows_its_own_loop_and_not_one_that_another_check_tolerated() {
        let crashes = Crashes::default();
        for (check, function) in [("a/tolerant", "parse"), ("b/failing", "spin")] {
            crashes.start_check(check);
            crashes.record_limit(&Crash {
                reason: "no fuel".to_owned(),
                backtrace: vec![function.to_owned()],
                log: Vec::new(),
            });
        }

        assert_eq!(
            crashes.describe("c", "b/failing", "no fuel").as_deref(),
            Some("CRASHED b/failing of c: no fuel\n  in spin")
        );
        assert_eq!(crashes.describe("c", "b/failing", "another key"), None);
    }
}

//! Finds the `tofu` and `terraform` processes that outlive the command.
//!
//! A cancelled script ends at once, while its `tofu` still needs the leases to save the state. That
//! process has lost its parent, and may be in any process group, so it is recognized by a mark in
//! its environment.

use std::env;
use std::process::{self, Command};
use std::time::UNIX_EPOCH;

use keyhost_secrets::process_table;
use keyhost_tofu::{Invocation, Mode};
use rustix::process::Pid;

/// Holds the mark of each enclosing `exec` that has leases.
const VARIABLE: &str = "KEYHOST_RUN_LEASES";

/// Identifies the descendants of one command.
pub(super) struct Mark(String);

impl Mark {
    pub(super) fn new() -> Self {
        let time = UNIX_EPOCH.elapsed().unwrap_or_default();
        Self(format!(":{}-{}", process::id(), time.as_nanos()))
    }

    pub(super) fn apply(&self, command: &mut Command) {
        command.env(VARIABLE, env::var(VARIABLE).unwrap_or_default() + &self.0);
    }

    /// The running `tofu` and `terraform` processes that have this mark.
    pub(super) fn clients(&self) -> Vec<Pid> {
        process_table::ids()
            .unwrap_or_default()
            .into_iter()
            .filter(|id| is_client(*id) && self.is_on(*id))
            .filter_map(|id| Pid::from_raw(id.try_into().ok()?))
            .collect()
    }

    fn is_on(&self, process: u32) -> bool {
        process_table::environment(process)
            .unwrap_or_default()
            .windows(self.0.len())
            .any(|part| part == self.0.as_bytes())
    }
}

fn is_client(process: u32) -> bool {
    process_table::arguments(process)
        .unwrap_or_default()
        .first()
        .is_some_and(|program| Invocation::new(&[program.into()]).mode != Mode::Wrapper)
}

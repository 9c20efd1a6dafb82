//! The suite that injects a fault at every step of `rekey`, `team convert` and
//! `team retire --remove-fallbacks`, with the local and the `http` backend.
//!
//! A run without a fault records the steps: the start and end of each `tofu` call, each process
//! that `tofu` starts, the server's write and, in a conversion, each system call that modifies a
//! file. The command then runs once per step and fault, and the suite checks that:
//!
//! 1. The stored state has the old or the new encryption, and its old outputs, resources and
//!    lineage. Only if a method wrote garbage to a server on a single call may the error name a
//!    readable copy instead.
//! 2. The exit code is 0 only if the command has had its effect.
//! 3. If keyhost survives and fails, its error names the injected cause.
//! 4. The command can be repeated, and a conversion can be completed.
//!
//! By default, a fixed sample of the cases runs.
//!
//! | Variable | Effect |
//! |---|---|
//! | `KEYHOST_SEQUENCES` | Runs all cases, on all cores |
//! | `KEYHOST_FIRST_SEED` | Changes which signals are sent at the steps outside the write |
//! | `KEYHOST_CASE` | Runs the cases whose name starts with this text |

#![allow(clippy::print_stdout)]

mod check;
mod fault;
mod hooks;
mod plan;
mod refusals;
mod scenario;
mod world;

use std::env;
use std::time::Instant;

use keyhost_secrets::threads::{self, cores};

use self::check::Baseline;
use self::scenario::{Backend, Operation};
use self::world::World;
use crate::runner::setting;

pub(crate) const REKEYS: [Operation; 5] = [
    Operation::NewGeneration,
    Operation::ToTeamKey,
    Operation::FromUnencrypted,
    Operation::ToUnencrypted,
    Operation::ToMethod,
];

pub(crate) const CONVERSION: [Operation; 2] = [Operation::Convert, Operation::Retire];

/// Runs the cases of each operation on both backends, and then panics if any of them failed.
pub(crate) fn run(operations: &[Operation]) {
    let scenarios = operations
        .iter()
        .flat_map(|operation| Backend::ALL.map(|backend| (*operation, backend)));
    let scenarios: Vec<_> = scenarios.enumerate().collect();
    let threads = setting("KEYHOST_SEQUENCES").map_or(1, |_| cores());
    let failures = threads::map(&scenarios, threads, |&(index, (operation, backend))| {
        run_scenario(operation, backend, index)
    });
    let failures = failures.concat();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns a report for each case that failed. `index` varies the sample between the scenarios.
fn run_scenario(operation: Operation, backend: Backend, index: usize) -> Vec<String> {
    let name = format!("{operation:?} on {backend:?}");
    let started = Instant::now();
    let prefix = env::var("KEYHOST_CASE").ok();
    if prefix
        .as_ref()
        .is_some_and(|it| !it.starts_with(&name) && !name.starts_with(it))
    {
        return Vec::new();
    }
    let mut world = World::new(backend);
    operation.prepare(&world);
    let baseline = match Baseline::record(&mut world, operation) {
        Ok(baseline) => baseline,
        Err(failure) => return vec![world.report(&format!("{name}, without a fault"), failure)],
    };
    let seed = setting("KEYHOST_FIRST_SEED").unwrap_or(0) as usize;
    let mut cases = plan::cases(&baseline, backend, index + seed);
    let total = cases.len();
    if let Some(prefix) = prefix {
        cases.retain(|case| format!("{name}, {case}").starts_with(&prefix));
    } else if setting("KEYHOST_SEQUENCES").is_none() {
        cases = plan::sample(cases, index);
    }
    let mut failures = Vec::new();
    for case in &cases {
        if let Err(failure) = baseline.check(&mut world, case) {
            let name = format!("{name}, {case}");
            println!("{name} failed: {}", failure.message);
            let report = world.report(&name, failure);
            failures.push(format!(
                "{report}repeat this test with KEYHOST_CASE='{name}'\n"
            ));
        }
    }
    println!(
        "{name}: ran {} of {total} cases in {:.1?}, and {} failed",
        cases.len(),
        started.elapsed(),
        failures.len()
    );
    failures
}

//! Runs seeds, and shrinks the case of a seed that fails.

#![allow(clippy::print_stdout)]

use std::mem::{Discriminant, discriminant};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{env, panic, thread};

use proptest::strategy::ValueTree;

use crate::case::Case;
use crate::coverage::{self, Situations};
use crate::failure::Violation;
use crate::plan::{Action, plan};
use crate::world::{self, Counterexample};
use crate::{describe, generate};

// Each attempt at shrinking runs a whole sequence.
const SHRINK_RUNS: u64 = 60;
const SHRINK_TIME: Duration = Duration::from_secs(180);

pub(crate) fn setting(name: &str) -> Option<u64> {
    let value = env::var(name).ok()?;
    Some(
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a number")),
    )
}

pub(crate) fn situations(seed: u64) -> Situations {
    coverage::situations(&plan(&generate::tree(seed).current()))
}

/// Prints what the sequences covered. Starts no more of them after a failure, and then panics.
pub(crate) fn run(seeds: &[u64], threads: usize) {
    let (next, has_failed) = (AtomicUsize::new(0), AtomicBool::new(false));
    let started = Instant::now();
    let work = || {
        let mut results = Vec::new();
        while !has_failed.load(Ordering::Relaxed)
            && let Some(&seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed))
        {
            // The harness panics if a command hangs, and the report still needs the seed.
            let result = panic::catch_unwind(|| run_seed(seed));
            let result = result.unwrap_or_else(|_| Err(format!("seed {seed} panicked")));
            has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
            results.push(result.map(|()| situations(seed)));
        }
        results
    };
    let results: Vec<_> = thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let results = workers.into_iter().map(|worker| worker.join());
        results
            .flat_map(|results| results.expect("panics are caught"))
            .collect()
    });
    let passed: Vec<_> = results.iter().flatten().cloned().collect();
    let (count, seconds) = (passed.len(), started.elapsed().as_secs());
    println!(
        "{count} sequences passed in {seconds} s\n{}",
        coverage::summary(&passed)
    );
    let failures: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn run_seed(seed: u64) -> Result<(), String> {
    let (tree, started) = (generate::tree(seed), Instant::now());
    let Err(example) = world::run(&plan(&tree.current())) else {
        println!("seed {seed} passed in {:.1?}", started.elapsed());
        return Ok(());
    };
    println!("seed {seed} failed, shrinking: {}", example.failure.message);
    Err(format!(
        "seed {seed}: {}repeat it with KEYHOST_FIRST_SEED={seed} KEYHOST_SEQUENCES=1\n",
        describe::counterexample(&shrink(tree, example))
    ))
}

fn shrink(mut tree: impl ValueTree<Value = Case>, mut smallest: Counterexample) -> Counterexample {
    let mut runs = setting("KEYHOST_SHRINK_RUNS").unwrap_or(SHRINK_RUNS);
    let deadline = Instant::now() + SHRINK_TIME;
    let mut rejected = Vec::new();
    let mut has_candidate = tree.simplify();
    while has_candidate && runs > 0 && Instant::now() < deadline {
        let stages = plan(&tree.current());
        // Most simplifications change an ignored choice or a step after the failure, and need no run.
        let mut fails = stages.starts_with(&smallest.stages);
        if !fails && !rejected.contains(&stages) {
            runs -= 1;
            match world::run(&stages) {
                Err(example) if kind(&example) == kind(&smallest) => {
                    (smallest, fails) = (example, true);
                }
                _ => rejected.push(stages),
            }
        }
        has_candidate = !fails && tree.complicate() || tree.simplify();
    }
    smallest
}

/// Shrinking keeps this, so that it does not slip to an unrelated failure.
fn kind(example: &Counterexample) -> (Violation, Option<Discriminant<Action>>) {
    let last = example.stages.last();
    let action = last.map(|stage| discriminant(&stage.action));
    (example.failure.violation, action)
}

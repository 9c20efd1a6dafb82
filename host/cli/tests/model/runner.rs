//! Generates and runs a test case for each random seed, and shrinks a case that fails.

#![allow(clippy::print_stdout)]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::mem::{Discriminant, discriminant};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, panic};

use keyhost_secrets::threads;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{self, RngAlgorithm, TestRng, TestRunner};

use crate::failure::{Counterexample, Violation};

// Shrinking is limited, because each attempt runs a whole sequence of real commands.
const SHRINK_RUNS: u64 = 60;
const SHRINK_TIME: Duration = Duration::from_secs(180);

pub(crate) type Situations = BTreeSet<&'static str>;

/// A kind of repository, with its own generator and model.
pub(crate) trait Suite {
    const NAME: &str;
    type Case: Debug;
    /// An action, and the model that must hold after it.
    type Stage: PartialEq;
    type Action;

    fn cases() -> impl Strategy<Value = Self::Case>;
    fn plan(case: &Self::Case) -> Vec<Self::Stage>;
    fn action(stage: &Self::Stage) -> &Self::Action;
    fn situations(stages: &[Self::Stage]) -> Situations;
    fn run(stages: &[Self::Stage]) -> Result<(), Counterexample<Self::Stage>>;
    /// The lines that describe the repository in a report.
    fn describe(stages: &[Self::Stage]) -> Vec<String>;
}

pub(crate) fn setting(name: &str) -> Option<u64> {
    let value = env::var(name).ok()?;
    Some(
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a number")),
    )
}

pub(crate) fn situations<S: Suite>(seed: u64) -> Situations {
    S::situations(&S::plan(&tree::<S>(seed).current()))
}

/// Generates the case of a seed, as a tree that proptest can shrink.
fn tree<S: Suite>(seed: u64) -> impl ValueTree<Value = S::Case> {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = test_runner::Config {
        failure_persistence: None,
        ..test_runner::Config::default()
    };
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let tree = S::cases().new_tree(&mut TestRunner::new_with_rng(config, random));
    tree.expect("no strategy rejects a value")
}

/// Runs the seeds and prints their coverage. After a failure, it starts no further seeds, and
/// panics once the running ones have finished.
pub(crate) fn run<S: Suite>(seeds: &[u64], threads: usize) {
    let (has_failed, started) = (AtomicBool::new(false), Instant::now());
    let results = threads::map(seeds, threads, |&seed| {
        if has_failed.load(Ordering::Relaxed) {
            return None;
        }
        // `Sandbox::run` panics if a command hangs. Catch that, so that the report names the seed.
        let result = panic::catch_unwind(|| run_seed::<S>(seed));
        let result = result.unwrap_or_else(|_| Err(format!("{} seed {seed} panicked", S::NAME)));
        has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
        Some(result.map(|()| situations::<S>(seed)))
    });
    let results: Vec<_> = results.into_iter().flatten().collect();
    let passed: Vec<_> = results.iter().flatten().cloned().collect();
    let (count, seconds) = (passed.len(), started.elapsed().as_secs());
    println!(
        "{count} {} sequences passed in {seconds} s\n{}",
        S::NAME,
        summary(&passed)
    );
    let failures: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// A table of how many of the sequences reached each situation.
fn summary(sequences: &[Situations]) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for situation in sequences.iter().flatten() {
        *counts.entry(situation).or_default() += 1;
    }
    counts
        .iter()
        .map(|(situation, count)| format!("{count:6}  {situation}\n"))
        .collect()
}

fn run_seed<S: Suite>(seed: u64) -> Result<(), String> {
    let (tree, started) = (tree::<S>(seed), Instant::now());
    let name = format!("{} seed {seed}", S::NAME);
    let Err(example) = S::run(&S::plan(&tree.current())) else {
        println!("{name} passed in {:.1?}", started.elapsed());
        return Ok(());
    };
    println!("{name} failed, shrinking: {}", example.failure.message);
    let example = shrink::<S>(tree, example);
    Err(format!(
        "{name}: {}repeat this seed with `KEYHOST_FIRST_SEED={seed} make sequences SEQUENCES=1`\n",
        example.report(&S::describe(&example.stages))
    ))
}

fn shrink<S: Suite>(
    mut tree: impl ValueTree<Value = S::Case>,
    mut smallest: Counterexample<S::Stage>,
) -> Counterexample<S::Stage> {
    let mut runs = setting("KEYHOST_SHRINK_RUNS").unwrap_or(SHRINK_RUNS);
    let deadline = Instant::now() + SHRINK_TIME;
    let mut rejected = Vec::new();
    let mut has_candidate = tree.simplify();
    while has_candidate && runs > 0 && Instant::now() < deadline {
        let stages = S::plan(&tree.current());
        // Most simplifications change only an ignored option or a step after the failure. They are
        // known to fail too, without being run.
        let mut fails = stages.starts_with(&smallest.stages);
        if !fails && !rejected.contains(&stages) {
            runs -= 1;
            match S::run(&stages) {
                Err(example) if kind::<S>(&example) == kind::<S>(&smallest) => {
                    (smallest, fails) = (example, true);
                }
                _ => rejected.push(stages),
            }
        }
        has_candidate = !fails && tree.complicate() || tree.simplify();
    }
    smallest
}

/// The violation, and the kind of action that caused it. Shrinking preserves both, so that it does
/// not drift to an unrelated failure.
fn kind<S: Suite>(
    example: &Counterexample<S::Stage>,
) -> (Violation, Option<Discriminant<S::Action>>) {
    let last = example.stages.last();
    let action = last.map(|stage| discriminant(S::action(stage)));
    (example.failure.violation, action)
}

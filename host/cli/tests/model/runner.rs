//! Generates and runs a test case for each random seed, and shrinks a case that fails.

#![allow(clippy::print_stdout)]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::mem::{Discriminant, discriminant};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, panic};

use keyhost_secrets::threads;
use proptest::strategy::{BoxedStrategy, Strategy, ValueTree};
use proptest::test_runner::{self, RngAlgorithm, TestRng, TestRunner};

use crate::failure::{Counterexample, Violation};
use crate::rules::Rule;

// Shrinking is limited, because each attempt runs a whole sequence of real commands.
const SHRINK_RUNS: u64 = 60;
const SHRINK_TIME: Duration = Duration::from_secs(180);

/// The number of seeds that `make sequences` runs by default.
const USUAL_SEEDS: u64 = 200;
/// How many of those seeds must need a rule, for the suite to count as a test of it.
const SEEDS_PER_RULE: usize = 10;

pub(crate) type Situations = BTreeSet<&'static str>;

/// A kind of repository, with its own generator and model. A `Stage` is an `Action`, and the model
/// that must hold after it.
pub(crate) struct Suite<Case, Stage, Action> {
    pub(crate) name: &'static str,
    pub(crate) cases: fn() -> BoxedStrategy<Case>,
    pub(crate) plan: fn(&Case) -> Vec<Stage>,
    pub(crate) action: fn(&Stage) -> &Action,
    pub(crate) situations: fn(&[Stage]) -> Situations,
    pub(crate) perform: fn(&[Stage]) -> Result<(), Counterexample<Stage>>,
    /// The lines that describe the repository in a report.
    pub(crate) describe: fn(&[Stage]) -> Vec<String>,
}

impl<Case: Debug, Stage: PartialEq, Action> Suite<Case, Stage, Action> {
    /// Runs each seed, after checking that its case still covers the situation that it was chosen
    /// for.
    pub(crate) fn run_fixed(&self, seeds: &[(u64, &str)]) {
        for (seed, situation) in seeds {
            let reaches = |seed: &u64| self.situations_of(*seed).contains(situation);
            assert!(
                reaches(seed),
                "seed {seed} no longer reaches \"{situation}\"\nhelp: use one of {:?}",
                (0..1000).filter(reaches).take(5).collect::<Vec<_>>()
            );
        }
        let mut seeds: Vec<_> = seeds.iter().map(|(seed, _)| *seed).collect();
        seeds.dedup();
        self.run(&seeds, 1);
    }

    pub(crate) fn run_generated(&self) {
        let count = setting("KEYHOST_SEQUENCES").unwrap_or(1);
        let first = setting("KEYHOST_FIRST_SEED").unwrap_or(0);
        let seeds: Vec<_> = (first..first + count).collect();
        self.run(&seeds, threads::cores());
    }

    /// Checks that the usual seeds need each of these rules, and prints their coverage. It runs no
    /// program.
    pub(crate) fn assert_reaches(&self, rules: &[Rule]) {
        let seeds = 0..USUAL_SEEDS;
        let sequences: Vec<_> = seeds.map(|seed| self.situations_of(seed)).collect();
        println!("{} sequences\n{}", self.name, summary(&sequences));

        for rule in rules {
            let reaches = |found: &&Situations| found.contains(rule.situation());
            let count = sequences.iter().filter(reaches).count();
            assert!(
                count >= SEEDS_PER_RULE,
                "only {count} {} sequences reach {rule:?}",
                self.name
            );
        }
    }

    fn situations_of(&self, seed: u64) -> Situations {
        (self.situations)(&(self.plan)(&self.tree(seed).current()))
    }

    /// Generates the case of a seed, as a tree that proptest can shrink.
    fn tree(&self, seed: u64) -> impl ValueTree<Value = Case> {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&seed.to_le_bytes());
        let config = test_runner::Config {
            failure_persistence: None,
            ..test_runner::Config::default()
        };
        let random = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
        let tree = (self.cases)().new_tree(&mut TestRunner::new_with_rng(config, random));
        tree.expect("no strategy rejects a value")
    }

    /// Runs the seeds and prints their coverage. After a failure, it starts no further seeds, and
    /// panics once the running ones have finished.
    fn run(&self, seeds: &[u64], threads: usize) {
        let has_failed = AtomicBool::new(false);
        let started = Instant::now();
        let results = threads::map(seeds, threads, |&seed| {
            if has_failed.load(Ordering::Relaxed) {
                return None;
            }
            // `Sandbox::run` panics if a command hangs. Catch that, so that the report names the
            // seed.
            let result = panic::catch_unwind(|| self.run_seed(seed));
            let result =
                result.unwrap_or_else(|_| Err(format!("{} seed {seed} panicked", self.name)));
            has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
            Some(result.map(|()| self.situations_of(seed)))
        });
        let results: Vec<_> = results.into_iter().flatten().collect();
        let passed: Vec<_> = results.iter().flatten().cloned().collect();
        let count = passed.len();
        let seconds = started.elapsed().as_secs();
        println!(
            "{count} {} sequences passed in {seconds} s\n{}",
            self.name,
            summary(&passed)
        );
        let failures: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    fn run_seed(&self, seed: u64) -> Result<(), String> {
        let tree = self.tree(seed);
        let started = Instant::now();
        let name = format!("{} seed {seed}", self.name);
        let Err(example) = (self.perform)(&(self.plan)(&tree.current())) else {
            println!("{name} passed in {:.1?}", started.elapsed());
            return Ok(());
        };
        println!("{name} failed, shrinking: {}", example.failure.message);
        let example = self.shrink(tree, example);
        Err(format!(
            "{name}: {}repeat this seed with `KEYHOST_FIRST_SEED={seed} make sequences SEQUENCES=1`\n",
            example.report(&(self.describe)(&example.stages))
        ))
    }

    fn shrink(
        &self,
        mut tree: impl ValueTree<Value = Case>,
        mut smallest: Counterexample<Stage>,
    ) -> Counterexample<Stage> {
        let mut runs = setting("KEYHOST_SHRINK_RUNS").unwrap_or(SHRINK_RUNS);
        let deadline = Instant::now() + SHRINK_TIME;
        let mut rejected = Vec::new();
        let mut has_candidate = tree.simplify();
        while has_candidate && runs > 0 && Instant::now() < deadline {
            let stages = (self.plan)(&tree.current());
            // Most simplifications change only an ignored option or a step after the failure. They
            // are known to fail too, without being run.
            let mut fails = stages.starts_with(&smallest.stages);
            if !fails && !rejected.contains(&stages) {
                runs -= 1;
                match (self.perform)(&stages) {
                    Err(example) if self.kind(&example) == self.kind(&smallest) => {
                        smallest = example;
                        fails = true;
                    }
                    _ => rejected.push(stages),
                }
            }
            has_candidate = !fails && tree.complicate() || tree.simplify();
        }
        smallest
    }

    /// The violation, and the kind of action that caused it. Shrinking preserves both, so that it
    /// does not drift to an unrelated failure.
    fn kind(&self, example: &Counterexample<Stage>) -> (Violation, Option<Discriminant<Action>>) {
        let last = example.stages.last();
        let action = last.map(|stage| discriminant((self.action)(stage)));
        (example.failure.violation, action)
    }
}

pub(crate) fn setting(name: &str) -> Option<u64> {
    let value = env::var(name).ok()?;
    Some(
        value
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a number")),
    )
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

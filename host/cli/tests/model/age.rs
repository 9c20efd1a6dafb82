//! The suite that generates repositories with `age` keys in many directory layouts. Each has a
//! single checkout.

use proptest::strategy::Strategy;

use crate::case::Case;
use crate::plan::{Action, Stage};
use crate::runner::Suite;
use crate::{coverage, describe, generate, plan, world};

pub(crate) const AGE: Suite<Case, Stage, Action> = Suite {
    name: "age",
    cases: || generate::case_with_mistakes().boxed(),
    plan: plan::plan,
    action: |stage| &stage.action,
    situations: coverage::situations,
    perform: world::run,
    describe,
};

/// The same steps, for modules whose backends can hide a state from the search.
pub(crate) const BACKENDS: Suite<Case, Stage, Action> = Suite {
    name: "backend",
    cases: || generate::case_with_forms().boxed(),
    ..AGE
};

fn describe(stages: &[Stage]) -> Vec<String> {
    let first = &stages[0];
    let last = &stages[stages.len() - 1];
    describe::repository(&first.model.repository, &last.model.repository)
}

//! The suite that generates repositories with `age` keys in many directory layouts. Each has a
//! single checkout.

use proptest::strategy::Strategy;

use crate::case::Case;
use crate::failure::Counterexample;
use crate::plan::{Action, Stage};
use crate::runner::{Situations, Suite};
use crate::{coverage, describe, generate, plan, world};

pub(crate) struct Age;

impl Suite for Age {
    const NAME: &str = "age";
    type Case = Case;
    type Stage = Stage;
    type Action = Action;

    fn cases() -> impl Strategy<Value = Case> {
        generate::case()
    }

    fn plan(case: &Case) -> Vec<Stage> {
        plan::plan(case)
    }

    fn action(stage: &Stage) -> &Action {
        &stage.action
    }

    fn situations(stages: &[Stage]) -> Situations {
        coverage::situations(stages)
    }

    fn run(stages: &[Stage]) -> Result<(), Counterexample<Stage>> {
        world::run(stages)
    }

    fn describe(stages: &[Stage]) -> Vec<String> {
        let (first, last) = (&stages[0], &stages[stages.len() - 1]);
        describe::repository(&first.model.repository, &last.model.repository)
    }
}

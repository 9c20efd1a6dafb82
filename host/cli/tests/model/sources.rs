//! The suite for `terraform_remote_state` and committed blocks. Each repository has one module, the
//! consumer, whose data sources read states from outside the repository.
//!
//! Steps replace those states, edit the configuration, and interrupt commands. The suite checks
//! that:
//!
//! 9. A data source reads a state if and only if its own methods accept it, however `tofu` starts.
//!    This is [`Rule::OwnMethods`](crate::rules::Rule::OwnMethods).
//! 10. A wrapper never lets a module read an unencrypted state that its configuration refuses.
//! 11. `status --check` and `retire` fail while the committed block accepts more than the
//!     configuration.
//! 12. `status --check` compares the readers of each key provider separately.
//! 13. After a failure or a signal, no refused state has been read, the consumer's state is
//!     intact, and repeating the command gives the usual result.

mod case;
mod commands;
mod coverage;
mod files;
mod generate;
mod model;
mod plan;
mod refusal;
mod seeds;
mod world;

use proptest::strategy::Strategy;

use self::case::Case;
use self::plan::{Action, Stage};
use crate::runner::Suite;

pub(crate) const SOURCES: Suite<Case, Stage, Action> = Suite {
    name: "sources",
    cases: || generate::case().boxed(),
    plan: plan::plan,
    action: |stage| &stage.action,
    situations: coverage::situations,
    perform: world::run,
    describe,
};

fn describe(stages: &[Stage]) -> Vec<String> {
    let model = &stages[stages.len() - 1].model;
    let configs = [
        ("the parent configuration", model.parent),
        ("the consumer's configuration", Some(model.config)),
        ("the committed block", model.block),
    ];
    configs
        .into_iter()
        .filter_map(|(name, config)| Some(format!("{name}, at the end: {:?}", config?)))
        .collect()
}

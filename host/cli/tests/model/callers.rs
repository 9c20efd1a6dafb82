//! The suite for the ways of starting `tofu`. Each step spells its command line, passes variables
//! and reaches its module in another way, in a Git clone, a sparse checkout or a tree without Git.
//!
//! Besides invariant 1 in `main.rs`, the suite checks that:
//!
//! 14. A command gives each state that it writes exactly the configured readers, or is refused
//!     before it changes anything.
//! 15. A command is refused only where [`rules`] allows it, and then works when it is started from
//!     the root of a complete checkout.
//! 16. A module that accepts only its own key refuses another module's state, whatever its name.

mod case;
mod commands;
mod coverage;
mod files;
mod generate;
mod launch;
mod model;
mod plan;
mod refusal;
mod rules;
mod seeds;
mod spelling;
mod world;

use proptest::strategy::Strategy;

use self::case::{Case, ZONES};
use self::plan::{Action, Stage};
use crate::runner::Suite;

pub(crate) const CALLERS: Suite<Case, Stage, Action> = Suite {
    name: "callers",
    cases: || generate::case().boxed(),
    plan: plan::plan,
    action: |stage| &stage.action,
    situations: coverage::situations,
    perform: world::run,
    describe,
};

fn describe(stages: &[Stage]) -> Vec<String> {
    let repository = &stages[0].model.repository;
    let mut lines = vec![format!("{:?}", repository.tree)];
    for (zone, config) in repository.zones() {
        lines.push(format!("{}/keyhost.hcl: {config:?}", ZONES[zone]));
    }
    for module in &repository.modules {
        let declaration = module
            .declared_in
            .map(|zone| format!(": locations declared in {}/keyhost.hcl", ZONES[zone]));
        lines.push(module.directory() + &declaration.unwrap_or_default());
    }
    lines
}

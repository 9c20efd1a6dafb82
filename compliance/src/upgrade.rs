//! The upgrade check for another host's components.

use crate::case::Cases;
use crate::check::Outcome;
use crate::context::{Context, Options, Previous};
use crate::subject::Subject;
use crate::{runner, suites};

/// A component and its cases.
pub type Release<'a> = (&'a dyn Subject, Option<&'a Cases>);

/// Runs `upgrade/old-keys` on the blocks of the case files.
#[deprecated(note = "use `Harness::against`, which also compares generated blocks")]
pub fn check(old: Release<'_>, new: Release<'_>, options: Options) -> Outcome {
    let context_of = |(subject, cases)| Context::new(subject, cases, options);
    let previous = Previous {
        context: context_of(old),
        blocks: Vec::new(),
    };
    let mut context = context_of(new);
    context.previous = Some(&previous);

    let (outcome, _notes) = runner::run_one(&suites::upgrade::OLD_KEYS, &context);
    outcome
}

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
    let previous = Previous {
        context: Context::new(old.0, old.1, options),
        blocks: Vec::new(),
    };
    let mut context = Context::new(new.0, new.1, options);
    context.previous = Some(&previous);
    runner::run_one(&suites::upgrade::CHECKS[0], &context).0
}

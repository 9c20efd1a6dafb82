//! The ways in which keyhost can differ from the model.

use crate::rules::Rule;
use crate::transcript::Transcript;

const OUTPUT_LINES: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Violation {
    /// A command broke one of the four rules.
    Broken(Rule),
    /// A state has the wrong readers: they depend on how `tofu` was started (invariant 1 in
    /// `main.rs`), or `rekey` missed the state.
    WrongReaders,
    /// The exit code is 0 despite a stale state or a module whose states cannot be located
    /// (invariant 2 in `main.rs`), or despite a person's access (invariant 10 in `team.rs`).
    FalsePass,
    /// A state or directory is missing from the report of `status` or `rekey`, or described
    /// wrongly (invariant 2 in `main.rs`).
    WrongReport,
    /// A state is missing, cannot be decrypted or has the wrong contents (invariant 3 in
    /// `main.rs`).
    Unreadable,
    UnexpectedFailure,
    MissingRefusal,
    /// A command was refused as expected, but for another reason.
    WrongCause,
    /// A command changed something that it must leave alone.
    SideEffect,
    /// A team key file has the wrong members, generations or secrets.
    WrongKeyFile,
}

#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) violation: Violation,
    pub(crate) message: String,
}

pub(crate) type Checked = Result<(), Failure>;

/// A sequence of stages on which keyhost differed from the model.
pub(crate) struct Counterexample<Stage> {
    /// The stages up to and including the one that failed.
    pub(crate) stages: Vec<Stage>,
    pub(crate) failure: Failure,
    pub(crate) transcript: Box<Transcript>,
}

impl<Stage> Counterexample<Stage> {
    /// Performs the stages in order, and stops at the first failure.
    pub(crate) fn find<World>(
        stages: &[Stage],
        mut world: World,
        perform: fn(&mut World, &Stage) -> Checked,
        transcript: fn(World) -> Transcript,
    ) -> Result<(), Self>
    where
        Stage: Clone,
    {
        for (index, stage) in stages.iter().enumerate() {
            if let Err(failure) = perform(&mut world, stage) {
                return Err(Self {
                    stages: stages[..=index].to_vec(),
                    failure,
                    transcript: Box::new(transcript(world)),
                });
            }
        }
        Ok(())
    }

    pub(crate) fn report(&self, repository: &[String]) -> String {
        let output: Vec<_> = self.transcript.last_output.lines().collect();
        format!(
            "{:?}: {}\nrepository:\n  {}\ncommands, each from the root of the checkout:\n  {}\n\
             end of the last output:\n  {}\n",
            self.failure.violation,
            self.failure.message,
            repository.join("\n  "),
            self.transcript.lines.join("\n  "),
            output[output.len().saturating_sub(OUTPUT_LINES)..].join("\n  "),
        )
    }
}

/// Returns a [`Failure`] unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $violation:ident $(($rule:expr))?, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::failure::Failure {
                violation: $crate::failure::Violation::$violation $(($rule))?,
                message: format!($($message)+),
            });
        }
    };
}

pub(crate) use ensure;

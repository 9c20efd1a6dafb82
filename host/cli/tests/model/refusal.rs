//! Compares the outcome of a command with the refusal that the model expects.

use std::fmt::Debug;

use crate::failure::{Checked, Failure, Violation, ensure};
use crate::rules::Rule;
use crate::transcript::Transcript;

/// A reason for which a model expects a command to fail.
pub(crate) trait Cause: Copy + Debug {
    /// The ways in which commands state this cause. The output must contain one of them.
    fn phrases(self) -> &'static [&'static str];

    /// The rule that a command would break if it went on, unless the cause is of another kind.
    fn rule(self) -> Option<Rule>;

    /// The name under which the coverage table counts that rule.
    fn situation(self) -> Option<&'static str> {
        self.rule().map(Rule::situation)
    }
}

impl Transcript {
    /// Checks that the last command failed if and only if there is a cause, and that it named it.
    pub(crate) fn check_outcome(&self, succeeded: bool, cause: Option<impl Cause>) -> Checked {
        let Some(cause) = cause else {
            ensure!(succeeded, UnexpectedFailure, "the command failed");
            return Ok(());
        };
        if succeeded {
            return Err(Failure {
                violation: cause
                    .rule()
                    .map_or(Violation::MissingRefusal, Violation::Broken),
                message: format!("the command must be refused: {cause:?}"),
            });
        }
        self.check_cause(cause)
    }

    pub(crate) fn check_cause(&self, cause: impl Cause) -> Checked {
        self.check_any_cause(&[cause])
    }

    /// Checks that the last command, which failed, had a reason to and named it.
    pub(crate) fn check_any_cause(&self, causes: &[impl Cause]) -> Checked {
        ensure!(!causes.is_empty(), UnexpectedFailure, "the command failed");
        let phrases: Vec<_> = causes.iter().flat_map(|cause| cause.phrases()).collect();
        ensure!(
            phrases.iter().any(|phrase| self.says(phrase)),
            WrongCause,
            "the cause must be among {causes:?}, but the output has none of {phrases:?}"
        );
        Ok(())
    }

    /// Whether the last output contains the phrase, even if `tofu` has wrapped it.
    pub(crate) fn says(&self, phrase: &str) -> bool {
        // `tofu` starts each line of a diagnostic with a colored bar.
        let lines = self.last_output.lines();
        let lines = lines.map(|line| line.rsplit('│').next().unwrap_or(line));
        let text = lines.collect::<Vec<_>>().join(" ").replace("\x1b[0m", "");
        let words: Vec<_> = text.split_whitespace().collect();
        words.join(" ").contains(phrase)
    }
}

//! The four rules that hold after every step, in every repository.
//!
//! Each rule is checked from two sides. A model expects a refusal wherever a command would break it,
//! and [`Cause::rule`](crate::refusal::Cause::rule) names the rule behind that refusal. The `rules`
//! module of a suite's `world` then examines each state that the step has written, whatever outcome
//! the model expected.

use std::mem;

use crate::failure::{Checked, ensure};
use crate::transcript::Transcript;

/// The only warning that may accompany a write. It is no doubt about the key.
const UNRELATED_WARNING: &str = "keyhost may prompt for each key";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Rule {
    /// A module reads and writes only with the methods that its own `keyhost.hcl` names.
    OwnMethods,
    /// Only `rekey` changes who can read a state.
    OnlyRekey,
    /// A state gets a key only if keyhost is sure of it, so no write goes on with a warning.
    SureOfKey,
    /// A checkout that lacks a removal, or another change of the default branch's key, does not write.
    /// If it has not fetched that branch, it may only keep the key that a state has already.
    CurrentCheckout,
}

impl Rule {
    /// The name under which the coverage table counts the sequences that need this rule.
    pub(crate) const fn situation(self) -> &'static str {
        match self {
            Self::OwnMethods => "rule 1 refuses: only the module's own methods",
            Self::OnlyRekey => "rule 2 refuses: only rekey changes the readers",
            Self::SureOfKey => "rule 3 refuses: only a key that keyhost is sure of",
            Self::CurrentCheckout => "rule 4 refuses: only a checkout with every removal writes",
        }
    }
}

impl Transcript {
    /// Checks the warnings since the last call. A step that has written a state must have none.
    pub(crate) fn check_no_warning(&mut self, has_written: bool) -> Checked {
        let mut warnings = mem::take(&mut self.warnings);
        warnings.retain(|warning| !warning.contains(UNRELATED_WARNING));
        ensure!(
            !has_written || warnings.is_empty(),
            Broken(Rule::SureOfKey),
            "a state was written despite {warnings:?}"
        );
        Ok(())
    }
}

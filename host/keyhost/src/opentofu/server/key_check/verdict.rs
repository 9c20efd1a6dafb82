//! The last step of the key decision: allows a command, warns, or refuses it. [`verdict`] has the
//! rules of the tables in `docs/reference/key-decisions.md`.

use keyhost_secrets::message::Message;

use super::doubts::{Doubt, Doubts, Kind};
use super::proof::{Evidence, Proof};
use crate::error::{Result, UnitError, strictly};
use Verdict::{Allow, Refuse, Warn};

/// What a command does with the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// `tofu` at most creates an empty state. Commands such as `init` and `output` rarely get the
    /// variables, even in a correct setup.
    Opens,
    /// `tofu` shows what it would write.
    Plans,
    /// `tofu` writes a state or saves a plan.
    Writes,
    /// `rekey` or `keyhost state` encrypts a state again.
    Rewrites,
    /// `status` reviews the user's usual commands.
    Reports,
}

/// The command whose key is in question.
#[derive(Clone, Copy)]
pub(super) struct Command {
    pub(super) action: Action,
    /// Whether it changes the state without evaluating the module, as `taint` does.
    pub(super) only_edits: bool,
    pub(super) creates_workspace: bool,
    /// Whether opening the state creates an empty one, if there is none.
    pub(super) creates_missing_state: bool,
    /// Whether it moves the state to OpenTofu's own key provider.
    pub(super) is_export: bool,
}

impl From<Action> for Command {
    fn from(action: Action) -> Self {
        Self {
            action,
            only_edits: false,
            creates_workspace: false,
            creates_missing_state: false,
            is_export: false,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Allow,
    Warn,
    Refuse(Ground),
}

/// Why a doubt stops a command. If there are several grounds, the error names the first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ground {
    Location,
    Plan,
    Export,
    State,
    StateAndStrict,
    Strict,
}

/// What one kind of doubt means for a command, given what its `state` and saved `plan` show.
#[deny(clippy::wildcard_enum_match_arm)]
fn verdict(kind: Kind, command: Command, is_strict: bool, state: Proof, plan: Proof) -> Verdict {
    let action = command.action;
    let is_rewrite = action == Action::Rewrites;
    let warn = if action == Action::Opens { Allow } else { Warn };
    let is_strict_write = is_strict && (action == Action::Writes || is_rewrite);
    let warn_or_refuse = if is_strict_write {
        Refuse(Ground::Strict)
    } else {
        warn
    };
    let value_fits = state.fits_key() || plan.fits_key();
    let creates_state =
        command.creates_workspace || command.creates_missing_state && state == Proof::Absent;

    match kind {
        Kind::OtherLocation if plan == Proof::Confirms => Allow,
        Kind::OtherLocation => Refuse(Ground::Location),

        Kind::Difference if command.is_export => Refuse(Ground::Export),
        Kind::Difference if state.fits_key() || action == Action::Reports => warn,
        Kind::Difference => Refuse(Ground::State),

        Kind::Override => warn_or_refuse,

        Kind::PossibleOverride if state == Proof::Confirms || plan == Proof::Confirms => Allow,
        Kind::PossibleOverride if value_fits => warn,
        Kind::PossibleOverride => warn_or_refuse,

        Kind::UncheckedValue if is_strict && !value_fits && state.may_change_readers() => {
            Refuse(Ground::StateAndStrict)
        }
        Kind::UncheckedValue => Allow,

        Kind::PlannedValue if plan == Proof::OtherReaders => warn_or_refuse,
        Kind::PlannedValue => Allow,

        Kind::UncheckedDefault if plan == Proof::OtherReaders => Refuse(Ground::Plan),
        Kind::UncheckedDefault if value_fits => Allow,
        Kind::UncheckedDefault if command.only_edits && state.may_change_readers() => {
            Refuse(Ground::State)
        }
        Kind::UncheckedDefault => warn_or_refuse,

        Kind::UncheckedAlias if state.fits_key() || action == Action::Reports => Allow,
        Kind::UncheckedAlias => warn_or_refuse,

        Kind::PassedOver if state.fits_key() => Allow,
        // This is a migration to a method that does not use the block.
        Kind::PassedOverOpaque if state == Proof::Confirms => Allow,
        Kind::PassedOver | Kind::PassedOverOpaque
            if state == Proof::Absent && action == Action::Reports =>
        {
            Allow
        }
        // A workspace whose state decrypts exists already, and is only selected.
        Kind::PassedOver | Kind::PassedOverOpaque if creates_state && !state.fits_key() => {
            if is_strict {
                Refuse(Ground::Strict)
            } else {
                Warn
            }
        }
        Kind::PassedOver | Kind::PassedOverOpaque => warn_or_refuse,

        Kind::SelectingVariable if state.fits_key() => Allow,
        Kind::SelectingVariable | Kind::BorrowedValue => warn_or_refuse,

        // `SelectingVariable` covers a rewrite that is known to change the key.
        Kind::SuspectOpaqueValue | Kind::ExplicitOpaqueValue if is_rewrite && !state.fits_key() => {
            Allow
        }
        Kind::SuspectOpaqueValue if action == Action::Plans => Allow,
        Kind::SuspectOpaqueValue => warn_or_refuse,
        // If `strict` refused this, such a state could never be rekeyed.
        Kind::ExplicitOpaqueValue => warn,

        // A correct recovery looks the same.
        Kind::SharedRecovery => warn,

        Kind::UnkeptKey => warn,

        Kind::OutdatedBranch => warn_or_refuse,
        Kind::PossiblyOutdatedBranch => warn,

        Kind::ReplacedAttribute if state == Proof::Confirms => Allow,
        Kind::ReplacedAttribute if is_strict_write || is_strict && creates_state => {
            Refuse(Ground::Strict)
        }
        // Loading the configuration has already caused a warning.
        Kind::ReplacedAttribute => Allow,
    }
}

/// A command, the doubts about its key, and what its saved plan shows.
pub(super) struct Case {
    doubts: Doubts,
    command: Command,
    plan: Evidence,
}

impl Case {
    pub(super) fn new(doubts: Doubts, command: impl Into<Command>) -> Self {
        Self {
            doubts,
            command: command.into(),
            plan: Proof::Absent.into(),
        }
    }

    /// Calls `prove` only if the saved plan could change a verdict.
    pub(super) fn with_plan(mut self, prove: impl FnOnce() -> Evidence) -> Self {
        let matters = |state| varies(|plan| self.verdicts(state, plan));
        if Proof::ALL.into_iter().any(matters) {
            self.plan = prove();
        }
        self
    }

    /// Whether the command is allowed without a warning, whatever its state shows.
    pub(super) fn is_clear(&self) -> bool {
        Proof::ALL
            .into_iter()
            .flat_map(|state| self.verdicts(state, self.plan.proof))
            .all(|verdict| verdict == Allow)
    }

    /// Returns the warnings, or refuses the command. Calls `prove` only if the state could change a
    /// verdict.
    pub(super) fn decide(&self, prove: impl FnOnce() -> Evidence) -> Result<Vec<Message>> {
        let state = if varies(|state| self.verdicts(state, self.plan.proof)) {
            prove()
        } else {
            Proof::Absent.into()
        };

        let mut warned = Vec::new();
        let mut refused = Vec::new();
        let verdicts = self.verdicts(state.proof, self.plan.proof);
        for (doubt, verdict) in self.doubts.iter().zip(verdicts) {
            match verdict {
                Allow => {}
                Warn => warned.push(doubt),
                Refuse(ground) => refused.push((ground, doubt)),
            }
        }

        match refused.into_iter().min_by_key(|(ground, _)| *ground) {
            Some((ground, doubt)) => Err(self.refusal(doubt, ground, state).into()),
            None => Ok(warnings(&warned)),
        }
    }

    fn verdicts(&self, state: Proof, plan: Proof) -> Vec<Verdict> {
        let is_strict = self.doubts.is_strict();
        self.doubts
            .iter()
            .map(|doubt| verdict(doubt.kind, self.command, is_strict, state, plan))
            .collect()
    }

    fn refusal(&self, doubt: &Doubt, ground: Ground, state: Evidence) -> UnitError {
        let causes = self
            .doubts
            .iter()
            .filter(|other| other.kind == doubt.kind)
            .map(|other| &other.cause);
        let message = self.doubts.summary().causes(causes);

        UnitError::DifferentInputs(match ground {
            Ground::Location => doubt.warning.clone(),
            Ground::Plan => message.causes(&self.plan.cause),
            Ground::Export => message.cause("the migration could use the wrong key"),
            Ground::State => message.causes(state.cause),
            Ground::StateAndStrict => strictly(message.causes(state.cause)),
            Ground::Strict => strictly(doubt.warning.clone()),
        })
    }
}

/// Whether the verdicts depend on the proof.
fn varies(verdicts: impl Fn(Proof) -> Vec<Verdict>) -> bool {
    let without = verdicts(Proof::Absent);
    Proof::ALL
        .into_iter()
        .any(|proof| verdicts(proof) != without)
}

/// The warning about an opaque block replaces any other that has the same cause.
fn warnings(doubts: &[&Doubt]) -> Vec<Message> {
    let is_opaque = |doubt: &Doubt| doubt.kind == Kind::SuspectOpaqueValue;
    let is_replaced = |doubt: &Doubt| {
        doubts
            .iter()
            .any(|other| is_opaque(other) && other.cause == doubt.cause)
    };

    doubts
        .iter()
        .filter(|doubt| is_opaque(doubt) || !is_replaced(doubt))
        .map(|doubt| doubt.warning.clone())
        .collect()
}

#[cfg(test)]
pub(super) mod tests;

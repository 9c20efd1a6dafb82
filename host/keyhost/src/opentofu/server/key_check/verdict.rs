//! Allows a command, warns, or refuses it, given the doubts about its key.
//!
//! This is the last step of the [key check](super). A *doubt* is a reason why keyhost's key may be
//! the wrong one. A [`Proof`] is what the existing state or the saved plan shows about that key:
//!
//! - The data *fits* the key if the key decrypts it, and keyhost sees no change in who can read it.
//! - It *confirms* the key if it fits, and would not have with another key. An *opaque* block, such
//!   as an `external` program, may decrypt the data whichever key it names, so its data only fits.
//! - A write *may change the readers* if the data decrypts, but has other readers or was decrypted
//!   with a recovery identity at hand. `tofu` can read it, so it would go on to re-encrypt it.
//!
//! In general, data that fits settles a doubt. One that remains causes a warning, which the
//! `strict` setting turns into a refusal if the command writes. [`verdict`] has the exact rules,
//! and must agree with the tables in `docs/reference/key-decisions.md`.

use keyhost_secrets::message::Message;

use super::doubts::{Doubt, DoubtKind, Doubts};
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

/// Why a doubt stops a command, which selects the error's wording. If there are several grounds,
/// the error names the one that is declared first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ground {
    /// The saved plan belongs to another backend.
    Location,
    /// The saved plan has other readers.
    Plan,
    /// The state leaves keyhost, so it cannot show that the key is right.
    Export,
    /// The state does not fit the key.
    State,
    StateAndStrict,
    /// Without `strict`, the command would go on.
    Strict,
}

/// What one kind of doubt means for a command, given what its `state` and saved `plan` show.
///
/// For each kind, the first arm that matches applies, so its exceptions precede its general rule.
#[deny(clippy::wildcard_enum_match_arm)]
fn verdict(
    kind: DoubtKind,
    command: Command,
    is_strict: bool,
    state: Proof,
    plan: Proof,
) -> Verdict {
    let action = command.action;
    let is_rewrite = action == Action::Rewrites;
    let warn_unless_opening = if action == Action::Opens { Allow } else { Warn };
    let is_strict_write = is_strict && (action == Action::Writes || is_rewrite);
    let warn_or_refuse = if is_strict_write {
        Refuse(Ground::Strict)
    } else {
        warn_unless_opening
    };
    let state_or_plan_fits = state.fits_key() || plan.fits_key();
    let creates_state =
        command.creates_workspace || (command.creates_missing_state && state == Proof::Absent);

    match kind {
        // The plan was saved with other `var_files`, so `tofu` may apply it to another backend than
        // the one whose key keyhost selected. Only a plan that confirms the key rules that out.
        DoubtKind::OtherLocation if plan == Proof::Confirms => Allow,
        DoubtKind::OtherLocation => Refuse(Ground::Location),

        // `tofu` has another value, as with `-var`, and the user has not asked keyhost to differ.
        // Even without `strict`, keyhost then writes only a state that already has its key.
        DoubtKind::Difference if command.is_export => Refuse(Ground::Export),
        DoubtKind::Difference if state.fits_key() || action == Action::Reports => {
            warn_unless_opening
        }
        DoubtKind::Difference => Refuse(Ground::State),

        // The values differ too, but the user gave keyhost its own on purpose, as with `--var`.
        DoubtKind::Override => warn_or_refuse,

        // The same, but `tofu`'s value is uncertain, so the data can settle it.
        DoubtKind::PossibleOverride if state == Proof::Confirms || plan == Proof::Confirms => Allow,
        DoubtKind::PossibleOverride if state_or_plan_fits => warn_unless_opening,
        DoubtKind::PossibleOverride => warn_or_refuse,

        // The user gave keyhost a value, and the command does not show `tofu`'s, as with `taint`.
        // This doubt arises only for commands that store data, and never causes a warning.
        DoubtKind::UncheckedValue
            if is_strict && !state_or_plan_fits && state.may_change_readers() =>
        {
            Refuse(Ground::StateAndStrict)
        }
        DoubtKind::UncheckedValue => Allow,

        // A variable may have changed since the plan was saved. Other readers are the sign of that.
        DoubtKind::PlannedValue if plan == Proof::OtherReaders => warn_or_refuse,
        DoubtKind::PlannedValue => Allow,

        // keyhost uses a default, and the command does not show `tofu`'s value. A mere default must
        // not change the readers through a saved plan, or through an edit such as `taint`.
        DoubtKind::UncheckedDefault if plan == Proof::OtherReaders => Refuse(Ground::Plan),
        DoubtKind::UncheckedDefault if state_or_plan_fits => Allow,
        DoubtKind::UncheckedDefault if command.only_edits && state.may_change_readers() => {
            Refuse(Ground::State)
        }
        DoubtKind::UncheckedDefault => warn_or_refuse,

        // An AWS alias may name another account's key for `tofu`.
        DoubtKind::UncheckedAlias if state.fits_key() || action == Action::Reports => Allow,
        DoubtKind::UncheckedAlias => warn_or_refuse,

        // The command does not use a configuration or key file that is nearer to the module.
        DoubtKind::PassedOver if state.fits_key() => Allow,
        // An opaque block counts as confirmed only in a migration to a method that does not use it.
        DoubtKind::PassedOverOpaque if state == Proof::Confirms => Allow,
        DoubtKind::PassedOver | DoubtKind::PassedOverOpaque
            if state == Proof::Absent && action == Action::Reports =>
        {
            Allow
        }
        // A new, empty state could get the wrong key, so even `init` warns. A workspace whose state
        // fits exists already, and is only selected.
        DoubtKind::PassedOver | DoubtKind::PassedOverOpaque
            if creates_state && !state.fits_key() =>
        {
            if is_strict {
                Refuse(Ground::Strict)
            } else {
                Warn
            }
        }
        DoubtKind::PassedOver | DoubtKind::PassedOverOpaque => warn_or_refuse,

        // A rewrite gives one value to all of its states. A borrowed value is from another
        // workspace's `var_files` and selects the key of an opaque block, so no state settles it.
        DoubtKind::SelectingVariable if state.fits_key() => Allow,
        DoubtKind::SelectingVariable | DoubtKind::BorrowedValue => warn_or_refuse,

        // A variable may select the master key of an opaque block. These doubts are about a change
        // that keyhost cannot see. `SelectingVariable` covers a rewrite that visibly changes the
        // key.
        DoubtKind::SuspectOpaqueValue | DoubtKind::ExplicitOpaqueValue
            if is_rewrite && !state.fits_key() =>
        {
            Allow
        }
        DoubtKind::SuspectOpaqueValue if action == Action::Plans => Allow,
        DoubtKind::SuspectOpaqueValue => warn_or_refuse,
        // The user passed the value explicitly. If `strict` refused that, such a state could never
        // be rekeyed.
        DoubtKind::ExplicitOpaqueValue => warn_unless_opening,

        // Several states are recovered with one value. A correct recovery looks the same.
        DoubtKind::SharedRecovery => warn_unless_opening,

        // With `-lock=false`, `tofu` may skip a write, but only if the key changes while it runs.
        DoubtKind::UnkeptKey => warn_unless_opening,

        // The checkout lacks a change such as a member's removal, so a state that fits proves
        // nothing.
        DoubtKind::OutdatedBranch => warn_or_refuse,
        DoubtKind::PossiblyOutdatedBranch => warn_unless_opening,

        // `TF_ENCRYPTION` replaces an attribute that selects the key.
        DoubtKind::ReplacedAttribute if state == Proof::Confirms => Allow,
        DoubtKind::ReplacedAttribute if is_strict_write || is_strict && creates_state => {
            Refuse(Ground::Strict)
        }
        // Loading the configuration has already caused a warning.
        DoubtKind::ReplacedAttribute => Allow,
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
            // Every proof gives the same verdicts, and the real one can cost a `tofu state pull`.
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

    /// The error for `doubt`. Most grounds list the causes of all doubts of its kind.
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
    let is_opaque = |doubt: &Doubt| doubt.kind == DoubtKind::SuspectOpaqueValue;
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

//! Allows a command, warns, or refuses it, given the doubts about its key.
//!
//! This is the last step of the [key check](super). A *doubt* is a reason why keyhost's key may be
//! the wrong one. A [`Proof`] is what the existing state or the saved plan shows about that key:
//!
//! - `Confirms`: the key decrypts the data, another would not, and a write keeps its readers.
//! - `MerelyDecrypts`: the same, but another key might do too, as with an *opaque* block such as an
//!   `external` program. In both of these cases, the data *fits* the key.
//! - `OtherReaders`, `Recovered` (perhaps by a recovery key): a write *may change the readers*.
//! - `Absent`, `Empty`, `Unreadable`: the data does not vouch for the key.
//!
//! The usual verdict is a warning, which the `strict` setting turns into a refusal if the command
//! writes. Data that fits settles most doubts about a value that keyhost cannot see. It does not
//! silence a value that is known to differ. The rules must agree with the tables in
//! `docs/reference/key-decisions.md`.

use keyhost_secrets::message::Message;

use super::doubts::{Doubt, DoubtKind, Doubts};
use super::proof::{Evidence, Proof};
use crate::error::{Result, UnitError, strictly};
use Verdict::{Allow, Refuse, Warn};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// `tofu` at most creates an empty state, as with `init` or `output`.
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

#[derive(Clone, Copy)]
pub(super) struct Command {
    pub(super) action: Action,
    /// Whether it changes the state without evaluating the module, as `taint` does.
    pub(super) only_edits: bool,
    pub(super) creates_workspace: bool,
    /// Whether opening the state creates an empty one, if there is none.
    pub(super) creates_missing_state: bool,
    /// Whether it is an `init` that may copy the states of workspaces other than the selected one.
    pub(super) may_copy_other_workspaces: bool,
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
            may_copy_other_workspaces: false,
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
    /// The checkout lacks a change of the default branch.
    Branch,
    /// The saved plan belongs to another backend.
    Location,
    /// The saved plan has other readers.
    Plan,
    /// The state moves to OpenTofu's own key provider, and the inputs differ.
    Export,
    /// The state does not fit the key.
    State,
    /// The state fits the key, but the command may copy other states too.
    OtherWorkspaces,
    StateAndStrict,
    /// Without `strict`, the command would go on.
    Strict,
}

#[deny(clippy::wildcard_enum_match_arm)]
fn verdict(
    kind: DoubtKind,
    command: Command,
    is_strict: bool,
    state: Proof,
    plan: Proof,
) -> Verdict {
    let facts = Facts {
        command,
        is_strict,
        state,
        plan,
    };

    match kind {
        DoubtKind::Difference => facts.unintended_difference(),
        // The values differ, but the user gave keyhost its own on purpose, as with `--var`.
        DoubtKind::Override => facts.warn_or_refuse(),
        DoubtKind::PossibleOverride => facts.possible_override(),
        DoubtKind::UncheckedValue => facts.unchecked_value(),
        DoubtKind::UncheckedDefault => facts.unchecked_default(),
        DoubtKind::ReplacedAttribute => facts.replaced_attribute(),

        // The plan was saved with other `var_files`, so `tofu` may apply it to another backend than
        // the one whose key keyhost selected. Only a plan that confirms the key rules that out.
        DoubtKind::OtherLocation if plan == Proof::Confirms => Allow,
        DoubtKind::OtherLocation => Refuse(Ground::Location),

        // A variable may have changed since the plan was saved. Other readers are the sign of that.
        DoubtKind::PlannedValue if plan == Proof::OtherReaders => facts.warn_or_refuse(),
        DoubtKind::PlannedValue => Allow,

        // An AWS alias may name another account's key for `tofu`.
        DoubtKind::UncheckedAlias if state.fits_key() || command.action == Action::Reports => Allow,
        DoubtKind::UncheckedAlias => facts.warn_or_refuse(),

        // The command does not use a configuration or key file that is nearer to the module. If
        // that file lacks the opaque block in use, a state that merely fits may belong to either.
        DoubtKind::PassedOver if state.fits_key() => Allow,
        DoubtKind::PassedOverOpaque if state == Proof::Confirms => Allow,
        DoubtKind::PassedOver | DoubtKind::PassedOverOpaque => facts.passed_over(),

        // `rekey --var env=prod` gives that value to all of its states, whichever they had before.
        DoubtKind::SelectingVariable if state.fits_key() => Allow,
        DoubtKind::SelectingVariable => facts.warn_or_refuse(),
        // An opaque block gets its value from another workspace's `var_files`. The state fits even
        // if that value is wrong.
        DoubtKind::BorrowedValue => facts.warn_or_refuse(),

        // A variable may select an opaque block's master key unnoticed. Its value is *suspect* if
        // it is a default, a leftover or not `tofu`'s. For a visible change of key, a rewrite has
        // `SelectingVariable` too.
        DoubtKind::SuspectOpaqueValue | DoubtKind::ExplicitOpaqueValue
            if command.action == Action::Rewrites && !state.fits_key() =>
        {
            Allow
        }
        DoubtKind::SuspectOpaqueValue if command.action == Action::Plans => Allow,
        DoubtKind::SuspectOpaqueValue => facts.warn_or_refuse(),
        // If `strict` refused an explicit value, such a state could never be rekeyed.
        DoubtKind::ExplicitOpaqueValue => facts.warn(),

        // `--recovery-identity` decrypts several states, and all get one value, such as one
        // passphrase. They may have had different ones, but a correct recovery looks the same.
        DoubtKind::SharedRecovery => facts.warn(),

        // With `-lock=false` and no agent, `tofu` may fail to save a local state. But that happens
        // only if the key changes while it runs, as after `git switch`.
        DoubtKind::UnkeptKey => facts.warn(),

        // The checkout lacks a change such as a member's removal, which no state can excuse.
        DoubtKind::OutdatedBranch if facts.writes() || facts.creates_state() => {
            Refuse(Ground::Branch)
        }
        DoubtKind::OutdatedBranch => Allow,
    }
}

struct Facts {
    command: Command,
    is_strict: bool,
    state: Proof,
    plan: Proof,
}

impl Facts {
    /// `tofu` has another value, as with `-var`, and the user has not asked keyhost to differ. Even
    /// without `strict`, the state must then have the key already, so `init` cannot create one.
    fn unintended_difference(&self) -> Verdict {
        if self.command.is_export {
            // `tofu` gets the new key itself, so it does not help that the state fits keyhost's.
            Refuse(Ground::Export)
        } else if self.state.fits_key() && self.command.may_copy_other_workspaces {
            // All the copies get keyhost's key, and the selected state vouches only for itself.
            Refuse(Ground::OtherWorkspaces)
        } else if self.state.fits_key() || self.command.action == Action::Reports {
            self.warn()
        } else {
            Refuse(Ground::State)
        }
    }

    /// The user gave keyhost a value, and `tofu`'s is uncertain, so the data can settle the doubt.
    fn possible_override(&self) -> Verdict {
        if self.state == Proof::Confirms || self.plan == Proof::Confirms {
            Allow
        } else if self.state.fits_key() || self.plan.fits_key() {
            self.warn()
        } else {
            self.warn_or_refuse()
        }
    }

    /// The user gave keyhost a value, and a command such as `taint` stores data without showing
    /// `tofu`'s. keyhost trusts the user, but `strict` does not let that change the readers.
    fn unchecked_value(&self) -> Verdict {
        if self.is_strict && self.state.may_change_readers() && !self.plan.fits_key() {
            Refuse(Ground::StateAndStrict)
        } else {
            Allow
        }
    }

    /// keyhost uses a default, and the command does not show `tofu`'s value. A mere default must
    /// not change the readers through a saved plan, or through an edit such as `taint`.
    fn unchecked_default(&self) -> Verdict {
        if self.plan == Proof::OtherReaders {
            Refuse(Ground::Plan)
        } else if self.state.fits_key() || self.plan.fits_key() {
            Allow
        } else if self.command.only_edits && self.state.may_change_readers() {
            Refuse(Ground::State)
        } else {
            self.warn_or_refuse()
        }
    }

    /// `TF_ENCRYPTION` replaces an attribute that selects the key. Loading the configuration has
    /// already caused a warning.
    fn replaced_attribute(&self) -> Verdict {
        let encrypts = self.writes() || self.creates_state();
        if self.is_strict && encrypts && self.state != Proof::Confirms {
            Refuse(Ground::Strict)
        } else {
            Allow
        }
    }

    /// The command passes over a nearer file, and the state has not settled that.
    fn passed_over(&self) -> Verdict {
        if self.state == Proof::Absent && self.command.action == Action::Reports {
            return Allow;
        }

        // A new, empty state could get the wrong key, so even `init` warns. A workspace whose state
        // fits exists already, and is only selected.
        let is_new_state = self.creates_state() && !self.state.fits_key();
        match (is_new_state, self.is_strict) {
            (true, true) => Refuse(Ground::Strict),
            (true, false) => Warn,
            (false, _) => self.warn_or_refuse(),
        }
    }

    fn warn_or_refuse(&self) -> Verdict {
        if self.is_strict && self.writes() {
            return Refuse(Ground::Strict);
        }
        self.warn()
    }

    /// Exempts commands such as `init`, which rarely get the variables even in a correct setup.
    fn warn(&self) -> Verdict {
        if self.command.action == Action::Opens {
            return Allow;
        }
        Warn
    }

    fn writes(&self) -> bool {
        matches!(self.command.action, Action::Writes | Action::Rewrites)
    }

    fn creates_state(&self) -> bool {
        self.command.creates_workspace
            || (self.command.creates_missing_state && self.state == Proof::Absent)
    }
}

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
            Ground::Branch | Ground::Location => doubt.warning.clone(),
            Ground::Plan => message.causes(&self.plan.cause),
            Ground::Export => message.cause("the migration could use the wrong key"),
            Ground::State => message.causes(state.cause),
            Ground::OtherWorkspaces => message
                .cause("`tofu init` may copy the states of other workspaces too, all with one key")
                .help("if they need different keys, save each with `tofu state pull`, move any local state files away, initialize the new backend without migrating, and restore each with `tofu state push`"),
            Ground::StateAndStrict => strictly(message.causes(state.cause)),
            Ground::Strict => strictly(doubt.warning.clone()),
        })
    }
}

fn varies(verdicts: impl Fn(Proof) -> Vec<Verdict>) -> bool {
    let without = verdicts(Proof::Absent);
    Proof::ALL
        .into_iter()
        .any(|proof| verdicts(proof) != without)
}

/// `SuspectOpaqueValue` can repeat another doubt's cause, and then replaces that doubt's warning.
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

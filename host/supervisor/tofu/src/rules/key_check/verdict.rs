//! Allows a command or refuses it, given the doubts about its key.
//!
//! This is the last step of the [key check](super). There are two kinds of doubt:
//!
//! - A *contradiction* refuses, whatever the state shows. A state confirms whose state it is, but
//!   not whose data goes in.
//! - An *unknown* refuses unless the saved plan, or else the state, has the key already. Nothing
//!   settles one about an *opaque* block, which may decrypt whichever master key it names. Only
//!   the state settles one about the checkout, because an outdated checkout may have saved the plan.
//!
//! Reading a remote state costs a `tofu state pull`, so it happens only if there is a doubt.

use std::cell::LazyCell;

use keyhost_keys::error::{Result, UnitError};
use keyhost_secrets::message::Message;

use super::doubts::{DoubtKind, Doubts};
use super::proof::{ExplainedProof, Proof};

/// How a command uses the key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// `tofu` opens the state, and its backend creates an empty one if there is none.
    CreatesIfMissing,
    /// `tofu` writes a state or saves a plan.
    Writes,
    /// `rekey` or `keyhost state` encrypts a state again, and adds no data to it.
    Rewrites,
}

pub(super) fn judge(
    doubts: &Doubts,
    action: Action,
    plan: impl FnOnce() -> ExplainedProof,
    state: impl FnOnce() -> ExplainedProof,
) -> Result<()> {
    let state = LazyCell::new(state);
    let Some(doubt) = doubts.gravest() else {
        return Ok(());
    };

    let changes_nothing = match action {
        Action::CreatesIfMissing => state.proof.is_of_existing_data(),
        Action::Rewrites => state.proof == Proof::Confirms,
        Action::Writes => false,
    };
    if changes_nothing {
        return Ok(());
    }

    let message = doubt.message.clone();
    match &doubt.kind {
        DoubtKind::Contradiction => refuse(message),
        DoubtKind::Unknown(Some(block)) => refuse(message.cause(&format!(
            "no state can confirm the key, because {block} may decrypt it with another master key"
        ))),
        DoubtKind::Unknown(None) if plan().proof.fits_key() || state.proof.fits_key() => Ok(()),
        DoubtKind::Unknown(None) => refuse(message.causes(&state.cause)),
        DoubtKind::UnknownCheckout if state.proof.fits_key() && !state.has_other_block => Ok(()),
        // The state's own advice is for another key, which is not the way forward here.
        DoubtKind::UnknownCheckout => {
            refuse(message.causes(state.cause.clone().map(Message::without_help)))
        }
    }
}

/// Like [`judge`], for keyhost's own commands. They apply no plan, and have read the state already.
pub(super) fn judge_without_plan(doubts: &Doubts, action: Action, state: Proof) -> Result<()> {
    judge(doubts, action, || Proof::Absent.into(), || state.into())
}

fn refuse(message: Message) -> Result<()> {
    Err(UnitError::DifferentInputs(message).into())
}

#[cfg(test)]
pub(super) mod tests;

//! The situations of a pull.

use super::Conditions;
use crate::team::case::is_passphrase;
use crate::team::key_file::KeyFile;
use crate::team::model::Model;
use crate::team::plan::{Conflict, Stage};
use crate::team::refusal::Refusal;

pub(crate) const STATES: &str = "merge: both sides have written states";
pub(crate) const REMOVALS: &str = "merge: both sides have removed someone";
pub(crate) const RETIREMENT: &str = "merge: one side has retired a generation";
pub(crate) const SAME_GENERATION: &str = "merge: starts no generation";
pub(crate) const KNOWN_TO_MEMBER: &str = "merge: retires what a removed key may know";
pub(crate) const KNOWN_TO_PASSPHRASE: &str = "merge: retires what an old passphrase may know";
pub(crate) const STALE_REFUSED: &str = "merge: refused, replaced passphrase";
pub(crate) const STALE_ACCEPTED: &str = "merge: with a replaced passphrase, which is not needed";
pub(crate) const UNDECIDED: &str = "merge: refused, each side has its own passphrase";

pub(super) fn conditions(before: &Model, stage: &Stage, conflicts: &[Conflict]) -> Conditions {
    let Some(conflict) = conflicts.first() else {
        return vec![("merge: no conflict", true)];
    };
    let [ours, theirs] = conflict.versions.map(|version| &before.versions[version]);
    let mut removed = theirs.removals.keys();
    let is_stale = removed.any(|(_, name)| Some(*name) == conflict.passphrase);
    if let Some(refusal) = stage.refusal {
        return vec![
            (
                STALE_REFUSED,
                refusal == Refusal::StalePassphrase && is_stale,
            ),
            (
                "merge: refused, no passphrase",
                refusal == Refusal::StalePassphrase && conflict.passphrase.is_none(),
            ),
            (UNDECIDED, refusal == Refusal::UndecidedProvider),
            (
                "merge: refused, removed member",
                refusal == Refusal::NotMember,
            ),
        ];
    }
    let merged = stage.model.file(stage.actor.checkout, conflict.team);
    let retired = &merged.retired - &(&ours.retired | &theirs.retired);
    let retires_for = |passphrase: bool| {
        let mut removals = merged.retired_removals.iter();
        removals.any(|it| {
            is_passphrase(it.1) == passphrase && !merged.removals[it].is_disjoint(&retired)
        })
    };
    let has_own_state = |side: &KeyFile, other: &KeyFile| {
        let versions = before.states.values().filter_map(|state| state.version);
        let own = &side.generations - &other.generations;
        versions
            .map(|version| before.versions[version].current)
            .any(|generation| own.contains(&generation))
    };
    let removes_from = |side: &KeyFile, other: &KeyFile| {
        !(&side.removed_since(other) - &side.members).is_disjoint(&other.members)
    };
    let has_returned = |side: &KeyFile| {
        let mut removals = side.removals.keys();
        removals.any(|(_, name)| side.members.contains(name))
    };
    vec![
        (
            STATES,
            has_own_state(ours, theirs) && has_own_state(theirs, ours),
        ),
        (
            REMOVALS,
            removes_from(ours, theirs) && removes_from(theirs, ours),
        ),
        (RETIREMENT, ours.retired != theirs.retired),
        (
            SAME_GENERATION,
            [ours.current, theirs.current].contains(&merged.current),
        ),
        (KNOWN_TO_MEMBER, retires_for(false)),
        (KNOWN_TO_PASSPHRASE, retires_for(true)),
        (STALE_ACCEPTED, is_stale && merged.passphrase().is_some()),
        (
            "merge: someone was removed and added again",
            has_returned(ours) || has_returned(theirs),
        ),
        ("merge: conflict", true),
    ]
}

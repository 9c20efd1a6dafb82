//! Independent random steps would rarely lead to a merge or a retirement, so a case consists of
//! episodes: sequences of related steps, each of which may be omitted.

use proptest::bool::weighted;
use proptest::prelude::{Just, Strategy, prop_oneof};
use proptest::sample::select;

use super::{
    CHECKOUTS, MODULES, SET_PASSPHRASE, apply, change, forgery, job, launch, plant, slot, step,
    steps,
};
use crate::team::case::{Change, Forgery, Operation, PEOPLE, Step};

pub(super) fn episode() -> impl Strategy<Value = Vec<Step>> {
    let places = || (0..CHECKOUTS, 1..CHECKOUTS, 0..MODULES.len());
    prop_oneof![
        3 => (0..CHECKOUTS).prop_flat_map(unrelated),
        2 => (0..CHECKOUTS).prop_flat_map(|here| steps([(1.0, step(here, slot(), plant(forgery())))])),
        3 => places().prop_flat_map(|(here, offset, slot)| departure(here, here + offset, slot)),
        3 => places().prop_flat_map(|(here, offset, slot)| fork(here, here + offset, slot)),
        3 => (places(), weighted(0.6)).prop_flat_map(|((here, offset, slot), replaces)| {
            old_branch(here, here + offset, slot, replaces)
        }),
    ]
}

fn unrelated(here: usize) -> impl Strategy<Value = Vec<Step>> {
    let operation = || {
        prop_oneof![
            3 => apply(),
            3 => change().prop_map(Operation::Change),
            1 => Just(Operation::Rekey),
            2 => Just(Operation::Retire),
            2 => (0..CHECKOUTS).prop_map(Operation::Pull),
            1 => Just(Operation::Verify),
            1 => job(),
            3 => (launch(), change()).prop_map(|(apply, change)| Operation::SavedPlan(apply, change)),
        ]
    };
    steps([here, here, here + 1].map(|checkout| (0.8, step(checkout, slot(), operation()))))
}

/// An episode in which a member is removed in the checkout `here`, while the checkout `there` keeps
/// using the old key file.
fn departure(here: usize, there: usize, main_slot: usize) -> impl Strategy<Value = Vec<Step>> {
    let remove = select(&PEOPLE[1..3]).prop_map(|name| Operation::Change(Change::Remove(name)));
    let former = || plant(Just(Forgery::FormerMember));
    steps([
        (1.0, step(here, Just(main_slot), remove)),
        (0.15, step(here, Just(main_slot), Just(Operation::Retire))),
        (0.8, step(here, Just(main_slot), Just(Operation::Rekey))),
        (0.25, step(here, Just(main_slot), former())),
        (0.7, step(there, slot(), apply())),
        (0.25, step(there, Just(main_slot), Just(Operation::Rekey))),
        (0.7, step(here, Just(main_slot), Just(Operation::Retire))),
        (0.4, step(here, Just(main_slot), former())),
        (
            0.5,
            step(there, Just(main_slot), Just(Operation::Pull(here))),
        ),
        (0.4, step(there, slot(), apply())),
    ])
}

/// An episode in which two checkouts change the same key file, write states, and then merge.
fn fork(here: usize, there: usize, main_slot: usize) -> impl Strategy<Value = Vec<Step>> {
    let change = || change().prop_map(Operation::Change);
    steps([
        (1.0, step(here, Just(main_slot), change())),
        (0.7, step(here, Just(main_slot), apply())),
        (1.0, step(there, Just(main_slot), change())),
        (0.3, step(there, Just(main_slot), change())),
        (0.7, step(there, Just(main_slot + 1), apply())),
        (0.3, step(there, Just(main_slot), apply())),
        (
            0.9,
            step(here, Just(main_slot), Just(Operation::Pull(there))),
        ),
        (0.4, step(here, Just(main_slot), Just(Operation::Rekey))),
        (0.3, step(here, Just(main_slot), Just(Operation::Retire))),
        (
            0.4,
            step(there, Just(main_slot), Just(Operation::Pull(here))),
        ),
    ])
}

/// An episode in which `here` removes a member or replaces the passphrase, and retires that, before
/// it is merged with an older change in `there`.
fn old_branch(
    here: usize,
    there: usize,
    main_slot: usize,
    replaces: bool,
) -> impl Strategy<Value = Vec<Step>> {
    let run = |checkout, operation| step(checkout, Just(main_slot), Just(operation));
    let (removal, shares) = if replaces {
        (SET_PASSPHRASE, 0.95)
    } else {
        (Change::Remove(PEOPLE[1]), 0.2)
    };
    steps([
        (shares, run(here, Operation::Change(SET_PASSPHRASE))),
        (shares, run(there, Operation::Pull(here))),
        (
            1.0,
            step(there, Just(main_slot), change().prop_map(Operation::Change)),
        ),
        (1.0, run(here, Operation::Change(removal))),
        (0.8, run(here, Operation::Rekey)),
        (0.8, run(here, Operation::Retire)),
        (0.3, step(there, slot(), apply())),
        (0.5, run(here, Operation::Pull(there))),
        (0.8, run(there, Operation::Pull(here))),
        (
            0.4,
            step(there, Just(main_slot), plant(Just(Forgery::FormerMember))),
        ),
        (0.5, step(there, Just(main_slot), job())),
    ])
}

/// An episode in which one checkout changes a key file, and its branch becomes the default one. The
/// other checkout tries to write before it has fetched that, after it has, and after it has merged.
pub(super) fn default_branch() -> impl Strategy<Value = Vec<Step>> {
    const AHEAD: usize = 0;
    const BEHIND: usize = 1;
    let run = |checkout, operation| step(checkout, Just(0), Just(operation));
    // A new member starts no generation, so the other checkout may still write.
    let published = prop_oneof![
        2 => Just(Change::Add(PEOPLE[3])),
        2 => Just(Change::Remove(PEOPLE[1])),
        1 => change(),
    ];
    let saved_plan = launch().prop_map(|apply| Operation::SavedPlan(apply, Change::Rotate));

    steps([
        (0.25, run(BEHIND, Operation::Change(Change::Rotate))),
        (
            1.0,
            step(AHEAD, Just(0), published.prop_map(Operation::Change)),
        ),
        (0.6, step(AHEAD, Just(0), apply())),
        (0.6, step(BEHIND, Just(0), apply())),
        (1.0, run(AHEAD, Operation::Publish)),
        (0.9, step(BEHIND, Just(0), apply())),
        (0.6, step(BEHIND, Just(1), apply())),
        (0.3, step(BEHIND, Just(1), saved_plan)),
        (0.4, run(BEHIND, Operation::Rekey)),
        (1.0, run(BEHIND, Operation::Pull(AHEAD))),
        (1.0, step(BEHIND, Just(0), apply())),
    ])
}

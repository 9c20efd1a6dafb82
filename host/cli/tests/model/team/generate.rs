//! The proptest strategies. Changing one changes the case that every seed generates, so the fixed
//! seeds in `main.rs` must then be chosen again.
//!
//! Independent random steps would rarely lead to a merge or a retirement, so a case consists of
//! episodes: sequences of related steps, each of which may be omitted.

use proptest::bool::weighted;
use proptest::prelude::{BoxedStrategy, Just, Strategy, prop_oneof};
use proptest::sample::select;

use super::case::{
    Actor, Apply, Case, Change, Forgery, Kind, Layout, Module, Name, Operation, PEOPLE, Probe,
    RECOVERY_KEYS, Repository, Start, Step,
};
use crate::generate::masked;

const MODULES: [f64; 3] = [1.0, 0.9, 0.25];
const EPISODES: [f64; 4] = [1.0, 1.0, 0.8, 0.4];
const CHECKOUTS: usize = 3;

pub(super) fn case() -> impl Strategy<Value = Case> {
    // proptest shrinks a tuple from left to right. The masks come first, because removing an
    // episode or module simplifies a case the most.
    let masks = (EPISODES.map(weighted), MODULES.map(weighted));
    let episodes = EPISODES.map(|_| episode().boxed());
    let modules = [0, 1, 2].map(|slot| module(slot).boxed());
    let layout = prop_oneof![
        2 => Just(Layout::OneTeam),
        1 => Just(Layout::AgeParent),
        1 => Just(Layout::NestedTeam),
    ];
    (masks, episodes, setup(), modules, layout, 2..=CHECKOUTS).prop_map(
        |((has_episode, mut has_module), episodes, mut steps, modules, layout, checkouts)| {
            has_module[0] |= !has_module.contains(&true);
            let mut repository = Repository {
                layout,
                modules: masked(modules, has_module),
                checkouts,
            };
            let teams = repository.teams().len();
            for module in &mut repository.modules {
                module.team %= teams;
            }
            steps.retain(|step| has_module[step.slot]);
            steps.extend(masked(episodes, has_episode).concat());
            Case { repository, steps }
        },
    )
}

fn module(slot: usize) -> impl Strategy<Value = Module> {
    let kind = prop_oneof![
        5 => Just(Kind::Guard),
        4 => Just(Kind::Block),
        1 => Just(Kind::Unit),
    ];
    (weighted(0.3), kind).prop_map(move |(workspaces, kind)| Module {
        slot,
        team: slot + 1,
        kind,
        has_workspaces: workspaces && kind != Kind::Unit,
    })
}

/// The initial `apply` commands, so that most steps have a state to act on.
fn setup() -> impl Strategy<Value = Vec<Step>> {
    steps([0, 1, 2].map(|slot| (0.85, step(0, Just(slot), apply()))))
}

fn episode() -> impl Strategy<Value = Vec<Step>> {
    let places = || (0..CHECKOUTS, 1..CHECKOUTS, 0..MODULES.len());
    prop_oneof![
        3 => (0..CHECKOUTS).prop_flat_map(unrelated),
        2 => (0..CHECKOUTS).prop_flat_map(|here| steps([(1.0, step(here, slot(), plant(forgery())))])),
        3 => places().prop_flat_map(|(here, offset, slot)| departure(here, here + offset, slot)),
        3 => places().prop_flat_map(|(here, offset, slot)| fork(here, here + offset, slot)),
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

/// Includes each step with its probability.
fn steps<const N: usize>(
    steps: [(f64, BoxedStrategy<Step>); N],
) -> impl Strategy<Value = Vec<Step>> {
    let mask = steps
        .each_ref()
        .map(|(probability, _)| weighted(*probability));
    (mask, steps.map(|(_, step)| step)).prop_map(|(mask, steps)| masked(steps, mask))
}

fn step(
    checkout: usize,
    slot: impl Strategy<Value = usize> + 'static,
    operation: impl Strategy<Value = Operation> + 'static,
) -> BoxedStrategy<Step> {
    let step = move |(operation, slot, person)| Step {
        actor: Actor { person, checkout },
        slot: slot % MODULES.len(),
        operation,
    };
    (operation, slot, person()).prop_map(step).boxed()
}

fn slot() -> impl Strategy<Value = usize> {
    0..MODULES.len()
}

fn person() -> impl Strategy<Value = Name> {
    prop_oneof![
        12 => Just(PEOPLE[0]),
        4 => Just(PEOPLE[1]),
        2 => Just(PEOPLE[2]),
        1 => Just(PEOPLE[3]),
    ]
}

fn change() -> impl Strategy<Value = Change> {
    prop_oneof![
        3 => Just(Change::Rotate),
        4 => select(&PEOPLE[1..]).prop_map(Change::Add),
        2 => select(&RECOVERY_KEYS[..]).prop_map(Change::AddRecovery),
        4 => select(&PEOPLE[1..]).prop_map(Change::Remove),
        1 => select(&RECOVERY_KEYS[..]).prop_map(Change::Remove),
    ]
}

fn apply() -> impl Strategy<Value = Operation> {
    launch().prop_map(Operation::Apply)
}

fn launch() -> impl Strategy<Value = Apply> {
    let start = prop_oneof![
        1 => Just(Start::InModule),
        2 => Just(Start::FromRoot),
        1 => Just(Start::Script),
        1 => Just(Start::Nested),
        2 => Just(Start::Outdated),
        4 => Just(Start::Plain),
    ];
    (weighted(0.2), start, 0..2_usize).prop_map(|(runs_init, start, workspace)| Apply {
        workspace,
        start,
        runs_init,
    })
}

fn plant(forgery: impl Strategy<Value = Forgery>) -> impl Strategy<Value = Operation> {
    let probe = select(&[Probe::None, Probe::Rekey, Probe::Retire][..]);
    (probe, launch(), forgery)
        .prop_map(|(probe, apply, forgery)| Operation::Plant(forgery, probe, apply))
}

fn forgery() -> impl Strategy<Value = Forgery> {
    prop_oneof![
        1 => Just(Forgery::Plaintext),
        1 => Just(Forgery::PublicKeys),
        3 => Just(Forgery::ParentKey),
        1 => Just(Forgery::OwnTeam),
        2 => Just(Forgery::SwappedRecovery),
        2 => Just(Forgery::CopiedMetadata),
    ]
}

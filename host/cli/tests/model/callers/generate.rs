//! The proptest strategies. Changing one changes the case that every seed generates, so the fixed
//! seeds in `seeds.rs` must then be chosen again.

use proptest::bool::weighted;
use proptest::option;
use proptest::prelude::{Just, Strategy, prop_oneof};

use super::case::{
    Caller, Case, Config, Key, LIBRARY, Module, Operation, Repository, Route, Source, Start, Step,
    Tree, ZONES,
};
use super::spelling::Spelling;
use crate::case::ROOT;
use crate::generate::masked;

const MODULES: [f64; 3] = [1.0, 1.0, 0.7];
const STEPS: [f64; 10] = [0.95; 10];

pub(super) fn case() -> impl Strategy<Value = Case> {
    // proptest shrinks a tuple from left to right. The masks come first, because removing a step or
    // module simplifies a case the most.
    let masks = (STEPS.map(weighted), MODULES.map(weighted));
    let steps = STEPS.map(|_| step().boxed());
    let modules = [0, 1, 2].map(|slot| module(slot).boxed());
    let configs = [("root", 1.0), ("prod", 0.9), ("dev", 0.7), ("lib", 0.5)]
        .map(|(label, probability)| (weighted(probability), config(label)).boxed());
    let tree = prop_oneof![
        4 => Just(Tree::Git),
        3 => Just(Tree::WithoutGit),
        2 => Just(Tree::Submodule),
        1 => Just(Tree::NestedRepository),
    ];
    (masks, steps, modules, weighted(0.85), configs, tree).prop_map(
        |((has_step, mut has_module), steps, modules, has_nested, mut configs, tree)| {
            has_module[0] |= !has_module.contains(&true);
            // A repository with one configuration is a case of its own: that one is tempting to use
            // for any directory.
            for (zone, (exists, _)) in configs.iter_mut().enumerate() {
                *exists = zone == ROOT || *exists && has_nested;
            }
            let mut repository = Repository {
                tree,
                configs: configs.map(|(exists, config)| exists.then_some(config)),
                modules: Vec::new(),
            };
            for mut module in masked(modules, has_module) {
                module.declared_in = declaring_zone(&repository, &module);
                repository.modules.push(module);
            }
            let steps = masked(steps, has_step);
            Case { repository, steps }
        },
    )
}

/// Keeps a module's locations only if they select its key, and declares them in a configuration
/// that the lookup reaches.
fn declaring_zone(repository: &Repository, module: &Module) -> Option<usize> {
    let (own, config) = repository.nearest(module.zone);
    let zone = match module.declared_in? {
        ROOT if !repository.is_own_repository(module.zone) => ROOT,
        _ => own,
    };
    (config.key == Key::Variable && !repository.is_cut_off(module.zone)).then_some(zone)
}

fn config(own_label: &'static str) -> impl Strategy<Value = Config> {
    let key = prop_oneof![
        1 => Just(Key::Fixed),
        4 => Just(Key::Workspace),
        6 => Just(Key::Variable),
        2 => Just(Key::Team),
    ];
    (weighted(0.6), weighted(0.3), key).prop_map(move |(enforced, is_renamed, key)| Config {
        key,
        enforced,
        label: if is_renamed { own_label } else { "main" },
    })
}

fn module(slot: usize) -> impl Strategy<Value = Module> {
    let zone = prop_oneof![3 => Just(ROOT), 4 => Just(1), 1 => Just(2), 3 => Just(LIBRARY)];
    (weighted(0.4), [0.55, 0.3].map(weighted), zone).prop_map(
        move |(has_digits, [has_locations, is_declared_in_root], zone)| Module {
            slot,
            zone,
            has_digits,
            declared_in: has_locations.then_some(if is_declared_in_root { ROOT } else { zone }),
        },
    )
}

fn step() -> impl Strategy<Value = Step> {
    let operation = prop_oneof![
        2 => Just(Operation::Apply),
        1 => Just(Operation::ApplyElsewhere),
        2 => Just(Operation::Output),
        1 => Just(Operation::Status),
        1 => Just(Operation::Push),
        2 => Just(Operation::Forget),
        2 => Just(Operation::Switch),
        5 => Just(Operation::Copy),
        1 => Just(Operation::DeleteWorkspace),
        1 => Just(Operation::SavedPlan),
        2 => Just(Operation::MovedPlan),
        3 => Just(Operation::Plant),
    ];
    (caller(), operation, 0..2_usize, 0..MODULES.len()).prop_map(
        |(caller, operation, choice, slot)| Step {
            slot,
            operation,
            choice,
            caller,
        },
    )
}

fn caller() -> impl Strategy<Value = Caller> {
    let route = prop_oneof![
        5 => Just(Route::Direct),
        3 => Just(Route::Script),
        1 => Just(Route::Nested),
        1 => Just(Route::Named),
        3 => Just(Route::Exported),
    ];
    let start = prop_oneof![
        2 => Just(Start::InModule),
        3 => Just(Start::Zone(ROOT)),
        3 => (1..ZONES.len()).prop_map(Start::Zone),
        1 => (0..MODULES.len()).prop_map(Start::Module),
    ];
    let spelling = prop_oneof![1 => Just(Spelling::default()), 4 => spelling()];
    let (omitted, sources) = (option::weighted(0.2, 0..LIBRARY), [0.5; 4].map(weighted));
    (omitted, sources, spelling, start, route).prop_map(
        |(omitted, sources, spelling, start, route)| Caller {
            route,
            start,
            sources: masked(Source::ALL, sources).into_iter().collect(),
            omitted,
            spelling,
        },
    )
}

fn spelling() -> impl Strategy<Value = Spelling> {
    let words = || prop_oneof![5 => Just(0), 3 => 1..3_usize, 1 => 3..8_usize];
    let subcommand = prop_oneof![10 => Just(0), 1 => Just(1), 1 => Just(2)];
    let flags = [0.4, 0.4, 0.2, 0.3, 0.4, 0.2].map(weighted);
    (flags, subcommand, [words(), words()]).prop_map(
        |([alias, splits, doubles, ends, padded, decoy], inherited_subcommand, inherited)| {
            Spelling {
                uses_alias: alias,
                splits_values: splits,
                doubles_dashes: doubles,
                ends_options: ends,
                is_padded: padded,
                has_decoy: decoy,
                inherited_subcommand,
                inherited,
            }
        },
    )
}

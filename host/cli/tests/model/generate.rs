//! The proptest strategies. Changing one changes the case that every seed generates, so the fixed
//! seeds in `main.rs` must then be chosen again.

use std::array;

use proptest::bool::weighted;
use proptest::prelude::{Just, Strategy, prop_oneof};
use proptest::sample::select;

use crate::case::{
    Apply, Case, Config, Download, Edit, Form, Input, Kind, Module, Protection, ROOT, Repository,
    Selector, Start, Step,
};

// The probability that each module and step is present. Unlike a vector with a minimum length, a
// mask of booleans can shrink until no element is left.
const MODULES: [f64; 4] = [1.0, 1.0, 0.7, 0.3];
const SETUP: [f64; 4] = [0.9; 4];
const STEPS: [f64; 7] = [1.0, 1.0, 0.5, 0.5, 1.0, 1.0, 0.5];
/// The number of initial steps that mostly change the repository. The later steps mostly run
/// commands on the result.
const EARLY_STEPS: usize = 3;

fn case() -> impl Strategy<Value = Case> {
    // proptest shrinks a tuple from left to right. The masks come first, because removing a step or
    // module simplifies a case the most.
    let masks = (
        STEPS.map(weighted),
        MODULES.map(weighted),
        SETUP.map(weighted),
    );
    let steps = array::from_fn(|index| step(index < EARLY_STEPS).boxed());
    let setup = [0, 1, 2, 3].map(|slot| apply(Just(slot)).boxed());
    let modules = [0, 1, 2, 3].map(|slot| module(slot).boxed());
    (masks, steps, setup, modules, repository()).prop_map(
        |((has_step, mut has_module, has_setup), steps, setup, modules, mut repository)| {
            has_module[0] |= !has_module.contains(&true);
            repository.modules = masked(modules, has_module);
            link_units(&mut repository.modules);
            repository.decoy &= repository.uses_terragrunt();
            repository.source_has_backend &= repository.uses_terragrunt();
            let mut setup = masked(setup, has_setup);
            setup.retain(|apply| has_module[apply.slot]);
            Case {
                repository,
                setup,
                steps: masked(steps, has_step),
            }
        },
    )
}

/// A case whose operator may also work on an old branch, or with a leftover variable.
pub(crate) fn case_with_mistakes() -> impl Strategy<Value = Case> {
    let mistakes = [0.6, 0.4].map(weighted);

    (case(), mistakes).prop_map(|(mut case, [has_old_branch, has_leftover])| {
        for step in &mut case.steps {
            if has_old_branch && matches!(step, Step::Nest) {
                *step = Step::NestOnDefaultBranch;
            }
        }
        case.steps
            .extend(has_leftover.then_some(Step::NameRootConfig));
        case
    })
}

/// A case without Terragrunt, in which each module has one of the unusual [`Form`]s.
pub(crate) fn case_with_forms() -> impl Strategy<Value = Case> {
    const FORMS: &[Form] = &[
        Form::OwnLocation,
        Form::ByWorkspace,
        Form::DeclaredByWorkspace,
        Form::Wildcard,
    ];
    let forms = MODULES.map(|_| select(FORMS));

    (case(), forms).prop_map(|(mut case, forms)| {
        case.repository.decoy = false;
        case.repository.source_has_backend = false;
        for module in &mut case.repository.modules {
            module.form = forms[module.slot];
            module.protection = Protection::Guard;
            module.dependency = None;
            if module.form == Form::OwnLocation {
                module.kind = Kind::PartialBackend;
            } else {
                module.kind = Kind::CompleteBackend;
                module.declared = [false; 2];
                module.has_workspaces = true;
            }
        }
        case
    })
}

pub(crate) fn masked<T, const N: usize>(items: [T; N], mask: [bool; N]) -> Vec<T> {
    let pairs = items.into_iter().zip(mask);
    pairs
        .filter_map(|(item, keep)| keep.then_some(item))
        .collect()
}

/// Points each dependency at the previous unit, if there is one.
fn link_units(modules: &mut [Module]) {
    let mut previous = None;
    for (index, module) in modules.iter_mut().enumerate() {
        module.dependency = module.dependency.and(previous);
        if module.kind == Kind::Unit {
            previous = Some(index);
        }
    }
}

fn repository() -> impl Strategy<Value = Repository> {
    let configs = [
        config("team", 1.0),
        config("production", 0.75),
        config("lab", 0.2),
    ];
    let input = prop_oneof![
        1 => Just(Input::Default),
        4 => Just(Input::Environment),
        4 => Just(Input::Flag),
    ];
    let variable_zone = prop_oneof![2 => Just(None), 5 => Just(Some(ROOT)), 3 => Just(Some(1))];
    let flags = [0.4, 0.5, 0.15].map(weighted);
    (configs, variable_zone, input, flags).prop_map(
        |(mut configs, variable_zone, input, [decoy, source_has_backend, example])| {
            configs[ROOT].exists = true;
            // At most one configuration declares `var.env`, so it is unambiguous which
            // configuration's variable a command sets.
            if let Some(zone) = variable_zone {
                configs[zone].selector = Selector::Variable;
            }
            Repository {
                configs,
                input,
                modules: Vec::new(),
                decoy,
                source_has_backend,
                example,
            }
        },
    )
}

fn config(provider: &'static str, probability: f64) -> impl Strategy<Value = Config> {
    let selector = select(&[Selector::Fixed, Selector::Workspace][..]);
    (weighted(probability), selector, weighted(0.45)).prop_map(
        move |(exists, selector, enforced)| Config {
            exists,
            selector,
            enforced,
            provider,
            auditor: false,
        },
    )
}

fn module(slot: usize) -> impl Strategy<Value = Module> {
    let zone = prop_oneof![3 => Just(ROOT), 5 => Just(1), 3 => Just(2)];
    let kind = prop_oneof![
        2 => Just(Kind::NoBackend),
        3 => Just(Kind::CompleteBackend),
        6 => Just(Kind::PartialBackend),
        7 => Just(Kind::Unit),
        2 => Just(Kind::Stack),
    ];
    let protection = prop_oneof![
        4 => Just(Protection::Guard),
        1 => Just(Protection::Block),
        1 => Just(Protection::GuardAndBlock),
    ];
    let declared = prop_oneof![
        6 => Just([false, false]),
        1 => Just([true, false]),
        1 => Just([false, true]),
        2 => Just([true, true]),
    ];
    let flags = [0.5, 0.25, 0.7].map(weighted);
    (flags, protection, declared, zone, kind).prop_map(
        move |([workspaces, child, depends], protection, declared, zone, kind)| {
            let is_tofu_module = !matches!(kind, Kind::Unit | Kind::Stack);
            Module {
                slot,
                zone,
                kind,
                form: Form::Plain,
                has_workspaces: workspaces && is_tofu_module,
                has_child: child && is_tofu_module,
                protection: if is_tofu_module {
                    protection
                } else {
                    Protection::Guard
                },
                declared: declared.map(|declared| declared && kind == Kind::PartialBackend),
                dependency: (depends && kind == Kind::Unit).then_some(0),
            }
        },
    )
}

fn step(is_early: bool) -> impl Strategy<Value = Step> {
    let (change, command) = if is_early { (3, 1) } else { (1, 3) };
    let edit = select(&[Edit::Touch, Edit::Change][..]);
    let list = || (slot(), 0..2_usize);
    prop_oneof![
        4 * change => Just(Step::FreshClone),
        3 * change => Just(Step::Nest),
        2 * change => (0..2_usize).prop_map(|environment| Step::Declare { environment }),
        change => (slot(), edit).prop_map(|(slot, edit)| Step::Edit { slot, edit }),
        2 * change => list().prop_map(|(slot, workspace)| Step::AddReader { slot, workspace }),
        3 * change => list().prop_map(|(slot, workspace)| Step::RemoveReader { slot, workspace }),
        4 * command => (weighted(0.2), download())
            .prop_map(|(in_exec, download)| Step::Rekey { in_exec, download }),
        5 * command => apply(slot()).prop_map(Step::Apply),
    ]
}

fn slot() -> impl Strategy<Value = usize> {
    prop_oneof![2 => Just(0), 4 => Just(1), 3 => Just(2), 2 => Just(3)]
}

fn apply(slot: impl Strategy<Value = usize>) -> impl Strategy<Value = Apply> {
    let start = prop_oneof![
        2 => Just(Start::InModule),
        3 => Just(Start::FromRoot),
        3 => Just(Start::Script),
        1 => Just(Start::Nested),
        1 => Just(Start::NestedInheriting),
    ];
    let edit = prop_oneof![
        6 => Just(None),
        3 => Just(Some(Edit::Touch)),
        1 => Just(Some(Edit::Change)),
    ];
    let flags = [0.5, 0.5, 0.2].map(weighted);
    (edit, download(), start, flags, 0..2_usize, 0..2_usize, slot).prop_map(
        |(edit, download, start, [selects, plain, all], environment, workspace, slot)| Apply {
            slot,
            environment,
            workspace,
            selects,
            start,
            plain,
            all,
            download,
            edit,
        },
    )
}

fn download() -> impl Strategy<Value = Download> {
    prop_oneof![
        4 => Just(Download::Unset),
        4 => Just(Download::OutsideCheckout),
        1 => Just(Download::InsideCheckout),
    ]
}

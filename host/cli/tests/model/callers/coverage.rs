//! Names the situations that a test plan covers. They are computed from the model, without running
//! any program.

use super::case::{Key, Route, Source, Start, Tree};
use super::commands::{self, PLAN};
use super::launch::{Launch, Verb};
use super::model::Model;
use super::plan::{Action, Stage};
use super::refusal::Refusal;
use crate::case::ROOT;
use crate::runner::Situations;

pub(crate) const ALIAS: &str = "workspace key: `env new` copies a state";
pub(crate) const INHERITED_OPTION: &str = "workspace key: -state from TF_CLI_ARGS_workspace_new";
pub(crate) const INHERITED_WORKSPACE: &str = "workspace key: new name from TF_CLI_ARGS";
pub(crate) const INHERITED_PLAN: &str = "location key: refused, moved plan from TF_CLI_ARGS";
pub(crate) const MIGRATION: &str = "location key: init copies a state";
pub(crate) const INHERITED_SUBCOMMAND: &str = "write: subcommand from TF_CLI_ARGS";
pub(crate) const PRECEDENCE: &str = "variables: --var and --var-file, for another configuration";
pub(crate) const LOCATION_WINS: &str = "variables: var_files and --var";
pub(crate) const EXPORTED_NEARER: &str = "exported: at the root, module has a nearer configuration";
pub(crate) const EXPORTED_OWN: &str = "exported: module of the same configuration";
pub(crate) const SPARSE_NEARER: &str = "sparse: refused, nearer configuration omitted";
pub(crate) const SPARSE_OTHER: &str = "sparse: unrelated configuration omitted";
pub(crate) const NO_GIT_SIBLING: &str = "without Git: -chdir=../ from another configuration";
pub(crate) const NO_GIT_BELOW: &str = "without Git: below the starting configuration";
pub(crate) const SUBMODULE_REFUSED: &str = "boundary: refused, submodule and one configuration";
pub(crate) const SUBMODULE_OWN: &str = "boundary: own configuration";
pub(crate) const DIGITS_PLANTED: &str = "digits: refused, `output -json` of a planted state";

pub(crate) fn situations(stages: &[Stage]) -> Situations {
    let mut found = Situations::new();
    for Stage { action, model } in stages {
        let conditions = match action {
            Action::Create => Vec::new(),
            Action::Tofu(launch) => [spelling(model, launch), lookup(model, launch)].concat(),
            Action::Status(.., refusal) => vec![
                ("status: passes", refusal.is_none()),
                ("status: fails for other variables", refusal.is_some()),
            ],
        };
        let holding = conditions.into_iter().filter(|(_, holds)| *holds);
        found.extend(holding.map(|(name, _)| name));
    }
    found
}

type Conditions = Vec<(&'static str, bool)>;

fn spelling(model: &Model, launch: &Launch) -> Conditions {
    let (module, verb) = (&model.repository.modules[launch.state.module], launch.verb);
    let (spelled, spelling) = (
        commands::spell(launch, &launch.caller),
        launch.caller.spelling,
    );
    let typed: Vec<_> = spelled.arguments.iter().map(String::as_str).collect();
    let (causes, key) = (
        &launch.outcome.causes[..],
        model.repository.nearest(module.zone).1.key,
    );
    let (works, route) = (causes.is_empty(), launch.caller.route);
    let creates = works && key == Key::Workspace && verb == Verb::NewWorkspace;
    let is_canonical = typed.starts_with(&["workspace", "new"]);
    let (has_option, has_name) = (
        spelled.inherits("-state") && spelling.inherited[0] > 0,
        spelled.inherits(launch.state.place),
    );
    // With `-chdir`, the command line is not the one with which Terragrunt reads a dependency.
    let is_like_terragrunt = module.has_digits
        && typed.starts_with(&["output", "-json"])
        && (launch.caller.start == Start::InModule || route == Route::Script);
    vec![
        (ALIAS, creates && typed.starts_with(&["env", "new"])),
        (INHERITED_OPTION, creates && is_canonical && has_option),
        (INHERITED_WORKSPACE, creates && is_canonical && has_name),
        (
            "workspace key: option and value are two words",
            creates && spelling.splits_values,
        ),
        ("workspace key: --", creates && spelling.ends_options),
        (
            "workspace: `env select`",
            works && typed.starts_with(&["env", "select"]),
        ),
        (
            "workspace: `env delete`",
            works && typed.starts_with(&["env", "delete"]),
        ),
        (
            INHERITED_PLAN,
            causes == [Refusal::MovedPlan] && spelled.inherits(PLAN) && route != Route::Exported,
        ),
        (
            "location key: refused, moved plan with exported settings",
            causes == [Refusal::MovedPlan] && route == Route::Exported,
        ),
        (
            "location key: saved plan",
            works && module.has_locations() && verb == Verb::ApplyPlan,
        ),
        (MIGRATION, works && matches!(verb, Verb::Migrate(_))),
        (
            INHERITED_SUBCOMMAND,
            works && writes(verb) && spelling.inherited_subcommand > 0,
        ),
        (
            "write: `state remove`",
            works && typed.starts_with(&["state", "remove"]),
        ),
        ("write: `state push`", works && verb == Verb::Push),
        (
            DIGITS_PLANTED,
            causes == [Refusal::OtherKey] && is_like_terragrunt && route != Route::Exported,
        ),
        (
            "digits: `output -json`",
            works && verb == Verb::Output && is_like_terragrunt,
        ),
    ]
}

fn lookup(model: &Model, launch: &Launch) -> Conditions {
    if !writes(launch.verb) {
        return Vec::new();
    }
    let (repository, caller) = (&model.repository, &launch.caller);
    let module = &repository.modules[launch.state.module];
    let (start, _) = repository.start(launch.state.module, caller.start);
    let ((own, config), (starting, exporter)) =
        (repository.nearest(module.zone), repository.nearest(start));
    let (causes, route) = (&launch.outcome.causes[..], caller.route);
    let (works, has_git) = (causes.is_empty(), repository.tree != Tree::WithoutGit);
    let has = |source| works && config.key == Key::Variable && caller.sources.contains(&source);
    let has_options = has(Source::Flag) && has(Source::File) && !module.has_locations();
    // Settings that name a provider which the module's configuration lacks cannot work anyway.
    let has_same_address =
        config.label == exporter.label && (config.key == Key::Team) == (exporter.key == Key::Team);
    let is_exported = causes == [Refusal::Exported] && has_same_address;
    let is_sibling = matches!(caller.start, Start::Zone(_)) && start != ROOT && start == starting;
    vec![
        (
            PRECEDENCE,
            has_options && own != starting && route != Route::Named,
        ),
        (LOCATION_WINS, has(Source::Flag) && module.has_locations()),
        (
            "variables: nested exec inherits several sources",
            has(Source::TofuEnvironment) && caller.sources.len() > 1 && route == Route::Nested,
        ),
        (EXPORTED_NEARER, is_exported && starting == ROOT),
        (
            "exported: beside another configuration",
            is_exported && starting != ROOT,
        ),
        (EXPORTED_OWN, works && route == Route::Exported),
        (
            SPARSE_NEARER,
            caller.omitted == Some(own) && own != ROOT && route != Route::Exported,
        ),
        (
            "sparse: the configuration that declares the locations is omitted",
            caller.omitted == Some(ROOT) && module.declared_in == Some(ROOT) && own != ROOT,
        ),
        (SPARSE_OTHER, works && caller.omitted.is_some()),
        (
            NO_GIT_SIBLING,
            !has_git && is_sibling && own != starting && route == Route::Direct,
        ),
        (NO_GIT_BELOW, works && !has_git && is_sibling),
        (
            SUBMODULE_REFUSED,
            causes == [Refusal::Boundary]
                && repository.tree == Tree::Submodule
                && repository.zones().count() == 1,
        ),
        (
            "boundary: refused, submodule",
            causes == [Refusal::Boundary] && repository.tree == Tree::Submodule,
        ),
        (
            "boundary: refused, nested repository",
            causes == [Refusal::Boundary] && repository.tree == Tree::NestedRepository,
        ),
        (SUBMODULE_OWN, works && repository.is_own_repository(own)),
        (
            "boundary: --config names the outer configuration",
            works && repository.is_cut_off(module.zone),
        ),
    ]
}

fn writes(verb: Verb) -> bool {
    use Verb::{Apply, ApplyPlan, Forget, Migrate, NewWorkspace, Push};
    matches!(
        verb,
        Apply | ApplyPlan | Push | Forget | Migrate(_) | NewWorkspace
    )
}

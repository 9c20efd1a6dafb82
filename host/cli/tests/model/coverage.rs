//! Names the situations that a test plan covers. They are computed from the model, without running
//! any program.

use crate::case::{Download, Edit, Form, Kind, ROOT, Start};
use crate::model::{Model, Refusal};
use crate::plan::{Action, Launch, Rekey, Stage};
use crate::refusal::Cause;
use crate::runner::Situations;

pub(crate) const DOWNLOAD_NESTED: &str =
    "apply: TG_DOWNLOAD_DIR, nested configuration, from the root";
pub(crate) const DOWNLOAD_DECOY: &str = "apply: TG_DOWNLOAD_DIR, decoy in the source";
pub(crate) const DOWNLOAD_DEPENDENCY: &str =
    "apply: TG_DOWNLOAD_DIR, dependency with other readers";
pub(crate) const TOUCH_WITH_INPUT: &str =
    "apply: touch during exec, readers depend on its variable";
pub(crate) const CHANGE_REFUSED: &str = "apply: refused, change during exec";
pub(crate) const PARENT_KEY_REFUSED: &str = "apply: refused, parent's key";
pub(crate) const UNKNOWN_DEPENDENCY: &str = "apply: refused, unidentified dependency";
pub(crate) const READER_CHANGE: &str = "apply: refused, other readers";
pub(crate) const READER_CHANGE_WITHOUT_AGENT: &str =
    "apply: refused, other readers, without the agent";
pub(crate) const PASSED_OVER: &str = "apply: refused, leftover KEYHOST_CONFIG";
pub(crate) const OLD_BRANCH: &str = "apply: refused, nearer file on the default branch";
pub(crate) const PLAIN: &str = "apply: committed block";
pub(crate) const WORKSPACE_READERS: &str = "apply: readers of a second workspace";
pub(crate) const UNKNOWN_BESIDE_UNIT: &str = "status: fails only for a state unknown beside a unit";
pub(crate) const CLONED_STACK: &str = "status: applied stack in a fresh clone";
pub(crate) const OWN_LOCATION: &str = "status: backend file beside a complete block";
pub(crate) const BY_WORKSPACE: &str = "status: state in a location per workspace";
pub(crate) const DECLARED_BY_WORKSPACE: &str = "status: state in a declared location per workspace";
pub(crate) const WILDCARD: &str = "status: wildcard beside the default workspace's state";
pub(crate) const REKEY_DECLARED: &str = "rekey: stale state of a declared environment";
pub(crate) const REKEY_BLOCK: &str = "rekey: state with a committed block";
pub(crate) const REKEY_PARENT_KEY: &str = "rekey: refused, parent's key";
pub(crate) const NEW_READER: &str = "rekey: refused, new reader";
pub(crate) const SINGLE_STATE: &str = "rekey: one state, with --var";
pub(crate) const MIGRATION: &str = "rekey: --migrate-from parent";

pub(crate) fn situations(stages: &[Stage]) -> Situations {
    let mut found = Situations::new();
    for (before, Stage { action, model }) in stages.iter().zip(&stages[1..]) {
        found.extend(
            refusals(action, model)
                .into_iter()
                .filter_map(Cause::situation),
        );

        let conditions = match action {
            Action::Apply(launch) => apply(model, launch),
            Action::Rekey(options) => rekey(&before.model, *options),
            Action::Status(_) => status(model, before.action == Action::FreshClone),
            _ => Vec::new(),
        };
        found.extend(
            conditions
                .into_iter()
                .filter_map(|(name, holds)| holds.then_some(name)),
        );
    }
    found
}

fn refusals(action: &Action, model: &Model) -> Vec<Refusal> {
    match action {
        Action::Apply(launch) => Vec::from_iter(launch.refusal),
        Action::Rekey(rekey) => {
            Vec::from_iter(rekey.refused(model).into_iter().map(|(_, cause)| cause))
        }
        _ => Vec::new(),
    }
}

type Conditions = Vec<(&'static str, bool)>;

fn apply(model: &Model, launch: &Launch) -> Conditions {
    if let Some(refusal) = launch.refusal {
        let bypasses_agent = launch.plain || launch.edit == Some(Edit::Change);
        return vec![
            (CHANGE_REFUSED, refusal == Refusal::ChangedConfiguration),
            (PARENT_KEY_REFUSED, refusal == Refusal::ParentKey),
            (UNKNOWN_DEPENDENCY, refusal == Refusal::UnknownDependency),
            (
                READER_CHANGE,
                refusal == Refusal::ReaderChange && !bypasses_agent,
            ),
            (
                READER_CHANGE_WITHOUT_AGENT,
                refusal == Refusal::ReaderChange && bypasses_agent,
            ),
            (PASSED_OVER, refusal == Refusal::PassedOver),
            (OLD_BRANCH, refusal == Refusal::OldBranch),
        ];
    }

    let repository = &model.repository;
    let id = launch.state;
    let start = launch.start;
    let module = &repository.modules[id.module];
    let zone = repository.zone_of(id.module);
    let downloads = launch.download != Download::Unset;
    let has_input = repository.takes_input(zone);
    let from_root = matches!(start, Start::FromRoot | Start::Script);
    let upstream_zone = module.dependency.map(|unit| repository.zone_of(unit));
    let inherits = start == Start::NestedInheriting;
    vec![
        (DOWNLOAD_NESTED, downloads && zone != ROOT && from_root),
        (DOWNLOAD_DECOY, downloads && repository.decoy),
        (
            DOWNLOAD_DEPENDENCY,
            downloads && upstream_zone.is_some_and(|other| other != zone),
        ),
        (
            TOUCH_WITH_INPUT,
            launch.edit == Some(Edit::Touch) && has_input && !inherits,
        ),
        (PLAIN, launch.plain),
        (
            WORKSPACE_READERS,
            model.list_of(id.module, id.workspace) != model.list_of(id.module, 0),
        ),
        (
            "apply: change during exec takes effect",
            launch.edit == Some(Edit::Change),
        ),
        (
            "apply: change during exec, dependency with other readers",
            launch.edit == Some(Edit::Change) && upstream_zone.is_some_and(|other| other != zone),
        ),
        (
            "apply: in the module",
            start == Start::InModule && !launch.plain,
        ),
        (
            "apply: -chdir",
            start == Start::FromRoot && !module.is_terragrunt(),
        ),
        ("apply: script", start == Start::Script),
        ("apply: nested exec", start == Start::Nested || inherits),
        (
            "apply: nested exec inherits the variable",
            inherits && has_input,
        ),
        ("apply: Terragrunt unit", module.kind == Kind::Unit),
        (
            "apply: Terragrunt unit with a dependency",
            module.dependency.is_some(),
        ),
        ("apply: Terragrunt stack", module.kind == Kind::Stack),
        ("apply: Terragrunt run --all", launch.all),
    ]
}

fn rekey(before: &Model, options: Rekey) -> Conditions {
    let modules = &before.repository.modules;
    let stale = before.stale();
    let covered = before.covered();
    let has_input = |module| {
        before
            .repository
            .takes_input(before.repository.zone_of(module))
    };
    let refused = options.refused(before);
    let refuses = |cause| refused.iter().any(|(_, other)| *other == cause);
    vec![
        (
            REKEY_DECLARED,
            stale
                .iter()
                .any(|id| modules[id.module].declared[id.environment]),
        ),
        (
            REKEY_BLOCK,
            covered.iter().any(|id| modules[id.module].has_block()),
        ),
        (MIGRATION, options.migrates),
        ("rekey: stale state", !stale.is_empty()),
        (
            "rekey: stale state in a clone",
            !stale.is_empty() && before.clones > 0,
        ),
        (REKEY_PARENT_KEY, refuses(Refusal::ParentKey)),
        (NEW_READER, refuses(Refusal::NewReader)),
        (
            "rekey: refused, a variable selects another key",
            refuses(Refusal::UnconfirmedVariable),
        ),
        (SINGLE_STATE, options.only.is_some()),
        ("rekey: unknown directory", !before.unknown().is_empty()),
        (
            "rekey: inside exec, inherits the variable",
            options.in_exec && covered.iter().any(|id| has_input(id.module)),
        ),
    ]
}

fn status(model: &Model, is_fresh: bool) -> Conditions {
    let repository = &model.repository;
    let stale = model.stale();
    let unknown = model.unknown();
    let states = || {
        model
            .states
            .keys()
            .map(|id| (id.module, &repository.modules[id.module]))
    };
    let has_unknown_state = states().any(|(index, _)| unknown.contains(&index));
    let has_state = |form, workspace| {
        let mut ids = model.states.keys();
        ids.any(|id| repository.modules[id.module].form == form && id.workspace == workspace)
    };
    vec![
        (
            OWN_LOCATION,
            states().any(|(_, module)| module.form == Form::OwnLocation && module.is_undeclared()),
        ),
        (BY_WORKSPACE, has_state(Form::ByWorkspace, 1)),
        (
            DECLARED_BY_WORKSPACE,
            has_state(Form::DeclaredByWorkspace, 1),
        ),
        (WILDCARD, has_state(Form::Wildcard, 0)),
        (
            UNKNOWN_BESIDE_UNIT,
            has_unknown_state && stale.is_empty() && repository.has(Kind::Unit),
        ),
        (
            CLONED_STACK,
            is_fresh && states().any(|(_, module)| module.kind == Kind::Stack),
        ),
        ("status: passes", model.problems().is_empty()),
        ("status: fails for a stale state", !stale.is_empty()),
        (
            "status: fails for an unknown directory",
            !unknown.is_empty(),
        ),
        ("status: fresh clone", is_fresh),
        (
            "status: fails for a backend file beside the initialized one",
            states().any(|(index, module)| module.is_undeclared() && !unknown.contains(&index)),
        ),
    ]
}

//! Plans an apply: which states it writes, what has to run before it, and whether it is refused.

use super::{Action, Planner};
use crate::case::{Apply, Download, Edit, Form, Kind, Start};
use crate::model::{Refusal, StateId};

/// An [`Apply`] whose options have been adjusted to be valid for its module.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Launch {
    pub(crate) state: StateId,
    pub(crate) start: Start,
    pub(crate) plain: bool,
    pub(crate) all: bool,
    pub(crate) download: Download,
    pub(crate) edit: Option<Edit>,
    pub(crate) runs_init: bool,
    pub(crate) runs_select: bool,
    pub(crate) sets_workspace: bool,
    pub(crate) refusal: Option<Refusal>,
}

impl Planner {
    pub(super) fn apply(&mut self, apply: &Apply) {
        let index = self.model.repository.module_in(apply.slot);
        let module = self.model.repository.modules[index].clone();
        let mut launch = if module.is_terragrunt() {
            self.terragrunt_launch(index, apply)
        } else {
            self.tofu_launch(index, apply)
        };
        // Mock outputs are not allowed in an apply, so a dependency without a state is applied
        // first.
        if let Some(unit) = module.dependency.filter(|_| !launch.all)
            && !self.model.states.keys().any(|id| id.module == unit)
        {
            self.apply(&Apply {
                slot: self.model.repository.modules[unit].slot,
                all: false,
                edit: None,
                ..apply.clone()
            });
        }
        // The refusal could come before or after a change, each time with another cause.
        launch
            .edit
            .take_if(|edit| *edit == Edit::Change && launch.refusal.is_some());
        if launch.edit == Some(Edit::Change) {
            let zone = self.model.repository.zone_of(index);
            self.model.repository.configs[zone].auditor ^= true;
            launch.refusal = self.model.refusal_after_change(launch.state);
        }
        self.model.applies += 1;
        if launch.refusal.is_some() {
            self.push(Action::Apply(launch));
            // It is unspecified how far `init` got before the refusal, so remove `.terraform` to
            // get back to a known condition.
            if !module.is_terragrunt() {
                self.deinitialize(index);
            }
            return;
        }
        for id in self.model.locations() {
            let is_terragrunt = self.model.repository.modules[id.module].is_terragrunt();
            if id == launch.state || is_terragrunt && (launch.all || id.module == index) {
                self.model.write(id, self.model.applies);
            }
        }
        if launch.runs_init {
            self.model.data[index].environment = Some(launch.state.environment);
        }
        if launch.runs_select {
            self.model.data[index].workspace = launch.state.workspace;
        }
        self.push(Action::Apply(launch));
        // These forms hide a state only if `.terraform` does not name its location.
        if module.form != Form::Plain {
            self.deinitialize(index);
        }
    }

    fn tofu_launch(&self, index: usize, apply: &Apply) -> Launch {
        let module = &self.model.repository.modules[index];
        let data = self.model.data[index];
        let requested = StateId {
            module: index,
            environment: apply.environment % module.environments(),
            workspace: apply.workspace % module.workspaces(),
        };
        // If a workspace of this environment needs a migration, apply in that workspace instead.
        // `init` may read its state anyway, so the outcome in any other workspace is unpredictable.
        let refused = self.model.states.keys().copied().find(|id| {
            (id.module, id.environment) == (index, requested.environment)
                && self.model.needs_migration(*id)
        });
        let state = refused.unwrap_or(requested);
        let plain = apply.plain && module.has_block();
        // A partial backend uses `TF_WORKSPACE` instead of `workspace select`, because `init` fails
        // if the selected workspace does not exist in the next environment.
        let selects =
            apply.selects && module.kind != Kind::PartialBackend && module.form == Form::Plain;
        Launch {
            state,
            start: if plain { Start::InModule } else { apply.start },
            plain,
            all: false,
            download: Download::Unset,
            edit: apply.edit.filter(|_| !plain),
            runs_init: (module.kind != Kind::NoBackend || module.has_child)
                && data.environment != Some(state.environment),
            runs_select: selects && data.workspace != state.workspace,
            sets_workspace: !selects && module.has_workspaces,
            refusal: refused.map(|_| Refusal::ParentKey),
        }
    }

    fn terragrunt_launch(&mut self, index: usize, apply: &Apply) -> Launch {
        // In a shared download directory, keyhost may be unable to tell which unit a dependency is,
        // and then does not apply `enforced` to its outputs (see `docs/reference/threat-model.md`). A
        // dependency that must be refused therefore uses the default download directory. So does
        // one that is read after a change: an unidentified one needs the starting configuration
        // too, and the model does not know which ones are identified.
        let dependency = self.model.repository.modules[index].dependency;
        let changes = apply.edit == Some(Edit::Change);

        self.download = if dependency.is_some_and(|unit| changes || self.model.is_blocked(unit)) {
            Download::Unset
        } else {
            apply.download
        };
        let model = &self.model;
        // Avoid `--all` if a unit may be refused, because the outcome for the other units would
        // depend on the order in which Terragrunt runs them.
        let all =
            apply.all && !changes && !(0..model.data.len()).any(|module| model.is_blocked(module));
        Launch {
            state: StateId {
                module: index,
                environment: 0,
                workspace: 0,
            },
            start: if all { Start::FromRoot } else { apply.start },
            plain: false,
            all,
            download: self.download,
            edit: apply.edit,
            runs_init: false,
            runs_select: false,
            sets_workspace: false,
            refusal: model.is_blocked(index).then_some(Refusal::ParentKey),
        }
    }
}

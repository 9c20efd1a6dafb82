//! Plans an apply: which states it writes, what has to run before it, and whether it is refused.

use super::{Action, Planner};
use crate::case::{Apply, Download, Edit, Form, Kind, ROOT, Start};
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
    /// Whether a leftover `KEYHOST_CONFIG` names the root configuration.
    pub(crate) names_root_config: bool,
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
        if let Some(unit) = module.dependency.filter(|_| !launch.all) {
            self.identify_dependency(unit, &launch);
        }

        // The refusal could come before or after a change, each time with another cause.
        launch
            .edit
            .take_if(|edit| *edit == Edit::Change && launch.refusal.is_some());
        if launch.edit == Some(Edit::Change) {
            let zone = self.model.repository.zone_of(index);
            self.model.repository.configs[zone].auditor ^= true;
        }
        launch.refusal = launch.refusal.or_else(|| self.key_refusal(&launch));
        if launch.refusal.is_some() {
            self.refuse(&launch);
            return self.rekey_and_repeat(&launch, apply);
        }

        self.model.applies += 1;
        for id in self.model.locations() {
            let is_terragrunt = self.model.repository.modules[id.module].is_terragrunt();
            if id == launch.state || is_terragrunt && (launch.all || id.module == index) {
                self.model.write(id, self.model.applies);
                self.initialized.push((id.module, launch.download));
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

    /// Plans the leftover variable for the first module whose state cannot confirm the root's key.
    pub(super) fn name_root_config(&mut self) {
        let repository = &self.model.repository;
        let candidate = repository
            .modules
            .iter()
            .enumerate()
            .find_map(|(index, module)| {
                // A committed block would be a second reason to refuse.
                if module.is_terragrunt() || module.has_block() || repository.zone_of(index) == ROOT
                {
                    return None;
                }

                let apply = Apply::simplest(module.slot);
                let launch = self.tofu_launch(index, &apply);
                (!self.model.is_stale(launch.state)).then_some((apply, launch))
            });
        let Some((apply, launch)) = candidate else {
            return;
        };

        self.refuse(&Launch {
            names_root_config: true,
            refusal: Some(Refusal::PassedOver),
            ..launch
        });
        self.apply(&apply);
    }

    /// Why an apply that can read its states may not write. It must not depend on whether `tofu`
    /// reaches the agent.
    fn key_refusal(&self, launch: &Launch) -> Option<Refusal> {
        let model = &self.model;
        let module = launch.state.module;
        // After a change, `tofu` works without the agent, and so lacks the variables of `exec`.
        let loses_variable = launch.edit == Some(Edit::Change)
            && model
                .repository
                .takes_input(model.repository.zone_of(module));

        if model.lacks_own_config(module) {
            Some(Refusal::OldBranch)
        } else if loses_variable {
            Some(Refusal::ChangedConfiguration)
        } else {
            model
                .is_stale(launch.state)
                .then_some(Refusal::ReaderChange)
        }
    }

    fn refuse(&mut self, launch: &Launch) {
        self.model.applies += 1;
        self.push(Action::Apply(launch.clone()));

        // It is unspecified how far `init` got before the refusal, so remove `.terraform` to get
        // back to a known condition.
        let index = launch.state.module;
        if !self.model.repository.modules[index].is_terragrunt() {
            self.deinitialize(index);
        }
    }

    /// Follows the advice of an apply that would change the readers, if `rekey` can find its state.
    fn rekey_and_repeat(&mut self, refused: &Launch, apply: &Apply) {
        if refused.refusal != Some(Refusal::ReaderChange)
            || !self.model.covered().contains(&refused.state)
        {
            return;
        }

        self.rekey(false, refused.download);
        self.apply(&Apply {
            edit: None,
            ..apply.clone()
        });
    }

    /// In a shared download directory, Terragrunt names a dependency only if it is initialized there.
    /// Among several configurations, any other is refused, and the advice is to initialize it.
    fn identify_dependency(&mut self, unit: usize, launch: &Launch) {
        let download = launch.download;
        if self.is_identified(unit, download) {
            return;
        }

        if !self.searched.contains(&download) {
            self.refuse(&Launch {
                edit: None,
                refusal: Some(Refusal::UnknownDependency),
                ..launch.clone()
            });
        }
        self.initialize(unit, download);
    }

    /// Prepares for `status` or `rekey`, which have Terragrunt read every dependency.
    pub(super) fn identify_all_dependencies(&mut self) {
        let modules = self.model.repository.modules.iter();
        let units = Vec::from_iter(modules.filter_map(|module| module.dependency));
        // A unit cannot be initialized while its state has the parent's key.
        if units.iter().any(|unit| self.model.is_blocked(*unit)) {
            self.download = Download::Unset;
        }

        for unit in units {
            if !self.is_identified(unit, self.download) {
                self.initialize(unit, self.download);
            }
        }
    }

    fn is_identified(&self, unit: usize, download: Download) -> bool {
        let repository = &self.model.repository;
        let has_one_config = repository.zones().count() == 1 && !repository.decoy;
        download == Download::Unset
            || has_one_config
            || self.initialized.contains(&(unit, download))
    }

    fn initialize(&mut self, unit: usize, download: Download) {
        if self.initialized.contains(&(unit, download)) {
            return;
        }
        if let Some(dependency) = self.model.repository.modules[unit].dependency {
            self.initialize(dependency, download);
        }

        self.initialized.push((unit, download));
        self.push(Action::Initialize(unit, download));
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
                && self.model.has_parent_key(*id)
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
            names_root_config: false,
            refusal: refused.map(|_| Refusal::ParentKey),
        }
    }

    fn terragrunt_launch(&mut self, index: usize, apply: &Apply) -> Launch {
        // A dependency with the parent's key uses the default download directory, because it cannot
        // be initialized in another. So does one that is read after a change: an unidentified one
        // needs the starting configuration too.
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
        let all = apply.all && !changes && !model.states.keys().any(|id| model.is_stale(*id));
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
            names_root_config: false,
            refusal: model.is_blocked(index).then_some(Refusal::ParentKey),
        }
    }
}

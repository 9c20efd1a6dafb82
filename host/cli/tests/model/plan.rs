//! Turns a case into concrete actions, each with the model that must hold after it.

mod apply;

use crate::case::{Case, Download, ENVIRONMENTS, Edit, Kind, ROOT, Step, ZONES};
use crate::files;
use crate::model::{DataDirectory, MEMBERS, Model, Refusal, StateId};

pub(crate) use apply::Launch;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Stage {
    pub(crate) action: Action,
    pub(crate) model: Model,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    Create,
    /// Writes the files that differ from the model. The string describes the change in the failure
    /// report.
    Write(String),
    Touch,
    FreshClone,
    /// Removes a module's `.terraform`.
    Deinitialize(usize),
    Apply(Launch),
    Rekey(Rekey),
    Status(Download),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rekey {
    pub(crate) in_exec: bool,
    pub(crate) download: Download,
    pub(crate) migrates: bool,
}

struct Planner {
    model: Model,
    stages: Vec<Stage>,
    /// The `TG_DOWNLOAD_DIR` of the latest command, which the next `status` uses too.
    download: Download,
}

pub(crate) fn plan(case: &Case) -> Vec<Stage> {
    let mut planner = Planner {
        model: Model::new(&case.repository),
        stages: Vec::new(),
        download: Download::Unset,
    };
    planner.push(Action::Create);
    for apply in &case.setup {
        planner.apply(apply);
        planner.forget_undeclared_locations();
    }
    // `status` is the most expensive check, so it runs only if its result may have changed.
    let mut checked: Option<Model> = None;
    for step in &case.steps {
        planner.step(step);
        planner.forget_undeclared_locations();
        if checked.as_ref().map(verdict_inputs) != Some(verdict_inputs(&planner.model)) {
            planner.push(Action::Status(planner.download));
            checked = Some(planner.model.clone());
        }
    }
    if checked.is_none_or(|checked| checked.covered() != planner.model.covered()) {
        planner.push(Action::Status(planner.download));
    }
    planner.stages
}

fn verdict_inputs(model: &Model) -> (Vec<StateId>, Vec<(usize, Refusal)>, usize) {
    (model.stale(), model.gaps(), model.clones)
}

impl Planner {
    fn push(&mut self, action: Action) {
        let model = self.model.clone();
        self.stages.push(Stage { action, model });
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Apply(ref apply) => self.apply(apply),
            Step::AddReader { slot, workspace } => self.change_list(slot, workspace, true),
            Step::RemoveReader { slot, workspace } => self.change_list(slot, workspace, false),
            Step::Rekey { in_exec, download } => self.rekey(in_exec, download),
            Step::Edit { slot, edit } => self.edit(slot, edit),
            Step::Declare { environment } => self.declare(environment),
            Step::Nest => self.nest(),
            Step::FreshClone => {
                self.model.data.fill(DataDirectory::default());
                self.model.clones += 1;
                self.push(Action::FreshClone);
            }
        }
    }

    fn change_list(&mut self, slot: usize, workspace: usize, adds: bool) {
        let module = self.model.repository.module_in(slot);
        let workspace = workspace % self.model.repository.modules[module].workspaces();
        let list = self.model.list_of(module, workspace);
        let readers = self.model.lists.entry(list).or_default();
        let Some(member) = MEMBERS.iter().find(|name| readers.contains(**name) != adds) else {
            return;
        };
        let change = if adds {
            readers.insert((*member).to_owned());
            format!("add {member} to")
        } else {
            readers.remove(*member);
            format!("remove {member} from")
        };
        let path = files::list_path(list);
        self.push(Action::Write(format!("{change} {}", path.display())));
    }

    fn edit(&mut self, slot: usize, edit: Edit) {
        if edit == Edit::Touch {
            return self.push(Action::Touch);
        }
        let repository = &mut self.model.repository;
        let zone = repository.zone_of(repository.module_in(slot));
        repository.configs[zone].auditor ^= true;
        let path = files::config_path(zone);
        self.push(Action::Write(format!(
            "toggle the auditor in {}",
            path.display()
        )));
    }

    fn declare(&mut self, preferred: usize) {
        for environment in [preferred, 1 - preferred] {
            let mut modules = self.model.repository.modules.iter_mut();
            if let Some(module) = modules
                .find(|module| module.kind == Kind::PartialBackend && !module.declared[environment])
            {
                module.declared[environment] = true;
                let name = ENVIRONMENTS[environment];
                let change = format!("declare {name} of {}", module.directory());
                return self.push(Action::Write(change));
            }
        }
    }

    fn nest(&mut self) {
        let repository = &mut self.model.repository;
        let mut zones = repository.modules.iter().map(|module| module.zone);
        let Some(zone) = zones.find(|zone| !repository.configs[*zone].exists) else {
            return;
        };
        // A module's committed `encryption` block refers to the key provider by its label, so the
        // new configuration has to use the same label as the root configuration.
        let mut modules = repository.modules.iter();
        if modules.any(|module| module.zone == zone && module.has_block()) {
            repository.configs[zone].provider = repository.configs[ROOT].provider;
        }
        repository.configs[zone].exists = true;
        self.model.create_lists(zone);
        self.push(Action::Write(format!("create {}/keyhost.hcl", ZONES[zone])));
    }

    /// Plans a `rekey`. If a state needs a migration, that command must fail, and a second one with
    /// `--migrate-from parent` follows.
    fn rekey(&mut self, in_exec: bool, download: Download) {
        if self.model.repository.uses_terragrunt() {
            self.download = download;
        }
        let covered = self.model.covered();
        let rekey = Rekey {
            in_exec,
            download: self.download,
            migrates: false,
        };
        let migrates = covered.iter().any(|id| self.model.needs_migration(*id));
        for id in &covered {
            if !self.model.needs_migration(*id) {
                self.model.write(*id, self.model.states[id].revision);
            }
        }
        self.push(Action::Rekey(rekey));
        if migrates {
            for id in &covered {
                self.model.write(*id, self.model.states[id].revision);
            }
            self.push(Action::Rekey(Rekey { migrates, ..rekey }));
        }
    }

    /// Deinitializes each module that declares some environments but was initialized for an
    /// undeclared one. The model does not specify whether `status` and `rekey` cover that
    /// environment.
    fn forget_undeclared_locations(&mut self) {
        for index in 0..self.model.data.len() {
            let declared = self.model.repository.modules[index].declared;
            let initialized = self.model.data[index].environment;
            if declared.contains(&true) && initialized.is_some_and(|other| !declared[other]) {
                self.deinitialize(index);
            }
        }
    }

    fn deinitialize(&mut self, module: usize) {
        self.model.data[module] = DataDirectory::default();
        self.push(Action::Deinitialize(module));
    }
}

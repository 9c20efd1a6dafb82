//! Turns a case into concrete actions, each with the model that must hold after it.

mod apply;
mod rekey;

use crate::case::{Apply, Case, Download, ENVIRONMENTS, Edit, Kind, ROOT, Step, ZONES};
use crate::files;
use crate::model::{DataDirectory, MEMBERS, Model, Refusal, StateId};

pub(crate) use apply::Launch;
pub(crate) use rekey::Rekey;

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
    /// Gives the default branch the files of this model, in a commit that the checkout lacks.
    Publish(Box<Model>),
    /// Merges the default branch.
    Merge,
    /// Runs `terragrunt init` in a unit.
    Initialize(usize, Download),
    /// Removes a module's `.terraform`.
    Deinitialize(usize),
    Apply(Launch),
    Rekey(Rekey),
    Status(Download),
}

struct Planner {
    model: Model,
    stages: Vec<Stage>,
    /// The `TG_DOWNLOAD_DIR` of the latest command, which the next `status` uses too.
    download: Download,
    /// The units that are known to be initialized, each with its download directory.
    initialized: Vec<(usize, Download)>,
    /// The download directories in which a command may have initialized further units.
    searched: Vec<Download>,
}

pub(crate) fn plan(case: &Case) -> Vec<Stage> {
    let mut planner = Planner {
        model: Model::new(&case.repository),
        stages: Vec::new(),
        download: Download::Unset,
        initialized: Vec::new(),
        searched: Vec::new(),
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
            planner.status();
            checked = Some(planner.model.clone());
        }
    }
    if checked.is_none_or(|checked| checked.covered() != planner.model.covered()) {
        planner.status();
    }
    planner.stages
}

fn verdict_inputs(model: &Model) -> (Vec<StateId>, Vec<(usize, Refusal)>, usize) {
    (model.stale(), model.gaps(), model.clones)
}

impl Planner {
    fn push(&mut self, action: Action) {
        match &action {
            Action::Status(download) | Action::Rekey(Rekey { download, .. }) => {
                self.searched.push(*download);
            }
            Action::Apply(launch) if launch.refusal.is_some() => {
                self.searched.push(launch.download)
            }
            _ => {}
        }

        let model = self.model.clone();
        self.stages.push(Stage { action, model });
    }

    fn status(&mut self) {
        self.identify_all_dependencies();
        self.push(Action::Status(self.download));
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
            Step::NestOnDefaultBranch => self.nest_on_default_branch(),
            Step::NameRootConfig => self.name_root_config(),
            Step::FreshClone => {
                self.model.data.fill(DataDirectory::default());
                self.model.clones += 1;
                self.initialized.clear();
                self.searched.clear();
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
        if let Some((module, nested)) = self.nested() {
            let zone = nested.repository.modules[module].zone;
            self.model = nested;
            self.push(Action::Write(format!("create {}/keyhost.hcl", ZONES[zone])));
        }
    }

    fn nest_on_default_branch(&mut self) {
        let Some((module, nested)) = self.nested() else {
            return;
        };
        let module = &nested.repository.modules[module];
        let apply = Apply::simplest(module.slot);
        let zone = module.zone;

        self.model.unmerged = Some(zone);
        self.push(Action::Publish(Box::new(nested.clone())));
        self.apply(&apply);

        self.model.unmerged = None;
        self.model.repository = nested.repository;
        self.model.lists = nested.lists;
        self.push(Action::Merge);
        self.apply(&apply);
    }

    /// The first module whose zone has no configuration, and the model in which it has one.
    fn nested(&self) -> Option<(usize, Model)> {
        let mut model = self.model.clone();
        let repository = &mut model.repository;
        let mut modules = repository.modules.iter();
        let index = modules.position(|module| !repository.configs[module.zone].exists)?;
        let zone = repository.modules[index].zone;

        // A module's committed `encryption` block refers to the key provider by its label, so the
        // new configuration has to use the same label as the root configuration.
        let mut modules = repository.modules.iter();
        if modules.any(|module| module.zone == zone && module.has_block()) {
            repository.configs[zone].provider = repository.configs[ROOT].provider;
        }
        repository.configs[zone].exists = true;
        model.create_lists(zone);
        Some((index, model))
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

//! A generated case: a repository, and the commands that run in it.
//!
//! The first variant of each enum is the simplest, because shrinking moves towards it. Options that
//! do not apply to a module or command are ignored.

use std::collections::BTreeSet;

use super::spelling::Spelling;
use crate::case::ROOT;

/// The directories that can have a `keyhost.hcl` and modules. A `zone` is an index into this array.
pub(crate) const ZONES: [&str; 4] = [".", "prod", "dev", "lib"];
/// The zone that can be a repository of its own.
pub(crate) const LIBRARY: usize = 3;

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) repository: Repository,
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Repository {
    pub(crate) tree: Tree,
    /// The configuration of each of [`ZONES`]. The root always has one.
    pub(crate) configs: [Option<Config>; 4],
    pub(crate) modules: Vec<Module>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Tree {
    Git,
    WithoutGit,
    /// [`LIBRARY`] is a submodule.
    Submodule,
    /// [`LIBRARY`] is a repository that the outer one does not track.
    NestedRepository,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Config {
    pub(crate) key: Key,
    pub(crate) enforced: bool,
    /// The label of the key provider. A block only finds the metadata stored under its own address.
    pub(crate) label: &'static str,
}

/// A team key, or an `age` key and what selects its recipients file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Key {
    Fixed,
    Workspace,
    Variable,
    Team,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Module {
    /// The module's stable number, by which steps refer to it while shrinking removes others.
    pub(crate) slot: usize,
    pub(crate) zone: usize,
    /// Whether the directory is named like an AWS account, or like the one in which Terragrunt
    /// reads a dependency.
    pub(crate) has_digits: bool,
    /// The zone whose `states` block declares the module's two backend locations, each with
    /// `var_files`. Any other module has local workspaces instead.
    pub(crate) declared_in: Option<usize>,
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) slot: usize,
    pub(crate) operation: Operation,
    /// Chooses among the workspaces or locations that the operation can name.
    pub(crate) choice: usize,
    pub(crate) caller: Caller,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Operation {
    Apply,
    /// An apply in the workspace that `TF_WORKSPACE` names.
    ApplyElsewhere,
    Output,
    Status,
    Push,
    /// Removes the resource from the state.
    Forget,
    /// Selects another workspace, or initializes another location.
    Switch,
    /// Like `Switch`, but also copies a state there.
    Copy,
    DeleteWorkspace,
    SavedPlan,
    /// Like `SavedPlan`, but initializes another location before it applies the plan.
    MovedPlan,
    /// Reads the outputs while the state is replaced by that of a module with another key.
    Plant,
}

/// How a command is started.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Caller {
    pub(crate) route: Route,
    pub(crate) start: Start,
    /// The sources that set `var.env`, each to its own name.
    pub(crate) sources: BTreeSet<Source>,
    /// The zone whose `keyhost.hcl` a sparse checkout omits during the command.
    pub(crate) omitted: Option<usize>,
    pub(crate) spelling: Spelling,
}

/// How `tofu` gets from the starting directory to the module.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Route {
    /// With `-chdir`, unless it starts in the module.
    #[default]
    Direct,
    Script,
    /// A script starts another `exec` in the module, which inherits the variables.
    Nested,
    /// Like `Direct`, but `--config` names the module's configuration.
    Named,
    /// Without `exec`: the starting directory exports the output of `init --print env`.
    Exported,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Start {
    #[default]
    InModule,
    Zone(usize),
    /// In the module with this slot.
    Module(usize),
}

/// The sources of a variable, from lowest to highest precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    TofuEnvironment,
    Environment,
    File,
    Flag,
}

impl Source {
    pub(crate) const ALL: [Self; 4] = [
        Self::TofuEnvironment,
        Self::Environment,
        Self::File,
        Self::Flag,
    ];

    pub(crate) fn value(self) -> &'static str {
        match self {
            Self::TofuEnvironment => "tf-var",
            Self::Environment => "keyhost-var",
            Self::File => "var-file",
            Self::Flag => "var",
        }
    }
}

impl Repository {
    /// The index of the module in `slot`, or of the first module if that slot is empty.
    pub(crate) fn module_in(&self, slot: usize) -> usize {
        let position = self.modules.iter().position(|module| module.slot == slot);
        position.unwrap_or(0)
    }

    /// The zones that have a configuration.
    pub(crate) fn zones(&self) -> impl Iterator<Item = (usize, Config)> {
        let configs = self.configs.into_iter().enumerate();
        configs.filter_map(|(zone, config)| Some((zone, config?)))
    }

    /// The nearest configuration in or above a zone, even if that is in another repository.
    pub(crate) fn nearest(&self, zone: usize) -> (usize, Config) {
        let mut zones = [zone, ROOT].into_iter();
        let nearest = zones.find_map(|zone| Some((zone, self.configs[zone]?)));
        nearest.expect("the root has a configuration")
    }

    pub(crate) fn is_own_repository(&self, zone: usize) -> bool {
        zone == LIBRARY && matches!(self.tree, Tree::Submodule | Tree::NestedRepository)
    }

    /// Whether the zone is a repository of its own that has no configuration.
    pub(crate) fn is_cut_off(&self, zone: usize) -> bool {
        self.is_own_repository(zone) && self.configs[zone].is_none()
    }

    /// The zone and the directory in which a command for `module` starts.
    pub(crate) fn start(&self, module: usize, start: Start) -> (usize, String) {
        let module = match start {
            Start::Zone(zone) => return (zone, ZONES[zone].to_owned()),
            Start::InModule => &self.modules[module],
            Start::Module(slot) => &self.modules[self.module_in(slot)],
        };
        (module.zone, module.directory())
    }
}

impl Module {
    pub(crate) fn directory(&self) -> String {
        let prefix = if self.has_digits {
            "12345678901"
        } else {
            "app"
        };
        let directory = format!("{}/{prefix}{}", ZONES[self.zone], self.slot);
        directory.trim_start_matches("./").to_owned()
    }

    pub(crate) fn has_locations(&self) -> bool {
        self.declared_in.is_some()
    }
}

//! A generated case: a repository, and the steps that its team performs.
//!
//! The first variant of each enum is the simplest, because shrinking moves towards it.

/// The zones: the directories that can have a `keyhost.hcl`. A `zone` value is an index into this
/// array. The first zone is the root of the repository.
pub(crate) const ZONES: [&str; 3] = ["", "live/prod", "live/lab"];
pub(crate) const ROOT: usize = 0;
pub(crate) const ENVIRONMENTS: [&str; 2] = ["dev", "prod"];
pub(crate) const WORKSPACES: [&str; 2] = ["default", "staging"];

#[derive(Clone, Debug)]
pub(crate) struct Case {
    pub(crate) repository: Repository,
    /// The initial `apply` commands, so that most steps have a state to act on.
    pub(crate) setup: Vec<Apply>,
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Repository {
    /// One configuration for each of [`ZONES`].
    pub(crate) configs: [Config; 3],
    pub(crate) input: Input,
    pub(crate) modules: Vec<Module>,
    /// Whether the source module of the Terragrunt units has a `keyhost.hcl`, which keyhost must
    /// never use.
    pub(crate) decoy: bool,
    /// Whether the source module of the Terragrunt units has an empty backend block. Otherwise
    /// Terragrunt generates the block.
    pub(crate) source_has_backend: bool,
    /// Whether the repository has an example module with a partial backend, which the root
    /// configuration excludes.
    pub(crate) example: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Config {
    pub(crate) exists: bool,
    pub(crate) selector: Selector,
    pub(crate) enforced: bool,
    /// The label of the `age` block. A block only finds the metadata stored under its own label.
    pub(crate) provider: &'static str,
    /// Whether `keyhost.hcl` lists the auditor as an extra inline recipient. Toggling this lets an
    /// edit of the configuration change the readers.
    pub(crate) auditor: bool,
}

/// How a configuration selects its recipients file.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Selector {
    Fixed,
    Variable,
    Workspace,
    /// The file that `Variable` selected, without the variable. No case starts with it.
    Literal,
}

/// How commands set `var.env`, which selects the recipients file under [`Selector::Variable`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Input {
    Default,
    Environment,
    Flag,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Module {
    /// The module's stable number. Steps use it instead of an index, so that they still refer to
    /// the same module when shrinking removes other modules.
    pub(crate) slot: usize,
    pub(crate) zone: usize,
    pub(crate) kind: Kind,
    pub(crate) form: Form,
    pub(crate) has_workspaces: bool,
    pub(crate) has_child: bool,
    pub(crate) protection: Protection,
    /// For a partial backend, whether a `states` block declares each of [`ENVIRONMENTS`].
    pub(crate) declared: [bool; 2],
    /// For a Terragrunt unit, the index in [`Repository::modules`] of the unit whose output it
    /// reads.
    pub(crate) dependency: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    NoBackend,
    CompleteBackend,
    PartialBackend,
    Unit,
    Stack,
}

/// A way to write a backend that can hide a state from the search.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Form {
    Plain,
    /// A [`Kind::PartialBackend`] whose first environment is in the block itself, and has no file.
    OwnLocation,
    /// A complete block whose `workspace_dir` depends on `terraform.workspace`.
    ByWorkspace,
    /// The same, with a declaration that sets `workspace_dir`.
    DeclaredByWorkspace,
    /// A complete block, with a declaration that has a `*` as its `workspace_dir`.
    Wildcard,
}

/// The committed files that keep `tofu` from writing plaintext when it runs without `keyhost exec`:
/// the guard file, the `encryption` block from `keyhost init --print hcl`, or both.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Protection {
    Guard,
    Block,
    GuardAndBlock,
}

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Apply(Apply),
    /// Adds a member to the recipients file of a module's workspace.
    AddReader {
        slot: usize,
        workspace: usize,
    },
    RemoveReader {
        slot: usize,
        workspace: usize,
    },
    Rekey {
        in_exec: bool,
        download: Download,
    },
    Edit {
        slot: usize,
        edit: Edit,
    },
    /// Declares one more environment of a partial backend in a `states` block.
    Declare {
        environment: usize,
    },
    /// Creates a `keyhost.hcl` in one of the `ZONES` whose modules have used the root configuration
    /// so far.
    Nest,
    /// Like `Nest`, but on the default branch. The checkout applies before and after it merges.
    NestOnDefaultBranch,
    /// Applies a module of a nested configuration while `KEYHOST_CONFIG` names the root's, and then
    /// without that variable.
    NameRootConfig,
    FreshClone,
}

/// A generated `apply` command. The planner ignores options that do not apply to the module.
#[derive(Clone, Debug)]
pub(crate) struct Apply {
    pub(crate) slot: usize,
    pub(crate) environment: usize,
    pub(crate) workspace: usize,
    /// Uses `tofu workspace select` instead of `TF_WORKSPACE`.
    pub(crate) selects: bool,
    pub(crate) start: Start,
    /// Runs `tofu` without `keyhost exec`, so that it uses the module's committed `encryption`
    /// block.
    pub(crate) plain: bool,
    /// Applies every Terragrunt unit with one command.
    pub(crate) all: bool,
    pub(crate) download: Download,
    /// An edit of the configuration, made after `exec` has started and before `tofu` starts.
    pub(crate) edit: Option<Edit>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Start {
    InModule,
    /// Starts in the repository root, with `-chdir` or Terragrunt's `--working-dir`.
    FromRoot,
    Script,
    /// `exec` in the root starts `exec` in the module, and both are given `var.env`.
    Nested,
    /// Like `Nested`, but only the outer `exec` is given `var.env`.
    NestedInheriting,
}

/// The value of `TG_DOWNLOAD_DIR`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Download {
    Unset,
    OutsideCheckout,
    InsideCheckout,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Edit {
    /// Updates the modification time of every `keyhost.hcl`.
    Touch,
    /// Adds or removes an inline recipient (the auditor) in the module's `keyhost.hcl`.
    Change,
}

impl Apply {
    pub(crate) fn simplest(slot: usize) -> Self {
        Self {
            slot,
            environment: 0,
            workspace: 0,
            selects: false,
            start: Start::InModule,
            plain: false,
            all: false,
            download: Download::Unset,
            edit: None,
        }
    }
}

impl Repository {
    /// The index of the module in `slot`, or of the first module if that slot is empty.
    pub(crate) fn module_in(&self, slot: usize) -> usize {
        let position = self.modules.iter().position(|module| module.slot == slot);
        position.unwrap_or(0)
    }

    /// The index in `ZONES` of the directory whose `keyhost.hcl` applies to the module.
    pub(crate) fn zone_of(&self, module: usize) -> usize {
        let zone = self.modules[module].zone;
        if self.configs[zone].exists {
            zone
        } else {
            ROOT
        }
    }

    pub(crate) fn config_of(&self, module: usize) -> &Config {
        &self.configs[self.zone_of(module)]
    }

    /// The value of `var.env` in every command.
    pub(crate) fn env(&self) -> &'static str {
        ENVIRONMENTS[usize::from(self.input != Input::Default)]
    }

    /// Whether the zone's configuration declares `var.env`, and commands override its default.
    pub(crate) fn takes_input(&self, zone: usize) -> bool {
        let config = &self.configs[zone];
        config.exists && config.selector == Selector::Variable && self.input != Input::Default
    }

    pub(crate) fn zones(&self) -> impl Iterator<Item = usize> {
        (0..ZONES.len()).filter(|zone| self.configs[*zone].exists)
    }

    pub(crate) fn has(&self, kind: Kind) -> bool {
        self.modules.iter().any(|module| module.kind == kind)
    }

    pub(crate) fn uses_terragrunt(&self) -> bool {
        self.modules.iter().any(Module::is_terragrunt)
    }
}

impl Module {
    pub(crate) fn name(&self) -> String {
        let prefix = match self.kind {
            Kind::Unit => "unit",
            Kind::Stack => "stack",
            _ => "app",
        };
        format!("{prefix}{}", self.slot)
    }

    pub(crate) fn directory(&self) -> String {
        match self.zone {
            ROOT => format!("live/{}", self.name()),
            zone => format!("{}/{}", ZONES[zone], self.name()),
        }
    }

    pub(crate) fn is_terragrunt(&self) -> bool {
        matches!(self.kind, Kind::Unit | Kind::Stack)
    }

    pub(crate) fn has_block(&self) -> bool {
        self.protection != Protection::Guard
    }

    pub(crate) fn is_undeclared(&self) -> bool {
        self.kind == Kind::PartialBackend && !self.declared.contains(&true)
    }

    /// Whether an environment is selected with `-backend-config`.
    pub(crate) fn has_backend_file(&self, environment: usize) -> bool {
        self.kind == Kind::PartialBackend && (environment > 0 || self.form != Form::OwnLocation)
    }

    pub(crate) fn depends_on_workspace(&self) -> bool {
        matches!(self.form, Form::ByWorkspace | Form::DeclaredByWorkspace)
    }

    /// Whether the search finds only the default workspace.
    pub(crate) fn hides_workspaces(&self) -> bool {
        matches!(self.form, Form::ByWorkspace | Form::Wildcard)
    }

    /// The number of environments. A partial backend has a state location per environment, and a
    /// stack has a unit per environment.
    pub(crate) fn environments(&self) -> usize {
        match self.kind {
            Kind::PartialBackend | Kind::Stack => ENVIRONMENTS.len(),
            _ => 1,
        }
    }

    pub(crate) fn workspaces(&self) -> usize {
        if self.has_workspaces {
            WORKSPACES.len()
        } else {
            1
        }
    }
}

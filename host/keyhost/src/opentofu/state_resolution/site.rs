//! Works out where a `tofu` process works: its module, its backend, and that backend's variables.
//!
//! One module can have several *locations*, or sets of backend settings, and each can have its own
//! key. A `states` block in `keyhost.hcl` *declares* them:
//!
//! ```hcl
//! module "app" {
//!   backend_config = ["env/prod.tfbackend"]
//!   var_files      = ["env/prod.tfvars"]
//! }
//! ```
//!
//! keyhost evaluates each declaration's backend, and compares it with the one in use. The
//! `var_files` of the one that matches then set variables of `keyhost.hcl`. If none matches, those
//! variables may not take their defaults, which could select another location's key.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::relative;
use keyhost_config::source::Source;
use keyhost_config::states::Declaration;
use keyhost_config::syntax::Syntax;
use keyhost_config::{Context, template};
use keyhost_secrets::message::{Message, message};
use serde::{Deserialize, Serialize};

use super::backend::{Backend, is_file_encrypted};
use super::caller::Caller;
use super::command_line::CommandLine;
use super::download::Download;
use super::gap::{Gap, Suggestion};
use super::lookup::{Lookup, Origin};
use super::tree::UNIT_FILES;
use crate::error::Result;
use crate::paths::{canonical, module_name};

/// One backend location of a module.
#[derive(Clone)]
pub(crate) struct Site {
    pub(crate) origin: Origin,
    /// The absolute directory in which `tofu` runs.
    pub(crate) working: PathBuf,
    /// The backend that has the states now.
    pub(crate) backend: Backend,
    /// The backend that the running `tofu init` configures, if it can be evaluated.
    pub(crate) next_backend: Option<Backend>,
    pub(crate) variables: StateVariables,
}

/// The inputs that the `states` block adds to a configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct StateVariables {
    /// The `var_files` of this location.
    pub(crate) files: Vec<PathBuf>,
    /// The variables that must not take their defaults. Empty unless the location matches
    /// no declaration, or several that disagree; it then has every variable that the
    /// module's declarations set.
    pub(crate) undeclared: BTreeSet<String>,
    /// Whether several declarations match.
    #[serde(default)]
    is_ambiguous: bool,
}

impl StateVariables {
    /// The variables of the declaration that covers `backend`. If no declaration does, or several
    /// disagree, the variables that the declarations set are not allowed to take their defaults.
    pub(crate) fn of(
        module: &ModuleInputs<'_>,
        declared: &[Declaration],
        backend: Option<&Backend>,
    ) -> Result<Self> {
        let mut variables = Self::default();
        if declared.iter().all(|one| one.var_files.is_empty()) {
            return Ok(variables);
        }

        // A declaration whose backend cannot be evaluated matches nothing, which is the safe
        // result.
        let covers = |one: &&Declaration| {
            module
                .backend(one)
                .is_ok_and(|(own, _)| backend.is_some_and(|backend| own.covers(backend)))
        };
        let mut matching: BTreeSet<_> = declared
            .iter()
            .filter(covers)
            .map(|one| module.var_files(one))
            .collect();
        if matching.len() == 1 {
            variables.files = matching.pop_first().unwrap_or_default();
            return Ok(variables);
        }

        variables.is_ambiguous = matching.len() > 1;
        for path in declared.iter().flat_map(|one| module.var_files(one)) {
            variables
                .undeclared
                .extend(Context::default().variables_in(&path)?);
        }
        Ok(variables)
    }

    pub(crate) fn declared(files: Vec<PathBuf>) -> Self {
        Self {
            files,
            ..Self::default()
        }
    }

    pub(crate) fn add_to(&self, mut context: Context) -> Context {
        for name in &self.undeclared {
            context = context.withhold(name, self.why_withheld());
        }
        context.state_files(self.files.clone())
    }

    /// The cause in the error about a variable that has no value. "It" is that variable.
    fn why_withheld(&self) -> Message {
        if self.is_ambiguous {
            return message!(
                "the `states` block has several `var_files` for this location, and they cannot differ by workspace",
                help = "select the key by `terraform.workspace`, and remove those `var_files`"
            );
        }
        message!(
            "the `states` block sets it for each location of this module, and the backend in use is none of them",
            help = "run `tofu init` with a declared backend configuration, or declare this location too"
        )
    }
}

impl Site {
    pub(crate) fn of(lookup: &Lookup, caller: &Caller) -> Result<Self> {
        let origin = lookup.origin(caller);
        let working = caller.directory();
        let saved = Backend::saved(working, &caller.data_directory());
        let is_initialized = saved.is_some();
        let mut site = Self {
            backend: saved.unwrap_or_else(|| Backend::implicit(working)),
            working: working.to_owned(),
            origin,
            next_backend: None,
            variables: StateVariables::default(),
        };
        // Terragrunt may have reached the unit through a link that hides its configuration.
        lookup.check_copy(working, site.source())?;

        let mut inputs = lookup.environment.inputs();
        // `tofu init` evaluates the backend with its own `TF_VAR_…`, which a wrapper may have set.
        if let Some(variables) = &caller.init_variables {
            inputs.module_environment = variables
                .iter()
                .map(|(name, value)| (name.clone(), value.to_string()))
                .collect();
        }
        let module = ModuleInputs {
            source: site.source(),
            working,
            context: &Context::default(),
            inputs: &inputs,
            init: &CommandLine::default(),
        };

        let init = &caller.command;
        let declared = lookup.declared(site.source())?.locations;
        if configures_backend(init, is_initialized) {
            // Whatever `init` writes goes to the new backend, so that one selects the key.
            let next = ModuleInputs { init, ..module }.next_backend(&declared);
            site.variables = StateVariables::of(&module, &declared, next.as_ref())?;
            site.next_backend = next;
        } else {
            site.variables = StateVariables::of(&module, &declared, Some(&site.backend))?;
        }
        Ok(site)
    }

    /// The source directory of the module or unit, or the working directory if the source is not
    /// known.
    pub(crate) fn source(&self) -> &Path {
        match &self.origin {
            Origin::Source(source) => source,
            Origin::UnknownUnit | Origin::Dependency => &self.working,
        }
    }

    /// A warning if `rekey` would not find this Terragrunt unit. Its search knows a unit by the
    /// file `terragrunt.hcl`, and misses one that runs with `--config prod.hcl`.
    pub(crate) fn unlisted_unit(&self, lookup: &Lookup) -> Option<Message> {
        // Only a working directory that is Terragrunt's copy shows that Terragrunt runs here.
        Download::containing(&self.working)?;
        let source = self.source();
        if UNIT_FILES.iter().any(|name| source.join(name).exists()) {
            return None;
        }
        // The search takes it for a root module.
        if matches!(BackendBlock::read(source), Ok(Some(_))) {
            return None;
        }
        let declared = lookup.declared(source).unwrap_or_default();
        if declared.is_excluded || !declared.locations.is_empty() {
            return None;
        }

        let warning = message!(
            "`rekey` will not find the state of {}, so a removed member could still read it",
            module_name(source),
            cause = "Terragrunt runs there without a terragrunt.hcl",
            help = "name each unit's configuration terragrunt.hcl, in a directory of its own"
        );
        // An exclusion needs the unit's source directory, which must be known, and must be below
        // the configuration's own.
        let suggestion = Suggestion::new(&declared, source);
        if suggestion.is_top() || !matches!(self.origin, Origin::Source(_)) {
            return Some(warning);
        }
        let exclusion = suggestion.exclude_file(source);
        Some(warning.help(format!("to leave the state out on purpose, {exclusion}")))
    }

    /// The unencrypted local backups, and the copies of local states and backups that Terragrunt
    /// made along with the unit's other files.
    pub(crate) fn unencrypted_backups(&self) -> Vec<PathBuf> {
        let mut backups = self.backend.unencrypted_backups(&self.working);
        if self.working == self.source() {
            return backups;
        }

        let workspaces = self.backend.local_workspaces();
        let states = workspaces
            .iter()
            .filter_map(|name| self.backend.state_path(name));
        // Terragrunt's copy of a file has the same relative path as the original.
        let originals: Vec<_> = states
            .chain(backups.iter().map(|path| canonical(path)))
            .collect();
        for original in &originals {
            if let Ok(inside) = original.strip_prefix(self.source())
                && let copy = self.working.join(inside)
                && !originals.contains(&copy)
                && is_file_encrypted(&copy) == Some(false)
            {
                backups.push(relative(&copy));
            }
        }
        backups
    }

    /// The workspace whose state the caller's command reads and writes.
    pub(crate) fn workspace<'a>(&self, caller: &'a Caller) -> &'a str {
        let command = &caller.command;
        let backend = &self.backend;
        // `tofu workspace` can access the state of the workspace that it names. To create a
        // workspace, however, the local backend only creates a directory, which needs no key.
        match command.words()[..] {
            ["workspace", "new", .., name] if !backend.is_local() || command.has("state") => name,
            ["workspace", "select", .., name]
                if !backend.is_local() && command.flag("or-create") == Some(true) =>
            {
                name
            }
            ["workspace", "delete", .., name]
                if !backend.is_local() || backend.has_local_state(name) =>
            {
                name
            }
            _ => caller.workspace(),
        }
    }

    /// Whether the caller's `tofu init` may copy the state of a workspace other than its own.
    pub(crate) fn may_copy_other_workspaces(&self, caller: &Caller) -> bool {
        let command = &caller.command;
        if command.words().first() != Some(&"init") {
            return false;
        }

        let migrates = ["migrate-state", "force-copy"]
            .iter()
            .any(|name| command.flag(name) == Some(true));
        // Without `-migrate-state` or `-force-copy`, `tofu` offers to copy only the local states
        // beside the module.
        let source = if migrates {
            self.backend.clone()
        } else if self.next_backend.is_some() {
            Backend::implicit(&self.working)
        } else {
            return false;
        };
        // The states stay where they are.
        if let Some(next) = &self.next_backend
            && next.covers(&source)
        {
            return false;
        }

        let is_other = |name: &String| name != caller.workspace() && source.has_local_state(name);
        match source.kind.as_str() {
            // This backend has no workspaces.
            "http" => false,
            "local" => source.local_workspaces().iter().any(is_other),
            // The module's files do not show which workspaces a remote backend has.
            _ => true,
        }
    }
}

/// Whether the command is a `tofu init` that configures a new backend.
fn configures_backend(command: &CommandLine, is_initialized: bool) -> bool {
    // In an initialized module, it does so only with one of these options. Without them, it keeps
    // the values of an earlier `-backend-config`.
    let options = [
        "backend-config",
        "reconfigure",
        "migrate-state",
        "force-copy",
    ];
    command.words().first() == Some(&"init")
        && (!is_initialized || options.iter().any(|name| command.has(name)))
}

/// A module with the inputs that its `backend` block is evaluated with.
pub(crate) struct ModuleInputs<'a> {
    pub(crate) source: &'a Path,
    pub(crate) working: &'a Path,
    /// Caches the variables files that were read, because a pipe can be read only once.
    pub(crate) context: &'a Context,
    pub(crate) inputs: &'a Inputs,
    /// The arguments of `tofu init`, if they are known.
    pub(crate) init: &'a CommandLine,
}

impl ModuleInputs<'_> {
    /// The backend of a declared location, and the variables that it depends on.
    pub(crate) fn backend(&self, declared: &Declaration) -> Result<(Backend, BTreeSet<String>)> {
        let own = BackendBlock::read(self.working)
            .map_err(Into::into)
            .and_then(|block| self.evaluate(block, declared));

        // A declaration names the type if the module's block is generated or cannot be evaluated.
        // Its `backend_config` then has all settings, so it needs no usable block of that type.
        match (&declared.backend, own) {
            (Some(kind), Ok((backend, variables))) if backend.kind == *kind && self.has_block() => {
                Ok((backend, variables))
            }
            (Some(kind), _) => self.evaluate(empty_block(kind)?, declared),
            (None, own) => own,
        }
    }

    /// The backend that `init` configures. If the module's block cannot be evaluated, the type is
    /// the declared one.
    fn next_backend(&self, declared: &[Declaration]) -> Option<Backend> {
        let mut with_type = Declaration::default();
        with_type.backend = declared.iter().find_map(|one| one.backend.clone());

        let (backend, _) = self
            .backend(&Declaration::default())
            .or_else(|_| self.backend(&with_type))
            .ok()?;
        Some(backend)
    }

    pub(crate) fn has_block(&self) -> bool {
        matches!(BackendBlock::read(self.working), Ok(Some(_)))
    }

    fn evaluate(
        &self,
        block: Option<BackendBlock>,
        declared: &Declaration,
    ) -> Result<(Backend, BTreeSet<String>)> {
        let Some(block) = block else {
            return Ok((Backend::implicit(self.working), BTreeSet::new()));
        };

        let inputs = self.backend_inputs(declared);
        let kind = block.kind().to_owned();
        let overrides = [
            self.init.values("backend-config"),
            declared.backend_config.clone(),
        ];
        let evaluated = block.evaluate(self.working, self.context, &inputs, &overrides.concat())?;
        let backend = Backend {
            overridden: evaluated.overridden,
            by_workspace: evaluated.by_workspace,
            ..Backend::new(&kind, evaluated.settings, self.working)
        };
        Ok((backend, evaluated.variables))
    }

    /// The inputs for evaluating the `backend` block. A later source overrides an earlier one:
    ///
    /// 1. The `-var` and `-var-file` options of `tofu init`, in their order.
    /// 2. keyhost's `--var-file`, and then its `--var`.
    /// 3. The location's `var_files`.
    ///
    /// The `tofu` that confirms a saved backend gets its variables in the same order.
    pub(crate) fn backend_inputs(&self, declared: &Declaration) -> Inputs {
        let mut files = Vec::new();
        let mut values = Vec::new();
        // In `Inputs`, values override files. So a file wins by removing the earlier values.
        let mut add_file = |path: PathBuf, earlier: &mut Vec<(String, String)>| {
            let names = self.context.variables_in(&path).unwrap_or_default();
            earlier.retain(|(name, _)| !names.contains(name));
            files.push(path);
        };

        for option in self.init.options() {
            match option {
                ("var-file", Some(file)) => add_file(self.working.join(file), &mut values),
                ("var", Some(assignment)) => {
                    let (name, value) = assignment.split_once('=').unwrap_or_default();
                    values.push((name.to_owned(), value.to_owned()));
                }
                _ => {}
            }
        }

        for path in &self.inputs.files {
            add_file(path.clone(), &mut values);
        }
        values.extend(self.inputs.values.clone());

        for path in self.var_files(declared) {
            add_file(path, &mut values);
        }
        Inputs {
            files,
            values,
            ..self.inputs.clone()
        }
    }

    pub(crate) fn var_files(&self, declared: &Declaration) -> Vec<PathBuf> {
        declared
            .var_files
            .iter()
            .map(|file| self.source.join(file))
            .collect()
    }
}

fn empty_block(kind: &str) -> Result<Option<BackendBlock>> {
    let text = format!("terraform {{\nbackend {} {{}}\n}}", template::quote(kind));
    let source = Source::new("the `states` block".to_owned(), text);
    Ok(BackendBlock::parse(source, Syntax::Hcl)?)
}

/// A backend location whose states `status` and `rekey` cover.
#[derive(Clone)]
pub(crate) struct Location {
    pub(crate) site: Site,
    /// Workspaces whose states are included even if the backend does not list them.
    pub(crate) workspaces: Vec<String>,
    /// Whether a `states` block declares it.
    pub(crate) is_declared: bool,
    /// Whether that block has a `*` in the location's name, where it is not a pattern.
    pub(crate) has_wildcard: bool,
    /// The backend with the credentials and options that `tofu init` saved. They apply only if
    /// `tofu` confirms that they are current.
    pub(crate) with_saved: Option<Backend>,
    /// Whether only `.terraform` names this location, so that `tofu` has to confirm that it is
    /// current.
    pub(crate) may_be_stale: bool,
    /// A sign of a missed state, such as a local state that the checkout lacks. It counts only once
    /// a command has opened this location.
    pub(crate) gap: Option<Gap>,
}

impl Location {
    pub(crate) fn new(site: Site) -> Self {
        Self {
            site,
            workspaces: Vec::new(),
            is_declared: false,
            has_wildcard: false,
            with_saved: None,
            may_be_stale: false,
            gap: None,
        }
    }
}

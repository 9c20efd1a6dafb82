//! Where a `tofu` process works: its module, its backend, and the variables that belong to them.

mod module;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::Context;
use keyhost_config::states::Declaration;
use keyhost_secrets::message::{Message, message};
use serde::{Deserialize, Serialize};

use super::backend::Backend;
use super::caller::Caller;
use super::command_line::CommandLine;
use super::lookup::{Lookup, Origin};
use crate::error::Result;

pub(crate) use module::Module;

fn undeclared() -> Message {
    message!(
        "the `states` block sets it for each location of this module, and the backend in use is none of them",
        help =
            "run `tofu init` with a declared backend configuration, or declare this location too"
    )
}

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
}

impl StateVariables {
    /// The variables of the declaration that covers `backend`. If no declaration does, or several
    /// disagree, the variables that the declarations set are not allowed to take their defaults.
    pub(crate) fn of(
        module: &Module<'_>,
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
            let own = module.backend(one).ok().zip(backend);
            own.is_some_and(|((own, _), backend)| own.covers(backend))
        };
        let matching = declared.iter().filter(covers);
        let mut matching: BTreeSet<_> = matching.map(|one| module.var_files(one)).collect();
        if matching.len() == 1 {
            variables.files = matching.pop_first().unwrap_or_default();
            return Ok(variables);
        }
        for path in declared.iter().flat_map(|one| module.var_files(one)) {
            (variables.undeclared).extend(Context::default().variables_in(&path)?);
        }
        Ok(variables)
    }

    pub(crate) fn declared(files: Vec<PathBuf>) -> Self {
        Self {
            files,
            ..Self::default()
        }
    }

    pub(crate) fn add_to(&self, context: Context) -> Context {
        let names = self.undeclared.iter();
        let context = names.fold(context, |context, name| {
            context.withhold(name, undeclared())
        });
        context.state_files(self.files.clone())
    }
}

impl Site {
    pub(crate) fn of(lookup: &Lookup, caller: &Caller) -> Result<Self> {
        let (origin, working) = (lookup.origin(caller), caller.directory());
        let saved = Backend::saved(working, &caller.data_directory());
        let is_initialized = saved.is_some();
        let mut site = Self {
            backend: saved.unwrap_or_else(|| Backend::implicit(working)),
            working: working.to_owned(),
            origin,
            next_backend: None,
            variables: StateVariables::default(),
        };
        lookup.check_copy(working, site.source())?;
        let mut inputs = lookup.environment.inputs();
        if let Some(variables) = &caller.init_variables {
            let variables = variables
                .iter()
                .map(|(name, it)| (name.clone(), it.to_string()));
            inputs.module_environment = variables.collect();
        }
        let module = Module {
            source: site.source(),
            working,
            context: &Context::default(),
            inputs: &inputs,
            init: &CommandLine::default(),
        };
        // In an initialized module, `tofu init` configures a new backend only with one of these
        // options. Without them, it keeps the values of an earlier `-backend-config`.
        let (init, options) = (
            &caller.command,
            [
                "backend-config",
                "reconfigure",
                "migrate-state",
                "force-copy",
            ],
        );
        let configures = init.words().first() == Some(&"init")
            && (!is_initialized || options.iter().any(|name| init.has(name)));
        let declared = lookup.declared(site.source())?.locations;
        let mut block = Declaration::default();
        block.backend = declared.iter().find_map(|it| it.backend.clone());
        let next = configures.then(|| {
            let module = Module { init, ..module };
            (module.backend(&Declaration::default())).or_else(|_| module.backend(&block))
        });
        let next = next.and_then(Result::ok).map(|(backend, _)| backend);
        let backend = if configures {
            next.as_ref()
        } else {
            Some(&site.backend)
        };
        site.variables = StateVariables::of(&module, &declared, backend)?;
        site.next_backend = next;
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

    /// The workspace whose state the caller's command reads and writes.
    pub(crate) fn workspace<'a>(&self, caller: &'a Caller) -> &'a str {
        let (command, backend) = (&caller.command, &self.backend);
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
        let migrates = ["migrate-state", "force-copy"].map(|name| command.flag(name));
        // Without `-migrate-state` or `-force-copy`, `tofu` offers to copy only the local states
        // beside the module.
        let source = match migrates.contains(&Some(true)) {
            true => self.backend.clone(),
            false if self.next_backend.is_some() => Backend::implicit(&self.working),
            false => return false,
        };
        if (self.next_backend.as_ref()).is_some_and(|next| next.covers(&source)) {
            return false;
        }
        let is_other = |name: &String| name != caller.workspace() && source.has_local_state(name);
        match source.kind.as_str() {
            "http" => false,
            "local" => source.local_workspaces().iter().any(is_other),
            _ => true,
        }
    }
}

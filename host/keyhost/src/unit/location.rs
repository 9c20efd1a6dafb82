//! Decides in which backend locations a module has states.

use std::collections::BTreeSet;
use std::path::Path;

use keyhost_config::backend::BackendBlock;
use keyhost_config::lookup::FILE_NAME;
use keyhost_config::states::Declaration;
use keyhost_secrets::message;
use keyhost_secrets::shown_text::fit;

use super::backend::Backend;
use super::environment::Environment;
use super::error::{UnitError, module_name, shown};
use super::lookup::{Declared, Origin};
use super::site::{Module, Site, StateVariables};
use crate::error::Result;

/// A site whose states `status` and `rekey` cover.
#[derive(Clone)]
pub(crate) struct Location {
    pub(crate) site: Site,
    /// Workspaces to cover even if the backend does not list them.
    pub(crate) workspaces: Vec<String>,
    /// Says that the module may have states elsewhere too.
    pub(crate) warning: Option<String>,
}

impl Location {
    pub(crate) fn new(site: Site) -> Self {
        Self {
            site,
            workspaces: Vec::new(),
            warning: None,
        }
    }
}

/// What is known about a module.
pub(crate) struct Evidence<'a> {
    pub(crate) module: Module<'a>,
    pub(crate) declared: &'a Declared,
    pub(crate) environment: &'a Environment,
    /// The `*.tfbackend` files in and below the module, relative to it.
    pub(crate) backend_files: &'a [String],
    /// Whether Terragrunt supplied the arguments of `tofu init`, so that none are missing.
    pub(crate) is_unit: bool,
}

impl Evidence<'_> {
    /// Every location, including that of a module without a backend or a state.
    pub(crate) fn locations(&self) -> Result<Vec<Location>> {
        let (module, declared) = (&self.module, &self.declared.locations);
        let data_directory = self.environment.data_directory(module.working);
        let saved = Backend::saved(module.working, &data_directory);
        let mut locations = Vec::new();
        for declaration in declared {
            let (backend, _) = module.backend(declaration)?;
            let mut location = self.location(
                backend,
                StateVariables::declared(module.var_files(declaration)),
            );
            location.workspaces.clone_from(&declaration.workspaces);
            locations.push(location);
        }
        let mut doubt = None;
        if declared.is_empty() {
            let (backend, cause) = self.undeclared(saved.is_some())?;
            locations
                .extend(backend.map(|backend| self.location(backend, StateVariables::default())));
            doubt = cause;
        }
        let is_covered = |saved: &Backend| locations.iter().any(|it| it.site.backend.covers(saved));
        if let Some(saved) = saved.filter(|saved| !is_covered(saved)) {
            let variables = StateVariables::of(module, declared, Some(&saved))?;
            locations.push(self.location(saved, variables));
            doubt.get_or_insert_with(|| {
                "it is initialized with a location that is not declared".to_owned()
            });
        }
        if let Some(cause) = doubt {
            let warning = self.warning(&locations, &cause);
            locations
                .first_mut()
                .ok_or_else(|| self.unknown(cause))?
                .warning = Some(warning);
        }
        Ok(locations)
    }

    /// The location that the `backend` block names, and why there may be others.
    fn undeclared(&self, is_initialized: bool) -> Result<(Option<Backend>, Option<String>)> {
        // Terragrunt ran no `init`, because the saved backend is current.
        if self.is_unit && is_initialized && self.module.init.arguments().is_empty() {
            return Ok((
                Some(Backend::current(self.environment, self.module.working)),
                None,
            ));
        }
        let (backend, variables) = match self.module.backend(&Declaration::default()) {
            Ok(evaluated) => evaluated,
            Err(error) if self.is_unit && !is_initialized => return Err(error),
            Err(error) => {
                let error = error.to_string();
                let cause = error.split("\nhelp: ").next().unwrap_or_default();
                return Ok((None, Some(message::one_line(cause))));
            }
        };
        if self.is_unit || backend.receives_plaintext() {
            return Ok((Some(backend), None));
        }
        if let Some(name) = backend.missing {
            let cause = format!("the {} backend block has no `{name}`", fit(&backend.kind));
            return Ok((None, Some(cause)));
        }
        if let Some(name) = variables.first() {
            let cause = format!("the backend depends on the variable {}", fit(name));
            return Ok((self.is_given(&variables).then_some(backend), Some(cause)));
        }
        Ok(match self.backend_files.first() {
            Some(file) if matches!(BackendBlock::read(self.module.working), Ok(Some(_))) => {
                (None, Some(format!("{} can change the backend", fit(file))))
            }
            _ => (Some(backend), None),
        })
    }

    /// Whether the command chose a value for one of these variables.
    fn is_given(&self, variables: &BTreeSet<String>) -> bool {
        let Module {
            inputs, context, ..
        } = self.module;
        let values = inputs.values.iter().chain(&inputs.module_environment);
        let in_files = inputs
            .files
            .iter()
            .flat_map(|path| context.variables_in(path));
        let mut names = values
            .map(|(name, _)| name.clone())
            .chain(in_files.flatten());
        names.any(|name| variables.contains(&name))
    }

    fn location(&self, backend: Backend, variables: StateVariables) -> Location {
        Location::new(Site {
            origin: Origin::Source(self.module.source.to_owned()),
            working: self.module.working.to_owned(),
            backend,
            next_backend: None,
            variables,
        })
    }

    fn warning(&self, locations: &[Location], cause: &str) -> String {
        let describe = |it: &Location| it.site.backend.describe("default", self.environment);
        let covered: Vec<_> = locations.iter().map(describe).collect();
        let (config, _, declaration) = self.example();
        format!(
            "{} may have other states; keyhost covers only {}\n  {cause}\nhelp: declare each location in {}: `states {{ {declaration} }}`",
            module_name(self.module.source),
            covered.join(" and "),
            shown(config),
        )
    }

    fn unknown(&self, cause: String) -> UnitError {
        let (config, label, declaration) = self.example();
        UnitError::UnknownLocation {
            cause,
            config: config.to_owned(),
            label,
            declaration,
        }
    }

    /// The configuration in which to declare the module, its label there, and the block.
    fn example(&self) -> (&Path, String, String) {
        let (config, path) = match &self.declared.nearest {
            Some((config, path)) => (config.as_path(), path.to_string_lossy()),
            None => (Path::new(FILE_NAME), shown(self.module.source).into()),
        };
        let escape = |text: &str| {
            fit(&text
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace("${", "$${")
                .replace("%{", "%%{"))
        };
        let label = escape(if path.is_empty() { "." } else { &path });
        let variables = self.module.backend(&Declaration::default());
        let setting = match (self.backend_files.first(), variables) {
            (Some(file), _) => format!("backend_config = [\"{}\"]", escape(file)),
            (_, Ok((backend, variables))) if variables.is_empty() || backend.missing.is_some() => {
                "backend_config = [\"FILE\"]".to_owned()
            }
            _ => "var_files = [\"FILE\"]".to_owned(),
        };
        let declaration = format!("module \"{label}\" {{ {setting} }}");
        (config, label, declaration)
    }
}

//! Decides in which backend locations a module has states.

mod gaps;
mod unused;

use std::collections::BTreeSet;
use std::path::PathBuf;

use keyhost_config::states::Declaration;
use keyhost_config::workspace;
use keyhost_secrets::message::Explain;
use keyhost_secrets::shown_text::sanitize;

use super::backend::Backend;
use super::declared::Declared;
use super::environment::Environment;
use super::error::{UnitError, shown};
use super::gap::Gap;
use super::lookup::Origin;
use super::site::{Module, Site, StateVariables};
use crate::error::{Error, Result};

/// A backend location whose states `status` and `rekey` cover.
#[derive(Clone)]
pub(crate) struct Location {
    pub(crate) site: Site,
    /// Workspaces whose states are included even if the backend does not list them.
    pub(crate) workspaces: Vec<String>,
    /// Whether a `states` block declares it.
    pub(crate) is_declared: bool,
    /// The backend with the credentials and options that `tofu init` saved. They apply only if
    /// `tofu` confirms that they are current.
    pub(crate) with_saved: Option<Backend>,
    /// Whether only `.terraform` names this location, so that `tofu` has to confirm that it is
    /// current.
    pub(crate) may_be_stale: bool,
    /// The gap of a local state that this checkout lacks. It concerns only this location's keys.
    pub(crate) absence: Option<Gap>,
}

impl Location {
    pub(crate) fn new(site: Site) -> Self {
        Self {
            site,
            workspaces: Vec::new(),
            is_declared: false,
            with_saved: None,
            may_be_stale: false,
            absence: None,
        }
    }
}

/// The inputs from which a module's backend locations are determined.
pub(crate) struct Evidence<'a> {
    pub(crate) module: Module<'a>,
    pub(crate) declared: &'a Declared,
    pub(crate) environment: &'a Environment,
    /// The backend files that no declaration uses, relative to the module.
    pub(crate) backend_files: &'a [String],
    /// The backend files that only other modules use, beside one that they share with this one.
    pub(crate) shared_files: &'a [String],
    /// The module's paths through symbolic links.
    pub(crate) links: &'a [PathBuf],
    /// Whether Terragrunt supplied the arguments of `tofu init`, so that none are missing.
    pub(crate) is_unit: bool,
}

/// The result of evaluating the `backend` block of a module that no `states` block declares.
#[derive(Default)]
struct Inferred {
    /// The backend, if its settings are known well enough to locate the states.
    backend: Option<Backend>,
    /// The reason why the module may have other locations.
    uncertainty: Option<String>,
    /// The evaluated backend, if Terragrunt, a `-backend-config` option or a variable that was
    /// given to this command determines its settings.
    chosen: Option<Backend>,
}

impl Evidence<'_> {
    /// Every location of the module. A module without a `backend` block gets the default local one,
    /// even if it has no state. Also returns the signs that it has others.
    pub(crate) fn locations(&self) -> Result<(Vec<Location>, Vec<Gap>)> {
        let (module, declared) = (&self.module, &self.declared.locations);
        let data_directory = self.environment.data_directory(module.working);
        let saved = Backend::saved(module.working, &data_directory);
        let mut locations = Vec::new();
        for declaration in declared {
            let (backend, _) = module
                .backend(declaration)
                .map_err(|error| self.unsettled(declaration, error))?;
            let mut location = self.location(
                backend,
                StateVariables::declared(module.var_files(declaration)),
            );
            location.workspaces.clone_from(&declaration.workspaces);
            location.is_declared = true;
            locations.push(location);
        }
        let mut inferred = Inferred::default();
        if declared.is_empty() {
            inferred = self.infer(saved.as_ref())?;
            let backend = inferred.backend.take();
            locations.extend(backend.map(|it| self.location(it, StateVariables::default())));
        }
        if let Some(saved) = &saved {
            self.apply_saved(&mut locations, saved);
        }
        let is_chosen = inferred.chosen.is_some();
        let is_covered = |saved: &Backend| {
            (locations.iter()).any(|it| it.site.backend.is_at(saved, self.environment))
        };
        if let Some(saved) = saved.clone().filter(|saved| !is_covered(saved)) {
            // Refuse a backend saved by `tofu init` if it contradicts the one that Terragrunt or
            // this command's inputs select. It may be left over from another environment, branch or
            // module, which has another key.
            if inferred
                .chosen
                .is_some_and(|chosen| !chosen.agrees_with(&saved))
            {
                let location = saved.describe(workspace::DEFAULT, self.environment);
                return Err(UnitError::StaleBackend { location }.into());
            }
            let variables = StateVariables::of(module, declared, Some(&saved))?;
            locations.push(Location {
                may_be_stale: true,
                ..self.location(saved, variables)
            });
            let cause = "it is initialized with a location that is not declared";
            inferred.uncertainty.get_or_insert_with(|| cause.to_owned());
        }
        let mut gaps = self.unused_files(&locations);
        if declared.is_empty() && !is_chosen {
            gaps.extend(self.undeclared_file(&locations));
        }
        if let Some(cause) = inferred.uncertainty {
            if locations.is_empty() {
                return Err(self.unknown(cause, self.suggestion()).into());
            }
            // An unused file says more precisely what is missing.
            if gaps.is_empty() {
                gaps.push(self.other_locations(&locations, cause));
            }
        }
        let missing_backend = self.missing_backend();
        let unmigrated = self.unmigrated(&locations, saved.is_some())?;
        if missing_backend.is_none() && unmigrated.is_none() {
            for location in &mut locations {
                location.absence = self.absence(location);
            }
        }
        gaps.extend(missing_backend);
        locations.extend(unmigrated);
        Ok((locations, gaps))
    }

    fn apply_saved(&self, locations: &mut [Location], saved: &Backend) {
        let is_known = (locations.iter()).any(|it| it.site.backend.is_at(saved, self.environment));
        for location in locations {
            let backend = &mut location.site.backend;
            if backend.is_at(saved, self.environment) {
                location.with_saved = backend.with_saved(saved);
            } else if !is_known
                && backend.covers(saved)
                && !backend.is_completed_by(self.environment)
            {
                // Nothing else supplies the connection string.
                *backend = backend.with_saved(saved).unwrap_or_else(|| backend.clone());
            }
        }
    }

    /// The local states beside the module, if `tofu init` has yet to move them to its backend, or
    /// Terragrunt copies them into each new working directory.
    fn unmigrated(&self, locations: &[Location], is_initialized: bool) -> Result<Option<Location>> {
        let (module, local) = (&self.module, Backend::implicit(self.module.source));
        let has = |backend: &Backend| {
            let path = backend.state_path(workspace::DEFAULT);
            let mut paths = locations
                .iter()
                .map(|it| it.site.backend.state_path(workspace::DEFAULT));
            paths.any(|other| other == path)
        };
        let is_live = match self.is_unit {
            true => has(&Backend::implicit(module.working)),
            false => !is_initialized,
        };
        let has_state = local
            .local_workspaces()
            .iter()
            .any(|name| local.has_local_state(name));
        if !is_live || !has_state || has(&local) {
            return Ok(None);
        }
        let variables = StateVariables::of(module, &self.declared.locations, Some(&local))?;
        Ok(Some(self.location(local, variables)))
    }

    fn infer(&self, saved: Option<&Backend>) -> Result<Inferred> {
        let init = self.module.init;
        let only = |backend: Option<&Backend>, uncertainty| Inferred {
            backend: backend.cloned(),
            uncertainty,
            chosen: None,
        };
        // Terragrunt ran no `init`, because the backend that an earlier `tofu init` saved is up to
        // date.
        if self.is_unit && saved.is_some() && init.arguments().is_empty() {
            return Ok(only(saved, None));
        }
        let (backend, variables) = match self.module.backend(&Declaration::default()) {
            Ok(evaluated) => evaluated,
            Err(error) if self.is_unit && saved.is_none() => return Err(error),
            Err(error) => return Ok(only(None, Some(cause_of(&error)))),
        };
        let has_block = self.module.has_block();
        let has_options = has_block && init.has("backend-config");
        let is_chosen = self.is_unit || has_options || self.is_given(&variables);
        let uncertainty = if self.is_unit || !has_block || backend.receives_plaintext() {
            None
        } else if has_options {
            Some("TF_CLI_ARGS_init changes the backend".to_owned())
        } else if let Some(name) = backend.missing {
            Some(format!(
                "the {} backend block has no `{name}`",
                sanitize(&backend.kind)
            ))
        } else if let Some(name) = variables.first() {
            Some(format!(
                "the backend depends on the variable {}",
                sanitize(name)
            ))
        } else if let Some(link) = self.link_with_other_backend(&backend) {
            Some(format!(
                "the backend depends on the module's path, and {} is another",
                shown(link)
            ))
        } else {
            let file = self.backend_files.first();
            file.map(|file| format!("{} can change the backend", sanitize(file)))
        };
        let is_known = uncertainty.is_none() || is_chosen && backend.missing.is_none();
        Ok(Inferred {
            backend: is_known.then(|| backend.clone()),
            uncertainty,
            chosen: is_chosen.then_some(backend),
        })
    }

    /// Whether `-var`, `TF_VAR_name` or a variables file in the inputs sets one of `variables`.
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
}

/// An error on one line, without its advice.
fn cause_of(error: &Error) -> String {
    error.explain().without_help().one_line()
}

//! Decides in which backend locations a module has states.
//!
//! A *location* is one set of backend settings. `tofu init -backend-config` and variables can give
//! a module any number of them, and nothing lists them all. So keyhost combines this evidence:
//!
//! 1. The *declarations*: the module's blocks in the `states` block of `keyhost.hcl`.
//! 2. Only if there are none, the `backend` block. Beside a declaration, it may be a placeholder.
//! 3. The *saved* backend, which `tofu init` recorded in `.terraform`.
//! 4. Local states that have not been moved to the backend yet.
//!
//! If the evidence suggests further locations, the result has a [`Gap`]. If it yields no location
//! at all, that is an error. [`gaps`] looks for the gaps, and [`advice`] says what to declare.
//!
//! Backends are compared in several ways, which [`crate::opentofu::state_resolution::backend`]
//! lists. [`Backend::is_at`] is the strictest, and means "the same location".

mod advice;
mod gaps;

use std::collections::BTreeSet;
use std::path::PathBuf;

use keyhost_config::states::Declaration;
use keyhost_config::workspace;
use keyhost_secrets::message::Explain;
use keyhost_secrets::shown_text::sanitize;

use crate::error::{Error, Result, UnitError};
use crate::opentofu::state_resolution::backend::Backend;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::gap::Gap;
use crate::opentofu::state_resolution::lookup::{Declared, Origin};
use crate::opentofu::state_resolution::site::{Location, ModuleInputs, Site, StateVariables};
use crate::paths::shown;

/// The inputs from which a module's backend locations are determined.
pub(crate) struct Evidence<'a> {
    pub(crate) module: ModuleInputs<'a>,
    pub(crate) declared: &'a Declared,
    pub(crate) environment: &'a Environment,
    /// The files for `-backend-config` that no declaration uses, relative to the module.
    pub(crate) backend_files: &'a [String],
    /// The backend files of environments in which only other modules are declared.
    pub(crate) shared_files: &'a [String],
    /// The module's paths through symbolic links.
    pub(crate) links: &'a [PathBuf],
    /// Whether this is a Terragrunt unit. Terragrunt supplies the arguments of `tofu init`, so none
    /// are missing.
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

impl Inferred {
    /// A result that no input of this command has chosen.
    fn unchosen(backend: Option<Backend>, uncertainty: Option<String>) -> Self {
        Self {
            backend,
            uncertainty,
            chosen: None,
        }
    }
}

impl Evidence<'_> {
    /// Every location of the module. A module without a `backend` block gets the default local one,
    /// even if it has no state. Also returns the signs that it has others.
    pub(crate) fn locations(&self) -> Result<(Vec<Location>, Vec<Gap>)> {
        let working = self.module.working;
        let saved = Backend::saved(working, &self.environment.data_directory(working));

        let mut locations = self.declared_locations()?;
        let mut inferred = if locations.is_empty() {
            self.infer(saved.as_ref())?
        } else {
            Inferred::default()
        };
        if let Some(backend) = inferred.backend.take() {
            locations.push(self.location(backend, StateVariables::default()));
        }

        let has_complete_block =
            self.declared.locations.is_empty() && inferred.uncertainty.is_none();
        if let Some(saved) = &saved {
            self.apply_saved(&mut locations, saved);
            if !self.is_covered(&locations, saved) {
                locations.push(self.saved_location(saved, inferred.chosen.as_ref())?);
                let cause = "it is initialized with a location that is not declared";
                inferred.uncertainty.get_or_insert_with(|| cause.to_owned());
            }
        }

        let mut gaps = self.location_gaps(&locations, inferred)?;

        // A location's local state is not reported as absent if there is another explanation: the
        // `backend` block is missing, or the state has yet to be moved there.
        let missing_backend = self.missing_backend();
        let unmigrated = self.unmigrated(&locations, saved.is_some())?;
        if missing_backend.is_none() && unmigrated.is_none() {
            for location in &mut locations {
                location.gap = self.absent_state_gap(location);
            }
        }

        // If a complete `backend` block differs from the saved backend, it was usually edited, and
        // opening the stale location fails with an error that says so. The one gap that the
        // difference has caused moves to that location, so that it shows only if the opening works.
        // It stays in `gaps` if the location has a gap already.
        if has_complete_block && let Some(stale) = locations.iter_mut().find(|one| one.may_be_stale)
        {
            stale.gap = stale.gap.take().or_else(|| gaps.pop());
        }

        gaps.extend(self.other_workspaces(&locations));
        gaps.extend(self.other_reading(&locations));
        gaps.extend(missing_backend);
        gaps.extend(self.unreadable_files());
        locations.extend(unmigrated);
        Ok((locations, gaps))
    }

    fn declared_locations(&self) -> Result<Vec<Location>> {
        let module = &self.module;
        let mut locations = Vec::new();
        for declaration in &self.declared.locations {
            let (backend, _) = module
                .backend(declaration)
                .map_err(|error| self.declaration_error(declaration, error))?;
            let variables = StateVariables::declared(module.var_files(declaration));

            locations.push(Location {
                workspaces: declaration.workspaces.clone(),
                is_declared: true,
                has_wildcard: self.has_wildcard(declaration, &backend),
                ..self.location(backend, variables)
            });
        }
        Ok(locations)
    }

    /// Whether a `NAME=VALUE` puts a `*` into the location, where the user may mistake it for a
    /// pattern. A description has no credentials, so a password does not count, even inside a URL.
    fn has_wildcard(&self, declaration: &Declaration, backend: &Backend) -> bool {
        let is_in_location =
            |workspace| backend.describe(workspace, self.environment).contains('*');
        let is_in_setting = |entry: &String| entry.contains('*');

        // A setting such as `workspace_key_prefix` affects only the other workspaces.
        declaration.backend_config.iter().any(is_in_setting)
            && (is_in_location(workspace::DEFAULT) || is_in_location("other"))
    }

    /// Evaluates the `backend` block of a module that has no declaration.
    fn infer(&self, saved: Option<&Backend>) -> Result<Inferred> {
        let init = self.module.init;
        // Terragrunt ran no `init`, because the backend that an earlier `tofu init` saved is up to
        // date.
        if self.is_unit && saved.is_some() && init.arguments().is_empty() {
            return Ok(Inferred::unchosen(saved.cloned(), None));
        }

        let (backend, variables) = match self.module.backend(&Declaration::default()) {
            Ok(evaluated) => evaluated,
            // Terragrunt has supplied all of a unit's inputs, and nothing else names its location.
            Err(error) if self.is_unit && saved.is_none() => return Err(error),
            // Otherwise `locations` can use the saved backend, or asks for a declaration.
            Err(error) => return Ok(Inferred::unchosen(None, Some(cause_of(&error)))),
        };

        let has_block = self.module.has_block();
        let has_options = has_block && init.has("backend-config");
        let is_chosen = self.is_unit || has_options || self.is_given(&variables);
        // keyhost refuses to open a backend that receives plaintext, whichever location it has.
        let uncertainty = if self.is_unit || !has_block || backend.receives_plaintext() {
            None
        } else if has_options {
            Some("TF_CLI_ARGS_init changes the backend".to_owned())
        } else {
            self.reason_to_vary(&backend, &variables)
        };

        // Even if there may be other locations, this one is real if the command's inputs have
        // chosen it, and it has every required setting.
        let is_known = uncertainty.is_none() || (is_chosen && backend.missing.is_none());
        Ok(Inferred {
            backend: is_known.then(|| backend.clone()),
            uncertainty,
            chosen: is_chosen.then_some(backend),
        })
    }

    /// Whether `-var`, `TF_VAR_name` or a variables file in the inputs sets one of `variables`.
    fn is_given(&self, variables: &BTreeSet<String>) -> bool {
        let ModuleInputs {
            inputs, context, ..
        } = self.module;

        let values = inputs.values.iter().chain(&inputs.module_environment);
        let in_files = inputs
            .files
            .iter()
            .flat_map(|path| context.variables_in(path));
        values
            .map(|(name, _)| name.clone())
            .chain(in_files.flatten())
            .any(|name| variables.contains(&name))
    }

    /// Why a `backend` block that depends on `variables` may stand for several locations.
    fn reason_to_vary(&self, backend: &Backend, variables: &BTreeSet<String>) -> Option<String> {
        if let Some(name) = backend.missing {
            let kind = sanitize(&backend.kind);
            return Some(format!("the {kind} backend block has no `{name}`"));
        }
        if let Some(name) = variables.first() {
            let name = sanitize(name);
            return Some(format!("the backend depends on the variable {name}"));
        }
        if let Some(link) = self.link_with_other_backend(backend) {
            return Some(format!(
                "the backend depends on the module's path, and {} is another",
                shown(link)
            ));
        }

        let file = self.backend_files.first()?;
        Some(format!("{} can change the backend", sanitize(file)))
    }

    /// A path to the module under which its `backend` block names another location. That can happen
    /// because `tofu` does not resolve a link in `abspath` and `path.cwd`.
    fn link_with_other_backend(&self, backend: &Backend) -> Option<&PathBuf> {
        self.links.iter().find(|working| {
            let linked = ModuleInputs {
                working,
                ..self.module
            };
            linked
                .backend(&Declaration::default())
                .is_ok_and(|(other, _)| !backend.covers(&other))
        })
    }

    /// Completes the locations with the settings that `tofu init` has saved.
    fn apply_saved(&self, locations: &mut [Location], saved: &Backend) {
        let is_known = self.is_covered(locations, saved);

        for location in locations {
            let backend = &mut location.site.backend;
            if backend.is_at(saved, self.environment) {
                // The location is the same, but the saved backend may add credentials and options.
                location.with_saved = backend.with_saved(saved);
            } else if !is_known
                && backend.covers(saved)
                && !backend.is_completed_by(self.environment)
                && let Some(completed) = backend.with_saved(saved)
            {
                // The location lacks only its connection string. The environment does not supply
                // one, and the saved one belongs to no other location.
                *backend = completed;
            }
        }
    }

    fn is_covered(&self, locations: &[Location], backend: &Backend) -> bool {
        locations
            .iter()
            .any(|location| location.site.backend.is_at(backend, self.environment))
    }

    /// The location of a backend that only `tofu init` has recorded.
    ///
    /// It is refused if it contradicts the one that Terragrunt or this command's inputs have
    /// `chosen`. It may be left over from another environment, branch or module, which has another
    /// key.
    fn saved_location(&self, saved: &Backend, chosen: Option<&Backend>) -> Result<Location> {
        if chosen.is_some_and(|chosen| !chosen.agrees_with(saved)) {
            let location = saved.describe(workspace::DEFAULT, self.environment);
            return Err(UnitError::StaleBackend { location }.into());
        }

        let variables = StateVariables::of(&self.module, &self.declared.locations, Some(saved))?;
        Ok(Location {
            may_be_stale: true,
            ..self.location(saved.clone(), variables)
        })
    }

    /// The local states beside the module, if `tofu init` has yet to move them to its backend, or
    /// Terragrunt copies them into each new working directory.
    fn unmigrated(&self, locations: &[Location], is_initialized: bool) -> Result<Option<Location>> {
        let module = &self.module;
        let local = Backend::implicit(module.source);

        // `tofu` reads Terragrunt's copy of these states only if the unit has the default local
        // backend. A plain module stops reading them once it is initialized.
        let is_live = if self.is_unit {
            has_state_path(locations, &Backend::implicit(module.working))
        } else {
            !is_initialized
        };
        // A `local` backend with another `path` keeps its other workspaces in the same directory,
        // so one of the `locations` may have a state already.
        let is_listed = |name: &str| {
            locations
                .iter()
                .any(|location| location.site.backend.state_path(name) == local.state_path(name))
        };
        let has_state = local
            .local_workspaces()
            .iter()
            .any(|name| local.has_local_state(name) && !is_listed(name));
        if !is_live || !has_state || has_state_path(locations, &local) {
            return Ok(None);
        }

        let variables = StateVariables::of(module, &self.declared.locations, Some(&local))?;
        Ok(Some(self.location(local, variables)))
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

/// Whether one of the `locations` keeps its default workspace in the same file as `backend`.
fn has_state_path(locations: &[Location], backend: &Backend) -> bool {
    let path = backend.state_path(workspace::DEFAULT);
    locations
        .iter()
        .any(|location| location.site.backend.state_path(workspace::DEFAULT) == path)
}

/// An error on one line, without its advice.
fn cause_of(error: &Error) -> String {
    error.explain().without_help().one_line()
}

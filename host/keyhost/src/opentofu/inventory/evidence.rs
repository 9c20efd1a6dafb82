//! Decides in which backend locations a module has states.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::relative_to;
use keyhost_config::states::Declaration;
use keyhost_config::workspace;
use keyhost_secrets::message::Explain;
use keyhost_secrets::shown_text::sanitize;

use super::backend_files::siblings;
use crate::error::{Error, Result, UnitError};
use crate::opentofu::state_resolution::backend::{Backend, STATE_FILE};
use crate::opentofu::state_resolution::command_line::{CommandLine, TWO_READINGS};
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::gap::{
    FileKind, Gap, ModuleBlockContent, Sign, Suggestion, pattern_of,
};
use crate::opentofu::state_resolution::lookup::{Declared, Origin};
use crate::opentofu::state_resolution::site::{Location, ModuleInputs, Site, StateVariables};
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::{absolute, directory_of, shown};

/// Stands for a file that keyhost cannot name.
const PLACEHOLDER: &str = "FILE";

/// The inputs from which a module's backend locations are determined.
pub(crate) struct Evidence<'a> {
    pub(crate) module: ModuleInputs<'a>,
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

// Finding the locations.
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

        let is_complete = self.declared.locations.is_empty() && inferred.uncertainty.is_none();
        if let Some(saved) = &saved {
            self.apply_saved(&mut locations, saved);
            if !self.is_covered(&locations, saved) {
                locations.push(self.saved_location(saved, inferred.chosen.as_ref())?);
                let cause = "it is initialized with a location that is not declared";
                inferred.uncertainty.get_or_insert_with(|| cause.to_owned());
            }
        }

        let mut gaps = self.location_gaps(&locations, inferred)?;
        let missing_backend = self.missing_backend();
        let unmigrated = self.unmigrated(&locations, saved.is_some())?;
        if missing_backend.is_none() && unmigrated.is_none() {
            for location in &mut locations {
                location.gap = self.absence(location);
            }
        }

        // Usually the `backend` block was edited, and the error for the stale location says so.
        if is_complete && let Some(saved) = locations.iter_mut().find(|one| one.may_be_stale) {
            saved.gap = saved.gap.take().or_else(|| gaps.pop());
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

    /// Whether a `NAME=VALUE` puts a `*` into the location. A description has no credentials, so a
    /// password does not count, even inside a URL.
    fn has_wildcard(&self, declaration: &Declaration, backend: &Backend) -> bool {
        let is_in_location =
            |workspace| backend.describe(workspace, self.environment).contains('*');
        let is_in_setting = |entry: &String| entry.contains('*');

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
            Err(error) if self.is_unit && saved.is_none() => return Err(error),
            Err(error) => return Ok(Inferred::unchosen(None, Some(cause_of(&error)))),
        };

        let has_block = self.module.has_block();
        let has_options = has_block && init.has("backend-config");
        let is_chosen = self.is_unit || has_options || self.is_given(&variables);
        let uncertainty = if self.is_unit || !has_block || backend.receives_plaintext() {
            None
        } else if has_options {
            Some("TF_CLI_ARGS_init changes the backend".to_owned())
        } else {
            self.reason_to_vary(&backend, &variables)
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

    /// `tofu` does not resolve a link in `abspath` and `path.cwd`.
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
                location.with_saved = backend.with_saved(saved);
            } else if !is_known
                && backend.covers(saved)
                && !backend.is_completed_by(self.environment)
                && let Some(completed) = backend.with_saved(saved)
            {
                // Only the saved backend has the missing settings, such as a connection string.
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

        let is_live = if self.is_unit {
            has_state_path(locations, &Backend::implicit(module.working))
        } else {
            !is_initialized
        };
        // A `local` backend with another `path` keeps its other workspaces in the same directory.
        let is_found = |name: &str| {
            locations
                .iter()
                .any(|location| location.site.backend.state_path(name) == local.state_path(name))
        };
        let has_state = local
            .local_workspaces()
            .iter()
            .any(|name| local.has_local_state(name) && !is_found(name));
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

// Finding the signs of other states.
impl Evidence<'_> {
    /// The signs that the module has more than these `locations`. Fails if the backend is uncertain
    /// and no location is known.
    fn location_gaps(&self, locations: &[Location], inferred: Inferred) -> Result<Vec<Gap>> {
        let mut gaps = Vec::new();
        if let Some(first) = self.declared.locations.first() {
            gaps.extend(self.unused_files(first, locations));
        } else if inferred.chosen.is_none() {
            gaps.extend(self.undeclared_file(locations));
        }

        if let Some(cause) = inferred.uncertainty {
            if locations.is_empty() {
                return Err(self.unknown(cause, self.suggestion()).into());
            }
            // An unused file says more precisely what is missing.
            if gaps.is_empty() {
                gaps.push(self.other_locations(locations, cause, self.suggestion()));
            }
        }
        Ok(gaps)
    }

    /// A gap for each file that should have been searched for a location, but cannot be read.
    fn unreadable_files(&self) -> Vec<Gap> {
        let module = &self.module;
        let saved = self
            .environment
            .data_directory(module.working)
            .join(STATE_FILE);

        let mut files = BTreeSet::from([saved]);
        if let Some(first) = self.declared.locations.first()
            && self.has_backend_variables()
        {
            files.extend(self.beside_var_files(first));
        }

        files
            .iter()
            .filter(|file| !self.declared.excludes(file))
            .filter_map(Unreadable::at)
            .map(|file| {
                self.gap(Sign::UnreadableFile(
                    file,
                    self.suggest(ModuleBlockContent::Empty),
                ))
            })
            .collect()
    }

    /// A gap for each unused file that, added to the `first` declaration, does not lead to a declared
    /// location. A file with only credentials or options causes none.
    fn unused_files(&self, first: &Declaration, locations: &[Location]) -> Vec<Gap> {
        let variables = self.unused_variables_files(first);
        let kinds = [
            (self.backend_files, FileKind::Backend),
            (self.shared_files, FileKind::Shared),
            (&variables, FileKind::Variables),
        ];

        let mut gaps = Vec::new();
        for (files, kind) in kinds {
            for file in files {
                if !self.leads_to_declared(&with_file(first, file, kind), locations) {
                    let suggestion = self.suggest_location(block_for_file(first, file, kind));
                    gaps.push(self.unused_file(file, kind, suggestion));
                }
            }
        }
        gaps
    }

    /// The module's own files beside its declared `var_files` that set a variable of the backend.
    fn unused_variables_files(&self, first: &Declaration) -> Vec<String> {
        let source = self.module.source;
        let used: Vec<_> = self
            .declared
            .locations
            .iter()
            .flat_map(|declaration| &declaration.var_files)
            .map(|file| absolute(source, file))
            .collect();
        let Ok((_, variables)) = self.module.backend(first) else {
            return Vec::new();
        };
        if used.is_empty() || variables.is_empty() {
            return Vec::new();
        }

        let mut files = self.beside_var_files(first);
        files.retain(|file| {
            let name = file.to_string_lossy();
            let is_loaded = name.contains("/terraform.tfvars") || name.contains(".auto.tfvars");
            let mut names = self.module.context.variables_in(file).into_iter().flatten();
            !(is_loaded || used.contains(file) || self.declared.excludes(file))
                && names.any(|name| variables.contains(&name))
        });

        files
            .iter()
            .map(|file| relative_to(source, file))
            .map(|name| name.to_string_lossy().into_owned())
            .collect()
    }

    /// The files beside those of a declaration's `var_files` that are inside the module.
    fn beside_var_files(&self, declaration: &Declaration) -> BTreeSet<PathBuf> {
        let source = self.module.source;
        declaration
            .var_files
            .iter()
            .map(|file| absolute(source, file))
            .filter(|file| file.starts_with(source))
            .flat_map(|file| siblings(&file))
            .collect()
    }

    /// Whether a declaration evaluates to one of the `locations` that are declared already.
    fn leads_to_declared(&self, declaration: &Declaration, locations: &[Location]) -> bool {
        let Ok((backend, _)) = self.module.backend(declaration) else {
            return false;
        };

        locations
            .iter()
            .filter(|location| location.is_declared)
            .any(|location| location.site.backend.is_at(&backend, self.environment))
    }

    /// For a module without a declaration, the first backend file that contradicts the location
    /// with which the module is initialized.
    fn undeclared_file(&self, locations: &[Location]) -> Option<Gap> {
        let file = self.backend_files.iter().find(|file| {
            let declaration = with_file(&Declaration::default(), file, FileKind::Backend);
            !self.module.backend(&declaration).is_ok_and(|(other, _)| {
                locations
                    .iter()
                    .any(|location| other.is_part_of(&location.site.backend))
            })
        })?;

        Some(self.unused_file(file, FileKind::Backend, self.suggestion()))
    }

    fn unused_file(&self, file: &str, kind: FileKind, suggestion: Suggestion) -> Gap {
        let file = absolute(self.module.source, file);
        // The name of a `*.tfbackend` file is evidence enough.
        if file.extension() != Some("tfbackend".as_ref())
            && let Some(unreadable) = Unreadable::at(&file)
        {
            return self.gap(Sign::UnreadableFile(unreadable, suggestion));
        }

        self.gap(Sign::UnusedFile {
            file,
            kind,
            suggestion,
        })
    }

    /// The gap of a backend whose location depends on the workspace. Each location lists only its
    /// own workspaces, so nothing reveals the others.
    fn other_workspaces(&self, locations: &[Location]) -> Option<Gap> {
        let names = if self.declared.locations.is_empty() {
            let (backend, _) = self.module.backend(&Declaration::default()).ok()?;
            backend.workspace_selectors()
        } else {
            self.declared_backends()
                .map(|backend| backend.workspace_selectors())
                .find(|names| !names.is_empty())?
        };

        let name = sanitize(names.first()?);
        let cause = format!("the backend's `{name}` depends on the workspace");
        let suggestion = self.suggest(ModuleBlockContent::PerWorkspace(names));
        Some(self.other_locations(locations, cause, suggestion))
    }

    /// The gap of a location that depends on which of `tofu`'s parsers reads the arguments of `init`.
    /// For example, only OpenTofu 1.13 drops a newline at the end of a unit's `key`.
    fn other_reading(&self, locations: &[Location]) -> Option<Gap> {
        let init = &self.module.init.other_reading()?;
        let other = ModuleInputs {
            init,
            ..self.module
        };
        // If `tofu init` fails under one parser, only the other can have led to a state.
        let is_ambiguous = |declaration: &Declaration| match (
            self.module.backend(declaration),
            other.backend(declaration),
        ) {
            (Ok((own, _)), Ok((other, _))) => !own.is_at(&other, self.environment),
            _ => false,
        };

        let has_gap = match &self.declared.locations[..] {
            [] => is_ambiguous(&Declaration::default()),
            declarations => declarations.iter().any(is_ambiguous),
        };
        has_gap.then(|| {
            let suggestion = self.suggest(ModuleBlockContent::BackendFile(PLACEHOLDER.to_owned()));
            self.other_locations(locations, TWO_READINGS.to_owned(), suggestion)
        })
    }

    fn other_locations(
        &self,
        locations: &[Location],
        cause: String,
        suggestion: Suggestion,
    ) -> Gap {
        let backends: Vec<_> = locations
            .iter()
            .map(|location| &location.site.backend)
            .collect();
        let covered = backends
            .iter()
            .map(|backend| backend.describe_among(&backends, self.environment))
            .collect();

        self.gap(Sign::OtherLocations {
            covered,
            cause,
            suggestion,
        })
    }

    /// A declaration has backend settings, but no `backend` block exists for them.
    fn missing_backend(&self) -> Option<Gap> {
        let needs_block = self.declared.locations.iter().any(|declaration| {
            declaration.backend.is_none() && !declaration.backend_config.is_empty()
        });
        let is_missing = needs_block && matches!(BackendBlock::read(self.module.working), Ok(None));

        is_missing.then(|| self.gap(Sign::NoBackend(self.suggest(ModuleBlockContent::Empty))))
    }

    /// The gap for a local state that is expected, but missing. Another checkout may have it.
    fn absence(&self, location: &Location) -> Option<Gap> {
        let suggestion = self.suggest(ModuleBlockContent::Empty);
        let workspaces = location.site.backend.local_workspaces();
        let path = self.absent_state(location, &workspaces)?;

        // The module in the configuration's own directory cannot be excluded, so users declare it
        // as `module "." {}` to say that it has no state.
        let is_waived = location.is_declared && suggestion.is_top();
        let is_root_module = self.is_unit
            || self.module.has_block()
            || workspaces.len() + location.workspaces.len() > 1;
        let expects_state = is_root_module || (location.is_declared && !is_waived);
        if !expects_state {
            return None;
        }
        if !self.is_unit && path.starts_with(directory_of(&suggestion.config)) {
            return Gap::of_absent_state(self.declared, self.module.source, path);
        }

        let advice = if self.declared.locations.len() > 1 || !location.workspaces.is_empty() {
            "if there is no such state, leave it out of the `states` block".to_owned()
        } else if is_waived {
            return None;
        } else {
            suggestion.exclude()
        };
        Some(self.gap(Sign::NoLocalState { path, advice }))
    }

    /// The first local state that is expected, but missing. Many modules leave the default
    /// workspace unused, so a state in any of the local `workspaces` is enough, unless one is
    /// declared.
    fn absent_state(&self, location: &Location, workspaces: &[String]) -> Option<PathBuf> {
        let backend = &location.site.backend;
        let mut expected: Vec<_> = location.workspaces.iter().collect();
        if !workspaces.iter().any(|name| backend.has_local_state(name)) {
            expected.extend(workspaces.last());
        }

        expected
            .into_iter()
            .filter(|name| !backend.has_local_state(name))
            .filter_map(|name| backend.state_path(name))
            .find(|path| !self.declared.excludes(path))
    }

    fn gap(&self, sign: Sign) -> Gap {
        Gap::new(self.module.source, sign)
    }
}

// Advising what to declare.
impl Evidence<'_> {
    /// The error for a declaration that cannot be evaluated. If the module's own files are at
    /// fault, it says how to do without them.
    fn declaration_error(&self, declaration: &Declaration, error: Error) -> Error {
        // A declaration that names a backend type bypasses the module's `backend` block.
        let mut bypassing = declaration.clone();
        bypassing.backend = Some("local".to_owned());
        let has_files = declaration
            .var_files
            .iter()
            .all(|file| self.module.source.join(file).exists());

        if has_files && self.module.backend(&bypassing).is_ok() {
            self.unknown(
                cause_of(&error),
                self.suggest(ModuleBlockContent::Everything),
            )
            .into()
        } else {
            error
        }
    }

    fn unknown(&self, cause: String, suggestion: Suggestion) -> UnitError {
        UnitError::UnknownLocation {
            cause,
            config: suggestion.config.clone(),
            label: suggestion.label(),
            declaration: suggestion.declaration(),
            advice: [suggestion.declare(), vec![suggestion.exclude()]].concat(),
        }
    }

    /// The declaration that would supply what the module's `backend` block leaves open.
    fn suggestion(&self) -> Suggestion {
        let placeholder = || PLACEHOLDER.to_owned();
        let evaluated = self.module.backend(&Declaration::default());

        let block = match (pattern_of(self.backend_files), evaluated) {
            (Some(files), _) => ModuleBlockContent::BackendFile(files),
            (_, Ok((backend, variables))) if variables.is_empty() => {
                if backend.is_completed_by(self.environment) {
                    ModuleBlockContent::Empty
                } else {
                    ModuleBlockContent::BackendFile(placeholder())
                }
            }
            (_, Ok((backend, _))) if backend.missing.is_some() => {
                ModuleBlockContent::BackendFile(placeholder())
            }
            (_, Err(_)) if !self.has_backend_variables() => ModuleBlockContent::Everything,
            _ => ModuleBlockContent::VariablesFile(
                pattern_of(&self.variables_files()).unwrap_or_else(placeholder),
            ),
        };
        self.suggest_location(block)
    }

    /// Suggests a block for another location than that of the `backend` block. A declaration
    /// replaces the inferred location. That is no gap, because a complete block may be a placeholder.
    fn suggest_location(&self, block: ModuleBlockContent) -> Suggestion {
        let mut suggestion = self.suggest(block);
        suggestion.omits_own_location = self
            .own_location()
            .is_some_and(|own| !self.declared_backends().any(|other| own.covers(&other)));
        suggestion
    }

    /// The backend that a plain `tofu init` configures, if the module's block suffices.
    fn own_location(&self) -> Option<Backend> {
        let plain = ModuleInputs {
            inputs: &Inputs::default(),
            init: &CommandLine::default(),
            ..self.module
        };
        let (backend, _) = plain.backend(&Declaration::default()).ok()?;
        (!self.is_unit && plain.has_block() && backend.works_as_written()).then_some(backend)
    }

    fn declared_backends(&self) -> impl Iterator<Item = Backend> {
        self.declared
            .locations
            .iter()
            .flat_map(|declaration| self.module.backend(declaration))
            .map(|(backend, _)| backend)
    }

    fn has_backend_variables(&self) -> bool {
        let working = self.module.working;
        let Ok(Some(block)) = BackendBlock::read(working) else {
            return false;
        };
        !block.variables(working).is_empty()
    }

    /// The `.tfvars` files in the module's directory. Empty if `tofu` loads any of them by itself.
    fn variables_files(&self) -> Vec<String> {
        let mut names: Vec<_> = fs::read_dir(self.module.source)
            .into_iter()
            .flatten()
            .filter_map(|entry| entry.ok()?.file_name().into_string().ok())
            .filter(|name| name.ends_with(".tfvars"))
            .collect();

        let is_loaded =
            |name: &String| name == "terraform.tfvars" || name.ends_with(".auto.tfvars");
        if names.iter().any(is_loaded) {
            return Vec::new();
        }

        names.sort();
        names
    }

    fn suggest(&self, block: ModuleBlockContent) -> Suggestion {
        Suggestion::new(self.declared, self.module.source).with(block)
    }
}

/// Whether one of the `locations` keeps its default workspace in the same file as `backend`.
fn has_state_path(locations: &[Location], backend: &Backend) -> bool {
    let path = backend.state_path(workspace::DEFAULT);
    locations
        .iter()
        .any(|location| location.site.backend.state_path(workspace::DEFAULT) == path)
}

/// A copy of a declaration that also uses `file`.
fn with_file(declaration: &Declaration, file: &str, kind: FileKind) -> Declaration {
    let mut other = declaration.clone();
    match kind {
        FileKind::Variables => other.var_files.push(file.to_owned()),
        FileKind::Backend | FileKind::Shared => other.backend_config.push(file.to_owned()),
    }
    other
}

/// The block that would declare an unused file, in the manner of the `first` declaration.
fn block_for_file(first: &Declaration, file: &str, kind: FileKind) -> ModuleBlockContent {
    let settings = first.backend_config.len() + first.var_files.len();
    if settings == 1 && kind == FileKind::Variables {
        ModuleBlockContent::VariablesFile(file.to_owned())
    } else if settings <= 1 && first.var_files.is_empty() && first.backend.is_none() {
        ModuleBlockContent::BackendFile(file.to_owned())
    } else {
        ModuleBlockContent::Like(first.place.clone())
    }
}

/// An error on one line, without its advice.
fn cause_of(error: &Error) -> String {
    error.explain().without_help().one_line()
}

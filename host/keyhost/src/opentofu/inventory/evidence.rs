//! Decides in which backend locations a module has states.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use keyhost_config::backend::BackendBlock;
use keyhost_config::lookup::relative_to;
use keyhost_config::states::Declaration;
use keyhost_config::workspace;
use keyhost_secrets::message::Explain;
use keyhost_secrets::shown_text::sanitize;

use super::backend_files::siblings;
use crate::error::{Error, Result};
use crate::opentofu::paths::{absolute, directory_of, shown};
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::error::UnitError;
use crate::opentofu::unit::gap::{Block, FileKind, Gap, Sign, Suggestion, pattern_of};
use crate::opentofu::unit::lookup::{Declared, Origin};
use crate::opentofu::unit::site::{Location, Module, Site, StateVariables};

/// Stands for a file that keyhost cannot name.
const PLACEHOLDER: &str = "FILE";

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
        let module = &self.module;
        let declared = &self.declared.locations;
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
            locations
                .iter()
                .any(|it| it.site.backend.is_at(saved, self.environment))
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
        let is_known = locations
            .iter()
            .any(|it| it.site.backend.is_at(saved, self.environment));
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
        let module = &self.module;
        let local = Backend::implicit(self.module.source);
        let has = |backend: &Backend| {
            let path = backend.state_path(workspace::DEFAULT);
            let mut paths = locations
                .iter()
                .map(|it| it.site.backend.state_path(workspace::DEFAULT));
            paths.any(|other| other == path)
        };
        let is_live = if self.is_unit {
            has(&Backend::implicit(module.working))
        } else {
            !is_initialized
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

    /// `tofu` does not resolve a link in `abspath` and `path.cwd`.
    fn link_with_other_backend(&self, backend: &Backend) -> Option<&PathBuf> {
        self.links.iter().find(|working| {
            let linked = Module {
                working,
                ..self.module
            }
            .backend(&Declaration::default());
            linked.is_ok_and(|(other, _)| !backend.covers(&other))
        })
    }

    /// A declaration has backend settings, but no `backend` block exists for them.
    fn missing_backend(&self) -> Option<Gap> {
        let mut declared = self.declared.locations.iter();
        let is_missing = declared.any(|it| it.backend.is_none() && !it.backend_config.is_empty())
            && matches!(BackendBlock::read(self.module.working), Ok(None));
        let sign = || Sign::NoBackend(self.suggest(Block::Empty));
        is_missing.then(|| Gap::new(self.module.source, sign()))
    }

    /// A local state exists only in some checkouts, so its absence proves nothing. Many modules
    /// leave the default workspace unused, so a state in any workspace is enough, unless one is
    /// declared.
    fn absence(&self, location: &Location) -> Option<Gap> {
        let backend = &location.site.backend;
        let suggestion = self.suggest(Block::Empty);
        let workspaces = backend.local_workspaces();
        let has_none = !workspaces.iter().any(|it| backend.has_local_state(it));
        let expected = location
            .workspaces
            .iter()
            .chain(workspaces.last().filter(|_| has_none));
        let absent = expected.filter(|it| !backend.has_local_state(it));
        let path = absent
            .filter_map(|it| backend.state_path(it))
            .find(|it| !self.declared.excludes(it))?;
        // `Suggestion::exclude` says with a declaration that the top module has no state.
        let is_waived = location.is_declared && suggestion.is_top();
        let is_root = self.is_unit
            || self.module.has_block()
            || workspaces.len() + location.workspaces.len() > 1;
        let advice = if !is_root && (is_waived || !location.is_declared) {
            return None;
        } else if !self.is_unit && path.starts_with(directory_of(&suggestion.config)) {
            return Gap::of_absent_state(self.declared, self.module.source, path);
        } else if self.declared.locations.len() > 1 || !location.workspaces.is_empty() {
            "if there is no such state, leave it out of the `states` block".to_owned()
        } else if is_waived {
            return None;
        } else {
            suggestion.exclude()
        };
        Some(Gap::new(
            self.module.source,
            Sign::NoLocalState { path, advice },
        ))
    }

    fn other_locations(&self, locations: &[Location], cause: String) -> Gap {
        let backends = Vec::from_iter(locations.iter().map(|it| &it.site.backend));
        let covered = backends
            .iter()
            .map(|it| it.describe_among(&backends, self.environment));
        let sign = Sign::OtherLocations {
            covered: covered.collect(),
            cause,
            suggestion: self.suggestion(),
        };
        Gap::new(self.module.source, sign)
    }

    fn unknown(&self, cause: String, suggestion: Suggestion) -> UnitError {
        UnitError::UnknownLocation {
            cause,
            config: suggestion.config.clone(),
            label: suggestion.label(),
            declaration: suggestion.declaration(),
            advice: vec![suggestion.declare(), suggestion.exclude()],
        }
    }

    /// The error for a declaration that cannot be evaluated. If the module's own files are at
    /// fault, it says how to do without them.
    fn unsettled(&self, declaration: &Declaration, error: Error) -> Error {
        let mut complete = declaration.clone();
        complete.backend = Some("local".to_owned());
        let has_files = declaration
            .var_files
            .iter()
            .all(|it| self.module.source.join(it).exists());
        if has_files && self.module.backend(&complete).is_ok() {
            self.unknown(cause_of(&error), self.suggest(Block::Everything))
                .into()
        } else {
            error
        }
    }

    fn suggestion(&self) -> Suggestion {
        let placeholder = || PLACEHOLDER.to_owned();
        let evaluated = self.module.backend(&Declaration::default());
        self.suggest(match (pattern_of(self.backend_files), evaluated) {
            (Some(files), _) => Block::BackendFile(files),
            (_, Ok((backend, variables))) if variables.is_empty() => {
                if backend.is_completed_by(self.environment) {
                    Block::Empty
                } else {
                    Block::BackendFile(placeholder())
                }
            }
            (_, Ok((backend, _))) if backend.missing.is_some() => Block::BackendFile(placeholder()),
            (_, Err(_)) if !self.has_backend_variables() => Block::Everything,
            _ => Block::VariablesFile(
                pattern_of(&self.variables_files()).unwrap_or_else(placeholder),
            ),
        })
    }

    fn has_backend_variables(&self) -> bool {
        let working = self.module.working;
        let block = BackendBlock::read(self.module.working);
        block.is_ok_and(|block| block.is_some_and(|it| !it.variables(working).is_empty()))
    }

    /// The variables files beside the module that `tofu` does not load by itself.
    fn variables_files(&self) -> Vec<String> {
        let entries = fs::read_dir(self.module.source).into_iter().flatten();
        let names = entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
        let mut names = Vec::from_iter(names.filter(|name| name.ends_with(".tfvars")));
        let is_loaded =
            |name: &String| name == "terraform.tfvars" || name.ends_with(".auto.tfvars");
        if names.iter().any(is_loaded) {
            return Vec::new();
        }
        names.sort();
        names
    }

    fn suggest(&self, block: Block) -> Suggestion {
        Suggestion::new(self.declared, self.module.source).with(block)
    }

    /// Each file is tried on top of the first declaration. One with only credentials or options, or
    /// with the settings of a declaration, leads nowhere new.
    fn unused_files(&self, locations: &[Location]) -> Vec<Gap> {
        let Some(first) = self.declared.locations.first() else {
            return Vec::new();
        };
        let leads_elsewhere = |(file, kind): &(&String, FileKind)| {
            let mut other = first.clone();
            match kind {
                FileKind::Variables => other.var_files.push((*file).clone()),
                _ => other.backend_config.push((*file).clone()),
            }
            let mut known = locations.iter().filter(|it| it.is_declared);
            !self.module.backend(&other).is_ok_and(|(other, _)| {
                known.any(|it| it.site.backend.is_at(&other, self.environment))
            })
        };
        let gap = |(file, kind): (&String, FileKind)| {
            let block = match (first.backend_config.len() + first.var_files.len(), kind) {
                (1, FileKind::Variables) => Block::VariablesFile(file.clone()),
                (0 | 1, _) if first.var_files.is_empty() && first.backend.is_none() => {
                    Block::BackendFile(file.clone())
                }
                _ => Block::Like(first.place.clone()),
            };
            let file = absolute(self.module.source, file);
            let suggestion = self.suggest(block);
            Gap::new(
                self.module.source,
                Sign::UnusedFile {
                    file,
                    kind,
                    suggestion,
                },
            )
        };
        let variables = self.unused_variables_files(first);
        let files = [
            (self.backend_files, FileKind::Backend),
            (self.shared_files, FileKind::Shared),
            (&variables, FileKind::Variables),
        ];
        let files = files
            .iter()
            .flat_map(|(files, kind)| files.iter().map(|it| (it, *kind)));
        files.filter(leads_elsewhere).map(gap).collect()
    }

    /// For a module without a declaration, the first backend file that contradicts the location
    /// with which the module is initialized.
    fn undeclared_file(&self, locations: &[Location]) -> Option<Gap> {
        let leads_elsewhere = |file: &&String| {
            let mut declaration = Declaration::default();
            declaration.backend_config.push((*file).clone());
            !self.module.backend(&declaration).is_ok_and(|(other, _)| {
                locations
                    .iter()
                    .any(|it| other.is_part_of(&it.site.backend))
            })
        };
        let sign = Sign::UnusedFile {
            file: absolute(
                self.module.source,
                self.backend_files.iter().find(leads_elsewhere)?,
            ),
            kind: FileKind::Backend,
            suggestion: self.suggestion(),
        };
        Some(Gap::new(self.module.source, sign))
    }

    /// The module's own files beside its declared `var_files` that set a variable of the backend.
    fn unused_variables_files(&self, first: &Declaration) -> Vec<String> {
        let source = self.module.source;
        let context = self.module.context;
        let paths =
            |it: &Declaration| Vec::from_iter(it.var_files.iter().map(|it| absolute(source, it)));
        let used = Vec::from_iter(self.declared.locations.iter().flat_map(paths));
        let (_, variables) = match self.module.backend(first) {
            Ok(evaluated) if !used.is_empty() && !evaluated.1.is_empty() => evaluated,
            _ => return Vec::new(),
        };
        let own = paths(first).into_iter().filter(|it| it.starts_with(source));
        let mut files = Vec::from_iter(own.flat_map(|it| siblings(&it)));
        files.sort();
        files.dedup();
        files.retain(|file| {
            let name = file.to_string_lossy();
            let is_loaded = name.contains("/terraform.tfvars") || name.contains(".auto.tfvars");
            let mut names = context.variables_in(file).into_iter().flatten();
            !(is_loaded || used.contains(file) || self.declared.excludes(file))
                && names.any(|name| variables.contains(&name))
        });
        let names = files.iter().map(|file| relative_to(source, file));
        names.map(|it| it.to_string_lossy().into_owned()).collect()
    }
}

/// An error on one line, without its advice.
fn cause_of(error: &Error) -> String {
    error.explain().without_help().one_line()
}

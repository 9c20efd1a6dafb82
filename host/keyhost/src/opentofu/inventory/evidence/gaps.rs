//! Looks for signs that a module has states outside its known locations.
//!
//! A *location* is one set of backend settings, and a *declaration* is a `module` block that names
//! one in the `states` block of `keyhost.hcl`. A sign of a missed state is a [`Gap`]. For example,
//! `env/dev.tfbackend` is declared, but `env/prod.tfbackend` is not. Each gap comes with a
//! [`Suggestion`] of what to declare or exclude.
//!
//! To judge a file that no declaration uses, keyhost adds it to the module's first declaration and
//! evaluates the backend again. The file is harmless if that leads to a declared location.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::backend::BackendBlock;
use keyhost_config::lookup::relative_to;
use keyhost_config::states::Declaration;
use keyhost_secrets::shown_text::sanitize;

use super::advice::{PLACEHOLDER, block_for_file};
use super::{Evidence, Inferred};
use crate::error::Result;
use crate::opentofu::inventory::backend_files::siblings;
use crate::opentofu::state_resolution::backend::STATE_FILE;
use crate::opentofu::state_resolution::command_line::TWO_READINGS;
use crate::opentofu::state_resolution::gap::{FileKind, Gap, ModuleBlockContent, Sign, Suggestion};
use crate::opentofu::state_resolution::site::{Location, ModuleInputs};
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::{absolute, directory_of};

impl Evidence<'_> {
    /// The signs that the module has more than these `locations`. Fails if the backend is uncertain
    /// and no location is known.
    pub(super) fn location_gaps(
        &self,
        locations: &[Location],
        inferred: Inferred,
    ) -> Result<Vec<Gap>> {
        let mut gaps = Vec::new();
        if let Some(first) = self.declared.locations.first() {
            gaps.extend(self.unused_files(first, locations));
        } else if inferred.chosen.is_none() {
            // Neither Terragrunt nor the command's inputs have selected the backend.
            gaps.extend(self.undeclared_file(locations));
        }

        if let Some(cause) = inferred.uncertainty {
            if locations.is_empty() {
                return Err(self
                    .unknown_location(cause, self.suggest_completion())
                    .into());
            }
            // An unused file says more precisely what is missing.
            if gaps.is_empty() {
                gaps.push(self.other_locations(locations, cause, self.suggest_completion()));
            }
        }
        Ok(gaps)
    }

    /// A gap for each file that might name a location, but cannot be read: the backend that
    /// `tofu init` saved, and the files beside declared `var_files`.
    pub(super) fn unreadable_files(&self) -> Vec<Gap> {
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

    /// A gap for each unused file that, added to the `first` declaration, does not lead to a
    /// declared location. A file with only credentials or options causes none.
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

    /// The module's own files beside its declared `var_files` that set a variable of the backend,
    /// except those that `tofu` loads by itself.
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
            let is_loaded = is_loaded_automatically(file, source);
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
    /// with which the module is initialized. A wrapper may have added settings to those of the
    /// file, so the file need only be a part of the location.
    fn undeclared_file(&self, locations: &[Location]) -> Option<Gap> {
        let file = self.backend_files.iter().find(|file| {
            let declaration = with_file(&Declaration::default(), file, FileKind::Backend);
            !self.module.backend(&declaration).is_ok_and(|(other, _)| {
                locations
                    .iter()
                    .any(|location| other.is_part_of(&location.site.backend))
            })
        })?;

        Some(self.unused_file(file, FileKind::Backend, self.suggest_completion()))
    }

    fn unused_file(&self, file: &str, kind: FileKind, suggestion: Suggestion) -> Gap {
        let file = absolute(self.module.source, file);
        // Only its contents show that a file names a location, unless it is called `*.tfbackend`.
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
    pub(super) fn other_workspaces(&self, locations: &[Location]) -> Option<Gap> {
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

    /// The gap of a location that depends on the version of `tofu`, because the versions parse the
    /// arguments of `init` differently. For example, only OpenTofu 1.13 drops a newline at the end
    /// of a Terragrunt unit's `key`.
    pub(super) fn other_reading(&self, locations: &[Location]) -> Option<Gap> {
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

    /// The gap which says that the module may have more than these `locations`.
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

    /// The gap of a declaration that has backend settings, but no `backend` block for them. A
    /// declaration that names the backend's type needs no block.
    pub(super) fn missing_backend(&self) -> Option<Gap> {
        let needs_block = self.declared.locations.iter().any(|declaration| {
            declaration.backend.is_none() && !declaration.backend_config.is_empty()
        });
        let is_missing = needs_block && matches!(BackendBlock::read(self.module.working), Ok(None));

        is_missing.then(|| self.gap(Sign::NoBackend(self.suggest(ModuleBlockContent::Empty))))
    }

    /// The gap for a local state that is expected, but missing. Another checkout may have it.
    pub(super) fn absent_state_gap(&self, location: &Location) -> Option<Gap> {
        let suggestion = self.suggest(ModuleBlockContent::Empty);
        let workspaces = location.site.backend.local_workspaces();
        let path = self.absent_state(location, &workspaces)?;

        // The module in the configuration's own directory cannot be excluded, so users declare it
        // as `module "." {}` to say that it has no state.
        let is_waived = location.is_declared && suggestion.is_top();
        // A directory without any sign of a root module may be a child module, which has no state.
        let has_other_workspaces = workspaces.len() > 1 || !location.workspaces.is_empty();
        let is_root_module = self.is_unit || self.module.has_block() || has_other_workspaces;
        let expects_state = is_root_module || (location.is_declared && !is_waived);
        if !expects_state {
            return None;
        }

        // The `states` block can exclude the state's own file if that is below the configuration.
        if !self.is_unit && path.starts_with(directory_of(&suggestion.config)) {
            return Gap::of_absent_state(self.declared, self.module.source, path);
        }

        // Otherwise users can drop one of several declared states, or exclude the whole module. If
        // they have declared `module "." {}`, they have followed that advice already.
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
            // The last workspace is the default one only if there is no other.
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

/// Whether `tofu` loads a variables file in every run of `module`. It searches no subdirectory.
fn is_loaded_automatically(file: &Path, module: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(".json").unwrap_or(&name);
    file.parent() == Some(module) && (name == "terraform.tfvars" || name.ends_with(".auto.tfvars"))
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

//! The signs that a module has other locations, and the declaration that would settle it.

use std::fs;
use std::path::PathBuf;

use keyhost_config::backend::BackendBlock;
use keyhost_config::states::Declaration;

use super::{Evidence, Location, cause_of};
use crate::error::Error;
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::caller::directory_of;
use crate::opentofu::unit::error::UnitError;
use crate::opentofu::unit::gap::{Gap, Sign};
use crate::opentofu::unit::site::Module;
use crate::opentofu::unit::suggestion::{Block, Suggestion, pattern_of};

/// Stands for a file that keyhost cannot name.
const PLACEHOLDER: &str = "FILE";

impl Evidence<'_> {
    /// `tofu` does not resolve a link in `abspath` and `path.cwd`.
    pub(super) fn link_with_other_backend(&self, backend: &Backend) -> Option<&PathBuf> {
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
    pub(super) fn missing_backend(&self) -> Option<Gap> {
        let mut declared = self.declared.locations.iter();
        let is_missing = declared.any(|it| it.backend.is_none() && !it.backend_config.is_empty())
            && matches!(BackendBlock::read(self.module.working), Ok(None));
        let sign = || Sign::NoBackend(self.suggest(Block::Empty));
        is_missing.then(|| Gap::new(self.module.source, sign()))
    }

    /// A local state exists only in some checkouts, so its absence proves nothing. Many modules
    /// leave the default workspace unused, so a state in any workspace is enough, unless one is
    /// declared.
    pub(super) fn absence(&self, location: &Location) -> Option<Gap> {
        let (backend, suggestion) = (&location.site.backend, self.suggest(Block::Empty));
        let workspaces = backend.local_workspaces();
        let has_none = !workspaces.iter().any(|it| backend.has_local_state(it));
        let expected = (location.workspaces.iter()).chain(workspaces.last().filter(|_| has_none));
        let absent = expected.filter(|it| !backend.has_local_state(it));
        let path = (absent.filter_map(|it| backend.state_path(it)))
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

    pub(super) fn other_locations(&self, locations: &[Location], cause: String) -> Gap {
        let backends = Vec::from_iter(locations.iter().map(|it| &it.site.backend));
        let covered = (backends.iter()).map(|it| it.describe_among(&backends, self.environment));
        let sign = Sign::OtherLocations {
            covered: covered.collect(),
            cause,
            suggestion: self.suggestion(),
        };
        Gap::new(self.module.source, sign)
    }

    pub(super) fn unknown(&self, cause: String, suggestion: Suggestion) -> UnitError {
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
    pub(super) fn unsettled(&self, declaration: &Declaration, error: Error) -> Error {
        let mut complete = declaration.clone();
        complete.backend = Some("local".to_owned());
        let has_files =
            (declaration.var_files.iter()).all(|it| self.module.source.join(it).exists());
        match has_files && self.module.backend(&complete).is_ok() {
            true => (self.unknown(cause_of(&error), self.suggest(Block::Everything))).into(),
            false => error,
        }
    }

    pub(super) fn suggestion(&self) -> Suggestion {
        let placeholder = || PLACEHOLDER.to_owned();
        let evaluated = self.module.backend(&Declaration::default());
        self.suggest(match (pattern_of(self.backend_files), evaluated) {
            (Some(files), _) => Block::BackendFile(files),
            (_, Ok((backend, variables))) if variables.is_empty() => {
                match backend.is_completed_by(self.environment) {
                    true => Block::Empty,
                    false => Block::BackendFile(placeholder()),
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
        let (working, block) = (self.module.working, BackendBlock::read(self.module.working));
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

    pub(super) fn suggest(&self, block: Block) -> Suggestion {
        Suggestion::new(self.declared, self.module.source).with(block)
    }
}

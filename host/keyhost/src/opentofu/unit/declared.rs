//! Collects what the `states` blocks above a module declare for it.

use std::mem;
use std::path::{Path, PathBuf};

use keyhost_config::Context;
use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::FILE_NAME;
use keyhost_config::source::ConfigError;
use keyhost_config::states::{Declaration, States};
use keyhost_secrets::message::message;

use super::caller::{directory_of, identity};
use super::command_line::CommandLine;
use super::error::{UnitError, module_name};
use super::lookup::Lookup;
use super::site::Module;
use super::sparse;
use super::tree::repository;
use crate::error::{Error, Result};

/// The result of [`Lookup::declared`].
#[derive(Default)]
pub(crate) struct Declared {
    pub(crate) is_excluded: bool,
    pub(crate) locations: Vec<Declaration>,
    /// The nearest configuration, and the source directory relative to it.
    pub(crate) nearest: Option<(PathBuf, PathBuf)>,
    /// The `states` blocks in and above the directory, with their absolute directories.
    blocks: Vec<(PathBuf, States)>,
}

impl Declared {
    /// Whether one of the module's `states` blocks excludes the file at an absolute path.
    pub(crate) fn excludes(&self, file: &Path) -> bool {
        let mut blocks = self.blocks.iter();
        blocks.any(|(top, states)| file.strip_prefix(top).is_ok_and(|it| states.excludes(it)))
    }
}

impl Lookup {
    /// Collects the declarations for a source directory from the `states` blocks in and above it.
    pub(crate) fn declared(&self, source: &Path) -> Result<Declared> {
        let mut declared = Declared::default();
        let candidates = self.candidates(source);
        if self.is_enabled {
            self.check_unseen_declarations(source, &candidates)?;
        }
        let mut passed_over = None;
        for config in candidates.into_iter().flatten() {
            let top = directory_of(&config);
            let Ok(path) = source.strip_prefix(&top) else {
                continue;
            };
            let mut states = States::read(&config)?;
            declared.is_excluded |= states.excludes(path);
            declared.locations.extend(states.locations(path, source)?);
            let mut modules = mem::take(&mut states.modules).into_iter();
            let sets_variables = modules.find(|it| it.applies_to(path) && !it.var_files.is_empty());
            passed_over = passed_over.or(sets_variables);
            declared.nearest.get_or_insert((config, path.to_owned()));
            declared.blocks.push((top, states));
        }
        // A pattern also matches child modules, to which backend settings cannot apply.
        declared.locations.retain(|it| {
            let needs_block =
                it.is_pattern() && it.backend.is_none() && !it.backend_config.is_empty();
            !needs_block || !matches!(BackendBlock::read(source), Ok(None))
        });
        // The variables' defaults would choose the key of all its locations.
        if let Some(block) = passed_over
            && declared.locations.is_empty()
            && !declared.is_excluded
            && has_several_locations(source)
        {
            return Err(Error::Config(ConfigError::from(message!(
                "{}: the block matches {}, but none of its files",
                block.place,
                module_name(source),
                help = "declare that module's locations in a block of its own, or exclude it"
            ))));
        }
        Ok(declared)
    }

    /// Refuses a module whose key may depend on the `var_files` in a parent's configuration that is
    /// not among the `candidates`, or is not checked out.
    fn check_unseen_declarations(
        &self,
        source: &Path,
        candidates: &[Result<PathBuf>],
    ) -> Result<()> {
        for error in candidates.iter().filter_map(|it| it.as_ref().err()) {
            if let Error::Unit(error @ UnitError::OmittedConfiguration(path)) = error
                && sparse::may_declare_variables(path)
            {
                return Err(error.clone().into());
            }
        }
        let seen = Vec::from_iter(candidates.iter().flatten().map(|path| identity(path)));
        let declares = |config: &PathBuf| {
            let modules = States::read(config).unwrap_or_default().modules;
            let path = source.strip_prefix(config.with_file_name(""));
            path.is_ok_and(|path| {
                (modules.iter()).any(|it| !it.var_files.is_empty() && it.applies_to(path))
            })
        };
        let parents = source
            .ancestors()
            .take_while(|_| repository(source).is_none());
        let mut unseen = parents
            .map(|it| it.join(FILE_NAME))
            .filter(|it| it.is_file() && !seen.contains(it));
        match unseen.find(declares) {
            None => Ok(()),
            Some(config) => Err(UnitError::UnsearchedConfiguration {
                directory: source.to_owned(),
                config,
            }
            .into()),
        }
    }
}

/// Whether a module's backend is partial, or depends on a variable.
fn has_several_locations(source: &Path) -> bool {
    let module = Module {
        source,
        working: source,
        context: &Context::default(),
        inputs: &Inputs::default(),
        init: &CommandLine::default(),
    };
    let backend = module.backend(&Declaration::default()).ok();
    backend.is_none_or(|(backend, variables)| backend.missing.is_some() || !variables.is_empty())
}

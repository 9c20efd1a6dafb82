//! Evaluates a module's `backend` block for one location.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::Source;
use keyhost_config::states::Declaration;
use keyhost_config::syntax::Syntax;
use keyhost_config::{Context, template};

use crate::error::Result;
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::command_line::CommandLine;

/// A module with the inputs that its `backend` block is evaluated with.
pub(crate) struct Module<'a> {
    pub(crate) source: &'a Path,
    pub(crate) working: &'a Path,
    /// Caches the variables files that were read, because a pipe can be read only once.
    pub(crate) context: &'a Context,
    pub(crate) inputs: &'a Inputs,
    /// The arguments of `tofu init`, if they are known.
    pub(crate) init: &'a CommandLine,
}

impl Module<'_> {
    /// The backend of a declared location, and the variables that it depends on.
    pub(crate) fn backend(&self, declared: &Declaration) -> Result<(Backend, BTreeSet<String>)> {
        let own = BackendBlock::read(self.working).map_err(Into::into);
        let own = own.and_then(|block| self.evaluate(block, declared));
        match (&declared.backend, own) {
            (Some(kind), Ok(own)) if own.0.kind == *kind && self.has_block() => Ok(own),
            (Some(kind), _) => self.evaluate(empty_block(kind)?, declared),
            (None, own) => own,
        }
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
        let (inputs, kind) = (self.backend_inputs(declared), block.kind().to_owned());
        let overrides = [
            self.init.values("backend-config"),
            declared.backend_config.clone(),
        ];
        let evaluated = block.evaluate(self.working, self.context, &inputs, &overrides.concat())?;
        let backend = Backend::new(&kind, evaluated.settings, self.working);
        Ok((backend, evaluated.variables))
    }

    /// Ranks the variables as for a configuration: the location's `var_files` come last. Among the
    /// `-var` and `-var-file` options of `tofu init`, the later one wins.
    pub(crate) fn backend_inputs(&self, declared: &Declaration) -> Inputs {
        let (mut inputs, mut values) = (self.inputs.clone(), Vec::new());
        let mut add_file = |path: PathBuf, earlier: &mut Vec<(String, String)>| {
            let names = self.context.variables_in(&path).unwrap_or_default();
            earlier.retain(|(name, _)| !names.contains(name));
            inputs.files.push(path);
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
        values.splice(..0, self.inputs.values.clone());
        for path in self.var_files(declared) {
            add_file(path, &mut values);
        }
        Inputs { values, ..inputs }
    }

    pub(crate) fn var_files(&self, declared: &Declaration) -> Vec<PathBuf> {
        let files = declared.var_files.iter();
        files.map(|file| self.source.join(file)).collect()
    }
}

fn empty_block(kind: &str) -> Result<Option<BackendBlock>> {
    let text = format!("terraform {{\nbackend {} {{}}\n}}", template::quote(kind));
    let source = Source::new("the `states` block".to_owned(), text);
    Ok(BackendBlock::parse(source, Syntax::Hcl)?)
}

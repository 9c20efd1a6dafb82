//! The values of a module's variables, for a `tofu` that keyhost starts.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value};

use crate::blocks::assemble;
use crate::language::names::{Symbols, locals};
use crate::language::variable::variables;
use crate::load::context::Context;
use crate::load::inputs::Inputs;
use crate::load::module::ModuleFiles;
use crate::load::source_map::Sources;
use crate::parse::document::Body;
use crate::source::ConfigError;

/// The variables that a module's own `encryption` block depends on.
///
/// # Errors
/// [`ConfigError`] if the module's files are invalid.
pub fn encryption_variables(directory: &Path) -> Result<BTreeSet<String>, ConfigError> {
    let (sources, body) = read(directory, &Context::default())?;
    let symbols = Symbols {
        locals: locals(&sources, &body)?,
        ..Symbols::default()
    };
    let blocks = body.blocks("encryption");
    let expressions = Vec::from_iter(blocks.flat_map(|block| block.body.expressions()));
    let names = body.blocks("variable").map(|block| block.labels.concat());
    Ok(names
        .filter(|name| expressions.iter().any(|it| symbols.has_variable(it, name)))
        .collect())
}

/// The values that `inputs` give to those of `names` that the module declares. Its declarations
/// decide whether a `-var` value is a string or an expression.
///
/// # Errors
/// [`ConfigError`] if a file is invalid, or a value that the `encryption` block needs.
pub fn values(
    directory: &Path,
    context: &Context,
    inputs: &Inputs,
    names: &BTreeSet<String>,
) -> Result<Map<String, Value>, ConfigError> {
    let optional = inputs.values.iter().map(|(name, _)| name.clone());
    let (sources, body) = read(directory, &context.fork().optional_values(optional))?;
    let (needed, mut values) = (encryption_variables(directory)?, Map::new());
    let all = variables(&sources, &body, directory, &[], inputs)?;
    for (name, variable) in all.into_iter().filter(|(name, _)| names.contains(name)) {
        let value = variable
            .fault
            .map_or(Ok(variable.value), Err)
            .and_then(|it| {
                // A number with too many digits would be rounded, or become a string.
                let [exact, rounded] =
                    [false, true].map(|rounds| it.as_ref().map(|it| it.plain(rounds)));
                let json = serde_json::to_value(&exact)
                    .ok()
                    .filter(|_| exact == rounded);
                json.ok_or_else(|| {
                    ConfigError::new(format!("the variable {name} cannot be passed to tofu"))
                })
            });
        if value.is_ok() || needed.contains(&name) {
            values.insert(name, value?);
        }
    }
    Ok(values)
}

fn read(directory: &Path, context: &Context) -> Result<(Sources, Body), ConfigError> {
    let mut sources = Sources::new("the module".to_owned());
    sources.context = context.clone();
    let files = ModuleFiles {
        own: None,
        ..ModuleFiles::list(directory)?
    };
    let body = assemble::module(&mut sources, &files)?;
    Ok((sources, body))
}

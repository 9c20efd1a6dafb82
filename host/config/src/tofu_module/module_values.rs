//! A module's variables: which blocks use them, and their values for a `tofu` that keyhost starts.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value};

use crate::blocks::assemble;
use crate::language::names::{Symbols, Uses, locals};
use crate::language::variable::{is_marked, variables};
use crate::load;
use crate::load::context::Context;
use crate::load::inputs::Inputs;
use crate::load::module::ModuleFiles;
use crate::load::source_map::Sources;
use crate::load::tf_encryption;
use crate::parse::document::{Block, Body};
use crate::parse::layout::MODULE_FILE;
use crate::parse::scanner;
use crate::parse::syntax::Syntax;
use crate::source::ConfigError;

/// Whether a module declares a variable, or may do so in a file that keyhost cannot read.
pub fn declares(directory: &Path, name: &str) -> bool {
    let search = || {
        let files = ModuleFiles::list(directory)?;
        for path in &files.primary {
            let source = load::read::read(path)?;
            if source.text().contains("variable") && source.text().contains(name) {
                let body = Syntax::of(path).parse(&source, &MODULE_FILE)?;
                if body.blocks("variable").any(|block| block.labels == [name]) {
                    return Ok(true);
                }
            }
        }
        Ok::<_, ConfigError>(false)
    };
    search().unwrap_or(true)
}

/// The variables that a module uses in some top-level blocks, directly or through local values.
/// `counts` takes the type of a block, and whether the variable is marked as secret. Returns `None`
/// if the module's files are invalid.
pub fn used_variables(
    directory: &Path,
    counts: impl Fn(&str, bool) -> bool,
) -> Option<BTreeSet<String>> {
    let (sources, body) = read(directory, &Context::default()).ok()?;
    let symbols = Symbols {
        locals: locals(&sources, &body).ok()?,
        ..Symbols::default()
    };
    let references = references(directory)?;

    let is_used = |variable: &&Block| {
        let own = variable.labels.concat();
        let is_secret = is_marked(variable);
        references
            .iter()
            .filter(|[kind, ..]| counts(kind, is_secret))
            .any(|[_, root, name]| match symbols.locals.get(name) {
                Some(local) if root == "local" => symbols.has_variable(&local.expression, &own),
                _ => root == "var" && *name == own,
            })
    };

    let used = body
        .blocks("variable")
        .filter(is_used)
        .map(|block| block.labels.concat())
        .collect();
    Some(used)
}

/// Each reference to a variable or local value, as the type of its top-level block, `var` or
/// `local`, and the name.
fn references(directory: &Path) -> Option<BTreeSet<[String; 3]>> {
    let files = ModuleFiles::list(directory).ok()?;

    let mut references = BTreeSet::new();
    for path in files.primary.iter().chain(&files.overrides) {
        // The file is only scanned, because keyhost cannot parse every expression of a resource.
        let source = load::read::read(path).ok()?;
        if Syntax::of(path) == Syntax::Json {
            references.extend(json_references(source.text())?);
        } else {
            references.extend(native_references(source.text())?);
        }
    }
    Some(references)
}

fn native_references(text: &str) -> Option<Vec<[String; 3]>> {
    let scanned = scanner::scan(text.as_bytes())?;

    let mut references = Vec::new();
    for reference in scanned.references() {
        let started = scanned
            .items
            .partition_point(|item| item.name.start < reference.offset);
        let block = scanned.items[..started].last()?;
        let kind = &text[block.name.clone()];
        references.push([kind, reference.root, reference.name].map(str::to_owned));
    }
    Some(references)
}

fn json_references(text: &str) -> Option<Vec<[String; 3]>> {
    let mut references = Vec::new();
    for (kind, body) in serde_json::from_str::<Map<_, _>>(text).ok()? {
        for template in templates(&body) {
            // Some strings, such as descriptions, need not be valid templates.
            let Some(scanned) = scanner::scan_template(template.as_bytes()) else {
                continue;
            };
            for reference in scanned.references() {
                references.push([kind.as_str(), reference.root, reference.name].map(str::to_owned));
            }
        }
    }
    Some(references)
}

/// The strings and keys in a JSON value, as templates.
fn templates(value: &Value) -> Vec<String> {
    let mut found = Vec::new();
    match value {
        Value::String(text) => found.push(text.clone()),
        Value::Array(items) => found.extend(items.iter().flat_map(templates)),
        Value::Object(fields) => {
            for (key, field) in fields {
                let inner = templates(field);
                // These hold addresses such as `aws.region[var.name]`, which are bare expressions.
                if matches!(key.as_str(), "provider" | "providers" | "to") {
                    found.extend(inner.iter().map(|address| format!("${{{address}}}")));
                }
                found.push(key.clone());
                found.extend(inner);
            }
        }
        _ => {}
    }
    found
}

/// The variables that a module's own `encryption` block depends on.
///
/// # Errors
/// [`ConfigError`] if the module's files are invalid.
pub fn encryption_variables(directory: &Path) -> Result<BTreeSet<String>, ConfigError> {
    Ok(VariableRoles::read(directory, &Inputs::default())?.encryption)
}

/// The names of a module's variables, by how `tofu` treats them.
#[derive(Default)]
#[non_exhaustive]
pub struct VariableRoles {
    /// Those that are `sensitive` or `ephemeral`.
    pub secret: BTreeSet<String>,
    /// Those that are `const`, which every command evaluates.
    pub constant: BTreeSet<String>,
    /// Those that the module's `encryption` block or `TF_ENCRYPTION` depends on.
    pub encryption: BTreeSet<String>,
}

impl VariableRoles {
    /// Reads the module's files, and the `TF_ENCRYPTION` of `inputs`.
    ///
    /// # Errors
    /// [`ConfigError`] if the module's files are invalid.
    pub fn read(directory: &Path, inputs: &Inputs) -> Result<Self, ConfigError> {
        let (sources, body) = read(directory, &Context::default())?;
        let symbols = Symbols {
            locals: locals(&sources, &body)?,
            ..Symbols::default()
        };
        let inherited = inherited_encryption(inputs);
        let expressions: Vec<_> = body
            .blocks("encryption")
            .flat_map(|block| block.body.expressions())
            .chain(inherited.expressions())
            .collect();

        let mut roles = Self::default();
        for block in body.blocks("variable") {
            let name = block.labels.concat();
            if is_marked(block) {
                roles.secret.insert(name.clone());
            }
            if let Some(constant) = block.body.attribute("const")
                && constant.value.expression.as_bool() != Some(false)
            {
                roles.constant.insert(name.clone());
            }
            if expressions
                .iter()
                .any(|expression| symbols.has_variable(expression, &name))
            {
                roles.encryption.insert(name);
            }
        }
        Ok(roles)
    }
}

/// Whether the `TF_ENCRYPTION` of `inputs` refers to a module's variables or local values.
pub fn encryption_needs_module(inputs: &Inputs) -> bool {
    inherited_encryption(inputs)
        .expressions()
        .into_iter()
        .map(Uses::of)
        .any(|uses| uses.any_variable || !uses.variables.is_empty() || !uses.locals.is_empty())
}

/// The blocks of `TF_ENCRYPTION`. Empty if it is absent or invalid.
fn inherited_encryption(inputs: &Inputs) -> Body {
    tf_encryption::source(inputs.encryption.as_ref())
        .and_then(|source| tf_encryption::parse(&source).ok())
        .unwrap_or_default()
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
    let needed = encryption_variables(directory)?;
    let all = variables(&sources, &body, directory, &[], inputs)?;

    let mut values = Map::new();
    for (name, variable) in all.into_iter().filter(|(name, _)| names.contains(name)) {
        let value = match variable.fault {
            Some(fault) => Err(fault),
            None => {
                // A number with too many digits would be rounded, or become a string.
                let exact = variable.value.as_ref().map(|value| value.plain(false));
                let rounded = variable.value.as_ref().map(|value| value.plain(true));
                match serde_json::to_value(&exact) {
                    Ok(json) if exact == rounded => Ok(json),
                    _ => Err(ConfigError::new(format!(
                        "the variable {name} cannot be passed to tofu"
                    ))),
                }
            }
        };

        if value.is_ok() || needed.contains(&name) {
            values.insert(name, value?);
        }
    }
    Ok(values)
}

/// The values that `tofu` finds itself: the defaults, `TF_VAR_…` of `inputs`, and the module's
/// variables files. Values that keyhost cannot evaluate are left out.
///
/// # Errors
/// [`ConfigError`] if a file is invalid.
pub fn own_values(directory: &Path, inputs: &Inputs) -> Result<Map<String, Value>, ConfigError> {
    let (sources, body) = read(directory, &Context::default())?;
    let files = ModuleFiles::list(directory)?.variables;
    let inputs = Inputs {
        module_environment: inputs.module_environment.clone(),
        ..Inputs::default()
    };

    let values = variables(&sources, &body, directory, &files, &inputs)?
        .into_iter()
        .filter_map(|(name, variable)| {
            let value = serde_json::to_value(variable.value?.plain(false)).ok()?;
            Some((name, value))
        })
        .collect();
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

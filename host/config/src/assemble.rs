//! Merges a configuration's files into one normalized body.

use std::path::Path;

use keyhost_secrets::message::message;

use super::blocks::component_blocks;
use super::document::Body;
use super::encryption::encryption;
use super::environment;
use super::inputs::Inputs;
use super::layout::{FILE, Layout, MODULE_FILE};
use super::merge::{join, normalise, override_with};
use super::module::{ModuleFiles, refuse_own_pipe};
use super::overrides;
use super::source::{ConfigError, Source};
use super::sources::Sources;
use super::syntax::Syntax;

/// Reads a keyhost configuration file.
pub(super) fn file(sources: &mut Sources, path: &Path) -> Result<Body, ConfigError> {
    refuse_own_pipe(path)?;
    let source = sources.context.read(path)?;
    text(sources, source, Syntax::of(path))
}

/// Parses the contents of a keyhost configuration file.
pub(super) fn text(
    sources: &mut Sources,
    source: Source,
    syntax: Syntax,
) -> Result<Body, ConfigError> {
    let mut body = syntax.parse(sources.add(source), &FILE)?;
    normalise(&mut body);
    Ok(body)
}

/// Reads an OpenTofu module, and merges its `keyhost.hcl` or `keyhost.json` over it.
pub(super) fn module(sources: &mut Sources, files: &ModuleFiles) -> Result<Body, ConfigError> {
    let mut base = Body::default();
    for path in &files.primary {
        join(&mut base, parse(sources, path, &MODULE_FILE)?);
    }
    normalise(&mut base);
    check(sources, &base)?;
    for path in &files.overrides {
        let mut over = parse(sources, path, &MODULE_FILE)?;
        normalise(&mut over);
        check(sources, &over)?;
        check_override_targets(sources, &base, &over)?;
        overrides::drop_aliases(sources, &base, &mut over);
        override_with(&mut base, over);
    }
    if let Some(path) = &files.own {
        let over = file(sources, path)?;
        check(sources, &over)?;
        override_with(&mut base, over);
    }
    Ok(base)
}

/// Merges `TF_ENCRYPTION` over `base`. Returns whether the variable replaced a setting in the
/// keyhost configuration file. Replacing a setting in a module file does not count.
pub(super) fn environment(
    sources: &mut Sources,
    base: &mut Body,
    inputs: &Inputs,
) -> Result<bool, ConfigError> {
    let Some(source) = environment::source(inputs.encryption.as_ref()) else {
        return Ok(false);
    };
    let mut over = environment::parse(sources.add(source))?;
    if environment::delegates_to_keyhost(&over) {
        return Ok(false);
    }
    check(sources, base)?;
    check(sources, &over)?;
    overrides::drop_aliases(sources, base, &mut over);
    let replaced = overrides::replaced(sources, base, &over);
    if !replaced.is_empty() {
        let (settings, file) = (replaced.join(", "), sources.name());
        let warning = message!(
            "TF_ENCRYPTION overrides {settings} in {file}",
            help = "unset TF_ENCRYPTION to use the configured key"
        );
        sources.warnings.push(warning.to_string());
    }
    override_with(base, over);
    Ok(!replaced.is_empty())
}

fn parse(sources: &mut Sources, path: &Path, layout: &Layout) -> Result<Body, ConfigError> {
    Syntax::of(path).parse(sources.read(path)?, layout)
}

/// Validates a body before merging, which would otherwise hide duplicate blocks.
fn check(sources: &Sources, body: &Body) -> Result<(), ConfigError> {
    encryption(sources, body)?;
    component_blocks(sources, body).map(drop)
}

/// Rejects overrides of local values and variables that no primary file declares, as OpenTofu does.
fn check_override_targets(sources: &Sources, base: &Body, over: &Body) -> Result<(), ConfigError> {
    let missing = |span, what: &str, name: &str| {
        let message = format!("there is no {what} \"{name}\" in another file to override");
        Err(sources.error(span, message))
    };
    let locals = over.blocks("locals");
    for local in locals.flat_map(|block| &block.body.attributes) {
        let mut locals = base.blocks("locals");
        if !locals.any(|block| block.body.attribute(&local.name).is_some()) {
            return missing(&local.span, "local value", &local.name);
        }
    }
    for variable in over.blocks("variable") {
        let mut variables = base.blocks("variable");
        if !variables.any(|base| base.labels == variable.labels) {
            return missing(&variable.span, "variable", &variable.labels.concat());
        }
    }
    Ok(())
}

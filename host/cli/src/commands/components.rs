//! `keyhost components`.

use std::fmt::Write;
use std::path::Path;

use keyhost::key_provider::Registry;
use keyhost_config::components::Listing;
use keyhost_config::source::ConfigError;

use super::inspect::Inspection;
use crate::cli::{Components, Format, Global};
use crate::error::{CONFIGURATION, CommandEnded, FAILED};
use crate::{files, stderr};

pub(crate) fn run(global: &Global, command: &Components) -> anyhow::Result<()> {
    if command.paths.is_empty() {
        return list_built_in(global);
    }

    // After an error nothing is printed, because a pipeline would take a shorter list for the whole.
    let listing = Listing::read(&command.paths).map_err(print_errors)?;
    match command.format {
        Format::Text => files::print(listing.to_string())?,
        Format::Json => files::print_json(&listing.json())?,
    }

    if listing.unknown().is_empty() {
        return Ok(());
    }
    print_errors(listing.unknown().to_vec());
    Err(CommandEnded(FAILED).into())
}

/// Prints the errors of several configurations, and returns their exit code.
pub(super) fn print_errors(errors: Vec<ConfigError>) -> CommandEnded {
    for error in errors {
        stderr::error(&error.into());
    }
    CommandEnded(CONFIGURATION)
}

/// Lists the bundled components and the built-in key providers.
fn list_built_in(global: &Global) -> anyhow::Result<()> {
    let width = keyhost_components::BUNDLED
        .iter()
        .map(|bundled| bundled.name.len())
        .max()
        .unwrap_or_default();

    let mut text = String::new();
    for bundled in keyhost_components::BUNDLED {
        let inspection = Inspection::of(global, Path::new(bundled.name), Some(bundled))?;
        let secrets = if inspection.interface.imports_secrets() {
            "sees secrets if you grant it"
        } else {
            "sees no secret"
        };
        // Writing to a `String` cannot fail.
        let _ = writeln!(
            text,
            "{:<width$}  {:<18}  {}  {secrets:<28}  {}",
            bundled.name,
            inspection.kind.to_string(),
            inspection.descriptor.version,
            inspection.digest,
        );
    }

    for native in Registry::default().descriptors() {
        let version = &native.version;
        let _ = writeln!(
            text,
            "{:<width$}  {:<18}  {version}  uses your credentials         built into keyhost",
            native.id, "key provider",
        );
    }
    files::print(text)
}

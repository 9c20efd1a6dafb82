use std::fmt::Write;
use std::path::Path;

use keyhost::key_provider::Registry;

use super::inspect::Inspection;
use crate::cli::Global;
use crate::files;

/// Lists the bundled components and the built-in key providers.
pub(crate) fn run(global: &Global) -> anyhow::Result<()> {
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

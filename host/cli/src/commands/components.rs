use std::fmt::Write;
use std::path::Path;

use keyhost::key_provider::Registry;

use super::inspect::Facts;
use crate::cli::Global;
use crate::files;

/// Lists the components and the native key providers that come with keyhost.
pub(crate) fn run(global: &Global) -> anyhow::Result<()> {
    let mut text = String::new();
    for official in keyhost_components::BUNDLED {
        let facts = Facts::of(global, Path::new(official.name), Some(official))?;
        let secrets = match facts.interface.imports_secrets() {
            true => "sees secrets if you grant it",
            false => "sees no secret",
        };
        // Writing to a text cannot fail.
        let _ = writeln!(
            text,
            "{:<12}  {:<18}  {}  {secrets:<28}  {}",
            official.name,
            facts.kind.to_string(),
            facts.descriptor.version,
            facts.digest,
        );
    }
    for native in Registry::default().descriptors() {
        let version = &native.version;
        let _ = writeln!(
            text,
            "{:<12}  {:<18}  {version}  uses your credentials         built into keyhost",
            native.id, "key provider",
        );
    }
    files::print(text)
}

use std::fs;

use anyhow::Context;

use crate::cli::Bindings;
use crate::files;
use crate::project::bindings;

/// Writes the bindings for a language and a kind of component.
pub(crate) fn run(command: &Bindings) -> anyhow::Result<()> {
    let bindings = bindings::generate(command.language, command.kind);
    for (name, bytes) in bindings.context("failed to generate the bindings")?.iter() {
        let path = command.directory.join(name);
        let directory = files::parent(&path);
        fs::create_dir_all(directory)
            .with_context(|| format!("failed to create {}", files::shown(directory)))?;
        files::publish(&path, bytes)?;
    }
    Ok(())
}

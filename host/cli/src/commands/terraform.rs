//! `keyhost terraform`, an alias for the commands of `terraform-provider-keyhost`.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

use keyhost_config::inputs::OWN_PREFIX;
use keyhost_secrets::message::message;

use crate::cli::Global;
use crate::cli::values::variable;
use crate::error::{StartFailed, UsageError};

const PLUGIN: &str = "terraform-provider-keyhost";

pub(crate) fn run(global: &Global, subcommand: &str) -> anyhow::Result<()> {
    if !global.var_file.is_empty() {
        let message = message!(
            "{PLUGIN} does not read --var-file",
            help = "set {OWN_PREFIX}NAME instead"
        );
        return Err(UsageError::new(message).into());
    }

    let sibling = env::current_exe()?.canonicalize()?.with_file_name(PLUGIN);
    let mut plugin = Command::new(if sibling.exists() {
        sibling
    } else {
        PLUGIN.into()
    });

    // The plugin takes its settings only from the environment.
    if let Some(path) = &global.config {
        plugin.env("KEYHOST_CONFIG", path);
    }
    if let Some(path) = &global.cache_dir {
        plugin.env("KEYHOST_CACHE_DIR", path);
    }
    for assignment in &global.var {
        let (name, value) = variable(assignment)?;
        plugin.env(format!("{OWN_PREFIX}{name}"), value);
    }

    let cause = plugin.arg(subcommand).exec();
    let program = PLUGIN.to_owned();
    Err(StartFailed { program, cause }.into())
}

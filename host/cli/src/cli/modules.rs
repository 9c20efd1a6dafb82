//! Arguments of the commands that reach states through `tofu`.

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use keyhost::tofu::OtherMethod;

use super::values::{Format, parse_duration, parse_method, parse_old_method};

#[derive(Args)]
pub(crate) struct Modules {
    /// Directories to search for root modules, Terragrunt units and stacks
    #[arg(value_name = "DIRECTORY", default_value = ".")]
    pub(crate) directories: Vec<PathBuf>,
    /// Also accept states that use this method: unencrypted, opentofu, parent, or a
    /// method.TYPE.NAME of the module
    #[arg(long, value_name = "METHOD", value_parser = parse_old_method)]
    pub(crate) migrate_from: Option<OtherMethod>,
    /// Cover only the states that are configured for this team key file
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// How long to wait for each state's lock, such as 30s, 5m or 1h
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
    pub(crate) lock_timeout: Duration,
    /// Number of states to process in parallel
    #[arg(long, value_name = "N", default_value = "8")]
    pub(crate) jobs: NonZeroUsize,
    /// The OpenTofu program to run, such as tofu1.11.5 [default: tofu] [env: KEYHOST_TOFU]
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) tofu: Option<OsString>,
}

#[derive(Args)]
pub(crate) struct Rekey {
    #[command(flatten)]
    pub(crate) modules: Modules,
    /// Write states with this method instead, to stop using keyhost: unencrypted, opentofu, or a
    /// method.TYPE.NAME of the module
    #[arg(long, value_name = "METHOD", value_parser = parse_method, conflicts_with = "migrate_from")]
    pub(crate) migrate_to: Option<OtherMethod>,
    /// Decrypt each state and show what would change, but write nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also rekey in backends without locking, which could overwrite a concurrent apply
    #[arg(long)]
    pub(crate) allow_unlocked: bool,
}

#[derive(Args)]
pub(crate) struct Status {
    #[command(flatten)]
    pub(crate) modules: Modules,
    /// Fail unless every state matches the configuration
    #[arg(long)]
    pub(crate) check: bool,
    /// Also fail unless this person has lost all access: a member's name or public key (repeatable)
    #[arg(long, value_name = "WHO", requires = "check", conflicts_with_all = ["key_file", "migrate_from"])]
    pub(crate) without: Vec<String>,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) format: Format,
}

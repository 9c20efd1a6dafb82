//! Asks Terragrunt where and how it would run `tofu` for a unit.
//!
//! Running every command through Terragrunt would read the unit's dependencies each time, and
//! would select the unit's workspace in those dependencies too.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::process;
use crate::error::Result;

pub(super) const FILE_NAMES: [&str; 2] = ["terragrunt.hcl", "terragrunt.hcl.json"];

/// The first NUL separates the result from the output of hooks.
const SCRIPT: &str = r#"printf '\0%s\0' "$(pwd -P)" && env -0"#;

pub(super) fn is_unit(directory: &Path) -> bool {
    FILE_NAMES.iter().any(|name| directory.join(name).is_file())
}

/// Initializes the unit. Returns its working directory, and its environment with the inputs and
/// the credentials of an assumed role.
pub(super) fn prepare(mut terragrunt: Command) -> Result<(PathBuf, Vec<(OsString, OsString)>)> {
    terragrunt.args([
        "exec",
        "--non-interactive",
        "--no-color",
        "--log-level=error",
        "--log-custom-format=%msg",
    ]);
    terragrunt.args(["--in-download-dir", "--", "sh", "-c", SCRIPT]);
    let finished = process::run(&mut terragrunt, Stdio::piped())?;
    let mut fields = finished.stdout.split(|byte| *byte == 0).skip(1);
    let Some(directory) = fields.next().filter(|_| finished.succeeded) else {
        return Err(finished.error("Terragrunt failed to initialize the unit"));
    };
    let owned = |bytes: &[u8]| OsStr::from_bytes(bytes).to_owned();
    let variables = fields.filter_map(|field| {
        let equals = memchr::memchr(b'=', field)?;
        Some((owned(&field[..equals]), owned(&field[equals + 1..])))
    });
    Ok((owned(directory).into(), variables.collect()))
}

//! Keeps Terraform, which ignores the guard file and `TF_ENCRYPTION`, from writing the state of a
//! guarded module under `keyhost exec`.
//!
//! A command that finds `terraform` in `PATH` gets a link to keyhost, which refuses. For a program
//! that a wrapper starts in another way, there is only the [check afterwards](super::bypass).

use std::ffi::{OsStr, OsString};
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};
use std::{env, io, iter};

use keyhost_secrets::message::message;

use super::guard;
use crate::error::{Result, TofuError};
use crate::opentofu::agent::invocation::Invocation;
use crate::opentofu::runner::{messages, process};
use crate::opentofu::server::Server;
use crate::opentofu::state_resolution::program;
use crate::paths::shown;

/// The name of the program, and of the link to keyhost that stands in for it.
pub const NAME: &str = "terraform";

/// Refuses a Terraform command that would write a guarded module's state, because Terraform itself
/// ignores the guard file. `program` is the command's first word.
///
/// # Errors
/// If the command would have Terraform write the state of a guarded module.
#[doc(hidden)]
pub fn refuse_terraform(invocation: &Invocation, program: &OsStr) -> Result<()> {
    refuse(invocation, Command::new(program))
}

/// Like [`refuse_terraform`], for a wrapper's call. Linters and test scripts need `init` and `plan`,
/// so those pass. `command` starts the program, and has no arguments yet.
///
/// # Errors
/// As for [`refuse_terraform`].
pub fn refuse_in_wrapper(invocation: &Invocation, command: Command) -> Result<()> {
    if !invocation.stores_data() {
        return Ok(());
    }
    refuse(invocation, command)
}

fn refuse(invocation: &Invocation, mut command: Command) -> Result<()> {
    let path = invocation.directory.join(guard::FILE_NAME);
    if !invocation.writes_with_terraform() || !path.exists() {
        return Ok(());
    }

    // Check the program's version, because `terraform` may be another name for `tofu`.
    command.arg("version").env("CHECKPOINT_DISABLE", "1");
    let Ok(version) = process::run(&mut command, Stdio::piped()) else {
        return Ok(());
    };

    // A script that starts `tofu` may print lines of its own first.
    let is_tofu = String::from_utf8_lossy(&version.stdout)
        .lines()
        .any(|line| messages::version(line, "OpenTofu ").is_some());
    if !is_tofu {
        return Err(TofuError::Terraform(shown(&path)).into());
    }
    Ok(())
}

/// If Terraform is installed, links [`NAME`] to this program in the server's directory, and returns
/// a `PATH` that starts with that directory.
pub fn intercepting_path(server: &Server) -> Option<OsString> {
    let path = env::var_os("PATH")?;
    if !keyhost_config::program::is_installed(NAME) {
        return None;
    }

    let link = server.socket().with_file_name(NAME);
    let own = iter::once(link.parent()?.to_owned());
    let intercepting = env::current_exe()
        .and_then(|keyhost| symlink(keyhost, &link))
        .and_then(|()| {
            env::join_paths(own.chain(env::split_paths(&path))).map_err(io::Error::other)
        });

    if let Err(error) = &intercepting {
        let warning = message!(
            "cannot keep Terraform from writing unencrypted states",
            cause = error
        );
        server.agent().warn(&warning);
    }
    intercepting.ok()
}

/// `PATH` without the links of [`intercepting_path`], which a version manager would find again.
pub fn original_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    let others =
        env::split_paths(&path).filter(|directory| !program::is_shim(&directory.join(NAME)));
    env::join_paths(others).unwrap_or(path)
}

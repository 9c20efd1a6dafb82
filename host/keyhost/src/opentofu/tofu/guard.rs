//! A module file that makes `tofu` fail, instead of writing an unencrypted state, when it runs
//! without keyhost.

use std::ffi::OsStr;
use std::process::{Command, Stdio};

use keyhost_config::outline::Outline;

use super::error::TofuError;
use super::invocation::Invocation;
use super::{messages, process};
use crate::opentofu::unit::error::shown;

/// The file's name. An override file can coexist with the module's own `encryption` block, and
/// Terraform, which has no such block, ignores `.tofu` files.
pub const FILE_NAME: &str = keyhost_config::module::GUARD_FILE;

/// The name of the method that the guard file refers to. `TF_ENCRYPTION` overrides that reference.
pub(super) const METHOD_NAME: &str = "run_with_keyhost_exec";

/// The file's contents.
pub const CONTENTS: &str = "\
# Stops tofu from writing an unencrypted state when it runs without keyhost. Commit this file.
# Delete it if the module gets its own `encryption` block, or after `keyhost exec --migrate-to`.
terraform {
  encryption {
    state {
      method = method.aes_gcm.run_with_keyhost_exec # Run: keyhost exec -- tofu ...
    }
  }
}
";

/// The method with which a module's own `encryption` block encrypts its state, if any. A module
/// with such a method needs no guard.
pub fn own_method(module: &Outline) -> Option<&str> {
    let method = module.state.first()?;
    (!method.starts_with("method.unencrypted.")).then_some(method.as_str())
}

/// Refuses a Terraform command that would write a guarded module's state, because Terraform itself
/// ignores the guard file. `program` is the command's first word.
///
/// # Errors
/// If the command would have Terraform write the state of a guarded module.
#[doc(hidden)]
pub fn refuse_terraform(invocation: &Invocation, program: &OsStr) -> crate::Result<()> {
    let path = invocation.directory.join(FILE_NAME);
    if !invocation.writes_with_terraform() || !path.exists() {
        return Ok(());
    }
    // Check the program's version, because `terraform` may be another name for `tofu`.
    let mut command = Command::new(program);
    let version = process::run(
        command.arg("version").env("CHECKPOINT_DISABLE", "1"),
        Stdio::piped(),
    );
    match version.map(|it| messages::version(&String::from_utf8_lossy(&it.stdout), "OpenTofu ")) {
        Ok(None) => Err(TofuError::Terraform(shown(&path)).into()),
        Ok(Some(_)) | Err(_) => Ok(()),
    }
}

//! Keeps Terraform, which ignores the guard file and `TF_ENCRYPTION`, from writing the state of a
//! guarded module under `keyhost exec`.
//!
//! A command that finds `terraform` in `PATH` gets a link to keyhost, which refuses. keyhost cannot
//! come between a wrapper and a program that it starts by another name or by its path, so it also
//! looks for unencrypted states afterwards.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};
use std::{env, iter};

use super::error::TofuError;
use super::invocation::Invocation;
use super::{diagnosis, guard, messages, plaintext, process, program};
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::opentofu::agent::{Agent, Server};
use crate::opentofu::unit::backend::{Backend, STATE_FILE};
use crate::opentofu::unit::caller::canonical;
use crate::opentofu::unit::error::shown;
use crate::opentofu::unit::local_state::is_file_encrypted;
use crate::opentofu::unit::tree::Tree;

/// The name of the program, and of the link to keyhost that stands in for it.
pub const NAME: &str = "terraform";

/// Terragrunt writes this file into its copy of a unit on every run.
const MANIFEST: &str = ".terragrunt-module-manifest";

/// The total timeout for reading remote states after the command.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Refuses a Terraform command that would write a guarded module's state, because Terraform itself
/// ignores the guard file. `program` is the command's first word.
///
/// # Errors
/// If the command would have Terraform write the state of a guarded module.
#[doc(hidden)]
pub fn refuse_terraform(invocation: &Invocation, program: &OsStr) -> Result<()> {
    refuse(invocation, Command::new(program))
}

/// Like [`refuse_terraform`], with a `command` that starts the program and has no arguments yet.
///
/// # Errors
/// As for [`refuse_terraform`].
pub fn refuse(invocation: &Invocation, mut command: Command) -> Result<()> {
    let path = invocation.directory.join(guard::FILE_NAME);
    if !invocation.writes_with_terraform() || !path.exists() {
        return Ok(());
    }
    // Check the program's version, because `terraform` may be another name for `tofu`.
    let version = process::run(
        command.arg("version").env("CHECKPOINT_DISABLE", "1"),
        Stdio::piped(),
    );
    match version.map(|it| messages::version(&String::from_utf8_lossy(&it.stdout), "OpenTofu ")) {
        Ok(None) => Err(TofuError::Terraform(shown(&path)).into()),
        Ok(Some(_)) | Err(_) => Ok(()),
    }
}

/// If Terraform is installed, links [`NAME`] to this program in the server's directory, and returns
/// a `PATH` that starts with that directory.
pub fn intercepting_path(server: &Server) -> Option<OsString> {
    let path = env::var_os("PATH").filter(|_| keyhost_config::program::is_installed(NAME))?;
    let link = server.socket().with_file_name(NAME);
    symlink(env::current_exe().ok()?, &link).ok()?;
    let own = iter::once(link.parent()?.to_owned());
    env::join_paths(own.chain(env::split_paths(&path))).ok()
}

/// When the server started, by the clock that files get their times from, which lags the system's.
pub fn file_time(server: &Server) -> Option<SystemTime> {
    server.socket().metadata().ok()?.modified().ok()
}

/// `PATH` without the links of [`intercepting_path`], which a version manager would find again.
pub fn original_path() -> OsString {
    let path = env::var_os("PATH").unwrap_or_default();
    let others = env::split_paths(&path).filter(|it| !program::is_shim(&it.join(NAME)));
    env::join_paths(others).unwrap_or(path)
}

/// Checks the guarded modules that a wrapper, which ran `command` since `start`, worked in.
///
/// # Errors
/// If one of them has an unencrypted state that its configuration does not allow.
pub fn check_written(agent: &Agent, command: &[OsString], start: SystemTime) -> Result<()> {
    let (environment, lookup) = (agent.environment(), &agent.resolver.lookup);
    let served = BTreeSet::from_iter(lock(&agent.activity).keys().map(|(it, _)| it.clone()));
    let is_new =
        |path: &Path| (path.metadata().and_then(|it| it.modified())).is_ok_and(|it| it > start);
    let writes = ["apply", "destroy", "import", "push", "refresh"];
    let names_write = command
        .iter()
        .any(|word| writes.iter().any(|it| word == it));
    let deadline = Instant::now() + BACKEND_TIMEOUT;
    let has_plaintext = |directory: &PathBuf| {
        let backend = Backend::current(environment, directory);
        if backend.is_local() {
            let workspaces = backend.local_workspaces().into_iter();
            let mut states = workspaces.filter_map(|name| backend.state_path(&name));
            return states.any(|path| is_new(&path) && is_file_encrypted(&path) == Some(false));
        }
        let was_used = is_new(&environment.data_directory(directory).join(STATE_FILE))
            || names_write && is_new(&directory.join(MANIFEST));
        was_used
            && !served.contains(directory)
            && plaintext::is_in_backend(
                agent,
                directory,
                &environment.workspace(directory),
                deadline,
            )
    };
    let downloads = environment
        .get("TG_DOWNLOAD_DIR")
        .map(|it| canonical(it.as_ref()));
    let tops = iter::once(lookup.top()).chain(downloads);
    let listings = tops.flat_map(|top| Tree::read(&top).listings);
    let guarded = listings.filter(|listing| listing.has(guard::FILE_NAME));
    let source = |directory: PathBuf| {
        let site = agent.resolver.site(lookup, &agent.caller(&directory));
        shown(site.as_ref().map_or(&directory, |site| site.source()))
    };
    let modules = guarded.map(|listing| listing.path).filter(has_plaintext);
    let modules = modules.filter(|directory| !diagnosis::reads_unencrypted(agent, directory));
    match Vec::from_iter(BTreeSet::from_iter(modules.map(source))) {
        modules if modules.is_empty() => Ok(()),
        modules => Err(TofuError::LeftUnencrypted(modules.join(", ")).into()),
    }
}

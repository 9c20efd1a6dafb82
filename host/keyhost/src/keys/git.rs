//! Runs Git, without contacting a server.

use std::env;
use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

use keyhost_secrets::message::{Message, message};
use keyhost_secrets::shown_text;

/// The usual remotes' default branches. Only a clone is sure to have recorded the remote's `HEAD`.
pub(super) const DEFAULT_BRANCHES: [&str; 6] = [
    "origin/HEAD",
    "origin/main",
    "origin/master",
    "upstream/HEAD",
    "upstream/main",
    "upstream/master",
];

/// The concatenated versions of a file on these remote branches, as last fetched. Every plan waits
/// for this, so it starts only one process.
pub(super) fn on_remote_branches(file: &Path, branches: &[&str]) -> Option<String> {
    let directory = file.parent()?;
    let name = file.file_name()?.to_str()?;
    if !is_in_worktree(directory) {
        return None;
    }

    let show = "show --ignore-missing --no-patch --no-show-signature --format=";
    let mut arguments: Vec<_> = show.split(' ').map(String::from).collect();
    for branch in branches {
        arguments.push(format!("refs/remotes/{branch}:./{name}"));
    }

    String::from_utf8(output(directory, &arguments).ok()?).ok()
}

fn is_in_worktree(directory: &Path) -> bool {
    directory.ancestors().any(|path| path.join(".git").exists())
}

/// Git's standard output, or the first line of its error.
pub(crate) fn output(
    directory: &Path,
    arguments: &[impl AsRef<OsStr>],
) -> Result<Vec<u8>, Message> {
    let mut git = Command::new("git");
    // Disable fsmonitor and fetching, which both run programs that the repository configures.
    git.args(["-c", "core.fsmonitor=false"]).args(arguments);
    git.envs([("GIT_ALLOW_PROTOCOL", "none"), ("GIT_NO_LAZY_FETCH", "1")]);
    // The hooks of a linked worktree get only `GIT_DIR`, which would make `directory` the top.
    if env::var_os("GIT_WORK_TREE").is_none() && is_in_worktree(directory) {
        git.env_remove("GIT_DIR");
    }

    let output = git
        .current_dir(directory)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| message!("cannot run git: {error}"))?;
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        let first_line = error.lines().next().unwrap_or("git failed");
        return Err(Message::new(shown_text::sanitize(first_line)));
    }
    Ok(output.stdout)
}

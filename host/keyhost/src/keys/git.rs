//! Runs Git, without contacting a server.

use std::env;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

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

/// The concatenated versions of some absolute paths on these remote branches, as last fetched. Every
/// plan waits for this, so it starts only one process. Only the last file's worktree counts.
///
/// The text is empty without a worktree or without Git. `None` means that Git failed.
pub(super) fn on_remote_branches(files: &[PathBuf], branches: &[&str]) -> Option<String> {
    let Some(top) = files.last().and_then(|file| worktree(file)) else {
        return Some(String::new());
    };
    let names = files
        .iter()
        .filter_map(|file| file.strip_prefix(top).ok()?.to_str());

    let show = "show --ignore-missing --no-patch --no-show-signature --format=";
    let mut arguments: Vec<_> = show.split(' ').map(String::from).collect();
    for name in names {
        for branch in branches {
            arguments.push(format!("refs/remotes/{branch}:./{name}"));
        }
    }

    let Ok(output) = run(top, &arguments) else {
        return Some(String::new());
    };
    let text = stdout(output).ok()?;
    Some(String::from_utf8_lossy(&text).into_owned())
}

/// Git's error with advice, if Git is installed, but refuses the repository of a file.
pub(super) fn refusal(file: &Path) -> Option<Message> {
    let output = run(worktree(file)?, &["rev-parse", "--git-dir"]).ok()?;

    // Git has one exit status for all refusals, but names this setting in every language.
    let help = if String::from_utf8_lossy(&output.stderr).contains("safe.directory") {
        "if the checkout belongs to another user whom you trust, add it to Git's `safe.directory`"
    } else {
        "make `git status` work here; a linked worktree or a submodule needs its main repository"
    };
    stdout(output).err().map(|error| error.help(help))
}

/// Whether a commit of the current branch has had a file. `None` if the clone's history is incomplete.
pub(super) fn was_committed(file: &Path) -> Option<bool> {
    let top = worktree(file)?;
    let list = "--literal-pathspecs rev-list --full-history --max-count=1 HEAD --";
    let mut arguments: Vec<_> = list.split(' ').map(OsStr::new).collect();
    arguments.push(file.as_os_str());
    if !output(top, &arguments).ok()?.is_empty() {
        return Some(true);
    }

    let is_shallow = output(top, &["rev-parse", "--is-shallow-repository"]).ok()?;
    is_shallow.starts_with(b"false").then_some(false)
}

/// The top of the worktree that has a path.
fn worktree(path: &Path) -> Option<&Path> {
    path.ancestors().find(|top| top.join(".git").exists())
}

/// Git's standard output, or the first line of its error.
pub(crate) fn output(
    directory: &Path,
    arguments: &[impl AsRef<OsStr>],
) -> Result<Vec<u8>, Message> {
    let output = run(directory, arguments).map_err(|error| message!("cannot run git: {error}"))?;
    stdout(output)
}

fn run(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> io::Result<Output> {
    let mut git = Command::new("git");
    // Disable fsmonitor and fetching, which both run programs that the repository configures.
    git.args(["-c", "core.fsmonitor=false"]).args(arguments);
    git.envs([("GIT_ALLOW_PROTOCOL", "none"), ("GIT_NO_LAZY_FETCH", "1")]);
    // The hooks of a linked worktree get only `GIT_DIR`, which would make `directory` the top.
    if env::var_os("GIT_WORK_TREE").is_none() && worktree(directory).is_some() {
        git.env_remove("GIT_DIR");
    }

    git.current_dir(directory).stdin(Stdio::null()).output()
}

fn stdout(output: Output) -> Result<Vec<u8>, Message> {
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        let first_line = error.lines().next().unwrap_or("git failed");
        return Err(Message::new(shown_text::sanitize(first_line)));
    }
    Ok(output.stdout)
}

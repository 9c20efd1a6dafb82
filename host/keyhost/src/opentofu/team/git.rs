//! The Git queries of the team commands.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::{Command, Stdio};

use keyhost_config::module::is_module_file;

use crate::opentofu::unit::caller::{canonical, directory_of};

/// Reads one side of a file's conflict from the index: stage 2 is ours, and 3 is theirs.
pub(super) fn staged(file: &Path, stage: u8) -> Option<Vec<u8>> {
    let file = &file.canonicalize().ok()?;
    let mut object = OsString::from(format!(":{stage}:./"));
    object.push(file.file_name()?);
    let arguments = [OsStr::new("cat-file"), OsStr::new("blob"), &object];
    run(&directory_of(file), &arguments)
}

/// Whether a `git revert` is in progress in the file's repository.
pub(super) fn is_reverting(file: &Path) -> bool {
    let arguments = ["rev-parse", "--quiet", "--verify", "REVERT_HEAD"];
    run(&directory_of(file), &arguments).is_some()
}

/// Git is not installed, or refuses the repository.
pub(super) struct Unavailable;

/// Finds a module or Terragrunt file that a sparse checkout of `directory` omits.
pub(super) fn missing_module(directory: &Path) -> Result<Option<String>, Unavailable> {
    let list = run(&canonical(directory), &["ls-files", "-t", "-z"]).ok_or(Unavailable)?;
    let list = String::from_utf8_lossy(&list);
    let mut skipped = list.split('\0').filter_map(|it| it.strip_prefix("S "));
    let found = skipped.find(|path| {
        let name = path.rsplit('/').next().unwrap_or(path);
        (is_module_file(name) || name.starts_with("terragrunt.")) && !directory.join(path).exists()
    });
    Ok(found.map(str::to_owned))
}

fn run(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> Option<Vec<u8>> {
    let mut git = Command::new("git");
    // Disable fsmonitor and fetching, which both run programs that the repository configures.
    git.args(["-c", "core.fsmonitor=false"]).args(arguments);
    git.envs([("GIT_ALLOW_PROTOCOL", "none"), ("GIT_NO_LAZY_FETCH", "1")]);
    let output = git
        .current_dir(directory)
        .stdin(Stdio::null())
        .output()
        .ok()?;
    output.status.success().then_some(output.stdout)
}

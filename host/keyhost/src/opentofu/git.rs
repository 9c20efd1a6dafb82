//! Queries to Git.

use std::collections::{BTreeSet, HashSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use keyhost_config::module::is_module_file;
use keyhost_secrets::env_path;
use keyhost_secrets::message::{Message, message};

use crate::keys::git::output;
use crate::paths::{canonical, directory_of, repository};

/// Reads one side of a file's conflict from the index: stage 2 is ours, and 3 is theirs. Returns
/// `None` if the file has no conflict.
pub(super) fn staged(file: &Path, stage: u8) -> Result<Option<Vec<u8>>, Message> {
    let file = &canonical(file);
    let directory = directory_of(file);
    let name = file.file_name().unwrap_or_default();

    let list = ["--literal-pathspecs", "ls-files", "--unmerged", "--"].map(OsStr::new);
    if !is_in_repository(file) || output(&directory, &[&list[..], &[name]].concat())?.is_empty() {
        return Ok(None);
    }
    blob(&directory, &format!(":{stage}"), name.as_ref()).map(Some)
}

/// Reads `path`, which is relative to `directory`, from the index. Stage 0 has no conflict.
pub(super) fn indexed(directory: &Path, path: &Path, stage: u8) -> Option<Vec<u8>> {
    blob(directory, &format!(":{stage}"), path).ok()
}

/// Reads a file from the current commit.
pub(super) fn committed(file: &Path) -> Option<Vec<u8>> {
    blob(&directory_of(file), "HEAD", file.file_name()?.as_ref()).ok()
}

fn blob(directory: &Path, revision: &str, path: &Path) -> Result<Vec<u8>, Message> {
    let mut object = OsString::from(format!("{revision}:./"));
    object.push(path);
    output(
        directory,
        &[OsStr::new("cat-file"), OsStr::new("blob"), &object],
    )
}

/// Whether a file is in a repository, even one that Git refuses.
pub(super) fn is_in_repository(file: &Path) -> bool {
    repository(&directory_of(file)).is_some() || env_path::get("GIT_DIR").is_some()
}

/// Every version of the files whose names end with one of the `suffixes`, in any directory, on any
/// branch or in a reflog. Fails if the clone lacks part of its history.
pub(super) fn versions(root: &Path, suffixes: &BTreeSet<String>) -> Result<Vec<Vec<u8>>, Message> {
    if output(root, &["rev-parse", "--is-shallow-repository"])?.starts_with(b"true") {
        return Err(message!(
            "the clone is shallow",
            help = "run `git fetch --unshallow`"
        ));
    }

    let patterns = suffixes
        .iter()
        .map(|suffix| format!("*{}", glob::Pattern::escape(suffix)));
    // Most options only keep the user's settings from changing the output.
    let log = "-c log.follow=false -c log.diffMerges=separate log --all --reflog --full-history -m \
        --root --raw --diff-filter=d --no-renames --no-abbrev --no-color --no-show-signature --format= --";
    let arguments: Vec<_> = log.split(' ').map(str::to_owned).chain(patterns).collect();
    let changes = output(root, &arguments)?;

    // A line starts with the old and new mode, and the old and new object.
    let changes = String::from_utf8_lossy(&changes);
    let ids: BTreeSet<_> = changes
        .lines()
        .filter_map(|line| line.split(' ').nth(3))
        .collect();
    ids.iter()
        .map(|id| output(root, &["cat-file", "blob", id]))
        .collect()
}

/// Whether a `git revert` is in progress in the file's repository.
pub(super) fn is_reverting(file: &Path) -> bool {
    let arguments = ["rev-parse", "--quiet", "--verify", "REVERT_HEAD"];
    run(&directory_of(file), &arguments).is_some()
}

/// Whether `git ls-files` with `options` lists `path`. Returns `false` if Git fails.
pub fn is_listed_by_git(path: &Path, options: &[&str]) -> bool {
    let words = [&["ls-files"], options, &["--"]].concat();
    let arguments: Vec<_> = words
        .iter()
        .map(OsStr::new)
        .chain(path.file_name())
        .collect();
    run(&canonical(path.parent().unwrap_or(path)), &arguments).is_some_and(|list| !list.is_empty())
}

/// The untracked paths below the absolute directory `top` that Git ignores. A directory stands for
/// all of its contents. Empty if Git fails.
pub(super) fn ignored_paths(top: &Path) -> HashSet<PathBuf> {
    ignored(top, &["--directory"], &[]).into_iter().collect()
}

/// The absolute paths that `git ls-files --others --ignored` lists with further `options`. `paths`
/// narrows the list, unless it is empty.
pub(super) fn ignored(top: &Path, options: &[&str], paths: &[PathBuf]) -> Vec<PathBuf> {
    let list = "--literal-pathspecs ls-files -z --others --ignored --exclude-standard";
    let arguments: Vec<_> = list
        .split(' ')
        .chain(options.iter().copied())
        .chain(["--"])
        .map(OsStr::new)
        .chain(paths.iter().map(|path| path.as_os_str()))
        .collect();

    run(top, &arguments)
        .unwrap_or_default()
        .split(|byte| *byte == 0)
        .filter(|path| !path.is_empty())
        .map(|path| top.join(OsStr::from_bytes(path)))
        .collect()
}

/// Whether a file is in a repository about which [`is_listed_by_git`] gets no answer.
#[doc(hidden)]
pub fn is_git_unavailable(file: &Path) -> bool {
    let directory = directory_of(file);
    repository(&directory).is_some() && run(&directory, &["rev-parse", "--git-dir"]).is_none()
}

/// Git is not installed, or refuses the repository.
#[derive(Clone, Copy)]
pub(super) struct Unavailable;

/// Finds a module or Terragrunt file that a sparse checkout of `directory` omits.
pub(super) fn missing_module(directory: &Path) -> Result<Option<String>, Unavailable> {
    Ok(omitted(directory, &[])?
        .into_iter()
        .find(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            is_module_file(&name) || name.starts_with("terragrunt.")
        })
        .map(|path| path.to_string_lossy().into_owned()))
}

/// The tracked files below `directory` that a sparse checkout omits, relative to it. `patterns`
/// narrows the list, unless it is empty.
pub(super) fn omitted(directory: &Path, patterns: &[&str]) -> Result<Vec<PathBuf>, Unavailable> {
    let arguments = [&["ls-files", "-t", "-z", "--"], patterns].concat();
    let list = run(&canonical(directory), &arguments).ok_or(Unavailable)?;

    Ok(list
        .split(|byte| *byte == 0)
        .filter_map(|line| line.strip_prefix(b"S "))
        .map(|path| PathBuf::from(OsStr::from_bytes(path)))
        .filter(|path| !directory.join(path).exists())
        .collect())
}

fn run(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> Option<Vec<u8>> {
    output(directory, arguments).ok()
}

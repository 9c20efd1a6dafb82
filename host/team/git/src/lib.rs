//! Asks Git what the working tree does not show.
//!
//! A team keeps its key file and its configurations in Git, so the files on disk are not the whole
//! truth: another branch may have another version of the key file, and a sparse checkout may omit a
//! module. keyhost also works without Git, so any query can fail. A query whose caller must tell
//! "no" from "unknown" says how it reports a failure. For the others, it counts as "nothing found".
//!
//! The queries here see files as Git stores them. Only [`key_file`], [`branches`] and
//! [`index::modified`] run filters, and only `remote` contacts a server.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host. Its API changes freely.

// A module's documentation is its reader's guide, so it names private items too.
#![allow(rustdoc::private_intra_doc_links)]

pub mod branches;
pub mod default_branch;
pub mod earlier_lines;
pub mod index;
pub mod key_file;
pub mod ownership;

mod fetched;
mod remote;

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::{env, io};

use keyhost_config::module::is_module_file;
use keyhost_config::paths::{canonical, directory_of, is_absent, repository};
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::threads::side_by_side;
use keyhost_secrets::{env_path, shown_text};

pub use remote::fuzzing::parse_remote as parse_remote_for_fuzzing;

/// Each changes what a path in a command matches. `git --literal-pathspecs` passes one to hooks.
const PATHSPEC_VARIABLES: [&str; 4] = [
    "GIT_GLOB_PATHSPECS",
    "GIT_ICASE_PATHSPECS",
    "GIT_LITERAL_PATHSPECS",
    "GIT_NOGLOB_PATHSPECS",
];

/// The endings of the files, apart from modules, that are states or can say where those are.
const STATE_INPUTS: [&str; 5] = [".hcl", ".tfbackend", ".tfstate", ".tfvars", ".tfvars.json"];

/// The exit code of `git check-ignore` if it ran, and no rule matched.
const NOTHING_IGNORED: i32 = 1;

/// The most that is read of a `.git` file, in bytes.
const MAXIMUM_POINTER_SIZE: usize = 64 << 10;

/// Reads `path`, which is relative to `directory`, from the index. `None` if Git fails, if the file
/// has a conflict, or if a filter may make Git store other bytes than the file's.
pub fn read_unfiltered_from_index(directory: &Path, path: &Path) -> Option<Vec<u8>> {
    let query = ["check-attr", "-z", "filter", "--"].map(OsStr::new);
    let answer = try_output(directory, &[&query[..], &[path.as_os_str()]].concat())?;
    if !answer.ends_with(b"\0unspecified\0") && !answer.ends_with(b"\0unset\0") {
        return None;
    }
    // Stage 0 of the index has the files without a conflict.
    blob(directory, ":0", path).ok()
}

fn blob(directory: &Path, revision: &str, path: &Path) -> Result<Vec<u8>, Message> {
    let object = object_name(revision, path);
    output(
        directory,
        &[OsStr::new("cat-file"), OsStr::new("blob"), &object],
    )
}

/// Without `./`, Git would resolve the path from the top of the repository.
fn object_name(revision: &str, path: &Path) -> OsString {
    let mut object = OsString::from(format!("{revision}:./"));
    object.push(path);
    object
}

/// Whether a `git revert` is in progress in the file's repository.
pub fn is_reverting(file: &Path) -> bool {
    let arguments = ["rev-parse", "--quiet", "--verify", "REVERT_HEAD"];
    try_output(&directory_of(file), &arguments).is_some()
}

/// Whether `git ls-files` with `options` lists `path`. Returns `false` if Git fails.
pub fn is_listed_by_git(path: &Path, options: &[&str]) -> bool {
    let words = [&["--literal-pathspecs", "ls-files"], options, &["--"]].concat();
    let arguments: Vec<_> = words
        .iter()
        .map(OsStr::new)
        .chain(path.file_name())
        .collect();
    try_output(&canonical(path.parent().unwrap_or(path)), &arguments)
        .is_some_and(|list| !list.is_empty())
}

/// Whether Git ignores an absolute path, and tracks nothing there. The path need not be readable.
/// Returns `false` if Git fails.
pub fn is_ignored(path: &Path) -> bool {
    let query = ["check-ignore", "--quiet", "--"].map(OsStr::new);
    let arguments = [&query[..], &[path.as_os_str()]].concat();
    try_output(path.parent().unwrap_or(path), &arguments).is_some()
}

/// A tracked file of the worktree `top` that contains `secret`, which must be a single line.
pub fn tracked_file_with(top: &Path, secret: &str) -> Option<PathBuf> {
    if secret.is_empty() || secret.contains('\n') {
        return None;
    }

    let search = ["grep", "-lzF", "--no-color", "-f", "-"];
    let names = output_with_input(top, &search, secret.as_bytes()).ok()?;
    let first = names.split(|byte| *byte == 0).next()?;
    Some(top.join(OsStr::from_bytes(first)))
}

/// Whether the repository around the absolute directory `top` has it as a submodule. Returns `false`
/// if Git fails.
pub fn is_submodule(top: &Path) -> bool {
    let (Some(parent), Some(name)) = (top.parent(), top.file_name()) else {
        return false;
    };
    let list = ["--literal-pathspecs", "ls-files", "--stage", "-z", "--"].map(OsStr::new);
    let entries = try_output(parent, &[&list[..], &[name]].concat()).unwrap_or_default();

    // An ordinary directory has no entry of its own, but one for each tracked file in it.
    entries.ends_with(&[b"\t", name.as_bytes(), b"\0"].concat())
}

/// The untracked paths below the absolute directory `top` that Git ignores. A directory stands for
/// all of its contents. Empty if Git fails.
pub fn ignored_paths(top: &Path) -> HashSet<PathBuf> {
    ignored(top, &["--directory"], &[]).into_iter().collect()
}

/// The absolute paths that `git ls-files --others --ignored` lists with further `options`. The
/// absolute files in `paths` narrow the list, unless there are none.
pub fn ignored(top: &Path, options: &[&str], paths: &[PathBuf]) -> Vec<PathBuf> {
    if is_archive(top) || !paths.is_empty() && !may_match_ignore_rule(top, paths) {
        return Vec::new();
    }

    let list = "--literal-pathspecs ls-files -z --others --ignored --exclude-standard";
    let arguments: Vec<_> = list
        .split(' ')
        .chain(options.iter().copied())
        .chain(["--"])
        .map(OsStr::new)
        .chain(paths.iter().map(|path| path.as_os_str()))
        .collect();

    try_output(top, &arguments)
        .unwrap_or_default()
        .split(|byte| *byte == 0)
        .filter(|path| !path.is_empty())
        .map(|path| top.join(OsStr::from_bytes(path)))
        .collect()
}

/// Returns `false` only if no rule ignores any of these absolute files. That is the usual answer,
/// and Git can give it without reading its index, which grows with the repository.
fn may_match_ignore_rule(top: &Path, files: &[PathBuf]) -> bool {
    // A sparse checkout may have a `.gitignore` only in its index. If `.git` is a file, the settings
    // are elsewhere.
    let data = top.join(".git");
    if !data.is_dir() || data.join("info/sparse-checkout").exists() {
        return true;
    }

    let query = ["check-ignore", "--no-index", "--"].map(OsStr::new);
    let files = files.iter().map(|file| file.as_os_str());
    let arguments = Vec::from_iter(query.into_iter().chain(files));
    !run(top, &arguments).is_ok_and(|answer| answer.status.code() == Some(NOTHING_IGNORED))
}

/// Git is not installed, or refuses the repository. The caller words the error.
#[derive(Clone, Copy)]
pub struct Unavailable;

/// Finds a file that a sparse checkout of `directory` omits, and that may be or locate a state.
pub fn missing_module(directory: &Path) -> Result<Option<String>, Unavailable> {
    Ok(omitted(directory, &[])?
        .into_iter()
        .find(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            is_module_file(&name)
                || name.starts_with("terragrunt.")
                || STATE_INPUTS.iter().any(|ending| name.ends_with(ending))
        })
        .map(|path| path.to_string_lossy().into_owned()))
}

/// The tracked files below `directory` that a sparse checkout omits, relative to it. `patterns`
/// narrows the list, unless it is empty.
pub fn omitted(directory: &Path, patterns: &[&str]) -> Result<Vec<PathBuf>, Unavailable> {
    let arguments = [&["ls-files", "-t", "-z", "--"], patterns].concat();
    let list = try_output(&canonical(directory), &arguments).ok_or(Unavailable)?;

    Ok(list
        .split(|byte| *byte == 0)
        .filter_map(|line| line.strip_prefix(b"S "))
        .map(|path| PathBuf::from(OsStr::from_bytes(path)))
        .filter(|path| !directory.join(path).exists())
        .collect())
}

/// Whether a file is in a repository, even one that Git refuses. With `GIT_DIR`, a working tree
/// need not have a `.git`.
pub fn is_in_repository(file: &Path) -> bool {
    repository(&directory_of(file)).is_some() || env_path::get("GIT_DIR").is_some()
}

/// Whether a file is in a repository about which [`is_listed_by_git`] gets no answer.
pub fn is_git_unavailable(file: &Path) -> bool {
    let directory = directory_of(file);
    repository(&directory).is_some_and(|top| !is_archive(top))
        && try_output(&directory, &["rev-parse", "--git-dir"]).is_none()
}

/// The top of the worktree that has a path.
pub fn worktree(path: &Path) -> Option<&Path> {
    path.ancestors().find(|top| top.join(".git").exists())
}

/// Whether the `.git` in `top` leads to no repository, so that the files are like a source archive.
///
/// An empty directory only ends the search for a configuration. A file that points nowhere remains
/// when a linked worktree or a submodule is copied into an image.
fn is_archive(top: &Path) -> bool {
    let marker = top.join(".git");
    if let Ok(mut entries) = marker.read_dir() {
        return entries.next().is_none();
    }

    let text = keyhost_secrets::file::read(&marker, MAXIMUM_POINTER_SIZE).unwrap_or_default();
    text.strip_prefix(b"gitdir: ").is_some_and(|target| {
        let target = top.join(OsStr::from_bytes(target.trim_ascii_end()));
        target.metadata().is_err_and(|error| is_absent(&error))
    })
}

/// Whether the current commit has a file at the absolute `path`.
pub fn is_committed(path: &Path) -> bool {
    let list = ["--literal-pathspecs", "ls-tree", "HEAD", "--"].map(OsStr::new);
    let arguments = Vec::from_iter(list.into_iter().chain(path.file_name()));
    try_output(&directory_of(path), &arguments).is_some_and(|entry| !entry.is_empty())
}

/// Whether an environment is that of a CI job. `value_of` looks up one of its variables.
pub fn is_automated<T: AsRef<OsStr>>(value_of: impl Fn(&str) -> Option<T>) -> bool {
    let is_on = |value: T| {
        let is_value = |text: &&str| value.as_ref().eq_ignore_ascii_case(text);
        !["", "0", "false"].iter().any(is_value)
    };
    ["CI", "TF_IN_AUTOMATION", "TF_BUILD"]
        .into_iter()
        .filter_map(value_of)
        .any(is_on)
}

fn is_shallow(directory: &Path) -> bool {
    try_output(directory, &["rev-parse", "--is-shallow-repository"])
        .is_some_and(|answer| answer.starts_with(b"true"))
}

/// The object IDs that a command printed, one on each line.
fn object_ids(printed: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(printed);
    text.lines().map(str::to_owned).collect()
}

/// Git's standard output, if it ran and succeeded.
fn try_output(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> Option<Vec<u8>> {
    output(directory, arguments).ok()
}

/// Git's standard output, or the first line of its error.
fn output(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> Result<Vec<u8>, Message> {
    let output = run(directory, arguments).map_err(|error| message!("cannot run git: {error}"))?;
    stdout(output)
}

/// Like [`output`], with `input` as Git's standard input.
fn output_with_input(
    directory: &Path,
    arguments: &[&str],
    input: &[u8],
) -> Result<Vec<u8>, Message> {
    let run = || {
        let (reader, mut writer) = io::pipe()?;
        // The command must be dropped, or a Git that ends early would leave the writer waiting.
        let read = move || command(directory, arguments).stdin(reader).output();
        let (output, _) = side_by_side(read, move || writer.write_all(input));
        output
    };
    stdout(run().map_err(|error| message!("cannot run git: {error}"))?)
}

fn run(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> io::Result<Output> {
    command(directory, arguments).stdin(Stdio::null()).output()
}

fn command(directory: &Path, arguments: &[impl AsRef<OsStr>]) -> Command {
    let mut git = Command::new("git");
    // Disable fsmonitor and fetching, which both run programs that the repository configures.
    git.args(["-c", "core.fsmonitor=false"]);
    git.envs([("GIT_ALLOW_PROTOCOL", "none"), ("GIT_NO_LAZY_FETCH", "1")]);
    if let Some(setting) = ownership::safe_directory(directory) {
        git.arg("-c").arg(setting);
    }

    // With this variable, `git config` would read only the file that it names.
    git.env_remove("GIT_CONFIG");
    for name in PATHSPEC_VARIABLES {
        git.env_remove(name);
    }
    // The hooks of a linked worktree get only `GIT_DIR`, which would make `directory` the top.
    if env::var_os("GIT_WORK_TREE").is_none() && worktree(directory).is_some() {
        git.env_remove("GIT_DIR");
    }

    git.args(arguments).current_dir(directory);
    git
}

fn stdout(output: Output) -> Result<Vec<u8>, Message> {
    if !output.status.success() {
        let error = String::from_utf8_lossy(&output.stderr);
        let first_line = error.lines().next().unwrap_or("git failed");
        return Err(Message::new(shown_text::sanitize(first_line)));
    }
    Ok(output.stdout)
}

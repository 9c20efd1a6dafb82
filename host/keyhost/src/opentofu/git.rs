//! Asks Git what the working tree does not show.
//!
//! A team keeps its key file and its configurations in Git, so the files on disk are not the whole
//! truth: another branch may have another version of the key file, and a sparse checkout may omit a
//! module. keyhost also works without Git, so any query can fail. It returns a `Result` if the caller
//! must tell "no" from "unknown".
//!
//! A filter such as git-crypt makes Git store other bytes than it checks out. The queries for
//! `team merge` and `status --without` undo that for a key file, which runs the filter's program. No
//! query of a plan or a write does.

use std::cell::LazyCell;
use std::collections::{BTreeSet, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use keyhost_config::module::is_module_file;
use keyhost_secrets::env_path;
use keyhost_secrets::message::{Message, message};
use memchr::memmem;
use tempfile::NamedTempFile;

use crate::keys::git::output;
use crate::keys::team::file::HEADER;
use crate::paths::{canonical, directory_of, repository};

/// Reads one side of a key file's conflict from the index: stage 2 is ours, and 3 is theirs. Returns
/// `None` if the file has no conflict.
pub(super) fn staged(file: &Path, stage: u8) -> Result<Option<Vec<u8>>, Message> {
    let file = &canonical(file);
    let directory = directory_of(file);
    let name = file.file_name().unwrap_or_default();

    let list = ["--literal-pathspecs", "ls-files", "--unmerged", "--"].map(OsStr::new);
    if !is_in_repository(file) || output(&directory, &[&list[..], &[name]].concat())?.is_empty() {
        return Ok(None);
    }
    key_file_blob(&directory, &format!(":{stage}"), name.as_ref()).map(Some)
}

/// Reads `path`, which is relative to `directory`, from the index. Stage 0 has no conflict.
pub(super) fn indexed(directory: &Path, path: &Path, stage: u8) -> Option<Vec<u8>> {
    blob(directory, &format!(":{stage}"), path).ok()
}

/// Like [`indexed`] for stage 0, but `None` if a filter may make Git store other bytes than the file's.
pub(super) fn indexed_unfiltered(directory: &Path, path: &Path) -> Option<Vec<u8>> {
    let query = ["check-attr", "-z", "filter", "--"].map(OsStr::new);
    let answer = run(directory, &[&query[..], &[path.as_os_str()]].concat())?;
    if !answer.ends_with(b"\0unspecified\0") && !answer.ends_with(b"\0unset\0") {
        return None;
    }
    indexed(directory, path, 0)
}

/// Reads a file from the current commit, as Git stores it.
pub(super) fn committed(file: &Path) -> Option<Vec<u8>> {
    blob(&directory_of(file), "HEAD", file.file_name()?.as_ref()).ok()
}

/// Reads a key file from the current commit, as Git would check it out.
pub(super) fn committed_key_file(file: &Path) -> Option<Vec<u8>> {
    key_file_blob(&directory_of(file), "HEAD", file.file_name()?.as_ref()).ok()
}

fn blob(directory: &Path, revision: &str, path: &Path) -> Result<Vec<u8>, Message> {
    let object = object_name(revision, path);
    output(
        directory,
        &[OsStr::new("cat-file"), OsStr::new("blob"), &object],
    )
}

fn key_file_blob(directory: &Path, revision: &str, path: &Path) -> Result<Vec<u8>, Message> {
    let stored = blob(directory, revision, path)?;
    let object = object_name(revision, path);
    Ok(undo_filter(stored, directory, &[&object]))
}

/// Without `./`, Git would resolve the path from the top of the repository.
fn object_name(revision: &str, path: &Path) -> OsString {
    let mut object = OsString::from(format!("{revision}:./"));
    object.push(path);
    object
}

/// Reads a key file again through its filter, if the `stored` bytes lack the header. `object` has
/// the arguments that select it. If the filter fails, those bytes remain, and will not parse.
fn undo_filter(stored: Vec<u8>, directory: &Path, object: &[&OsStr]) -> Vec<u8> {
    if has_header(&stored) {
        return stored;
    }

    let command = ["cat-file", "--filters"].map(OsStr::new);
    run(directory, &[&command, object].concat()).unwrap_or(stored)
}

/// The configured filters that some commit's `.gitattributes` names. A user's global configuration
/// also has filters for other repositories, and those could prompt, contact a server or install hooks.
fn filters_in_history(root: &Path) -> Vec<String> {
    let pattern = r"^filter\..+\.(smudge|process)$";
    let settings =
        run(root, &["config", "--name-only", "--get-regexp", pattern]).unwrap_or_default();
    let settings = String::from_utf8_lossy(&settings);
    let configured: BTreeSet<_> = settings
        .lines()
        .filter_map(|setting| setting.strip_prefix("filter.")?.rsplit_once('.'))
        .map(|(filter, _)| filter)
        .collect();

    let is_in_history = |filter: &&str| {
        let log = "-c log.follow=false log --all --reflog --full-history --root --max-count=1 \
            --no-renames --no-textconv --no-show-signature --format=%H";
        let search = format!("-Sfilter={filter}");
        let mut arguments: Vec<_> = log.split(' ').collect();
        arguments.extend([search.as_str(), "--", "*.gitattributes"]);
        run(root, &arguments).is_some_and(|commit| !commit.is_empty())
    };
    configured
        .into_iter()
        .filter(is_in_history)
        .map(str::to_owned)
        .collect()
}

/// Reads a key file through each of the `filters`, until one reveals it. Once the file has been
/// exempted from a filter or moved, no attribute says how its history is stored.
fn try_filters(root: &Path, filters: &[String], object_id: &str) -> Option<Vec<u8>> {
    let attributes = NamedTempFile::new().ok()?;
    let setting = format!("core.attributesFile={}", attributes.path().to_str()?);
    // The repository's own attributes win over that file, so the path is one that they do not name.
    let path = "--path=keyhost-history";
    for filter in filters {
        fs::write(&attributes, format!("* filter={filter}\n")).ok()?;
        let arguments = ["-c", &setting, "cat-file", "--filters", path, object_id];
        if let Some(bytes) = run(root, &arguments).filter(|bytes| has_header(bytes)) {
            return Some(bytes);
        }
    }
    None
}

fn has_header(key_file: &[u8]) -> bool {
    memmem::find(key_file, HEADER.as_bytes()).is_some()
}

/// Whether a file is in a repository, even one that Git refuses.
pub(super) fn is_in_repository(file: &Path) -> bool {
    repository(&directory_of(file)).is_some() || env_path::get("GIT_DIR").is_some()
}

/// A version of a file that may be a key file.
pub(super) struct KeyFileVersion {
    /// Relative to the top of the repository.
    pub(super) path: PathBuf,
    pub(super) object_id: String,
    /// As Git would check it out.
    pub(super) bytes: Vec<u8>,
}

/// Every version of the files whose names end with one of the `suffixes`, in any directory, on any
/// branch or in a reflog. Fails if the clone lacks part of its history.
pub(super) fn key_file_versions(
    root: &Path,
    suffixes: &BTreeSet<String>,
) -> Result<Vec<KeyFileVersion>, Message> {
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
        --root --raw -z --diff-filter=d --no-renames --no-abbrev --no-color --no-show-signature --format= --";
    let arguments: Vec<_> = log.split(' ').map(str::to_owned).chain(patterns).collect();
    let changes = output(root, &arguments)?;

    let filters = LazyCell::new(|| filters_in_history(root));
    let mut versions = Vec::new();
    for (path, id) in written_files(&changes) {
        let stored = output(root, &["cat-file", "blob", id])?;
        let mut path_option = OsString::from("--path=");
        path_option.push(path);

        let mut bytes = undo_filter(stored, root, &[&path_option, id.as_ref()]);
        if !has_header(&bytes) {
            bytes = try_filters(root, &filters, id).unwrap_or(bytes);
        }

        versions.push(KeyFileVersion {
            path: path.to_owned(),
            object_id: id.to_owned(),
            bytes,
        });
    }
    Ok(versions)
}

/// The path and the new object of each regular file in the output of `git log --raw -z`, which has
/// `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS` and then the path. A link's object is only its target.
fn written_files(changes: &[u8]) -> BTreeSet<(&Path, &str)> {
    let mut fields = changes
        .split(|byte| *byte == 0)
        .filter(|field| !field.is_empty());

    let mut files = BTreeSet::new();
    while let (Some(change), Some(path)) = (fields.next(), fields.next()) {
        let change = str::from_utf8(change).unwrap_or_default();
        if let [_, "100644" | "100755", _, id, _] = Vec::from_iter(change.split(' '))[..] {
            files.insert((Path::new(OsStr::from_bytes(path)), id));
        }
    }
    files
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

/// Whether the repository around the absolute directory `top` has it as a submodule. Returns `false`
/// if Git fails.
pub(super) fn is_submodule(top: &Path) -> bool {
    let (Some(parent), Some(name)) = (top.parent(), top.file_name()) else {
        return false;
    };
    let list = ["--literal-pathspecs", "ls-files", "--stage", "-z", "--"].map(OsStr::new);
    let entries = run(parent, &[&list[..], &[name]].concat()).unwrap_or_default();

    // An ordinary directory has no entry of its own, but one for each tracked file in it.
    entries.ends_with(&[b"\t", name.as_bytes(), b"\0"].concat())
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

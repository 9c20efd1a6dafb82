//! Reads a key file from Git as Git would check it out.
//!
//! A filter such as git-crypt makes Git store other bytes than it checks out. `team merge` and
//! `status --without` must parse stored versions of the key file, so these queries undo the filter.
//! That runs the filter's program, which no query of a plan or a write does.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use keyhost_config::paths::{canonical, directory_of};
use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::shown_text::sanitize;
use memchr::memmem;
use tempfile::NamedTempFile;

use super::branches::narrowed_remote;
use super::default_branch::{DefaultBranch, Entry, NAMES};
use super::{
    blob, is_in_repository, object_ids, object_name, output, output_with_input, try_output,
};

/// The first line of a key file, which shows that no filter has changed it.
pub const HEADER: &str = "keyhost team key v1";

/// One of the two versions of a file that has a merge conflict.
#[derive(Clone, Copy)]
pub enum ConflictSide {
    /// The version of `HEAD`.
    Ours,
    /// The version that is being merged or applied.
    Theirs,
}

impl ConflictSide {
    /// The stage of the index that has this version, as gitrevisions(7) spells it.
    fn revision(self) -> &'static str {
        match self {
            Self::Ours => ":2",
            Self::Theirs => ":3",
        }
    }
}

/// Reads one side of a key file's conflict from the index. Returns `None` if it has no conflict.
pub fn read_conflict_side(file: &Path, side: ConflictSide) -> Result<Option<Vec<u8>>, Message> {
    let file = &canonical(file);
    let directory = directory_of(file);
    let name = file.file_name().unwrap_or_default();

    let list = ["--literal-pathspecs", "ls-files", "--unmerged", "--"].map(OsStr::new);
    if !is_in_repository(file) || output(&directory, &[&list[..], &[name]].concat())?.is_empty() {
        return Ok(None);
    }
    key_file_blob(&directory, side.revision(), name.as_ref()).map(Some)
}

/// Reads a key file from the current commit, as Git would check it out.
pub fn read_from_head(file: &Path) -> Option<Vec<u8>> {
    key_file_blob(&directory_of(file), "HEAD", file.file_name()?.as_ref()).ok()
}

/// Reads a key file from a default branch. Only a file whose object is in the clone can be read
/// through its filter.
pub fn read_from_branch(branch: &DefaultBranch, entry: &Entry) -> Result<Vec<u8>, Message> {
    let mut path_option = OsString::from("--path=");
    path_option.push(entry.path.trim_prefix(branch.top()));

    let object = [path_option.as_os_str(), entry.object_id.as_ref()];
    Ok(undo_filter(branch.read(entry)?, branch.top(), &object))
}

/// The commits in which to look for earlier versions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum History {
    /// Those of `HEAD`.
    Own,
    /// Also those of the clone's copies of the default branches.
    WithDefaultBranches,
}

/// The versions of a file in a history, as Git stores them, newest first and each with its commit. It
/// leaves out what a shallow or partial clone lacks.
pub fn earlier_versions(file: &Path, history: History) -> Vec<(String, Vec<u8>)> {
    let directory = directory_of(file);
    let name = file.file_name().unwrap_or_default();

    let list = "--literal-pathspecs rev-list --full-history --abbrev-commit HEAD";
    let mut arguments = Vec::from_iter(list.split(' ').map(OsString::from));
    if history == History::WithDefaultBranches {
        arguments.extend(NAMES.map(|branch| format!("--remotes=*/{branch}").into()));
    }
    arguments.extend(["--".into(), name.to_owned()]);
    let commits = object_ids(&try_output(&directory, &arguments).unwrap_or_default());

    // One process reads them all, unless a commit has deleted the file or an object is missing.
    let objects = commits
        .iter()
        .map(|it| format!("{it}:./{}", name.display()));
    let objects = Vec::from_iter(objects);
    if !commits.is_empty()
        && let Ok(contents) = blobs(&directory, objects.iter().map(String::as_str))
    {
        return commits.into_iter().zip(contents).collect();
    }

    let read = |commit: String| {
        let bytes = blob(&directory, &commit, name.as_ref()).ok()?;
        Some((commit, bytes))
    };
    commits.into_iter().filter_map(read).collect()
}

/// Whether the file's repository has any remote.
pub fn has_remote(file: &Path) -> bool {
    try_output(&directory_of(file), &["remote"]).is_some_and(|names| !names.is_empty())
}

/// Whether a version of a key file that `is_wanted` is on a remote branch, or else in `HEAD`.
pub fn is_saved(file: &Path, has_remote: bool, is_wanted: impl Fn(&[u8]) -> bool) -> bool {
    let directory = directory_of(file);
    let name = file.file_name().unwrap_or_default();
    let start = if has_remote { "--remotes" } else { "HEAD" };

    let list = ["--literal-pathspecs", "rev-list", start, "--"].map(OsStr::new);
    let commits = try_output(&directory, &[&list[..], &[name]].concat()).unwrap_or_default();
    String::from_utf8_lossy(&commits)
        .lines()
        .flat_map(|commit| key_file_blob(&directory, commit, name.as_ref()))
        .any(|bytes| is_wanted(&bytes))
}

/// A version of a file that may be a key file.
pub struct KeyFileVersion {
    /// Relative to the top of the repository.
    pub path: PathBuf,
    /// The ID of the blob with the file's contents.
    pub object_id: String,
    /// As Git would check it out.
    pub bytes: Vec<u8>,
}

/// Every version of the files whose names end with one of the `suffixes`, in any directory, on any
/// branch or in a reflog. Fails if the clone lacks part of its history.
pub fn all_versions(
    root: &Path,
    suffixes: &BTreeSet<String>,
) -> Result<Vec<KeyFileVersion>, Message> {
    let is_shallow = output(root, &["rev-parse", "--is-shallow-repository"])?.starts_with(b"true");
    let fetch = if is_shallow {
        "git fetch --unshallow"
    } else {
        "git fetch"
    };
    if let Some(remote) = narrowed_remote(root) {
        let remote = shell_word(&sanitize(&remote));
        return Err(message!(
            "the clone lacks branches",
            help = "run `git remote set-branches {remote} '*' && {fetch} {remote}`"
        ));
    }
    if is_shallow {
        return Err(message!("the clone is shallow", help = "run `{fetch}`"));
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
    let files = written_files(&changes);
    let contents = blobs(root, files.iter().map(|(_, id)| *id))?;
    for ((path, id), stored) in files.into_iter().zip(contents) {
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

/// Reads objects with one process. Git prints `ID blob SIZE`, the contents and a line break for each.
fn blobs<'a>(root: &Path, ids: impl Iterator<Item = &'a str>) -> Result<Vec<Vec<u8>>, Message> {
    let ids = Vec::from_iter(ids);
    let printed = output_with_input(root, &["cat-file", "--batch"], ids.join("\n").as_bytes())?;

    let mut rest = &printed[..];
    let mut next = || {
        let (header, body) = rest.split_at(memchr::memchr(b'\n', rest)?);
        let size: usize = str::from_utf8(header)
            .ok()?
            .rsplit(' ')
            .next()?
            .parse()
            .ok()?;
        rest = body.get(size + 2..)?;
        Some(body[1..=size].to_vec())
    };
    ids.iter()
        .map(|id| next().ok_or_else(|| message!("the clone lacks the object {id}")))
        .collect()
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

fn key_file_blob(directory: &Path, revision: &str, path: &Path) -> Result<Vec<u8>, Message> {
    let stored = blob(directory, revision, path)?;
    let object = object_name(revision, path);
    Ok(undo_filter(stored, directory, &[&object]))
}

/// Reads a key file again through its filter, if the `stored` bytes lack the header. `object` has
/// the arguments that select it. If the filter fails, those bytes remain, and will not parse.
fn undo_filter(stored: Vec<u8>, directory: &Path, object: &[&OsStr]) -> Vec<u8> {
    if has_header(&stored) {
        return stored;
    }

    let command = ["cat-file", "--filters"].map(OsStr::new);
    try_output(directory, &[&command, object].concat()).unwrap_or(stored)
}

/// The configured filters that some commit's `.gitattributes` names. A user's global configuration
/// also has filters for other repositories, and those could prompt, contact a server or install
/// hooks.
fn filters_in_history(root: &Path) -> Vec<String> {
    let pattern = r"^filter\..+\.(smudge|process)$";
    let settings =
        try_output(root, &["config", "--name-only", "--get-regexp", pattern]).unwrap_or_default();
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
        try_output(root, &arguments).is_some_and(|commit| !commit.is_empty())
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
    // The repository's own attributes win over that file, so the path is one that they are
    // unlikely to name. A pattern such as `*` still matches it.
    let path = "--path=keyhost-history";
    for filter in filters {
        fs::write(&attributes, format!("* filter={filter}\n")).ok()?;
        let arguments = ["-c", &setting, "cat-file", "--filters", path, object_id];
        if let Some(bytes) = try_output(root, &arguments).filter(|bytes| has_header(bytes)) {
            return Some(bytes);
        }
    }
    None
}

fn has_header(key_file: &[u8]) -> bool {
    memmem::find(key_file, HEADER.as_bytes()).is_some()
}

//! Reads files from the remote's default branch.
//!
//! The *main remote* is `origin`, or else the only one, and its default branch is the server's `HEAD`.
//! The clone's copy of that branch may be old, missing or another branch, so a caller that must be sure
//! [asks](Ask) the server. The copy serves the other callers, and stands in if the server cannot be reached.
//!
//! That copy is `origin/HEAD`. Only `git clone` is sure to record that name, so without it, `main` and
//! `master` both count. Any other branch with one of the three names is [secondary](Standing::Secondary):
//! `upstream/main` may be the team's real branch, but also a template that the repository once started from.
//!
//! Every write waits for these queries, so they start few processes, and run no filter, which could
//! be slow or prompt. A file's bytes may therefore be git-crypt's ciphertext.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::shown_text::{self, sanitize};

use super::fetched::{Head, Snapshot};
use super::remote::Settings;
use super::{is_archive, is_shallow, object_ids, output, run, stdout, try_output, worktree};

const ORIGIN: &str = "origin";
const RECORDED: &str = "HEAD";
pub(super) const NAMES: [&str; 3] = [RECORDED, "main", "master"];

/// The mode that Git records for a symbolic link.
const LINK: &str = "120000";

/// A remote's default branch, as the clone or the server has it.
pub struct DefaultBranch {
    /// Its name in messages, such as `origin/main`.
    pub name: String,
    /// Whether it belongs to the main remote.
    pub standing: Standing,
    source: Source,
    top: PathBuf,
}

/// Who is asked what the default branch has.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ask {
    /// Only the clone, which knows what was last fetched.
    Clone,
    /// The server, and the clone if that fails.
    Server,
}

/// How sure it is that a branch is the team's default branch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The default branch of the main remote.
    Main,
    /// A branch that may be the team's default branch too.
    Secondary,
}

enum Source {
    /// A commit in the clone.
    Clone(String),
    Server(Arc<Snapshot>),
}

/// A file that a default branch has.
#[derive(Clone)]
pub struct Entry {
    /// The absolute path that it would have in the checkout.
    pub path: PathBuf,
    /// Whether it is a symbolic link.
    pub is_link: bool,
    pub(super) object_id: String,
}

/// A remote-tracking branch with one of the [`NAMES`].
struct Tracked {
    remote: String,
    name: String,
    commit: String,
}

impl DefaultBranch {
    /// The default branches of the worktree that has the absolute `path`, the main ones first, and an
    /// error for each that is unavailable. There are none outside a repository or without Git, as for
    /// a source archive.
    ///
    /// If neither the server nor the clone has a branch to show, `is_required` decides whether that is
    /// an error.
    pub fn all(
        path: &Path,
        ask: Ask,
        is_required: impl Fn() -> bool,
    ) -> Vec<Result<Self, Message>> {
        let Some(top) = worktree(path).filter(|top| !is_archive(top)) else {
            return Vec::new();
        };
        Self::of_worktree(top, ask, is_required).unwrap_or_else(|error| vec![Err(error)])
    }

    fn of_worktree(
        top: &Path,
        ask: Ask,
        is_required: impl Fn() -> bool,
    ) -> Result<Vec<Result<Self, Message>>, Message> {
        let Some(tracked) = Tracked::all(top)? else {
            return Ok(Vec::new());
        };
        let is_tracked = |remote: &str| tracked.iter().any(|branch| branch.remote == remote);

        // The usual write needs nothing from Git's settings, and so saves a process.
        let settings = if ask == Ask::Clone && is_tracked(ORIGIN) {
            Settings::default()
        } else {
            Settings::of_clone(top)?
        };
        let remotes = settings.remotes();
        let main = match remotes[..] {
            _ if is_tracked(ORIGIN) || remotes.contains(&ORIGIN) => Some(ORIGIN),
            [only] => Some(only),
            _ => None,
        };

        let mut branches = Vec::new();
        let mut has_servers_branch = false;
        for remote in remotes {
            let standing = match main {
                _ if ask == Ask::Clone => continue,
                Some(main) if remote == main => Standing::Main,
                // Without a main remote, any of the others may be the team's.
                None if tracked.is_empty() && is_required() => Standing::Secondary,
                _ => continue,
            };

            match Self::on_server(top, remote, &settings, &tracked, standing) {
                Ok(Some(branch)) => {
                    has_servers_branch = true;
                    branches.push(Ok(branch));
                }
                Err(error) if !is_tracked(remote) && is_required() => branches.push(Err(error)),
                Ok(None) | Err(_) => {}
            }
        }

        for copy in Self::in_clone(top, &tracked, main.filter(|_| !has_servers_branch)) {
            let is_repeated = |branch: &Self| branch.commit() == copy.commit();
            if !branches.iter().flatten().any(is_repeated) {
                branches.push(Ok(copy));
            }
        }
        Ok(branches)
    }

    /// The default branch as the server has it now. `None` if nobody has pushed yet.
    fn on_server(
        top: &Path,
        remote: &str,
        settings: &Settings,
        tracked: &[Tracked],
        standing: Standing,
    ) -> Result<Option<Self>, Message> {
        let Some(head) = Head::of(top, remote, settings)? else {
            return Ok(None);
        };

        // A copy that is up to date saves the fetch, unless the clone lacks its history or its files.
        let is_current = |copy: &&Tracked| copy.remote == remote && copy.commit == head.commit;
        if let Some(copy) = tracked.iter().find(is_current)
            && !settings.is_partial_clone()
            && !is_shallow(top)
        {
            return Ok(Some(Self::copy(top, copy, standing)));
        }

        Ok(Some(Self {
            name: sanitize(&format!("{remote}/{RECORDED}")),
            standing,
            source: Source::Server(head.snapshot()?),
            top: top.to_owned(),
        }))
    }

    /// The clone's copies, the main ones first. Without a `main` remote, all are secondary.
    fn in_clone(top: &Path, tracked: &[Tracked], main: Option<&str>) -> Vec<Self> {
        let is_of_main = |branch: &Tracked| Some(&*branch.remote) == main;
        let is_recorded = tracked
            .iter()
            .any(|branch| is_of_main(branch) && branch.name == RECORDED);
        // `git fetch` does not update `origin/HEAD` after the server has changed its default branch.
        let standing = |branch: &Tracked| {
            if is_of_main(branch) && (branch.name == RECORDED || !is_recorded) {
                Standing::Main
            } else {
                Standing::Secondary
            }
        };

        let copy = |branch| Self::copy(top, branch, standing(branch));
        let mut copies = Vec::from_iter(tracked.iter().map(copy));
        copies.sort_by_key(|copy| copy.standing);
        copies
    }

    fn copy(top: &Path, tracked: &Tracked, standing: Standing) -> Self {
        Self {
            name: sanitize(&format!("{}/{}", tracked.remote, tracked.name)),
            standing,
            source: Source::Clone(tracked.commit.clone()),
            top: top.to_owned(),
        }
    }

    fn commit(&self) -> &str {
        match &self.source {
            Source::Clone(commit) => commit,
            Source::Server(snapshot) => &snapshot.commit,
        }
    }

    /// The top of the worktree.
    pub fn top(&self) -> &Path {
        &self.top
    }

    /// Whether the absolute `path` belongs to this branch's worktree, and not to a submodule.
    pub fn covers(&self, path: &Path) -> bool {
        worktree(path) == Some(&self.top)
    }

    /// The files that the branch has among the absolute `paths`.
    pub fn entries(&self, paths: &[&Path]) -> Result<Vec<Entry>, Message> {
        let paths = Vec::from_iter(paths.iter().copied().filter(|path| self.covers(path)));
        if paths.is_empty() {
            return Ok(Vec::new());
        }

        match &self.source {
            Source::Clone(commit) => {
                let names = paths.iter().map(|path| self.name_of(path));
                let start = [commit.as_ref(), "--".as_ref()];
                self.list(&Vec::from_iter(start.into_iter().chain(names)))
            }
            Source::Server(snapshot) => {
                // The listing has the whole repository, so only the likely lines are parsed.
                let names = Vec::from_iter(paths.iter().filter_map(|path| path.file_name()));
                let lines = snapshot.listing.split(|byte| *byte == 0);
                Ok(lines
                    .filter(|line| names.iter().any(|name| line.ends_with(name.as_bytes())))
                    .filter_map(|line| self.parse_entry(line))
                    .filter(|entry| paths.contains(&&*entry.path))
                    .collect())
            }
        }
    }

    /// The branch's files, in any directory, whose absolute path `is_wanted`.
    pub fn entries_where(&self, is_wanted: impl Fn(&Path) -> bool) -> Result<Vec<Entry>, Message> {
        let mut entries = match &self.source {
            Source::Clone(commit) => self.list(&["-r".as_ref(), commit.as_ref()])?,
            Source::Server(snapshot) => self.parse(&snapshot.listing),
        };
        entries.retain(|entry| is_wanted(&entry.path));
        Ok(entries)
    }

    fn list(&self, arguments: &[&OsStr]) -> Result<Vec<Entry>, Message> {
        let list = ["--literal-pathspecs", "ls-tree", "-z"].map(OsStr::new);
        let listed = output(&self.top, &[&list[..], arguments].concat()).map_err(|_| {
            let top = shell_word(&shown_text::path(&relative(&self.top).join(".")));
            let command = format!("git -C {top} ls-tree -r {}", self.revision());
            unfetched(&self.name, &command)
        })?;
        Ok(self.parse(&listed))
    }

    fn parse(&self, listing: &[u8]) -> Vec<Entry> {
        listing
            .split(|byte| *byte == 0)
            .filter_map(|line| self.parse_entry(line))
            .collect()
    }

    /// Parses `MODE TYPE ID`, a tab and a path. Returns `None` for a directory or a submodule.
    fn parse_entry(&self, line: &[u8]) -> Option<Entry> {
        let (fields, path) = line.split_at(memchr::memchr(b'\t', line)?);
        let [mode, "blob", id] = Vec::from_iter(str::from_utf8(fields).ok()?.split(' '))[..] else {
            return None;
        };

        Some(Entry {
            path: self.top.join(OsStr::from_bytes(&path[1..])),
            is_link: mode == LINK,
            object_id: id.to_owned(),
        })
    }

    /// The bytes that Git stores for one of the branch's files.
    pub fn read(&self, entry: &Entry) -> Result<Vec<u8>, Message> {
        if let Source::Server(snapshot) = &self.source {
            return snapshot.read(&entry.object_id);
        }
        output(&self.top, &["cat-file", "blob", &entry.object_id])
            .map_err(|_| unfetched(&self.shown_object(entry), &self.show_command(entry)))
    }

    /// Whether the branch has changed the absolute `path` in a commit that `HEAD` lacks. If the
    /// history is [cut off](Self::is_cut_off), `true` may mean only that.
    pub fn has_unmerged_change(&self, path: &Path) -> Result<bool, Message> {
        let commit = match &self.source {
            Source::Clone(commit) => commit,
            Source::Server(snapshot) => {
                let name = Path::new(self.name_of(path));
                return Ok(snapshot.unmerged()?.changed.contains(name));
            }
        };

        // `--ignore-missing` is for a `HEAD` that has no commit yet.
        let list = "--literal-pathspecs rev-list --ignore-missing --max-count=1 ^HEAD";
        let mut arguments: Vec<OsString> = list.split(' ').map(OsString::from).collect();
        arguments.extend([commit.into(), "--".into(), self.name_of(path).into()]);

        let commit = output(&self.top, &arguments).map_err(|_| {
            let history = format!("the history of {}", self.name);
            let command = format!("git log {} -- {}", self.revision(), word(path));
            unfetched(&history, &command)
        })?;
        Ok(!commit.is_empty())
    }

    /// The branch as `HEAD` last merged it, if that commit is available.
    pub fn merge_base(&self) -> Option<Self> {
        let source = match &self.source {
            Source::Clone(commit) => {
                let printed = try_output(&self.top, &["merge-base", "HEAD", commit])?;
                Source::Clone(object_ids(&printed).pop()?)
            }
            Source::Server(snapshot) => Source::Server(snapshot.unmerged().ok()?.base.clone()?),
        };
        Some(Self {
            name: self.name.clone(),
            standing: self.standing,
            source,
            top: self.top.clone(),
        })
    }

    /// Whether the clone lacks the start of the history.
    pub fn is_cut_off(&self) -> bool {
        matches!(self.source, Source::Clone(_)) && is_shallow(&self.top)
    }

    /// Names one of the branch's files in a message.
    pub fn shown_object(&self, entry: &Entry) -> String {
        object(&self.name, &entry.path)
    }

    /// The shell command that prints one of the branch's files.
    pub fn show_command(&self, entry: &Entry) -> String {
        let object = match self.source {
            Source::Clone(_) => self.shown_object(entry),
            Source::Server(_) => object(&self.revision(), &entry.path),
        };
        format!("{}git show {}", self.fetch_first(""), shell_word(&object))
    }

    /// The shell command that copies one of the branch's files to the absolute `path`.
    pub fn take_command(&self, entry: &Entry, path: &Path) -> String {
        if entry.path != path {
            return format!("{} > {}", self.show_command(entry), word(path));
        }
        let fetch = self.fetch_first("");
        format!("{fetch}git checkout {} -- {}", self.revision(), word(path))
    }

    /// The shell command that merges the branch.
    pub fn merge_command(&self) -> String {
        let option = if is_shallow(&self.top) {
            " --unshallow"
        } else {
            ""
        };
        format!("{}git merge {}", self.fetch_first(option), self.revision())
    }

    /// The start of a shell command that needs the branch in the clone.
    fn fetch_first(&self, option: &str) -> String {
        match &self.source {
            Source::Clone(_) => String::new(),
            Source::Server(snapshot) => {
                format!("git fetch{option} {} && ", snapshot.fetch_arguments())
            }
        }
    }

    /// The branch as an argument of a command, after [`Self::fetch_first`].
    fn revision(&self) -> String {
        match self.source {
            Source::Clone(_) => shell_word(&self.name),
            Source::Server(_) => "FETCH_HEAD".to_owned(),
        }
    }

    fn name_of<'a>(&self, path: &'a Path) -> &'a OsStr {
        path.trim_prefix(&self.top).as_os_str()
    }
}

impl Tracked {
    /// Returns `None` if Git is not installed.
    fn all(top: &Path) -> Result<Option<Vec<Self>>, Message> {
        let list = ["for-each-ref", "--format=%(objectname) %(refname:lstrip=2)"];
        let patterns = NAMES.map(|name| format!("refs/remotes/*/{name}"));
        let arguments = Vec::from_iter(list.map(str::to_owned).into_iter().chain(patterns));
        let listed = match run(top, &arguments) {
            Ok(output) => {
                let help = refusal_advice(&output.stderr);
                stdout(output).map_err(|error| error.help(help))?
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(message!("cannot run git: {error}")),
        };

        let listed = String::from_utf8_lossy(&listed);
        Ok(Some(listed.lines().filter_map(Self::parse).collect()))
    }

    fn parse(line: &str) -> Option<Self> {
        let (commit, reference) = line.split_once(' ')?;
        let (remote, name) = reference.split_once('/')?;
        NAMES.contains(&name).then(|| Self {
            remote: remote.to_owned(),
            name: name.to_owned(),
            commit: commit.to_owned(),
        })
    }
}

/// How a user in the working directory would name a revision's file at the absolute `path`.
fn object(revision: &str, path: &Path) -> String {
    format!("{revision}:./{}", shown_text::path(&relative(path)))
}

fn word(path: &Path) -> String {
    shell_word(&shown_text::path(&relative(path)))
}

/// Git has one exit status for all refusals, but names this setting in every language.
fn refusal_advice(stderr: &[u8]) -> &'static str {
    if String::from_utf8_lossy(stderr).contains("safe.directory") {
        "if the checkout belongs to another user whom you trust, add it to Git's `safe.directory`"
    } else {
        "make `git status` work here"
    }
}

fn unfetched(object: &str, command: &str) -> Message {
    message!(
        "Git cannot read {object}",
        help = "in a partial clone, `{command}` fetches it"
    )
}

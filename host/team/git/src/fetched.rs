//! The default branch as the server has it.
//!
//! The repository may be large, so each step fetches only what it needs:
//!
//! 1. The branch's [name and last commit](Head). That suffices if the clone has the commit.
//! 2. A [`Snapshot`] with that commit's directories, but no file.
//! 3. A file, if the clone lacks that version.
//! 4. The branch's [history](Unmerged), if a file differs in a way that either side may have caused.
//!
//! Each step has its own temporary repository, and its result stays in memory. So does a failure, so that
//! not every state waits for a server that has stopped answering.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use keyhost_secrets::message::{Message, message, shell_word};
use keyhost_secrets::shown_text::sanitize;
use parking_lot::Mutex;

use super::remote::{Failure, Remote, Settings, TIME_LIMIT, Temporary};
use super::{is_automated, is_shallow, object_ids, try_output};

/// How long a result is used. Terragrunt writes many states with one agent, which may also serve a
/// shell for hours.
const LIFETIME: Duration = Duration::from_secs(60);

/// How long a person waits for the server's first answer. They may be offline, but a job never is,
/// and so waits for a slow server as long as for any other step.
const PATIENCE: Duration = Duration::from_secs(5);

/// The references that may be a server's default branch. An earlier one wins. `HEAD` names no branch
/// if a repository was created for `master`, and then got a `main`.
const DEFAULT_REFERENCES: [&str; 3] = ["HEAD", "refs/heads/main", "refs/heads/master"];

/// The latest question to each worktree's remotes.
static ATTEMPTS: Mutex<BTreeMap<(PathBuf, String), Attempt>> = Mutex::new(BTreeMap::new());

struct Attempt {
    ended: Instant,
    result: Result<Option<Arc<Head>>, Message>,
}

/// Where a server's default branch is.
pub(super) struct Head {
    remote: Arc<Remote>,
    /// The server's name for it.
    reference: String,
    pub(super) commit: String,
    snapshot: OnceLock<Result<Arc<Snapshot>, Message>>,
}

/// A commit of the default branch.
pub(super) struct Snapshot {
    remote: Arc<Remote>,
    /// The server's name for that branch.
    reference: String,
    pub(super) commit: String,
    /// The output of `git ls-tree -r -z`.
    pub(super) listing: Vec<u8>,
    files: Mutex<BTreeMap<String, Result<Vec<u8>, Message>>>,
    /// For each commit that the clone's `HEAD` has been at.
    unmerged: Mutex<BTreeMap<String, Result<Arc<Unmerged>, Message>>>,
}

/// The commits of a [`Snapshot`] that the clone's `HEAD` lacks.
#[derive(Default)]
pub(super) struct Unmerged {
    /// The files that they changed, relative to the top.
    pub(super) changed: BTreeSet<PathBuf>,
    /// The merge base, unless there are no such commits, or the histories are unrelated.
    pub(super) base: Option<Arc<Snapshot>>,
}

impl Head {
    /// Asks the remote `name`. Returns `None` if it has no branch at all.
    pub(super) fn of(
        top: &Path,
        name: &str,
        settings: &Settings,
    ) -> Result<Option<Arc<Self>>, Message> {
        // The lock is held during the request, so that concurrent writes share it.
        let mut attempts = ATTEMPTS.lock();
        let key = (top.to_owned(), name.to_owned());
        if let Some(attempt) = attempts.get(&key)
            && attempt.ended.elapsed() < LIFETIME
        {
            return attempt.result.clone();
        }

        let result = Remote::new(top, name, settings.clone())
            .and_then(Self::ask)
            .map_err(|failure| not_fetched(name, "that branch", &failure));
        let attempt = Attempt {
            ended: Instant::now(),
            result: result.clone(),
        };
        attempts.insert(key, attempt);
        result
    }

    fn ask(remote: Remote) -> Result<Option<Arc<Self>>, Failure> {
        let is_job = is_automated(|name| env::var_os(name));
        let limit = if is_job { TIME_LIMIT } else { PATIENCE };
        let listed = remote.temporary()?.limited_to(limit).branches()?;

        let listed = String::from_utf8_lossy(&listed);
        let Some((reference, commit)) = default_reference(&listed)? else {
            return Ok(None);
        };
        Ok(Some(Arc::new(Self {
            remote: Arc::new(remote),
            reference: reference.to_owned(),
            commit: commit.to_owned(),
            snapshot: OnceLock::new(),
        })))
    }

    /// The branch's last commit. If someone has pushed meanwhile, it is later than [`Self::commit`].
    pub(super) fn snapshot(&self) -> Result<Arc<Snapshot>, Message> {
        let fetch = || {
            self.fetch()
                .map_err(|failure| not_fetched(&self.remote.name, "that branch", &failure))
        };
        self.snapshot.get_or_init(fetch).clone()
    }

    fn fetch(&self) -> Result<Arc<Snapshot>, Failure> {
        let temporary = self.remote.temporary()?;
        let refspec = format!("{}:refs/fetched", self.reference);
        temporary.fetch(&["--depth=1", "--filter=blob:none"], &[&refspec])?;

        let commit = object_ids(&temporary.output(&["rev-parse", "refs/fetched"])?).pop();
        let commit = commit.ok_or(Failure::Other)?;
        Snapshot::list(&self.remote, &self.reference, &temporary, commit)
    }
}

/// The name and commit of the default branch in the output of `git ls-remote`, unless that has no branch.
fn default_reference(listed: &str) -> Result<Option<(&str, &str)>, Failure> {
    let commits: BTreeMap<_, _> = listed
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .map(|(commit, reference)| (reference, commit))
        .filter(|(reference, _)| *reference == "HEAD" || reference.starts_with("refs/heads/"))
        .collect();

    let with_commit = |reference| Some((reference, *commits.get(reference)?));
    match DEFAULT_REFERENCES.into_iter().find_map(with_commit) {
        Some(default) => Ok(Some(default)),
        None if commits.len() > 1 => Err(Failure::NoHead),
        None => Ok(commits.into_iter().next()),
    }
}

impl Snapshot {
    fn list(
        remote: &Arc<Remote>,
        reference: &str,
        temporary: &Temporary<'_>,
        commit: String,
    ) -> Result<Arc<Self>, Failure> {
        Ok(Arc::new(Self {
            remote: Arc::clone(remote),
            reference: reference.to_owned(),
            listing: temporary.output(&["ls-tree", "-r", "-z", "--full-tree", &commit])?,
            commit,
            files: Mutex::default(),
            unmerged: Mutex::default(),
        }))
    }

    /// The remote and the branch, as a user would give them to `git fetch`.
    pub(super) fn fetch_arguments(&self) -> String {
        [&self.remote.name, &self.reference]
            .map(|word| shell_word(&sanitize(word)))
            .join(" ")
    }

    pub(super) fn read(&self, object_id: &str) -> Result<Vec<u8>, Message> {
        let mut files = self.files.lock();
        let result = files.entry(object_id.to_owned()).or_insert_with(|| {
            match try_output(&self.remote.top, &["cat-file", "blob", object_id]) {
                Some(bytes) => Ok(bytes),
                None => self
                    .fetch_file(object_id)
                    .map_err(|failure| self.not_fetched("that branch", &failure)),
            }
        });
        result.clone()
    }

    fn fetch_file(&self, object_id: &str) -> Result<Vec<u8>, Failure> {
        let temporary = self.remote.temporary()?;
        // With the first version of Git's protocol, a server usually sends only whole branches.
        temporary
            .fetch(&["--filter=blob:none"], &[object_id])
            .or_else(|_| temporary.fetch(&["--depth=1", "--no-filter"], &[&self.reference]))?;
        temporary.output(&["cat-file", "blob", object_id])
    }

    pub(super) fn unmerged(&self) -> Result<Arc<Unmerged>, Message> {
        let top = &self.remote.top;
        if try_output(top, &["merge-base", "--is-ancestor", &self.commit, "HEAD"]).is_some() {
            return Ok(Arc::default());
        }

        let printed = try_output(top, &["rev-parse", "HEAD"]).unwrap_or_default();
        let head = object_ids(&printed).pop();
        let head = head.unwrap_or_else(|| "HEAD".to_owned());
        let mut known = self.unmerged.lock();
        let result = known.entry(head).or_insert_with_key(|head| {
            self.fetch_unmerged(head)
                .map(Arc::new)
                .map_err(|failure| self.not_fetched("the history of that branch", &failure))
        });
        result.clone()
    }

    fn fetch_unmerged(&self, head: &str) -> Result<Unmerged, Failure> {
        let history = self.fetch_commits()?;
        // `--ignore-missing` is for a `HEAD` that has no commit yet.
        let list = ["rev-list", "--ignore-missing", &self.commit, "--not", head];
        let commits = history.output(&list)?;
        let count = object_ids(&commits).len();
        if count == 0 {
            return Ok(Unmerged::default());
        }
        let base = history.output(&["merge-base", &self.commit, head]).ok();

        // This depth includes the parents of all those commits, and so the merge base.
        let trees = self.remote.temporary()?;
        let depth = format!("--depth={}", count + 1);
        trees.fetch(&[&depth, "--filter=blob:none"], &[&self.commit])?;

        let diff = "diff-tree --stdin -r -c -z --root --name-only --no-renames --no-commit-id";
        let names = trees.output_with_input(&Vec::from_iter(diff.split(' ')), &commits)?;
        let names = names.split(|byte| *byte == 0);
        Ok(Unmerged {
            changed: names.map(|name| OsStr::from_bytes(name).into()).collect(),
            base: base
                .and_then(|printed| object_ids(&printed).pop())
                .map(|base| Self::list(&self.remote, &self.reference, &trees, base))
                .transpose()?,
        })
    }

    /// A repository with all commits of this snapshot and of `HEAD`, but without their directories.
    ///
    /// The newest commits of `HEAD` may not be pushed, so they come from the clone. The oldest ones
    /// of a shallow clone came from the server, which has their ancestors.
    fn fetch_commits(&self) -> Result<Temporary<'_>, Failure> {
        let top = &self.remote.top;
        let query = |arguments: &[&str]| try_output(top, arguments).ok_or(Failure::Other);

        let mut wanted = vec![self.commit.clone()];
        if is_shallow(top) {
            wanted.extend(object_ids(&query(&[
                "rev-list",
                "--max-parents=0",
                "HEAD",
            ])?));
        }
        let history = self.remote.temporary()?;
        let wanted = Vec::from_iter(wanted.iter().map(String::as_str));
        history.fetch(&["--filter=tree:0"], &wanted)?;

        let objects = query(&["rev-parse", "--git-path", "objects"])?;
        let objects = top.join(OsStr::from_bytes(objects.trim_suffix(b"\n")));
        history.borrow_objects(objects.as_os_str())?;
        Ok(history)
    }

    fn not_fetched(&self, what: &str, failure: &Failure) -> Message {
        not_fetched(&self.remote.name, what, failure)
    }
}

fn not_fetched(remote: &str, what: &str, failure: &Failure) -> Message {
    let remote = sanitize(remote);
    let error = message!(
        "this clone lacks {what}, and keyhost cannot fetch it from {remote}",
        cause = failure
    );

    if matches!(failure, Failure::NoHead) {
        return error.help("choose the default branch on the server");
    }
    error.help(
        "let Git reach the server without a prompt; a job must keep its Git credentials, as with `persistCredentials: true` in Azure Pipelines, or check out the whole history; see docs/ci/runners.md#what-the-checkout-needs",
    )
}

#[cfg(test)]
mod tests {
    use super::{Failure, default_reference};

    #[test]
    fn a_server_without_a_head_has_a_default_branch_only_if_that_is_obvious() {
        for (listed, expected) in [
            ("1\tHEAD\n2\trefs/heads/main\n", Some(("HEAD", "1"))),
            (
                "1\trefs/heads/a\n2\trefs/heads/main\n3\trefs/heads/master\n",
                Some(("refs/heads/main", "2")),
            ),
            (
                "1\trefs/heads/trunk\n2\trefs/remotes/origin/HEAD\n",
                Some(("refs/heads/trunk", "1")),
            ),
            ("", None),
        ] {
            assert_eq!(default_reference(listed).expect("an answer"), expected);
        }

        let unclear = default_reference("1\trefs/heads/old\n2\trefs/heads/trunk\n");
        assert!(matches!(unclear, Err(Failure::NoHead)), "{unclear:?}");
    }
}

//! Reads Git's index, which has the files as the next commit would store them.
//!
//! During `git commit --all` or a partial commit, Git names a temporary index in a hook's
//! environment. The queries here inherit that.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use keyhost_secrets::message::{Message, message};
use keyhost_secrets::threads::side_by_side;

use super::{command, is_archive, object_ids, output, output_with_input, worktree};

/// The index of one worktree.
pub struct Index {
    top: PathBuf,
    /// Git's list of the entries. There can be very many, so an [`Entry`] only points into it.
    list: Vec<u8>,
    /// Where each entry is in `list`, in the order of their paths.
    lines: Vec<Line>,
}

/// `TAG MODE OBJECT STAGE`, a tab, and the path.
struct Line {
    tag: u8,
    kind: Kind,
    object: Range<usize>,
    has_conflict: bool,
    path: Range<usize>,
}

/// What an entry stores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The content of a regular file.
    File,
    /// The target of a symbolic link.
    Link,
    /// The commit of a submodule.
    Submodule,
}

/// A tracked path. One with a conflict has an entry for each side.
#[derive(Clone, Copy)]
pub struct Entry<'a> {
    /// Relative to the top of the worktree.
    pub path: &'a Path,
    /// What it stores.
    pub kind: Kind,
    /// The ID of its staged content, in hexadecimal digits.
    pub object: &'a [u8],
    /// Whether it is one side of a merge conflict.
    pub has_conflict: bool,
    /// Whether [`modified`] would list it after a change. Git does not look at a file that a sparse
    /// checkout omits, or that is assumed to be unchanged.
    pub is_watched: bool,
}

/// Whether the absolute directory `top` is a worktree with an index. A source archive has none.
pub fn exists(top: &Path) -> bool {
    worktree(top) == Some(top) && !is_archive(top)
}

impl Index {
    /// Lists the index of the worktree `top`.
    ///
    /// # Errors
    /// If Git is not installed, or refuses the repository.
    pub fn read(top: &Path) -> Result<Self, Message> {
        let list = output(top, &["ls-files", "--stage", "-v", "-z"])?;

        let mut lines = Vec::new();
        let mut start = 0;
        while start < list.len() {
            let line = Line::parse(&list, start)
                .ok_or_else(|| message!("git printed an invalid list of files"))?;
            start = line.path.end + 1;
            lines.push(line);
        }

        let top = top.to_owned();
        Ok(Self { top, list, lines })
    }

    /// The top of the worktree.
    pub fn top(&self) -> &Path {
        &self.top
    }

    /// All entries, in the order of their paths.
    pub fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.lines.iter().map(|line| self.entry(line))
    }

    /// The entry with a path that is relative to the top.
    pub fn get(&self, path: &Path) -> Option<Entry<'_>> {
        let wanted = path.as_os_str().as_bytes();
        let compare = |line: &Line| self.list[line.path.clone()].cmp(wanted);
        let position = self.lines.binary_search_by(compare).ok()?;
        Some(self.entry(&self.lines[position]))
    }

    fn entry(&self, line: &Line) -> Entry<'_> {
        Entry {
            path: OsStr::from_bytes(&self.list[line.path.clone()]).as_ref(),
            kind: line.kind,
            object: &self.list[line.object.clone()],
            has_conflict: line.has_conflict,
            is_watched: line.tag == b'H',
        }
    }

    /// Passes the staged content of each file or link to `visit`, which need not read all of it.
    /// Content that a partial clone has not fetched is skipped: it is in a pushed commit already.
    ///
    /// # Errors
    /// If Git or `visit` fails.
    pub fn read_each<'a>(
        &self,
        entries: &[Entry<'a>],
        mut visit: impl FnMut(Entry<'a>, &mut dyn Read) -> io::Result<()>,
    ) -> Result<(), Message> {
        let failed = |error: io::Error| message!("cannot read Git's index: {error}");
        let count = self.read_until_end(entries, &mut visit).map_err(failed)?;
        if count == entries.len() {
            return Ok(());
        }

        // An older Git, such as 2.39, ends at the first object that it would have to fetch.
        let rest = self.fetched_among(&entries[count..])?;
        if self.read_until_end(&rest, &mut visit).map_err(failed)? < rest.len() {
            return Err(failed(io::ErrorKind::UnexpectedEof.into()));
        }
        Ok(())
    }

    /// Returns the number of entries for which Git has answered.
    fn read_until_end<'a>(
        &self,
        entries: &[Entry<'a>],
        visit: &mut impl FnMut(Entry<'a>, &mut dyn Read) -> io::Result<()>,
    ) -> io::Result<usize> {
        if entries.is_empty() {
            return Ok(0);
        }

        // Git holds an object in memory, unless it is above this threshold.
        let arguments = ["-c", "core.bigFileThreshold=1m", "cat-file", "--batch"];
        let mut git = command(&self.top, &arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let pipes = git.stdin.take().zip(git.stdout.take());
        let (mut input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;

        let ask = move || input.write_all(&object_lines(entries));
        let receive = move || {
            let mut output = BufReader::new(output);
            for (count, entry) in entries.iter().enumerate() {
                // This is `OBJECT blob SIZE`, or `OBJECT missing`.
                let mut header = String::new();
                output.read_line(&mut header)?;
                let size = match header.split_whitespace().last() {
                    None => return Ok(count),
                    Some("missing") => continue,
                    Some(size) => size.parse().map_err(io::Error::other)?,
                };

                let mut content = (&mut output).take(size);
                visit(*entry, &mut content)?;
                io::copy(&mut content, &mut io::sink())?;
                // A line break follows the content, unless Git has failed in the middle of it.
                output.read_exact(&mut [0])?;
            }
            Ok(entries.len())
        };

        let (_, received) = side_by_side(ask, receive);
        git.wait()?;
        received
    }

    /// Those of the `entries` whose content this clone has. A partial clone may lack some.
    ///
    /// # Errors
    /// If Git fails.
    pub fn fetched_among<'a>(&self, entries: &[Entry<'a>]) -> Result<Vec<Entry<'a>>, Message> {
        let query =
            "rev-list --objects --no-object-names --missing=allow-any --ignore-missing --stdin";
        let query = Vec::from_iter(query.split(' '));
        let printed = output_with_input(&self.top, &query, &object_lines(entries))?;
        let fetched: HashSet<_> = object_ids(&printed)
            .into_iter()
            .map(String::into_bytes)
            .collect();

        let mut entries = entries.to_vec();
        entries.retain(|entry| fetched.contains(entry.object));
        Ok(entries)
    }

    /// Those of the relative `paths` that have a filter, such as git-crypt. Git stores other bytes
    /// for them than the file has, if that filter is set up.
    ///
    /// # Errors
    /// If Git fails.
    pub fn filtered_among(&self, paths: &[&Path]) -> Result<HashSet<PathBuf>, Message> {
        if paths.is_empty() {
            return Ok(HashSet::new());
        }

        let names = paths.iter().map(|path| path.as_os_str().as_bytes());
        let input = Vec::from_iter(names).join(&0);
        let query = ["check-attr", "--stdin", "-z", "filter"];
        let answer = output_with_input(&self.top, &query, &input)?;

        let fields = Vec::from_iter(answer.split(|byte| *byte == 0));
        let (answers, _) = fields.as_chunks();
        Ok(answers
            .iter()
            .filter(|[_, _, value]| !matches!(*value, b"unspecified" | b"unset"))
            .map(|[path, _, _]| OsStr::from_bytes(path).into())
            .collect())
    }
}

impl Line {
    fn parse(list: &[u8], start: usize) -> Option<Self> {
        const OBJECT_OFFSET: usize = "H 100644 ".len();

        let end = start + memchr::memchr(0, &list[start..])?;
        let tab = start + memchr::memchr(b'\t', &list[start..end])?;
        let [tag, b' ', b'1', kind, _, _, _, _, b' ', .., b' ', stage] = list[start..tab] else {
            return None;
        };

        Some(Self {
            tag,
            kind: match kind {
                b'0' => Kind::File,
                b'2' => Kind::Link,
                _ => Kind::Submodule,
            },
            object: start + OBJECT_OFFSET..tab - " 0".len(),
            has_conflict: stage != b'0',
            path: tab + 1..end,
        })
    }
}

fn object_lines(entries: &[Entry<'_>]) -> Vec<u8> {
    let lines = entries.iter().flat_map(|entry| [entry.object, b"\n"]);
    Vec::from_iter(lines).concat()
}

/// The paths that the next commit adds, changes or deletes, relative to the worktree `top`. `None`
/// before the first commit, and if Git fails.
pub fn changed(top: &Path) -> Option<Vec<PathBuf>> {
    let query = "diff-index --cached --name-only -z --ita-invisible-in-index HEAD --";
    list_paths(top, query).ok()
}

/// The tracked paths that may differ from the index on disk, relative to the worktree `top`.
///
/// # Errors
/// If Git fails.
pub fn modified(top: &Path) -> Result<Vec<PathBuf>, Message> {
    list_paths(top, "diff-files --name-only -z --ignore-submodules")
}

/// The files that Git neither tracks nor ignores, relative to the worktree `top`.
///
/// # Errors
/// If Git fails.
pub fn untracked(top: &Path) -> Result<Vec<PathBuf>, Message> {
    list_paths(top, "ls-files -z --others --exclude-standard")
}

fn list_paths(top: &Path, query: &str) -> Result<Vec<PathBuf>, Message> {
    Ok(output(top, &Vec::from_iter(query.split(' ')))?
        .split(|byte| *byte == 0)
        .filter(|path| !path.is_empty())
        .map(|path| OsStr::from_bytes(path).into())
        .collect())
}

//! Finds a default branch's versions of the checkout's files.
//!
//! They are usually at the same paths. But after `git mv infra tofu`, an earlier release must still
//! deploy. So if the branch has nothing at a key file's path, its related key files show where things
//! have moved: `tofu/keyhost.team` makes `tofu/keyhost.hcl` the counterpart of `infra/keyhost.hcl`.

use std::path::{Path, PathBuf};

use keyhost_config::module::is_module_file;
use keyhost_git::default_branch::{DefaultBranch, Entry};
use keyhost_secrets::message::Message;

use super::key_file::OwnKeyFile;
use crate::FILE_NAME;
use crate::contents::Contents;
use crate::file::KeyFile;

/// A default branch, with the files that a comparison needs.
pub(super) struct Published {
    pub(super) branch: DefaultBranch,
    entries: Vec<Entry>,
    moves: Vec<Move>,
}

/// A key file that the branch has at another path.
pub(super) struct Move {
    /// The path in the checkout.
    from: PathBuf,
    pub(super) to: Entry,
    pub(super) contents: Contents,
}

impl Published {
    /// `entries` are the branch's files at all paths of interest, including those of `key_files`.
    pub(super) fn new(
        branch: DefaultBranch,
        mut entries: Vec<Entry>,
        key_files: &[OwnKeyFile],
    ) -> Result<Self, Message> {
        let mut moves = Vec::new();
        for own in key_files {
            if branch.covers(&own.path) && entries.iter().all(|entry| entry.path != own.path) {
                moves.extend(Move::find(&branch, &own.path, own.contents())?);
            }
        }
        if !moves.is_empty() {
            entries = branch.entries_where(|_| true)?;
        }

        Ok(Self {
            branch,
            entries,
            moves,
        })
    }

    pub(super) fn at(&self, path: &Path) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.path == path)
    }

    pub(super) fn moves(&self) -> &[Move] {
        &self.moves
    }

    pub(super) fn moves_of<'a>(&'a self, key_file: &Path) -> impl Iterator<Item = &'a Move> {
        self.moves.iter().filter(move |it| it.from == key_file)
    }

    /// The files that are where `path` would be, had it moved with a key file.
    pub(super) fn moved(&self, path: &Path) -> Vec<&Entry> {
        let top = self.branch.top();
        self.moves
            .iter()
            .filter_map(|it| self.at(&follow(top, &it.from, &it.to.path, path)?))
            .collect()
    }

    /// The file at `path`, or else those that it may have moved to.
    pub(super) fn counterparts(&self, path: &Path) -> Vec<&Entry> {
        self.at(path)
            .map_or_else(|| self.moved(path), |entry| vec![entry])
    }

    /// Whether the branch has neither the file at `path`, in any place, nor the module that uses it.
    pub(super) fn has_deleted_with_module(&self, path: &Path, module: &Path) -> bool {
        if !self.counterparts(path).is_empty() || self.moves_of(path).next().is_some() {
            return false;
        }

        let is_of_module = |file: &Path| {
            let name = file.file_name().unwrap_or_default().to_string_lossy();
            file.parent() == Some(module)
                && (is_module_file(&name) || name.starts_with("terragrunt."))
        };
        let files = self.branch.entries_where(is_of_module);
        self.branch.covers(module) && files.is_ok_and(|files| files.is_empty())
    }
}

impl Move {
    /// The branch's key files that are related to `own`, which the checkout has at `path`.
    pub(super) fn find(
        branch: &DefaultBranch,
        path: &Path,
        own: &Contents,
    ) -> Result<Vec<Self>, Message> {
        let may_be_key_file = |other: &Path| {
            other.file_name() == path.file_name()
                || other.extension() == Path::new(FILE_NAME).extension()
        };

        let mut moves = Vec::new();
        for entry in branch.entries_where(may_be_key_file)? {
            // A link, or another program's file, does not parse.
            if let Ok(theirs) = KeyFile::parse(&branch.read(&entry)?, "")
                && theirs.contents.is_related_to(own)
            {
                moves.push(Self {
                    from: path.to_owned(),
                    to: entry,
                    contents: theirs.contents,
                });
            }
        }
        Ok(moves)
    }
}

/// Where `path` is if the file `from` has become `to` because a directory below `top` was moved.
fn follow(top: &Path, from: &Path, to: &Path, path: &Path) -> Option<PathBuf> {
    let mut old = from.parent()?;
    let mut new = to.parent()?;
    while old != top && new != top && old.file_name() == new.file_name() {
        old = old.parent()?;
        new = new.parent()?;
    }
    Some(new.join(path.strip_prefix(old).ok()?))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    #[test]
    fn a_file_moves_with_the_directory_of_the_key_file() {
        for (from, to, path, expected) in [
            ("/r/a/k", "/r/b/k", "/r/a/prod/c", Some("/r/b/prod/c")),
            ("/r/a/keys/k", "/r/b/keys/k", "/r/a/c", Some("/r/b/c")),
            ("/r/k", "/r/r/k", "/r/c", Some("/r/r/c")),
            ("/r/a/k", "/r/other", "/r/a/c", Some("/r/c")),
            ("/r/a/k", "/r/b/k", "/r/c", None),
        ] {
            let [from, to, path] = [from, to, path].map(Path::new);
            let found = super::follow(Path::new("/r"), from, to, path);
            assert_eq!(
                found.as_deref(),
                expected.map(Path::new),
                "{from:?} to {to:?}"
            );
        }
    }
}

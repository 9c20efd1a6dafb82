//! Finds the tracked files whose [content](super::content) matters, whatever their names.
//!
//! What Git stores decides, so a file that a filter such as git-crypt has encrypted is no secret.
//! Opening a file is much faster than asking Git for it, so the working directory's search asks only
//! where the two may differ.

use std::collections::HashSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use keyhost_git::index::{Entry, Index, Kind};
use keyhost_secrets::message::Message;
use keyhost_secrets::threads::map_on_cores;

use super::content::Content;
use super::ordinary::{Ordinary, Version};

/// A tracked file that is more than ordinary.
pub(crate) struct Notable {
    pub(crate) path: PathBuf,
    pub(crate) content: Content,
}

impl Notable {
    fn new(entry: Entry<'_>, content: Content) -> Self {
        let path = entry.path.to_owned();
        Self { path, content }
    }
}

/// Examines the staged versions of `entries`. The resulting paths are relative.
pub(super) fn in_index(
    index: &Index,
    entries: &[Entry<'_>],
    cache: Option<&Path>,
) -> Result<Vec<Notable>, Message> {
    let mut ordinary = Ordinary::load(cache, index, Version::Staged, entries.len());
    let found = read_staged(index, entries.iter().copied(), &mut ordinary)?;
    ordinary.save(index);
    Ok(found)
}

/// Examines the versions on disk, and the staged ones that may differ. A staged secret counts even
/// after its file has been encrypted or moved. The `modified` paths, and the resulting ones, are relative.
pub(super) fn on_disk(
    index: &Index,
    modified: &[PathBuf],
    cache: Option<&Path>,
) -> Result<Vec<Notable>, Message> {
    let modified: HashSet<_> = modified.iter().map(|path| path.as_os_str()).collect();
    let may_differ = |entry: &Entry<'_>| {
        entry.kind != Kind::File || !entry.is_watched || modified.contains(entry.path.as_os_str())
    };
    let mut ordinary = Ordinary::load(cache, index, Version::OnDisk, index.entries().count());

    let mut entries = Vec::from_iter(index.entries());
    entries.retain(|entry| may_differ(entry) || !ordinary.has(entry));
    let contents = map_on_cores(&entries, |entry| {
        let path = index.top().join(entry.path);
        if may_differ(entry) {
            Content::of_file(&path)
        } else {
            Content::read(File::open(path)?)
        }
    });

    let mut found = Vec::new();
    let mut to_ask = Vec::new();
    for (entry, content) in entries.into_iter().zip(contents) {
        match content {
            Ok(None) if !may_differ(&entry) => {
                ordinary.add(&entry);
                continue;
            }
            Ok(content) => found.extend(content.map(|content| Notable::new(entry, content))),
            // The staged version stands for a file that is deleted, omitted or unreadable.
            Err(_) => {}
        }
        to_ask.push(entry);
    }

    let staged = read_staged(index, to_ask.into_iter(), &mut ordinary)?;
    drop_encrypted(index, &mut found, &staged)?;
    // A filtered key file has an ordinary object, and must be found again all the same.
    for entry in found.iter().filter_map(|file| index.get(&file.path)) {
        ordinary.remove(&entry);
    }
    ordinary.save(index);

    found.extend(staged);
    Ok(found)
}

/// Removes the secrets that are `found` on disk, but that are not what Git stores: a filter has
/// changed them, or the entry is only a link. A key file is exposed on disk too.
fn drop_encrypted(
    index: &Index,
    found: &mut Vec<Notable>,
    staged: &[Notable],
) -> Result<(), Message> {
    let staged: HashSet<&Path> = staged.iter().map(|file| &*file.path).collect();
    let is_doubtful = |file: &Notable| {
        !matches!(file.content, Content::KeyFile(_)) && !staged.contains(&*file.path)
    };
    let is_link = |path: &Path| {
        index
            .get(path)
            .is_some_and(|entry| entry.kind == Kind::Link)
    };

    let doubtful = found.iter().filter(|file| is_doubtful(file));
    let filtered = index.filtered_among(&Vec::from_iter(doubtful.map(|file| &*file.path)))?;
    found.retain(|file| {
        !is_doubtful(file) || !(filtered.contains(&file.path) || is_link(&file.path))
    });
    Ok(())
}

fn read_staged<'a>(
    index: &Index,
    entries: impl Iterator<Item = Entry<'a>>,
    ordinary: &mut Ordinary,
) -> Result<Vec<Notable>, Message> {
    let unknown = entries.filter(|entry| entry.kind == Kind::File && !ordinary.has(entry));

    let mut found = Vec::new();
    index.read_each(&Vec::from_iter(unknown), |entry, blob| {
        match Content::read(blob)? {
            Some(content) => found.push(Notable::new(entry, content)),
            None => ordinary.add(&entry),
        }
        Ok(())
    })?;
    Ok(found)
}

//! Finds the versions of a key file that show whether a commit has undone a removal.
//!
//! `git revert` gives an authentic key file with an earlier secret. In a pull request, the default
//! branch still has the removal. After the merge, only the file's history has it.

use std::path::Path;

use keyhost_config::paths::{argument, canonical, directory_of, shown};
use keyhost_git::default_branch::{Ask, DefaultBranch, Entry, Standing};
use keyhost_git::is_committed;
use keyhost_git::key_file::{History, earlier_versions, read_from_branch, read_from_head};
use keyhost_secrets::message::{Message, Rule, message, shell_word};

use super::published::Move;
use super::{Compared, Outdated, cannot_compare};
use crate::file::KeyFile;
use crate::metadata::GenerationRef;
use crate::{TeamBlock, TeamKeys};

/// A key file as the default branch has it, or else the current commit, with that version's name.
///
/// # Errors
/// If there is a default branch, but it cannot be read or fetched.
pub fn trusted_version(file: &Path) -> Result<Option<(Vec<u8>, String)>, Message> {
    let file = &canonical(file);
    let unavailable = |cause| Outdated::into_message(cannot_compare(cause));

    for branch in DefaultBranch::all(file, Ask::Server, || is_committed(file)) {
        let branch = branch.map_err(unavailable)?;
        if let Some(entry) = find(&branch, file).map_err(unavailable)? {
            let bytes = read_from_branch(&branch, &entry).map_err(unavailable)?;
            return Ok(Some((bytes, branch.name)));
        }
    }
    Ok(read_from_head(file).map(|bytes| (bytes, "HEAD".to_owned())))
}

/// The main branch's file at the same path, or else the related one with the most generations.
fn find(branch: &DefaultBranch, file: &Path) -> Result<Option<Entry>, Message> {
    if branch.standing == Standing::Main
        && let Some(entry) = branch.entries(&[file])?.pop()
    {
        return Ok(Some(entry));
    }

    let Ok(own) = KeyFile::read(file) else {
        return Ok(None);
    };
    let related = Move::find(branch, file, &own.contents)?.into_iter();
    let newest = related.max_by_key(|it| it.contents.generations.len());
    Ok(newest.map(|it| it.to))
}

/// Stops a write with a generation that the checkout or the default branch once had retired. A state
/// that still has this generation gains no reader from the write, and so can settle the matter.
pub(super) fn compare(teams: TeamKeys<'_>, block: &TeamBlock) -> Compared {
    match teams.retirement_in(History::WithDefaultBranches, block) {
        Some(refusal) => Err(Outdated::Unknown(refusal)),
        None => Ok(()),
    }
}

impl TeamKeys<'_> {
    /// The refusal for a key file whose current generation is retired in an earlier commit. A shallow
    /// clone has only some of those.
    pub fn undone_retirement(&self, block: &TeamBlock) -> Option<Message> {
        self.retirement_in(History::Own, block)
    }

    fn retirement_in(&self, history: History, block: &TeamBlock) -> Option<Message> {
        let path = canonical(&block.path);
        let current = KeyFile::read(&path).ok()?.contents.current().reference;

        let mut known = self.state.comparisons.retirements.lock();
        let commit = known
            .entry((path.clone(), current.id, history))
            .or_insert_with(|| commit_that_retired(&path, &current, history))
            .as_ref()?;

        // `status` also examines the configurations below the working directory.
        let mut options = String::new();
        if let Some(config) = self.config().file_path()
            && !canonical(Path::new("")).starts_with(directory_of(config))
        {
            options += &format!(" --config {}", argument(config));
        }
        if let Some(key) = block.key_option() {
            options += &format!(" --key {key}");
        }

        Some(message!(
            "{} encrypts with generation {}, which an earlier commit has retired",
            block.name(),
            current.number,
            cause = "former members can decrypt what this checkout encrypts",
            help = "take the newer generation back with `git show {} | keyhost team merge -{options}`, and commit it",
            shell_word(&format!("{commit}:./{}", shown(&path))),
            under = Rule::Removals
        ))
    }
}

/// The newest commit whose version of the key file has `generation` as a retired one.
fn commit_that_retired(
    path: &Path,
    generation: &GenerationRef,
    history: History,
) -> Option<String> {
    let (commit, _) = earlier_versions(path, history)
        .into_iter()
        .find(|(_, bytes)| {
            KeyFile::parse(bytes, "").is_ok_and(|file| file.contents.has_retired(generation))
        })?;
    Some(commit)
}

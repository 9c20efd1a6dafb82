//! Recognizes a configuration's copy in another Git worktree of the same repository.

use std::path::{Path, PathBuf};

use keyhost_secrets::file;

use super::caller::{canonical, directory_of, identity};
use super::sparse::data_directory;
use super::tree::repository;

const MAXIMUM_SIZE: usize = 16 << 20;

/// The file in the checkout at `top` that `config` is an identical copy of. Terragrunt's Git filters
/// run units in a temporary worktree, which lacks the untracked files, such as a passphrase.
pub(super) fn original(config: &Path, top: &Path) -> Option<PathBuf> {
    let directory = directory_of(config);
    let worktree = repository(&directory).filter(|it| *it != top)?;
    let original = top.join(identity(config).strip_prefix(worktree).ok()?);
    let contents = |path| file::read(path, MAXIMUM_SIZE).ok();
    let is_copy =
        shared_data(worktree) == shared_data(top) && contents(config)? == contents(&original)?;
    is_copy.then_some(original)
}

/// The directory that all worktrees of a repository share.
fn shared_data(worktree: &Path) -> PathBuf {
    let own = data_directory(worktree);
    let named = file::read(&own.join("commondir"), MAXIMUM_SIZE).unwrap_or_default();
    canonical(&own.join(String::from_utf8_lossy(&named).trim_end()))
}

//! Atomic replacement of files, under the lock that OpenTofu takes on a local state.

mod atomic;
mod exclusive;
mod locked;
mod parallelism;
mod stale;
mod warning;

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

pub use atomic::Content;
pub use locked::{Access, LockedFile};
pub use parallelism::parallelism;
pub use warning::Warning;

/// Creates or replaces a regular file atomically. A symbolic link is followed.
///
/// # Errors
/// If the file is locked or cannot be written. It is then unchanged.
pub fn replace(path: &Path, content: Content<'_>, access: Access) -> io::Result<Vec<Warning>> {
    if path.try_exists()? {
        return LockedFile::open(path)?.replace(content, access);
    }
    if path.is_symlink() {
        return Err(io::Error::other("the path is a dangling symbolic link"));
    }
    let mode = match access {
        Access::OwnerOnly => atomic::OWNER_ONLY,
        Access::Kept(mode) => mode,
    };
    // Set the mode explicitly, so that the umask does not apply.
    let set_mode = |file: &File| file.set_permissions(Permissions::from_mode(mode));
    let (_, warning) = atomic::replace(path, content, set_mode, || Ok(()))?;
    Ok(Vec::from_iter(warning))
}

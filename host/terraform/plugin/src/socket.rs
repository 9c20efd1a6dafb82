//! The plugin's Unix socket, in a directory that only the current user can access.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;
use tokio::net::UnixListener;

/// The longest socket path, in bytes. `sun_path` in unix(7) holds 108 bytes, including the
/// terminating NUL.
const MAXIMUM_PATH_LENGTH: usize = 107;

/// Binds a socket in a new private directory. Dropping the `TempDir` removes both.
pub(crate) fn bind() -> io::Result<(TempDir, PathBuf, UnixListener)> {
    let mut directory = private_directory(&std::env::temp_dir())?;
    let mut path = directory.path().join("socket");
    if path.as_os_str().len() > MAXIMUM_PATH_LENGTH {
        directory = private_directory(Path::new("/tmp"))?;
        path = directory.path().join("socket");
    }
    let listener = UnixListener::bind(&path)?;
    Ok((directory, path, listener))
}

fn private_directory(parent: &Path) -> io::Result<TempDir> {
    tempfile::Builder::new()
        .prefix("tf-plugin-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(parent)
}

//! Resolves paths, so that they can be compared. A path that cannot be resolved stays as it is.

use std::path::{Path, PathBuf};

/// The absolute path, without links. An empty path is the working directory.
pub fn canonical(path: &Path) -> PathBuf {
    Path::new(".")
        .join(path)
        .canonicalize()
        .unwrap_or_else(|_| path.to_owned())
}

/// Like [`canonical`], but keeps a final link to a file. Such a link is a configuration of its own,
/// because relative paths start in the link's directory.
pub fn identity(path: &Path) -> PathBuf {
    match (path.parent(), path.file_name()) {
        (Some(parent), Some(name)) if !path.is_dir() => canonical(parent).join(name),
        _ => canonical(path),
    }
}

/// Resolves `path` so that two spellings of one file compare equal, even before the file exists.
pub fn absolute(module: &Path, path: impl AsRef<Path>) -> PathBuf {
    let path = module.join(path);
    path.ancestors()
        .skip(1)
        .find_map(|parent| {
            let rest = path.strip_prefix(parent).ok()?;
            Some(parent.canonicalize().ok()?.join(rest))
        })
        .unwrap_or(path)
}

/// Like [`canonical`], for a file that may not exist yet.
pub fn target(file: &Path) -> PathBuf {
    canonical(&absolute(Path::new("."), file))
}

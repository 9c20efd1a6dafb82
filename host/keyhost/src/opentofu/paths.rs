//! Compares paths, and names them in messages.

use std::fs;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_secrets::shown_text;

/// The absolute path of a directory, without links. An empty path is the working directory.
pub(crate) fn canonical(directory: &Path) -> PathBuf {
    fs::canonicalize(directory.join(".")).unwrap_or_else(|_| directory.to_owned())
}

/// The one path of a file that links may share.
pub(crate) fn resolved(file: &Path) -> PathBuf {
    fs::canonicalize(file).unwrap_or_else(|_| file.to_owned())
}

/// The path that identifies a configuration across processes. A symbolic link to a file counts as a
/// separate configuration, because relative paths start in the link's directory.
pub(crate) fn identity(config: &Path) -> PathBuf {
    let resolved = match (config.is_dir(), config.parent(), config.file_name()) {
        (false, Some(parent), Some(name)) => {
            fs::canonicalize(parent.join(".")).map(|parent| parent.join(name))
        }
        _ => fs::canonicalize(config),
    };
    resolved.unwrap_or_else(|_| config.to_owned())
}

/// The absolute directory against which a configuration's relative paths are resolved.
pub(crate) fn directory_of(config: &Path) -> PathBuf {
    match config.is_dir() {
        true => canonical(config),
        false => canonical(config.parent().unwrap_or(Path::new(""))),
    }
}

/// The root of the Git repository that contains an absolute path.
pub(crate) fn repository(directory: &Path) -> Option<&Path> {
    let mut parents = directory.ancestors();
    parents.find(|parent| parent.join(".git").exists())
}

/// A path for a message, relative to the working directory unless their only common ancestor is
/// `/`.
pub(crate) fn shown(path: &Path) -> String {
    match relative(path) {
        here if here.as_os_str().is_empty() => ".".to_owned(),
        there => shown_text::path(&there),
    }
}

/// Like [`shown`], but returns "the working directory" instead of `.`, so that it can be the
/// subject of a sentence.
pub(crate) fn module_name(directory: &Path) -> String {
    match shown(directory) {
        here if here == "." => "the working directory".to_owned(),
        there => there,
    }
}

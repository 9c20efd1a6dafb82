//! Classifies paths, and formats them for messages.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use keyhost_secrets::message::shell_word;
pub(crate) use keyhost_secrets::shown_text::path as shown;

/// Whether a path is `-`, which means standard input or output.
pub(crate) fn is_standard_stream(path: &Path) -> bool {
    path == Path::new("-")
}

/// The name of an input file in messages.
pub(crate) fn name(path: &Path) -> String {
    match is_standard_stream(path) {
        true => "standard input".to_owned(),
        false => shown(path),
    }
}

/// The directory that a path is in.
pub(crate) fn parent(path: &Path) -> &Path {
    let parent = path.parent();
    let parent = parent.filter(|parent| !parent.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}

/// Whether both paths refer to the same regular file.
pub(crate) fn is_same_file(path: &Path, other: &Path) -> bool {
    let identity = |path: &Path| {
        let metadata = fs::metadata(path).ok().filter(Metadata::is_file)?;
        Some((metadata.dev(), metadata.ino()))
    };
    !is_standard_stream(path)
        && !is_standard_stream(other)
        && identity(path).is_some_and(|known| identity(other) == Some(known))
}

/// Quotes a path for a shell, if necessary.
pub(crate) fn in_shell(path: &Path) -> String {
    shell_word(&shown(path))
}

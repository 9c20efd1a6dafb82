//! Reads and writes files and standard streams. Regular files are written atomically.

mod names;
mod output;
mod read;

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, ensure};
use keyhost::file::{Content, Warning};
use keyhost_secrets::message::message;
use keyhost_secrets::process::is_output_closed;

use crate::stderr;

pub(crate) use keyhost::file::Access;
pub(crate) use names::{in_shell, is_same_file, is_standard_stream, name, parent, shown};
pub(crate) use output::{print, print_json, print_with};
pub(crate) use read::{MAXIMUM_SIZE, read, read_up_to, standard_input};

/// Replaces a file atomically. Standard output (`-`) and special files, such as devices and pipes,
/// are written to instead of replaced.
pub(crate) fn replace(path: &Path, bytes: &[u8], access: Access) -> anyhow::Result<()> {
    replace_with(path, &|writer| writer.write_all(bytes), access)
}

/// Writes a world-readable file, such as a report. Refuses a symbolic link outside `/dev`, because
/// it may have come with a repository and could point anywhere.
pub(crate) fn publish(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    ensure!(
        !path.is_symlink() || path.starts_with("/dev"),
        message!(
            "{} is a symbolic link",
            shown(path),
            help = "pass the path of its target"
        )
    );
    replace(path, bytes, Access::Kept(0o644))
}

/// Creates a file with the given mode. Fails if the file exists.
pub(crate) fn create(path: &Path, bytes: &[u8], mode: u32) -> anyhow::Result<()> {
    let create = || {
        let mut file = tempfile::Builder::new();
        file.permissions(Permissions::from_mode(mode));
        let mut file = file.tempfile_in(parent(path))?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        file.persist_noclobber(path)?;
        File::open(parent(path))?.sync_all()
    };
    create().with_context(|| format!("{} cannot be written", shown(path)))
}

/// Like [`replace`], but streams the content.
pub(crate) fn replace_with(
    path: &Path,
    content: Content<'_>,
    access: Access,
) -> anyhow::Result<()> {
    if is_standard_stream(path) {
        return print_with(content);
    }
    write(path, content, access).with_context(|| format!("{} cannot be written", shown(path)))
}

fn write(path: &Path, content: Content<'_>, access: Access) -> io::Result<()> {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_file() => {}
        // If standard output was closed at startup, /dev/stdout resolves to /dev/null. Fail instead
        // of silently discarding the content.
        Ok(_)
            if is_output_closed()
                && path != Path::new("/dev/null")
                && fs::canonicalize(path)? == Path::new("/dev/null") =>
        {
            return Err(io::Error::other("the stream is closed"));
        }
        Ok(_) => return content(&mut OpenOptions::new().write(true).open(path)?),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    warn(path, &keyhost::file::replace(path, content, access)?);
    Ok(())
}

/// Prints the warnings from replacing a file.
pub(crate) fn warn(path: &Path, warnings: &[Warning]) {
    for warning in warnings {
        stderr::warning(&format!("{} {warning}", shown(path)));
    }
}

//! A file in the cache, and the checks that make its contents trustworthy.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use keyhost_secrets::sha256::Digest;
use rustix::fs::OFlags;
use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

/// The marker that follows an entry's native code. After it comes a SHA-256 digest over the
/// component's digest and the code. The number in the marker is the version of the entry layout and
/// of the engine settings that affect what the code does.
pub(super) const MAGIC: &[u8; 16] = b"keyhost-cache-5\n";

/// The length of `MAGIC` and the digest, in bytes.
pub(super) const FOOTER_LENGTH: usize = MAGIC.len() + 32;

/// How much of an entry is read at once, in bytes.
const READ_SIZE: usize = 32 << 10;

/// The write permission bits for group and others.
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// The permission bits that an entry must have. Neither a Git checkout nor a download creates
/// read-only files, so neither can plant an entry.
const MODE: u32 = 0o400;

/// A file in the cache. It holds a component's native code, or the bytes stored by
/// [`Cache::set_note`](super::Cache::set_note).
pub(crate) struct Entry<'a> {
    pub(crate) directory: &'a Path,
    pub(crate) path: PathBuf,
    pub(super) component: Digest,
}

impl Entry<'_> {
    /// Opens the entry, and verifies its owner, mode and digest.
    pub(super) fn open(&self) -> io::Result<File> {
        check_owner("the directory", &fs::symlink_metadata(self.directory)?)?;
        let file = OpenOptions::new()
            .read(true)
            // Without `NONBLOCK`, opening a FIFO that has no writer would hang.
            .custom_flags((OFlags::NOFOLLOW | OFlags::NONBLOCK).bits().cast_signed())
            .open(&self.path)?;

        let metadata = file.metadata()?;
        check_owner("the entry", &metadata)?;
        if metadata.mode() & 0o777 != MODE {
            return Err(io::Error::other("the entry was not written by keyhost"));
        }
        if !metadata.is_file() || !self.is_intact(&file, metadata.len())? {
            return Err(io::Error::other("the entry is damaged"));
        }

        Ok(file)
    }

    fn is_intact(&self, mut file: &File, length: u64) -> io::Result<bool> {
        let Some(code_length) = length.checked_sub(FOOTER_LENGTH as u64) else {
            return Ok(false);
        };

        let mut digest = Sha256::new_with_prefix(self.component.as_bytes());
        let mut code = file.take(code_length);
        let mut buffer = vec![0; READ_SIZE];
        loop {
            match code.read(&mut buffer)? {
                0 => break,
                length => digest.update(&buffer[..length]),
            }
        }

        let mut footer = [0; FOOTER_LENGTH];
        file.read_exact(&mut footer)?;
        let (magic, expected) = footer.split_at(MAGIC.len());
        Ok(magic == MAGIC && *expected == digest.finalize()[..])
    }

    /// Creates the file that will become the entry, and the directory if it is missing.
    pub(crate) fn create(&self) -> io::Result<NamedTempFile> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.directory)?;
        check_owner("the directory", &fs::symlink_metadata(self.directory)?)?;

        tempfile::Builder::new()
            .prefix(".new-")
            .tempfile_in(self.directory)
    }

    /// Writes the entry atomically. The last of several writers wins.
    pub(crate) fn write(&self, code: &[u8]) -> io::Result<()> {
        let mut file = self.create()?;
        file.write_all(code)?;
        file.write_all(MAGIC)?;
        let digest = Sha256::new_with_prefix(self.component.as_bytes()).chain_update(code);
        file.write_all(&digest.finalize())?;

        file.as_file()
            .set_permissions(Permissions::from_mode(MODE))?;
        file.persist(&self.path)?;
        Ok(())
    }
}

fn check_owner(what: &str, metadata: &fs::Metadata) -> io::Result<()> {
    if metadata.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other(format!("{what} belongs to another user")));
    }
    if metadata.is_symlink() {
        return Err(io::Error::other(format!(
            "{what} is a symbolic link; use the path of its target"
        )));
    }
    if metadata.mode() & WRITABLE_BY_OTHERS != 0 {
        return Err(io::Error::other(format!(
            "{what} is writable by other users"
        )));
    }
    Ok(())
}

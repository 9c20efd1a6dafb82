//! The compile cache: native code by component digest and engine settings.
//!
//! Native code runs with the host's privileges, so an entry is used only if it is intact and is in
//! a directory that no other user can write.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;
use rustix::fs::OFlags;
use sha2::{Digest as _, Sha256};
use wasmtime::component::Component;

#[cfg(feature = "compiler")]
use super::cost;
use crate::engine::{Engine, is_address_space_small};

/// The marker that follows an entry's native code. After it comes a SHA-256 digest over the
/// component's digest and the code. The number in the marker is the version of the entry layout and
/// of the engine's settings.
const MAGIC: &[u8; 16] = b"keyhost-cache-5\n";

/// The length of `MAGIC` and the digest, in bytes.
const FOOTER_LENGTH: usize = MAGIC.len() + 32;

/// How much of an entry is read at once, in bytes.
const READ_SIZE: usize = 32 << 10;

/// The write permission bits for group and others.
const WRITABLE_BY_OTHERS: u32 = 0o022;

/// The permission bits that an entry must have. Neither a Git checkout nor a download creates
/// read-only files, so neither can plant an entry.
const MODE: u32 = 0o400;

/// Receives a warning when the cache cannot be used. Loading continues without the cache.
pub type Warn = Box<dyn Fn(&str) + Send + Sync>;

/// A directory of compiled components.
pub struct Cache {
    directory: Option<PathBuf>,
    warn: Warn,
}

/// A file in the cache. It holds a component's native code, or the bytes stored by
/// [`Cache::set_note`].
pub(crate) struct Entry<'a> {
    pub(crate) directory: &'a Path,
    pub(crate) path: PathBuf,
    component: Digest,
}

impl Cache {
    /// A cache in `directory`, which is created on the first write.
    pub fn new(directory: PathBuf, warn: Warn) -> Self {
        Self {
            directory: Some(directory),
            warn,
        }
    }

    /// A disabled cache: a component that is not bundled is compiled on each load.
    pub fn none() -> Self {
        Self {
            directory: None,
            warn: Box::new(|_| {}),
        }
    }

    /// Loads a component from the cache, or compiles and caches it.
    pub(crate) fn compile(
        &self,
        engine: &Engine,
        component: Digest,
        wasm: &[u8],
    ) -> wasmtime::Result<Component> {
        let Some(entry) = self.entry(component) else {
            return load(engine, &compile(wasm)?);
        };
        let path = shown_text::path(&entry.path);
        match entry.open() {
            Ok(file) => match load_file(engine, &entry.path, &file) {
                Ok(component) => return Ok(component),
                Err(error) => (self.warn)(&match error.root_cause().downcast_ref::<io::Error>() {
                    Some(reason) => format!("ignoring the compile cache {path}: {reason}"),
                    None => format!(
                        "ignoring the cache entry {path}, which is for another version or CPU"
                    ),
                }),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(reason) => (self.warn)(&format!("ignoring the compile cache {path}: {reason}")),
        }
        let code = compile(wasm)?;
        if let Err(reason) = entry.write(&code) {
            let directory = shown_text::path(entry.directory);
            (self.warn)(&format!(
                "failed to write to the compile cache {directory}: {reason}"
            ));
        }
        load(engine, &code)
    }

    /// Returns the bytes that [`Self::set_note`] stored under `name`, which must not be a
    /// component's digest.
    pub fn note(&self, name: Digest) -> Option<Vec<u8>> {
        let mut file = self.note_entry(name)?.open().ok()?;
        let length = file.metadata().ok()?.len() - FOOTER_LENGTH as u64;
        file.rewind().ok()?;
        let mut bytes = Vec::new();
        file.take(length).read_to_end(&mut bytes).ok()?;
        Some(bytes)
    }

    /// Stores a note, which is data other than code, under `name`. Does nothing if the cache is
    /// disabled.
    pub fn set_note(&self, name: Digest, bytes: &[u8]) {
        // Callers can work without their notes, so a failed write is ignored.
        let _ = self.note_entry(name).map(|entry| entry.write(bytes));
    }

    /// A component's entry, which may not exist yet. Its name depends on the versions of keyhost
    /// and wasmtime.
    pub(crate) fn entry(&self, component: Digest) -> Option<Entry<'_>> {
        self.entry_for(component, wasmtime_environ::VERSION)
    }

    /// The cache entry for the bytes that `set_note` stores under `name`. They are not code, so the
    /// entry's name omits the wasmtime version and stays the same when wasmtime is updated.
    fn note_entry(&self, name: Digest) -> Option<Entry<'_>> {
        self.entry_for(name, "")
    }

    fn entry_for(&self, component: Digest, wasmtime_version: &str) -> Option<Entry<'_>> {
        let directory = self.directory.as_deref()?;
        Some(Entry {
            directory,
            path: directory.join(entry_name(component, wasmtime_version)),
            component,
        })
    }
}

/// The file name of an entry. It depends on the full wasmtime version, because wasmtime itself
/// checks only the major version and would load code compiled before a security fix.
fn entry_name(component: Digest, wasmtime_version: &str) -> String {
    let name = Sha256::new_with_prefix(MAGIC)
        .chain_update(env!("CARGO_PKG_VERSION"))
        .chain_update(wasmtime_version)
        .chain_update([u8::from(is_address_space_small())])
        .chain_update(component.as_bytes());
    hex::encode(name.finalize())
}

#[cfg(feature = "compiler")]
pub(super) fn compile(wasm: &[u8]) -> wasmtime::Result<Vec<u8>> {
    Engine::precompile(wasm, cost::check(wasm)?)
}

#[cfg(not(feature = "compiler"))]
fn compile(_: &[u8]) -> wasmtime::Result<Vec<u8>> {
    wasmtime::bail!(
        "the component is not precompiled, and this build of keyhost has no compiler; \
         run `keyhost precompile` with a full build of this version on the same CPU type, and copy its cache directory"
    )
}

#[allow(unsafe_code)]
fn load(engine: &Engine, code: &[u8]) -> wasmtime::Result<Component> {
    // SAFETY: the caller has just compiled this code.
    unsafe { Component::deserialize(engine.native(), code) }
}

#[allow(unsafe_code)]
fn load_file(engine: &Engine, path: &Path, file: &File) -> wasmtime::Result<Component> {
    // Load the file that was verified, even if its path has been replaced since.
    let opened = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
    let path = if opened.exists() { &opened } else { path };
    // SAFETY: this program wrote the code: the user owns the file and its directory, no other user
    // can write them, and the digest matches. Entries are replaced, never modified, so the mapping
    // cannot change. wasmtime checks the version, settings and CPU.
    unsafe { Component::deserialize_file(engine.native(), path) }
}

impl Entry<'_> {
    /// Opens the entry, and verifies its owner, mode and digest.
    fn open(&self) -> io::Result<File> {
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

    /// Writes the entry atomically. The last of several writers wins.
    pub(crate) fn write(&self, code: &[u8]) -> io::Result<()> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(self.directory)?;
        check_owner("the directory", &fs::symlink_metadata(self.directory)?)?;
        let mut file = tempfile::Builder::new()
            .prefix(".new-")
            .tempfile_in(self.directory)?;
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

#[cfg(test)]
mod tests;

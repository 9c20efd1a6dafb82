//! Reads private keys from a value, a file or a command.

use std::collections::BTreeMap;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fs, io, mem};

use keyhost_config::run_secret_command;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, shown_text};

use super::COMMAND_VARIABLE;
use super::key_file::KeyFile;
use super::prompt::Decrypted;
use crate::age::text::one_line;
use crate::prompter::Prompter;

const MAXIMUM_FILE_SIZE: usize = 1 << 20;

/// What each command has printed. Several providers of one process may need the key.
static OUTPUTS: Decrypted<Secret> = Decrypted::new();

pub(super) enum Source {
    Value(&'static str, Secret),
    File(PathBuf),
    /// A shell command line.
    Command(String),
}

impl Source {
    pub(super) fn name(&self) -> String {
        match self {
            Self::Value(name, _) => (*name).to_owned(),
            Self::File(path) => shown_text::path(path),
            Self::Command(_) => COMMAND_VARIABLE.to_owned(),
        }
    }

    pub(super) fn read(&self) -> Result<Secret, Message> {
        match self {
            Self::Value(_, bytes) => Ok(bytes.clone()),
            Self::File(path) => read(path).map_err(|error| Message::new(one_line(error))),
            Self::Command(line) => OUTPUTS.once(Digest::of(line.as_bytes()), || {
                run_secret_command(line).map_err(|problem| message!("it ", then = problem))
            }),
        }
    }

    /// Whether reading may prompt, as a password manager does until it has printed the key.
    pub(super) fn may_prompt(&self) -> bool {
        matches!(self, Self::Command(line) if !OUTPUTS.has(Digest::of(line.as_bytes())))
    }

    pub(super) fn load(&self, prompter: &Arc<dyn Prompter>) -> Result<KeyFile, Message> {
        let file = KeyFile::unlock(self.read()?.expose(), &self.name(), prompter);
        file.map_err(|reason| reason.explain())
    }
}

fn read(path: &Path) -> io::Result<Secret> {
    // A pipe can be read only once, but several providers and modules may name it. So its contents
    // are cached, by device and inode.
    static PIPES: Mutex<BTreeMap<(u64, u64), Secret>> = Mutex::new(BTreeMap::new());

    let read = || {
        file::read_stream(path, MAXIMUM_FILE_SIZE)
            .map(|mut bytes| Secret::new(mem::take(&mut *bytes)))
    };
    let metadata = fs::metadata(path)?;
    if !metadata.file_type().is_fifo() {
        return read();
    }
    let mut pipes = PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    let id = (metadata.dev(), metadata.ino());
    let bytes = pipes.get(&id).cloned().map_or_else(read, Ok)?;
    pipes.insert(id, bytes.clone());
    Ok(bytes)
}

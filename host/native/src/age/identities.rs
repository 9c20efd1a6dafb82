//! Finds the user's private keys and tries each in turn.

mod key_file;
mod prompt;
mod search;
mod ssh_key;
mod unusable;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{env, fs, iter, mem};

use age::DecryptError;
use keyhost_secrets::env_path::home;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::{file, shown_text};

use super::members::SECRET_PREFIX;
use super::text::one_line;
use super::wrapped_key::{WrappedKey, damaged};
use crate::prompter::{Prompter, default_prompter};
use crate::provider::{Error, Result};
pub(super) use key_file::{KeyFile, PrivateKey, Prompt};
pub use prompt::forget_failed_prompts;
use search::Search;
use unusable::Unusable;

/// The environment variable that holds private keys.
const VARIABLE: &str = "KEYHOST_AGE_IDENTITY";

/// The environment variable that names a file of private keys.
const FILE_VARIABLE: &str = "KEYHOST_AGE_IDENTITY_FILE";

const DEFAULT_FILES: [&str; 2] = [".ssh/id_ed25519", ".ssh/id_rsa"];
const MAXIMUM_FILE_SIZE: usize = 1 << 20;
const MAXIMUM_KEY_LENGTH: usize = 1 << 10;

/// Private keys. Each source is read only if the earlier ones cannot decrypt without a prompt.
pub struct Identities {
    /// The lock also serializes passphrase prompts and access to hardware keys.
    sources: Mutex<Vec<(Source, Option<KeyFile>)>>,
    /// Appended to the error if no key matches.
    advice: &'static str,
}

/// The result of trying one private key. The outer error says why that key failed, and the search
/// continues. The inner result ends the search.
pub(super) type Attempt<T> = std::result::Result<Result<T>, DecryptError>;

enum Source {
    Value(&'static str, Secret),
    File(PathBuf),
}

impl Identities {
    /// Uses only the keys in one file, which may be a pipe.
    pub fn from_file(path: PathBuf) -> Self {
        Self::new(vec![Source::File(path)], "")
    }

    /// The keys from the environment and the configuration, or else the default SSH keys.
    pub(super) fn of_user(value: Option<Secret>, file: Option<PathBuf>) -> Self {
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
        let explicit = [
            variable(VARIABLE).map(|keys| Source::Value(VARIABLE, Secret::new(keys.into_vec()))),
            variable(FILE_VARIABLE).map(|path| Source::File(path.into())),
            value.map(|keys| Source::Value("the identity attribute", keys)),
            file.map(Source::File),
        ];
        let mut sources: Vec<_> = explicit.into_iter().flatten().collect();
        if sources.is_empty()
            && let Some(home) = home()
        {
            let files = DEFAULT_FILES.iter().map(|file| home.join(file));
            sources.extend(files.filter(|file| file.exists()).map(Source::File));
        }
        Self::new(
            sources,
            "\nhelp: ask a recipient to add your public key and run `keyhost rekey`",
        )
    }

    fn new(sources: Vec<Source>, advice: &'static str) -> Self {
        let sources = sources.into_iter().map(|source| (source, None));
        Self {
            sources: Mutex::new(sources.collect()),
            advice,
        }
    }

    /// Reads every source now instead of on first use.
    ///
    /// # Errors
    /// [`Error::AccessDenied`] if a source has no usable key.
    pub fn load(&self) -> Result<()> {
        self.load_with(&default_prompter())
    }

    /// Like [`Identities::load`]. The private keys that this call loads send all their prompts to
    /// `prompter`.
    #[doc(hidden)]
    pub fn load_with(&self, prompter: &Arc<dyn Prompter>) -> Result<()> {
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        for (source, loaded) in sources.iter_mut().filter(|(_, loaded)| loaded.is_none()) {
            let unusable =
                |reason| Error::AccessDenied(format!("cannot use {}: {reason}", source.name()));
            let file = source.load(prompter).map_err(unusable)?;
            if file.keys.is_empty() {
                return Err(unusable(file.skipped.join("; ")));
            }
            *loaded = Some(file);
        }
        Ok(())
    }

    /// Decrypts the data key in stored metadata.
    ///
    /// # Errors
    /// [`Error::AccessDenied`], with the reason for each unusable key, or [`Error::Metadata`].
    pub fn unwrap_key(&self, metadata: &str) -> Result<Secret> {
        self.unwrap_key_with(metadata, &default_prompter())
    }

    /// Like [`Identities::unwrap_key`]. The private keys that this call loads send all their
    /// prompts to `prompter`.
    #[doc(hidden)]
    pub fn unwrap_key_with(&self, metadata: &str, prompter: &Arc<dyn Prompter>) -> Result<Secret> {
        let wrapped = WrappedKey::parse(metadata)?;
        let key = self.find(true, prompter, |key| decrypt(&wrapped, &*key.identity))?;
        // An attacker could put a team member's age file into the metadata. keyhost must not return
        // the team's secret as a data key.
        match key.expose().starts_with(SECRET_PREFIX) {
            true => Err(damaged("it holds a team secret instead of a data key")),
            false => Ok(key),
        }
    }

    /// Replaces the advice that is appended to the error if no key matches.
    pub(super) fn with_advice(self, advice: &'static str) -> Self {
        Self { advice, ..self }
    }

    /// Returns the result for the first key that `attempt` accepts. Keys that may prompt come
    /// last. Without `may_prompt`, files that need a passphrase are left out.
    pub(super) fn find<T>(
        &self,
        may_prompt: bool,
        prompter: &Arc<dyn Prompter>,
        attempt: impl Fn(&PrivateKey) -> Attempt<T>,
    ) -> Result<T> {
        let mut sources = self.sources.lock().unwrap_or_else(PoisonError::into_inner);
        let mut search = Search::new(attempt, prompter);
        let mut deferred = Vec::new();
        for (source, loaded) in sources.iter_mut() {
            let name = source.name();
            if loaded.is_none() {
                match source.read() {
                    Ok(bytes) if KeyFile::is_encrypted(bytes.expose()) => {
                        deferred.push((name, loaded, Some(bytes)));
                        continue;
                    }
                    Ok(bytes) => search.load(&name, &bytes, loaded),
                    Err(reason) => search.report(&name, reason.into()),
                }
            }
            let keys = loaded.iter().flat_map(|file| &file.keys);
            if let Some(found) =
                search.try_keys(&name, keys.filter(|key| key.prompt == Prompt::Never))
            {
                return found;
            }
            deferred.push((name, loaded, None));
        }
        for (name, loaded, encrypted) in deferred {
            match &encrypted {
                Some(bytes) if may_prompt => search.load(&name, bytes, loaded),
                Some(_) => search.report(&name, Unusable::NeedsPrompt),
                None => {}
            }
            let Some(file) = loaded else { continue };
            let is_untried = |key: &&PrivateKey| encrypted.is_some() || key.prompt != Prompt::Never;
            if let Some(found) = search.try_keys(&name, file.keys.iter().filter(is_untried)) {
                return found;
            }
            for reason in &file.skipped {
                search.report(&name, reason.clone().into());
            }
        }
        Err(search.into_error(self.advice))
    }
}

impl Source {
    fn name(&self) -> String {
        match self {
            Self::Value(name, _) => (*name).to_owned(),
            Self::File(path) => shown_text::path(path),
        }
    }

    fn read(&self) -> std::result::Result<Secret, String> {
        match self {
            Self::Value(_, bytes) => Ok(bytes.clone()),
            Self::File(path) => read(path).map_err(one_line),
        }
    }

    fn load(&self, prompter: &Arc<dyn Prompter>) -> std::result::Result<KeyFile, String> {
        let file = KeyFile::unlock(self.read()?.expose(), &self.name(), prompter);
        file.map_err(|reason| reason.to_string())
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

/// Decrypts a wrapped key with one identity.
pub(super) fn decrypt(wrapped: &WrappedKey, identity: &dyn age::Identity) -> Attempt<Secret> {
    match wrapped.decryptor() {
        Ok(decryptor) => decryptor.decrypt(iter::once(identity)).map(read_key),
        Err(error) => Ok(Err(error)),
    }
}

fn read_key(reader: impl Read) -> Result<Secret> {
    let mut key = Vec::with_capacity(MAXIMUM_KEY_LENGTH);
    reader
        .take(MAXIMUM_KEY_LENGTH as u64)
        .read_to_end(&mut key)
        .map_err(damaged)?;
    Ok(Secret::new(key))
}

//! Finds the user's private keys and tries each in turn.

mod held_signals;
mod key_file;
mod prompt;
mod prompt_lock;
mod sops;
mod ssh_directory;
mod ssh_key;
mod terminal_prompt;
mod unbalanced_rsa;
mod unusable;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::{env, fs, iter, mem};

use age::DecryptError;
use keyhost_config::run_secret_command;
use keyhost_secrets::env_path::home;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, shown_text, terminal};

use super::members::SECRET_PREFIX;
use super::text::one_line;
use super::wrapped_key::{WrappedKey, damaged};
use crate::mutex::lock;
use crate::prompter::{Prompter, default_prompter};
use crate::provider::{Error, Result};
use prompt::Decrypted;
use unusable::Unusable;

pub(super) use key_file::{KeyFile, PrivateKey, Prompt};
pub use prompt::forget_failed_prompts;

/// The environment variable that holds private keys.
const VARIABLE: &str = "KEYHOST_AGE_IDENTITY";

/// The environment variable that names a file of private keys.
const FILE_VARIABLE: &str = "KEYHOST_AGE_IDENTITY_FILE";

/// The environment variable with a shell command that prints private keys.
const COMMAND_VARIABLE: &str = "KEYHOST_AGE_IDENTITY_COMMAND";

/// The environment variable that is set under `keyhost exec`, which removes [`VARIABLE`].
const EXEC_VARIABLE: &str = "KEYHOST_RUN";

const DEFAULT_FILES: [&str; 2] = [".ssh/id_ed25519", ".ssh/id_rsa"];
const MAXIMUM_KEY_LENGTH: usize = 1 << 10;

const MAXIMUM_FILE_SIZE: usize = 1 << 20;

/// What each command has printed. Several providers of one process may need the key.
static OUTPUTS: Decrypted<Secret> = Decrypted::new();

/// Private keys. Each source is read only if the earlier ones cannot decrypt without a prompt.
pub struct Identities {
    /// The lock also serializes passphrase prompts and access to hardware keys.
    sources: Mutex<Vec<(Source, Option<KeyFile>)>>,
    /// The advice if no key matches.
    advice: Option<&'static str>,
    /// Whether the user named no key, so that those of SSH and sops are tried.
    is_default: bool,
    /// Whether the last failed search reported a key that it could not use.
    has_unusable_key: AtomicBool,
}

/// The result of trying one private key. The outer error says why that key failed, and the search
/// continues. The inner result ends the search.
pub(super) type Attempt<T> = std::result::Result<Result<T>, DecryptError>;

impl Identities {
    /// Uses only the keys in one file, which may be a pipe.
    pub fn from_file(path: PathBuf) -> Self {
        Self::new(vec![Source::File(path)], None)
    }

    /// The keys from the environment and the configuration, or else those of SSH and sops.
    pub(super) fn of_user(value: Option<Secret>, file: Option<PathBuf>) -> Self {
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
        let explicit = [
            variable(VARIABLE).map(|keys| Source::Value(VARIABLE, Secret::new(keys.into_vec()))),
            variable(FILE_VARIABLE).map(|path| Source::File(path.into())),
            variable(COMMAND_VARIABLE).map(|line| Source::Command(line.to_string_lossy().into())),
            value.map(|keys| Source::Value("the identity attribute", keys)),
            file.map(Source::File),
        ];
        let mut sources: Vec<_> = explicit.into_iter().flatten().collect();

        let is_default = sources.is_empty();
        if is_default && let Some(home) = home() {
            let files = DEFAULT_FILES.iter().map(|file| home.join(file));
            sources.extend(files.filter(|file| file.exists()).map(Source::File));
        }

        let advice = Some("ask a recipient to add your public key and run `keyhost rekey`");
        Self {
            is_default,
            ..Self::new(sources, advice)
        }
    }

    fn new(sources: Vec<Source>, advice: Option<&'static str>) -> Self {
        let sources = sources.into_iter().map(|source| (source, None)).collect();
        Self {
            sources: Mutex::new(sources),
            advice,
            is_default: false,
            has_unusable_key: AtomicBool::new(false),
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
        let mut sources = lock(&self.sources);
        for (source, loaded) in sources.iter_mut().filter(|(_, loaded)| loaded.is_none()) {
            let unusable = |reason: Message| {
                Error::AccessDenied(
                    message!("cannot use {}: ", source.name(), then = reason).to_string(),
                )
            };

            let file = source.load(prompter).map_err(unusable)?;
            if file.keys.is_empty() {
                return Err(unusable(Message::new(file.skipped.join("; "))));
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
        let key = self.find(&wrapped.ssh_tags(), true, prompter, |key| {
            decrypt(&wrapped, &*key.identity)
        })?;

        // An attacker could put a team member's age file into the metadata. keyhost must not return
        // the team's secret as a data key.
        if key.expose().starts_with(SECRET_PREFIX) {
            return Err(damaged("it holds a team secret instead of a data key"));
        }
        Ok(key)
    }

    /// Leaves out the advice on becoming a recipient.
    pub(super) fn without_advice(self) -> Self {
        Self {
            advice: None,
            ..self
        }
    }

    /// Whether the user has the public half of an SSH key with one of `tags`, but no private one.
    pub(super) fn lacks_private_key(&self, tags: &[String]) -> bool {
        self.is_default && ssh_directory::missing_private_key(tags).is_some()
    }

    pub(super) fn has_unusable_key(&self) -> bool {
        self.has_unusable_key.load(Ordering::Relaxed)
    }

    /// After a search for `tags` that found nothing, whether the user may have a key that it could
    /// not read. An absent or empty file has none.
    pub(super) fn has_unread_key(&self, tags: &[String]) -> bool {
        let sources = lock(&self.sources);
        let is_other_key = |path: &PathBuf| {
            self.is_default
                && path.with_added_extension("pub").is_file()
                && !ssh_directory::matching(tags).contains(path)
        };

        let has_unread_source = sources.iter().any(|(source, loaded)| match source {
            Source::File(path) if matches!(path.try_exists(), Ok(false)) || is_other_key(path) => {
                false
            }
            Source::File(path) if path.as_os_str() == "/dev/null" => false,
            _ => !loaded.as_ref().is_some_and(KeyFile::is_complete),
        });
        has_unread_source || self.lacks_private_key(tags)
    }

    /// Returns the result for the first key that `attempt` accepts. `tags` identify the SSH keys
    /// that it would accept. Sources that may prompt come last, or without `may_prompt` not at all.
    pub(super) fn find<T>(
        &self,
        tags: &[String],
        may_prompt: bool,
        prompter: &Arc<dyn Prompter>,
        attempt: impl Fn(&PrivateKey) -> Attempt<T>,
    ) -> Result<T> {
        let mut sources = lock(&self.sources);
        let mut sops_keys = Vec::new();
        if self.is_default {
            sops_keys = sops::keys();
            // These keys may be unrelated to keyhost, so their errors are ignored.
            if let Some(found) = sops_keys.iter().find_map(|key| attempt(key).ok()) {
                return found;
            }
            add_matching_ssh_keys(&mut sources, tags);
        }

        let mut search = Search::new(attempt, prompter);
        let mut deferred = Vec::new();
        for (source, loaded) in sources.iter_mut() {
            let name = source.name();
            let is_locked = loaded.is_none()
                && search.load_silently(&name, source, loaded) == Loading::NeedsPrompt;

            let keys = loaded.iter().flat_map(|file| &file.keys);
            if let Some(found) =
                search.try_keys(&name, keys.filter(|key| key.prompt == Prompt::Never))
            {
                return found;
            }
            deferred.push((source, loaded, is_locked));
        }

        for (source, loaded, is_locked) in deferred {
            let name = source.name();
            if is_locked && may_prompt {
                search.load(&name, || source.read(), loaded);
            } else if is_locked {
                search.report(&name, Unusable::NeedsPrompt);
            }

            let Some(file) = loaded else { continue };
            let is_untried = |key: &&PrivateKey| is_locked || key.prompt != Prompt::Never;
            if let Some(found) = search.try_keys(&name, file.keys.iter().filter(is_untried)) {
                return found;
            }
            for reason in &file.skipped {
                search.report(&name, reason.clone().into());
            }
        }

        if self.is_default && may_prompt {
            search.explain_ssh_keys(tags);
        }
        // A problem with another key explains more.
        if !sops_keys.is_empty() && search.problems.is_empty() {
            search.unmatched.push("the age keys of sops".to_owned());
        }
        self.has_unusable_key
            .store(search.has_unusable_key, Ordering::Relaxed);
        Err(search.into_error(self.advice, self.is_default))
    }
}

/// Adds the keys in `~/.ssh` that have one of `tags`, unless they are already among the sources.
fn add_matching_ssh_keys(sources: &mut Vec<(Source, Option<KeyFile>)>, tags: &[String]) {
    for path in ssh_directory::matching(tags) {
        let is_known = sources
            .iter()
            .any(|(source, _)| matches!(source, Source::File(known) if *known == path));
        if path.exists() && !is_known {
            sources.push((Source::File(path), None));
        }
    }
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

/// The result of [`Search::load_silently`].
#[derive(PartialEq, Eq)]
enum Loading {
    /// The source was loaded, or its failure was reported.
    Finished,
    NeedsPrompt,
}

/// One search for a matching key. It tries nothing more once the user has cancelled a prompt.
struct Search<'p, F> {
    attempt: F,
    prompter: &'p Arc<dyn Prompter>,
    /// The names of the key sources in which a key matched none of the recipients.
    unmatched: Vec<String>,
    problems: Vec<Message>,
    /// Whether one of the `problems` is a private key that could not be used.
    has_unusable_key: bool,
    is_cancelled: bool,
}

impl<'p, T, F: Fn(&PrivateKey) -> Attempt<T>> Search<'p, F> {
    fn new(attempt: F, prompter: &'p Arc<dyn Prompter>) -> Self {
        Self {
            attempt,
            prompter,
            unmatched: Vec::new(),
            problems: Vec::new(),
            has_unusable_key: false,
            is_cancelled: false,
        }
    }

    /// Like [`Search::load`], but leaves the source alone if loading it may prompt.
    fn load_silently(
        &mut self,
        name: &str,
        source: &Source,
        loaded: &mut Option<KeyFile>,
    ) -> Loading {
        if source.may_prompt() {
            return Loading::NeedsPrompt;
        }

        match source.read() {
            Ok(bytes) if KeyFile::is_encrypted(bytes.expose()) => return Loading::NeedsPrompt,
            Ok(bytes) => self.load(name, || Ok(bytes), loaded),
            Err(reason) => self.report(name, Unusable::Other(reason)),
        }
        Loading::Finished
    }

    /// Reads the source called `name` into `loaded`. For an encrypted file, this prompts for the
    /// passphrase.
    fn load(
        &mut self,
        name: &str,
        read: impl FnOnce() -> std::result::Result<Secret, Message>,
        loaded: &mut Option<KeyFile>,
    ) {
        if self.is_cancelled {
            return;
        }

        let bytes = read().map_err(Unusable::Other);
        match bytes.and_then(|bytes| KeyFile::unlock(bytes.expose(), name, self.prompter)) {
            Ok(file) => *loaded = Some(file),
            Err(reason) => self.report(name, reason),
        }
    }

    /// Tries each key. Returns a result if one matches, or if the wrapped key is damaged.
    fn try_keys<'a>(
        &mut self,
        name: &str,
        keys: impl Iterator<Item = &'a PrivateKey>,
    ) -> Option<Result<T>> {
        for key in keys {
            if self.is_cancelled {
                break;
            }
            match (self.attempt)(key) {
                Ok(found) => return Some(found),
                Err(DecryptError::NoMatchingKeys) => {
                    if !self.unmatched.iter().any(|other| other == name) {
                        self.unmatched.push(name.to_owned());
                    }
                }
                Err(
                    error @ (DecryptError::InvalidHeader
                    | DecryptError::InvalidMac
                    | DecryptError::DecryptionFailed),
                ) => return Some(Err(damaged(error))),
                Err(error) => self.report(name, error.into()),
            }
        }
        None
    }

    fn report(&mut self, name: &str, reason: Unusable) {
        self.has_unusable_key = true;
        self.is_cancelled |= reason == Unusable::Cancelled;
        self.problems
            .push(message!("cannot use {name}: ", then = reason));

        let needs_terminal = matches!(reason, Unusable::NeedsPrompt | Unusable::PinentryFailed(_));
        if needs_terminal && terminal::is_released() {
            self.problems.push(terminal::unavailable());
        }
    }

    /// Adds what the public keys in `~/.ssh` and in ssh-agent say about a search that found nothing.
    fn explain_ssh_keys(&mut self, tags: &[String]) {
        // A problem means that a key was found, which explains more.
        if !self.problems.is_empty() {
            return;
        }

        if let Some(problem) = ssh_directory::missing_private_key(tags) {
            // The user is a recipient, so the advice on becoming one would mislead.
            self.unmatched.clear();
            self.problems.push(problem);
        } else if self.unmatched.is_empty()
            && let Some(problem) = ssh_directory::unsupported_key()
        {
            self.has_unusable_key = true;
            self.problems.push(problem);
        }
    }

    /// The error for a search that found no key. `advice` applies if the user has keys, but none is
    /// a recipient. `is_default` says that the user named no key.
    fn into_error(self, advice: Option<&str>, is_default: bool) -> Error {
        // A key that could not be used may be a recipient.
        let is_key_missing = self.problems.is_empty();
        let has_other_keys = !self.unmatched.is_empty() && !self.is_cancelled;

        let mut problems = self.problems.into_iter();
        let mut first = if has_other_keys {
            let names = self.unmatched.join(", ");
            message!("none of your keys ({names}) is a recipient")
        } else {
            problems
                .next()
                .unwrap_or_else(|| message!("found no private key in ~/.ssh"))
        };

        if is_default && sops::has_command() {
            first = first.help(format!(
                "keyhost does not run {}; to use that key, set {COMMAND_VARIABLE} to the same command",
                sops::COMMAND_VARIABLE
            ));
        } else if is_default && env::var_os(EXEC_VARIABLE).is_some() {
            first = first.help(format!(
                "`keyhost exec` hides {VARIABLE} from its command; set {FILE_VARIABLE} or {COMMAND_VARIABLE} instead"
            ));
        } else if is_key_missing && (is_default || !has_other_keys) {
            first = first.help(format!(
                "if your private key is elsewhere, set {FILE_VARIABLE} to its path, or {VARIABLE} to its contents"
            ));
        }

        if is_key_missing
            && has_other_keys
            && let Some(advice) = advice
        {
            first = first.help(advice);
        }
        Error::AccessDenied(first.causes(problems).to_string())
    }
}

/// A value, a file or a command that has private keys.
enum Source {
    Value(&'static str, Secret),
    File(PathBuf),
    /// A shell command line.
    Command(String),
}

impl Source {
    fn name(&self) -> String {
        match self {
            Self::Value(name, _) => (*name).to_owned(),
            Self::File(path) => shown_text::path(path),
            Self::Command(_) => COMMAND_VARIABLE.to_owned(),
        }
    }

    fn read(&self) -> std::result::Result<Secret, Message> {
        match self {
            Self::Value(_, bytes) => Ok(bytes.clone()),
            Self::File(path) => read(path).map_err(|error| Message::new(one_line(error))),
            Self::Command(line) => OUTPUTS.once(Digest::of(line.as_bytes()), || {
                let help = Some("unlock the password manager, or correct the command");
                run_secret_command(line)
                    .map_err(|cause| message!("it ", then = cause).or_help(help))
            }),
        }
    }

    /// Whether reading may prompt, as a password manager does until it has printed the key.
    fn may_prompt(&self) -> bool {
        matches!(self, Self::Command(line) if !OUTPUTS.has(Digest::of(line.as_bytes())))
    }

    fn load(&self, prompter: &Arc<dyn Prompter>) -> std::result::Result<KeyFile, Message> {
        KeyFile::unlock(self.read()?.expose(), &self.name(), prompter)
            .map_err(|reason| reason.explain())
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

    let mut pipes = lock(&PIPES);
    let id = (metadata.dev(), metadata.ino());
    if let Some(bytes) = pipes.get(&id) {
        return Ok(bytes.clone());
    }

    let bytes = read()?;
    pipes.insert(id, bytes.clone());
    Ok(bytes)
}

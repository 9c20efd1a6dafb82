//! The work of `keyhost state` on the contents of one file. The program reads and writes the files.
//!
//! A file can be anywhere, so the command has one configuration for all of them, and the contents
//! select the target. Whatever gets encrypted passes the rules first.

use std::cell::Cell;
use std::path::Path;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Error, Result, failure};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::permit::{PermittedKey, PreparedKey};
use keyhost_keys::state::{Opened, Sealed, Source, StateEncryption};
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::file;
use keyhost_secrets::message::{Explain, command, message};
use keyhost_secrets::threads::side_by_side;
use keyhost_states::envelope::{Contents, Kind, read_without_data};
use keyhost_states::external_key_provider::metadata::{Wrapping, unwrap};
use keyhost_states::external_key_provider::names;
use keyhost_team::readers::Readers;
use zeroize::Zeroizing;

use crate::rules::admit;
use crate::rules::file_command::FileCommand;
use crate::rules::write::{Destination, New, Old, OldKey, StateFile, Write};
use crate::state_resolution::backend::MAXIMUM_STATE_SIZE;
use crate::team_commands::other_owner;

pub use crate::rules::file_command::{FileOptions, FilePaths};

/// The unparsed contents of a file.
pub type Bytes = Zeroizing<Vec<u8>>;

/// The keys and options of one `keyhost state` command. Threads can share it.
pub struct FileKeys<'a> {
    command: FileCommand<'a>,
    providers: &'a KeyProviders<'a>,
    /// The providers with the values of `--old-passphrase`.
    old_providers: Option<&'a KeyProviders<'a>>,
}

/// What a command has done to one file.
#[derive(Default)]
pub struct Outcome {
    /// Whether the contents have changed.
    pub is_changed: bool,
    /// The fallback method that decrypted the file, if any.
    pub fallback: Option<String>,
    /// Describes who gains or loses access.
    pub reader_changes: Vec<String>,
}

/// How a file is protected.
pub struct Verified {
    /// The target whose methods were tried.
    pub target: TargetName,
    /// Whether the file is encrypted.
    pub is_encrypted: bool,
    /// The method that accepted it, as `method.TYPE.NAME`.
    pub method: String,
    /// Whether that method is a fallback.
    pub by_fallback: bool,
}

impl<'a> FileKeys<'a> {
    /// `old_providers` have the values of [`FileOptions::old_secrets`].
    pub fn new(
        options: FileOptions<'a>,
        providers: &'a KeyProviders<'a>,
        old_providers: Option<&'a KeyProviders<'a>>,
    ) -> Self {
        Self {
            command: FileCommand::new(options),
            providers,
            old_providers,
        }
    }

    /// Decrypts a state or plan.
    pub fn decrypt(&self, bytes: Bytes, paths: FilePaths<'_>) -> Result<(Sealed, Outcome)> {
        let contents = Contents::of(bytes)?;
        let (encryption, kind) = self.encryption_of(&contents)?;
        let is_changed = matches!(contents, Contents::Encrypted(_));
        let opened = encryption
            .open_for_output(contents, kind)
            .map_err(|error| self.name_owner(paths.input, error))?;

        // This needs no key for writing, but must not replace the state of another module either.
        if let Some(output) = paths.output
            && (is_changed || !paths.replaces_input)
        {
            self.check_owner(output)?;
        }

        let outcome = Outcome {
            is_changed,
            fallback: opened.by_fallback.then_some(opened.method),
            reader_changes: Vec::new(),
        };
        Ok((Sealed::Unencrypted(opened.plaintext), outcome))
    }

    /// Encrypts a state or plan. One that is encrypted already is returned unchanged.
    pub fn encrypt(&self, bytes: Bytes, paths: FilePaths<'_>) -> Result<(Sealed, Outcome)> {
        let (contents, identity) = Contents::with_identity(bytes)?;
        let selected = self.encryption_of(&contents);
        let plaintext = match contents {
            Contents::Plain(_, plaintext) => plaintext,
            Contents::Encrypted(envelope) if envelope.is_hollow() => {
                return Err(failure(message!(
                    "the file is marked as encrypted, but has no encrypted data",
                    help = "restore it from a backup"
                )));
            }
            Contents::Encrypted(envelope) => {
                return Ok((Sealed::Envelope(envelope), Outcome::default()));
            }
        };

        let (encryption, kind) = selected?;
        // OpenTofu allows this, but the user has asked for encryption.
        let new = New::configured(self.providers, &encryption.target().name);
        if matches!(new, New::Plaintext) {
            self.providers.check_overridden_method()?;
            return Err(failure(message!(
                "the primary method is `unencrypted`",
                help = "use an encrypting method, and move `unencrypted` into a fallback block"
            )));
        }

        let replaced = paths
            .output
            .filter(|_| !paths.replaces_input)
            .and_then(|output| read_without_data(output, MAXIMUM_STATE_SIZE))
            .map(|envelope| unwrap(envelope.metadata).0);
        let old = match &replaced {
            Some(metadata) => Old::Encrypted {
                metadata,
                key: OldKey::Untested,
            },
            None => Old::Unencrypted,
        };

        let key = self.admit(&encryption, kind, paths, old, None)?;
        let mut sealed =
            encryption.seal_permitted(plaintext, kind, Source::unencrypted(identity), key)?;
        self.add_metadata_for_block(&encryption, paths, &mut sealed);

        let outcome = Outcome {
            is_changed: true,
            ..Outcome::default()
        };
        Ok((sealed, outcome))
    }

    /// Decrypts a state or plan, and encrypts it with a new key.
    pub fn rotate(&self, bytes: Bytes, paths: FilePaths<'_>) -> Result<(Sealed, Outcome)> {
        let contents = Contents::of(bytes)?;
        let (encryption, kind) = self.encryption_of(&contents)?;
        let was_encrypted = matches!(contents, Contents::Encrypted(_));

        // Each key may need a slow derivation.
        let open = || encryption.open_to_rotate(contents, kind);
        let (key, opened) = side_by_side(|| encryption.prepare_key(), open);
        let (opened, source) = opened.map_err(|error| self.name_owner(paths.input, error))?;

        let old = if was_encrypted {
            old_data(&opened, &source)
        } else {
            Old::Unencrypted
        };
        let key = key?;
        let before = Readers::of(source.metadata());
        let after = Readers::of(&self.as_read(key.metadata().clone()));

        let key = self.admit(&encryption, kind, paths, old, Some(key))?;
        let mut sealed = encryption.seal_permitted(opened.plaintext, kind, source, key)?;
        self.add_metadata_for_block(&encryption, paths, &mut sealed);

        let outcome = Outcome {
            is_changed: matches!(sealed, Sealed::Envelope(_)),
            fallback: opened.by_fallback.then_some(opened.method),
            reader_changes: self.providers.reader_changes(&before, &after),
        };
        Ok((sealed, outcome))
    }

    /// A new key's metadata as it is read back from a file, so that it compares with the old one.
    /// An `external` provider's program may be keyhost, whose own entries appear only then.
    fn as_read(&self, metadata: StoredMetadata) -> StoredMetadata {
        let mut external = self.providers.blocks().external_metadata_keys();
        external.retain(|key| metadata.contains_key(key));

        let stored = Wrapping::default()
            .with_external(external)
            .wrap(metadata, None);
        unwrap(stored).0
    }

    /// Whether [`Self::rotate`] would give a file other settings, and not just another key.
    pub fn needs_rotation(&self, bytes: Bytes) -> Result<bool> {
        let contents = Contents::of(bytes)?;
        let (encryption, kind) = self.encryption_of(&contents)?;
        encryption.needs_rotation(contents, kind)
    }

    /// Checks that the file at `path` decrypts, also for `tofu`.
    pub fn verify(&self, bytes: Bytes, path: &Path) -> Result<Verified> {
        let contents = Contents::of(bytes)?;
        let (encryption, kind) = self.encryption_of(&contents)?;
        let is_encrypted = matches!(contents, Contents::Encrypted(_));
        let opened = encryption
            .open(contents, kind)
            .map_err(|error| self.name_owner(path, error))?;

        if opened.is_altered {
            return Err(failure(message!(
                "{} decrypts the file, but tofu might fail to, because the method was renamed or the metadata was modified",
                opened.method,
                help = "re-encrypt it with `{}`",
                command!("state rotate")
            )));
        }
        Ok(Verified {
            target: encryption.target().name.clone(),
            is_encrypted,
            method: opened.method,
            by_fallback: opened.by_fallback,
        })
    }

    /// Submits a write to the rules. They create the `key` when they need it, unless it exists.
    fn admit(
        &self,
        encryption: &StateEncryption<'_>,
        kind: Kind,
        paths: FilePaths<'_>,
        old: Old<'_>,
        key: Option<PreparedKey>,
    ) -> Result<PermittedKey> {
        let key = Cell::new(key);
        let take_key = || key.take().map_or_else(|| encryption.prepare_key(), Ok);
        let new_metadata = || {
            let prepared = take_key()?;
            let metadata = prepared.metadata().clone();
            key.set(Some(prepared));
            Ok(metadata)
        };
        let file = StateFile {
            command: &self.command,
            paths,
            kind,
            new_metadata: &|| new_metadata().map(|metadata| self.as_read(metadata)),
            has_configured_key: &|| {
                paths
                    .output
                    .is_some_and(|output| has_configured_key(encryption, output, kind))
            },
        };

        let permit = admit(&Write {
            providers: self.providers,
            old,
            new: New::configured(self.providers, &encryption.target().name),
            destination: Destination::File(&file),
        })?;
        Ok(permit.release(take_key()?))
    }

    /// Keeps a module's state readable for its own `encryption` block. `tofu` gives that block's key
    /// provider only the metadata that is stored under its name, which the user may have chosen.
    fn add_metadata_for_block(
        &self,
        encryption: &StateEncryption<'_>,
        paths: FilePaths<'_>,
        sealed: &mut Sealed,
    ) {
        let (Sealed::Envelope(envelope), Some(output)) = (sealed, paths.output) else {
            return;
        };
        let Some(module) = self.command.states().module_of(output) else {
            return;
        };

        let agents_key = names::metadata_key(&encryption.target().methods[0].address);
        if let Some(own) = Outline::read(module, &Inputs::default()).state_provider
            && own.keyhost_address.is_some()
            && let Some(copy) = envelope.metadata.get(&agents_key).cloned()
        {
            envelope.metadata.entry(own.metadata_key).or_insert(copy);
        }
    }

    /// The encryption for a file's target, and the kind of plaintext to expect. Without `--target`,
    /// the contents determine both.
    fn encryption_of(&self, contents: &Contents) -> Result<(StateEncryption<'a>, Kind)> {
        let config = self.providers.config();
        let is_encrypted = matches!(contents, Contents::Encrypted(_));
        let name = match (self.command.options.target, contents.kind()) {
            (Some(name), _) => name,
            (None, Kind::State) => &TargetName::State,
            // An envelope without a serial or lineage looks like a plan. If the configuration does
            // not encrypt plans, treat it as a state.
            (None, Kind::Plan) if is_encrypted && !config.has_methods(&TargetName::Plan) => {
                &TargetName::State
            }
            (None, Kind::Plan) => &TargetName::Plan,
        };
        let kind = match name {
            TargetName::Plan => Kind::Plan,
            TargetName::State | TargetName::Remote(_) | TargetName::Storage => Kind::State,
        };

        let mut encryption = StateEncryption::new(config.target(name)?, self.providers);
        if let Some(old) = self.old_providers {
            encryption = encryption.with_old(old)?;
        }
        Ok((encryption, kind))
    }

    /// If no method decrypts a file that belongs to a state with another key, says so. The methods'
    /// own advice, such as to update the checkout or to check the passphrase, would mislead.
    fn name_owner(&self, file: &Path, error: Error) -> Error {
        if !matches!(error, Error::Closed { .. }) {
            return error;
        }
        if let Some(owner) = other_owner(self.providers, file) {
            return failure(owner);
        }

        // With `--target`, the user may mean to read another module's state.
        if self.command.options.target.is_none()
            && let Err(owner) = self.check_owner(file)
        {
            return failure(
                error
                    .explain()
                    .without_help()
                    .cause(&owner.explain().without_rule()),
            );
        }
        error
    }

    fn check_owner(&self, file: &Path) -> Result<()> {
        self.command.check_owner(self.providers.config(), file)
    }
}

fn old_data<'a>(opened: &'a Opened, source: &'a Source) -> Old<'a> {
    let key = if opened.by_fallback {
        OldKey::Fallback(&opened.method)
    } else {
        OldKey::Configured
    };
    let metadata = source.metadata();
    Old::Encrypted { metadata, key }
}

/// Whether the first method decrypts the file at `path`.
fn has_configured_key(encryption: &StateEncryption<'_>, path: &Path, kind: Kind) -> bool {
    let open = || {
        let contents = Contents::of(file::read(path, MAXIMUM_STATE_SIZE).ok()?).ok()?;
        encryption.open(contents, kind).ok()
    };
    open().is_some_and(|opened| !opened.by_fallback)
}

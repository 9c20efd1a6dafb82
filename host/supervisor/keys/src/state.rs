//! Encrypts and decrypts states and plans as OpenTofu does. A target's primary method encrypts, and
//! decryption also tries its fallbacks.

pub mod drift;
pub mod fallbacks;
pub mod fields;
pub mod indent;
pub mod inspection;

use std::{io, iter};

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::{NamedMethod, Target, TargetName};
use keyhost_git::default_branch::Ask;
use keyhost_providers::metadata::{LOCATION_KEY, StoredMetadata};
use keyhost_providers::output::{DecryptionKey, Output};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::threads::side_by_side;
use keyhost_states::envelope::{
    Contents, Envelope, EnvelopeError, Identity, Kind, ParseExtent, identity_of_state, is_plan,
};
use keyhost_states::external_key_provider::metadata::{Wrapping, unwrap};
use keyhost_states::external_key_provider::names;
use keyhost_team::readers::{RECOVERY_KEY, Readers};

use crate::error::{Error, Result, failure};
use crate::key_provider::KeyProviders;
use crate::method;
use crate::method::NewKey;
use crate::old_secrets::WITH_OLD;
use crate::permit::{PermittedKey, PreparedKey};
use drift::Drift;

/// The prefix that marks a plaintext as a store's key. A store may use the same method as states,
/// so an attacker who can write a state could replace it with the store's encrypted key. The prefix
/// lets keyhost refuse to return that key as a state.
pub(crate) const STORAGE_KEY_PREFIX: &str = "{\"keyhost_storage_key\":\"";

/// The plaintext of a state or plan, and how it was decrypted.
#[derive(Debug)]
pub struct Opened {
    /// The exact plaintext.
    pub plaintext: Secret,
    /// The method that decrypted it, as `method.TYPE.NAME`.
    pub method: String,
    /// Whether that method is a fallback.
    pub by_fallback: bool,
    /// Whether some clients may fail to decrypt the file, because one of the copies of a key
    /// provider's metadata in it was modified, or the method was renamed.
    pub is_altered: bool,
}

/// The output of encrypting a state or plan.
#[derive(Debug)]
pub enum Sealed {
    /// The encrypted file.
    Envelope(Envelope),
    /// The plaintext, because the primary method is `unencrypted`.
    Unencrypted(Secret),
}

impl Sealed {
    /// Writes the file's bytes.
    pub fn write(&self, writer: &mut dyn io::Write) -> io::Result<()> {
        match self {
            Self::Envelope(envelope) => envelope.write(writer),
            Self::Unencrypted(plaintext) => writer.write_all(plaintext.expose()),
        }
    }
}

/// A state or plan that was re-encrypted with a new key.
#[derive(Debug)]
pub struct Rotated {
    /// The new contents of the file.
    pub sealed: Sealed,
    /// The method that decrypted the old file, as `method.TYPE.NAME`.
    pub opened_by: String,
    /// Whether that method is a fallback.
    pub by_fallback: bool,
}

/// The details of a decrypted file that re-encryption reuses.
#[derive(Default)]
pub struct Source {
    /// The serial and lineage, if the plaintext has been parsed as a state.
    identity: Option<Identity>,
    wrapping: Wrapping,
    metadata: StoredMetadata,
}

impl Source {
    /// For an unencrypted file. [`Contents::with_identity`] returns the `identity` of a state.
    pub fn unencrypted(identity: Option<Identity>) -> Self {
        Self {
            identity,
            ..Self::default()
        }
    }

    /// The metadata of each key provider.
    pub fn metadata(&self) -> &StoredMetadata {
        &self.metadata
    }
}

/// Encrypts and decrypts states or plans with the methods of one target. Threads can share it.
pub struct StateEncryption<'a> {
    target: Target,
    providers: &'a KeyProviders<'a>,
    /// See [`StateEncryption::with_old`].
    old: Option<Box<Self>>,
}

impl<'a> StateEncryption<'a> {
    /// Uses the first method of `target` to encrypt, and all of its methods to decrypt.
    pub fn new(target: Target, providers: &'a KeyProviders<'a>) -> Self {
        Self {
            target,
            providers,
            old: None,
        }
    }

    /// The target whose methods are used.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Decrypts a state or plan.
    ///
    /// # Errors
    /// If no method decrypts the file, or the plaintext does not match its envelope or `kind`. Data
    /// that fails authentication is never returned.
    pub fn open(&self, contents: Contents, kind: Kind) -> Result<Opened> {
        let (opened, _) = self.open_with_source(contents, kind, ParseExtent::Whole)?;
        Ok(opened)
    }

    /// Encrypts a state or plan with a new key.
    pub fn seal(&self, plaintext: Secret, kind: Kind) -> Result<Sealed> {
        let new_key = self.checked_key()?;
        self.refuse_doubtful_passphrase()?;
        self.seal_with_key(plaintext, kind, new_key, Source::default())
    }

    /// Decrypts a state or plan and re-encrypts it with a new key.
    pub fn rotate(&self, contents: Contents, kind: Kind) -> Result<Rotated> {
        let open = || self.open_to_rotate(contents, kind);
        let (new_key, opened) = side_by_side(|| self.checked_key(), open);
        let (opened, source) = opened?;

        if let Some(provider) = self.target.methods[0].method.key_provider() {
            self.providers
                .teams()
                .check_dropped_readers(provider, &source.metadata)?;
        }

        let new_key = new_key?;
        if opened.by_fallback || self.providers.has_recovery_identity() {
            self.refuse_doubtful_passphrase()?;
        }

        Ok(Rotated {
            sealed: self.seal_with_key(opened.plaintext, kind, new_key, source)?,
            opened_by: opened.method,
            by_fallback: opened.by_fallback,
        })
    }

    /// Whether a new key would change the readers of a file that the primary method decrypts.
    ///
    /// # Errors
    /// If the key provider or the `recovery` block cannot be used.
    pub fn changes_readers(&self, stored: Readers) -> Result<bool> {
        let Some(address) = self.target.methods[0].method.key_provider() else {
            return Ok(false);
        };
        Ok(Drift::of_readers(self.providers, address, stored)?.is_outdated())
    }

    /// `if_authenticated` applies to a state that `aes_gcm` decrypts. Any other is parsed whole.
    fn open_with_source(
        &self,
        contents: Contents,
        kind: Kind,
        if_authenticated: ParseExtent,
    ) -> Result<(Opened, Source)> {
        let mut envelope = match contents {
            Contents::Encrypted(envelope) => envelope,
            Contents::Plain(actual, plaintext) => {
                let opened = self.accept_unencrypted(plaintext, actual, kind)?;
                return Ok((opened, Source::default()));
            }
        };

        let mut data = std::mem::take(&mut envelope.encrypted_data);
        let (mut metadata, wrapping) = unwrap(std::mem::take(&mut envelope.metadata));
        wrapping.restore_metadata(
            &mut metadata,
            &self.providers.blocks().external_metadata_keys(),
        );

        let readers = iter::once(self).chain(self.old.as_deref());
        let methods = readers.flat_map(|reader| iter::repeat(reader).zip(&reader.target.methods));

        let mut attempts = Vec::new();
        for (position, (reader, NamedMethod { address, method })) in methods.enumerate() {
            let name = if position < self.target.methods.len() {
                address.clone()
            } else {
                format!("{address} {WITH_OLD}")
            };
            let find = |address: &Address| reader.decryption_key(address, &metadata);
            let plaintext = match method::open(reader.providers.config(), method, &mut data, &find)
            {
                Ok(plaintext) => plaintext,
                Err(error) => {
                    attempts.push((name, error));
                    continue;
                }
            };
            self.refuse_storage_key(&plaintext, kind)?;

            let extent = match method {
                Method::AesGcm { .. } => if_authenticated,
                _ => ParseExtent::Whole,
            };
            match envelope.verified_identity(plaintext.expose(), kind, extent) {
                // An external method need not authenticate, so it may return garbage for the
                // ciphertext of another method. Go on to the next method.
                Err(error) if matches!(method, Method::External(_)) => {
                    attempts.push((name, error.into()));
                }
                Err(error) => return Err(error.into()),
                Ok(identity) => {
                    let opened = Opened {
                        plaintext,
                        method: address.clone(),
                        by_fallback: position > 0,
                        is_altered: wrapping.is_altered
                            || !self.agent_can_decrypt(address, method, &wrapping),
                    };
                    let source = Source {
                        identity,
                        wrapping,
                        metadata,
                    };
                    return Ok((opened, source));
                }
            }
        }

        Err(Error::Closed {
            attempts,
            metadata_keys: metadata.into_keys().collect(),
        })
    }

    /// Recovers a provider's key from a file's metadata, with the checks that the target needs.
    fn decryption_key(
        &self,
        address: &Address,
        metadata: &StoredMetadata,
    ) -> Result<DecryptionKey> {
        match self.target.name {
            // The store's key also protects new data, so `lasting_key` refuses to decrypt it with a
            // key that an attacker could know.
            TargetName::Storage => self.providers.lasting_key(address, metadata),
            TargetName::Plan => {
                self.providers.check_plan(address, metadata)?;
                self.providers.read_only_key(address, metadata)
            }
            _ => self.providers.read_only_key(address, metadata),
        }
    }

    /// Whether the agent of `keyhost exec` would find the metadata that this method needs.
    fn agent_can_decrypt(&self, address: &str, method: &Method, wrapping: &Wrapping) -> bool {
        method
            .key_provider()
            .and_then(|provider| self.providers.config().metadata_key(provider).ok())
            .is_none_or(|key| wrapping.agent_finds_metadata(&names::metadata_key(address), key))
    }

    /// Refuses a plaintext that looks like a store's key, unless the target is the store. A store
    /// may use the same method as states. Decrypting its key as a state would reveal the key.
    /// Encrypting such a plaintext as a state would let its author install a known key in the
    /// store.
    fn refuse_storage_key(&self, plaintext: &Secret, kind: Kind) -> Result<()> {
        let is_storage_key = plaintext
            .expose()
            .starts_with(STORAGE_KEY_PREFIX.as_bytes());
        if is_storage_key && self.target.name != TargetName::Storage {
            return Err(EnvelopeError::Content(kind).into());
        }
        Ok(())
    }

    /// Accepts an unencrypted state or plan if the target has an `unencrypted` method.
    fn accept_unencrypted(&self, plaintext: Secret, actual: Kind, kind: Kind) -> Result<Opened> {
        if actual != kind {
            return Err(EnvelopeError::Content(kind).into());
        }

        let methods = &self.target.methods;
        let position = methods
            .iter()
            .position(|method| matches!(method.method, Method::Unencrypted))
            .ok_or(Error::Plain)?;
        Ok(Opened {
            plaintext,
            method: methods[position].address.clone(),
            by_fallback: position > 0,
            is_altered: false,
        })
    }

    /// Call this unless the data has the primary method's key already. The store is exempt, because
    /// its tokens can be replaced, and it may share the passphrase of existing states.
    fn refuse_doubtful_passphrase(&self) -> Result<()> {
        match self.target.methods[0].method.key_provider() {
            Some(address) if self.target.name != TargetName::Storage => {
                self.providers.refuse_odd_passphrase(address)?;
                // The check is still that of the old passphrase.
                if self.old.is_some() {
                    return Ok(());
                }
                self.providers.refuse_unmatched_passphrase(address)
            }
            _ => Ok(()),
        }
    }

    /// The key for one file of an embedder or the store. They have no module, so only those rules
    /// apply that concern the configuration itself.
    fn checked_key(&self) -> Result<NewKey> {
        // The store is this user's own, so no other branch decides who can read it.
        let mut ask = Ask::Clone;
        if self.target.name != TargetName::Storage {
            self.providers.check_overridden_method()?;
            ask = Ask::Server;
        }
        if let Some(provider) = self.target.methods[0].method.key_provider()
            && let Some(refusal) = self.providers.teams().outdated_key_file(provider, ask)
        {
            return Err(failure(refusal));
        }

        let PreparedKey(key) = self.prepare_key()?;
        Ok(key)
    }

    fn seal_with_key(
        &self,
        plaintext: Secret,
        kind: Kind,
        mut new_key: NewKey,
        Source {
            identity,
            wrapping,
            mut metadata,
        }: Source,
    ) -> Result<Sealed> {
        let identity = match kind {
            Kind::State if identity.is_some() => identity,
            Kind::State => Some(identity_of_state(plaintext.expose())?),
            Kind::Plan if is_plan(plaintext.expose()) => None,
            Kind::Plan => return Err(EnvelopeError::Content(kind).into()),
        };
        self.refuse_storage_key(&plaintext, kind)?;

        let named = &self.target.methods[0];
        let NamedMethod { address, method } = named;
        if let Method::Unencrypted = method {
            return Ok(Sealed::Unencrypted(plaintext));
        }

        if self.target.name == TargetName::Storage {
            // A recovery identity is never used to decrypt the store, so a recovery copy of its key
            // would only expose the tokens to the recovery recipients.
            new_key.metadata.remove(RECOVERY_KEY);
        }
        if kind == Kind::Plan
            && let Some((name, record)) = metadata.remove_entry(LOCATION_KEY)
        {
            // A rotated plan still names the same backend.
            new_key.metadata.entry(name).or_insert(record);
        }
        let encrypted_data = method::seal(named, plaintext, &new_key)?;

        // Under `keyhost exec`, `tofu` gets the key of an `aes_gcm` method from the agent, so the
        // metadata also needs a copy under the name that the agent reads.
        let is_for_agent = matches!(method, Method::AesGcm { .. })
            && method.key_provider().is_some()
            && self.target.name != TargetName::Storage;
        let agent_key = is_for_agent.then(|| names::metadata_key(address));
        let mut external = self.providers.blocks().external_metadata_keys();
        external.retain(|key| new_key.metadata.contains_key(key));

        Ok(Sealed::Envelope(Envelope {
            identity,
            metadata: wrapping
                .with_external(external)
                .wrap(new_key.metadata, agent_key),
            encrypted_data,
        }))
    }
}

#[doc(hidden)]
impl<'a> StateEncryption<'a> {
    /// Also decrypts with the providers of an [old configuration](crate::old_secrets), as if its
    /// methods were the last fallbacks.
    pub fn with_old(
        self,
        providers: &'a KeyProviders<'a>,
    ) -> std::result::Result<Self, ConfigError> {
        let target = providers.config().target(&self.target.name)?;
        Ok(Self {
            old: Some(Box::new(Self::new(target, providers))),
            ..self
        })
    }

    /// Encrypts a state with a key that the primary method's provider has already returned.
    pub fn seal_state_with(&self, plaintext: Secret, key: &Output) -> Result<Sealed> {
        self.seal_with_key(plaintext, Kind::State, key.into(), Source::default())
    }

    /// Whether [`StateEncryption::rotate`] would give a file another method, or other readers, costs
    /// or context, or would repair its metadata.
    ///
    /// # Errors
    /// As for [`StateEncryption::open`] and [`StateEncryption::changes_readers`].
    pub fn needs_rotation(&self, contents: Contents, kind: Kind) -> Result<bool> {
        let (opened, source) = self.open_with_source(contents, kind, ParseExtent::Whole)?;
        if opened.by_fallback || opened.is_altered {
            return Ok(true);
        }

        let Some(address) = self.target.methods[0].method.key_provider() else {
            return Ok(false);
        };
        Drift::of(self.providers, address, &source.metadata)?.needs_rotation()
    }

    /// Creates the key with which the primary method would encrypt one file.
    pub fn prepare_key(&self) -> Result<PreparedKey> {
        let NamedMethod { address, method } = &self.target.methods[0];
        let key = method::new_key(method.keys(), self.providers).map_err(|cause| Error::NoKey {
            method: address.clone(),
            cause: Box::new(cause),
        })?;
        Ok(PreparedKey(key))
    }

    /// Like [`StateEncryption::open`], for a file that will then get the primary method's key.
    pub fn open_to_rotate(&self, contents: Contents, kind: Kind) -> Result<(Opened, Source)> {
        let (opened, source) = self.open_with_source(contents, kind, ParseExtent::Whole)?;

        let methods = &self.target.methods;
        let opener = methods.iter().find(|named| named.address == opened.method);
        if opened.by_fallback
            && let Some(provider) = opener.and_then(|named| named.method.key_provider())
        {
            self.providers.check_fallback_member(provider)?;
        }
        Ok((opened, source))
    }

    /// Like [`StateEncryption::seal`], for a write that has passed all the rules.
    pub fn seal_permitted(
        &self,
        plaintext: Secret,
        kind: Kind,
        source: Source,
        PermittedKey(key): PermittedKey,
    ) -> Result<Sealed> {
        self.seal_with_key(plaintext, kind, key, source)
    }

    /// Like [`StateEncryption::open`], for a caller that only hands the plaintext on. A state that
    /// `aes_gcm` has authenticated is parsed only up to its serial and lineage, so the rest may be
    /// malformed.
    pub fn open_for_output(&self, contents: Contents, kind: Kind) -> Result<Opened> {
        let (opened, _) = self.open_with_source(contents, kind, ParseExtent::UpToIdentity)?;
        Ok(opened)
    }
}

//! Opening and sealing states and plans as OpenTofu does: by a target's first
//! method, and for opening also by its fallbacks.

pub(crate) mod drift;
pub(crate) mod fallbacks;
pub mod indent;
pub mod inspection;

use std::io;

use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, Target, TargetName};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::threads::side_by_side;

use crate::envelope::{Contents, Envelope, EnvelopeError, Identity, Kind, is_plan};
use crate::error::{Error, Result};
use crate::external_key_provider::metadata::{Wrapping, unwrap};
use crate::external_key_provider::names;
use crate::key_provider::KeyProviders;
use crate::method::{self, FreshKey};
use crate::readers::{RECOVERY_KEY, Readers};

/// How the key of a storage begins. A storage's method may be that of states, and who
/// writes a state could put this in its place.
pub(crate) const STORAGE_KEY: &str = "{\"keyhost_storage_key\":\"";

/// A state or plan in the clear.
#[derive(Debug)]
pub struct Opened {
    /// Its very bytes.
    pub plaintext: Secret,
    /// The method that opened it: `method.TYPE.NAME`.
    pub method: String,
    /// Whether that was a fallback.
    pub by_fallback: bool,
    /// Whether somebody changed one of the copies of its metadata: it does not open for every
    /// client.
    pub is_altered: bool,
}

/// What stands in a state's or plan's place.
#[derive(Debug)]
pub enum Sealed {
    /// Its envelope.
    Envelope(Envelope),
    /// Itself, by a method that does not encrypt.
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

/// A state or plan under a new key.
#[derive(Debug)]
pub struct Rotated {
    /// What stands in its place now.
    pub sealed: Sealed,
    /// The method that opened it: `method.TYPE.NAME`.
    pub opened_by: String,
    /// Whether that was a fallback.
    pub by_fallback: bool,
}

/// What is known about a plaintext from the file that it was read from.
#[derive(Default)]
struct Source {
    /// Set if the plaintext has been parsed as a state.
    identity: Option<Identity>,
    wrapping: Wrapping,
}

/// What one target of the configuration does with states or plans; for any
/// number of threads.
pub struct StateEncryption<'a> {
    target: Target,
    providers: &'a KeyProviders<'a>,
}

impl<'a> StateEncryption<'a> {
    /// Works by a target's methods: the first one seals, all of them open.
    pub fn new(target: Target, providers: &'a KeyProviders<'a>) -> Self {
        Self { target, providers }
    }

    /// The target.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Opens a state or plan.
    ///
    /// # Errors
    /// [`Error`]; nothing is returned that was not authenticated.
    pub fn open(&self, contents: Contents, kind: Kind) -> Result<Opened> {
        Ok(self.open_wrapped(contents, kind)?.0)
    }

    /// Seals a state or plan in the clear, under a key of its own.
    pub fn seal(&self, plaintext: Secret, kind: Kind) -> Result<Sealed> {
        self.seal_with_identity(plaintext, kind, None)
    }

    /// Like [`StateEncryption::seal`], with the identity from [`Contents::with_identity`].
    #[doc(hidden)]
    pub fn seal_with_identity(
        &self,
        plaintext: Secret,
        kind: Kind,
        identity: Option<Identity>,
    ) -> Result<Sealed> {
        let source = Source {
            identity,
            ..Source::default()
        };
        self.seal_under(plaintext, kind, self.fresh_key()?, source)
    }

    /// Opens a state or plan and seals it again, under a new key of its own.
    pub fn rotate(&self, contents: Contents, kind: Kind) -> Result<Rotated> {
        let (fresh, opened) =
            side_by_side(|| self.fresh_key(), || self.open_wrapped(contents, kind));
        let (opened, source) = opened?;
        Ok(Rotated {
            sealed: self.seal_under(opened.plaintext, kind, fresh?, source)?,
            opened_by: opened.method,
            by_fallback: opened.by_fallback,
        })
    }

    /// Whether a new key would have other readers than a file that the primary method decrypts.
    ///
    /// # Errors
    /// If the key provider or the `recovery` block cannot be used.
    pub fn changes_readers(&self, stored: Readers) -> Result<bool> {
        let Some(address) = self.target.methods[0].method.key_provider() else {
            return Ok(false);
        };
        let drift = drift::Drift::compare(self.providers, address, stored, &[])?;
        Ok(drift.stored.differs_from(&drift.configured))
    }

    fn open_wrapped(&self, contents: Contents, kind: Kind) -> Result<(Opened, Source)> {
        let mut envelope = match contents {
            Contents::Encrypted(envelope) => envelope,
            Contents::Plain(actual, plaintext) => {
                return Ok((self.pass(plaintext, actual, kind)?, Source::default()));
            }
        };
        let mut data = std::mem::take(&mut envelope.encrypted_data);
        let (mut metadata, wrapping) = unwrap(std::mem::take(&mut envelope.metadata));
        wrapping.restore(&mut metadata, &self.providers.external_metadata_keys());
        let find = |address: &Address| match self.target.name {
            // It goes on to encrypt.
            TargetName::Storage => self.providers.lasting_key(address, &metadata),
            TargetName::Plan => (self.providers.check_plan(address, &metadata))
                .and_then(|()| self.providers.decryption_key(address, &metadata)),
            _ => self.providers.decryption_key(address, &metadata),
        };
        let mut failed = Vec::new();
        for (position, NamedMethod { address, method }) in self.target.methods.iter().enumerate() {
            let plaintext = match method::open(method, &mut data, &find) {
                Ok(plaintext) => plaintext,
                Err(error) => {
                    failed.push((address.clone(), error));
                    continue;
                }
            };
            self.refuse_storage_key(&plaintext, kind)?;
            match envelope.verified_identity(plaintext.expose(), kind) {
                // A program may have decrypted what is not its own: it need not
                // authenticate.
                Err(error) if matches!(method, Method::External(_)) => {
                    failed.push((address.clone(), error.into()));
                }
                Err(error) => return Err(error.into()),
                Ok(identity) => {
                    let opened = Opened {
                        plaintext,
                        method: address.clone(),
                        by_fallback: position > 0,
                        is_altered: wrapping.is_altered
                            || !self.is_for_all(address, method, &wrapping),
                    };
                    return Ok((opened, Source { identity, wrapping }));
                }
            }
        }
        Err(Error::Closed {
            attempts: failed,
            metadata_keys: metadata.into_keys().collect(),
        })
    }

    /// Whether a run opens it, too.
    fn is_for_all(&self, address: &str, method: &Method, wrapping: &Wrapping) -> bool {
        let provider = method.key_provider();
        let key = provider.and_then(|provider| self.providers.config.metadata_key(provider).ok());
        key.is_none_or(|key| wrapping.is_whole(&names::metadata_key(address), key))
    }

    /// A storage may have the same method. Its key is no state, and a state must not become
    /// its key: whoever wrote it would know that.
    fn refuse_storage_key(&self, plaintext: &Secret, kind: Kind) -> Result<()> {
        let is_storage_key = plaintext.expose().starts_with(STORAGE_KEY.as_bytes());
        match is_storage_key && self.target.name != TargetName::Storage {
            true => Err(EnvelopeError::Content(kind).into()),
            false => Ok(()),
        }
    }

    /// Lets a state or plan in the clear through, where a method allows that.
    fn pass(&self, plaintext: Secret, actual: Kind, kind: Kind) -> Result<Opened> {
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

    /// What the first method encrypts one file with.
    fn fresh_key(&self) -> Result<FreshKey> {
        let NamedMethod { address, method } = &self.target.methods[0];
        method::fresh(method.keys(), self.providers).map_err(|cause| Error::NoKey {
            method: address.clone(),
            cause: Box::new(cause),
        })
    }

    fn seal_under(
        &self,
        plaintext: Secret,
        kind: Kind,
        mut fresh: FreshKey,
        Source { identity, wrapping }: Source,
    ) -> Result<Sealed> {
        let identity = match kind {
            Kind::State if identity.is_some() => identity,
            Kind::State => Some(Identity::of_state(plaintext.expose())?),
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
            // Recovery never opens the token store, so the copy would only expose it.
            fresh.metadata.remove(RECOVERY_KEY);
        }
        let encrypted_data = method::seal(named, plaintext, &fresh)?;
        // A run has `tofu` ask for the keys of such methods.
        let is_for_runs = matches!(method, Method::AesGcm { .. })
            && method.key_provider().is_some()
            && self.target.name != TargetName::Storage;
        let run = is_for_runs.then(|| names::metadata_key(address));
        let mut external = self.providers.external_metadata_keys();
        external.retain(|key| fresh.metadata.contains_key(key));
        Ok(Sealed::Envelope(Envelope {
            identity,
            metadata: wrapping.with_external(external).wrap(fresh.metadata, run),
            encrypted_data,
        }))
    }
}

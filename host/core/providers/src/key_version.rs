//! Finds out whether stored data still needs an older version of a KMS key.
//!
//! After a KMS rotates its key, data needs the old version until it is rewritten. [`KeyVersion`]
//! reads that version from the data's metadata, such as `3` from `{"key_version":3}`. There are two
//! ways to learn the version to compare it with:
//!
//! - [`VersionChange`] takes it from the block, if its wrap URL ends in `/versions/N/VERB`.
//! - [`CurrentVersions`] has the KMS wrap a new key, and reads that key's metadata. So a provider
//!   only has to record its version, and the user needs no permission beyond encrypting.

use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_config::reference::Address;
use keyhost_secrets::message::{Explain, Message, message};
use serde_json::Value;

use super::class::Class;
use super::provider::native::NativeProvider;
use crate::Providers;
use crate::cache::Cache;
use crate::error::Error;
use crate::kms::wrap_version;

/// The longest version that is shown, in bytes. Oracle's, which are OCIDs, have over 100.
const MAXIMUM_LENGTH: usize = 255;

/// How long to wait for a KMS for which this user has no credentials. They may have no route to it.
const DEADLINE: Duration = Duration::from_secs(5);

/// What one provider's metadata says about a KMS key. The metadata is untrusted.
#[derive(Debug, PartialEq, Eq)]
pub enum KeyVersion {
    /// It needs this version, which is safe to show.
    Recorded(String),
    /// It belongs to a KMS, but has no usable version.
    Unrecorded,
    /// It shows no sign of a KMS.
    Absent,
}

impl KeyVersion {
    /// Reads the version from the first of `key_version`, a `vault:vN:` prefix of `ciphertext`, and
    /// `version`. `class` is that of the metadata's block, if the configuration has it.
    pub fn of(metadata: &str, class: Option<Class>) -> Self {
        let entry: Value = serde_json::from_str(metadata).unwrap_or_default();
        let is_kms = match class {
            // A KMS component, such as `gcp_kms`.
            Some(Class::Kms) => true,
            // A provider that runs in the host may use a KMS too, and then stores a wrapped key:
            // `openbao` in `ciphertext`, and `aws_kms` in `ciphertext_blob`.
            Some(Class::Native) | None => {
                entry["ciphertext"].is_string() || entry["ciphertext_blob"].is_string()
            }
            Some(_) => false,
        };

        let field = |name: &str| match &entry[name] {
            Value::String(version) if !version.is_empty() => Some(version.clone()),
            Value::Number(version) => Some(version.to_string()),
            _ => None,
        };
        let version = field("key_version")
            .or_else(|| entry["ciphertext"].as_str().and_then(transit_version))
            // Other providers use this name for the version of their metadata's format.
            .or_else(|| field("version").filter(|_| is_kms));

        let is_showable = |text: &str| {
            (1..=MAXIMUM_LENGTH).contains(&text.len())
                && text.bytes().all(|byte| byte.is_ascii_graphic())
        };
        match version {
            Some(version) if is_showable(&version) => Self::Recorded(version),
            None if !is_kms => Self::Absent,
            _ => Self::Unrecorded,
        }
    }

    /// The version, if the metadata has one.
    pub fn recorded(self) -> Option<String> {
        match self {
            Self::Recorded(version) => Some(version),
            Self::Unrecorded | Self::Absent => None,
        }
    }
}

/// The `N` of a ciphertext `vault:vN:…` from OpenBao or Vault. The `openbao` provider encodes that
/// string again in base64, whereas a KMS component may store it as it is.
fn transit_version(ciphertext: &str) -> Option<String> {
    let decoded = STANDARD
        .decode(ciphertext)
        .unwrap_or_else(|_| ciphertext.into());
    let rest = str::from_utf8(&decoded).ok()?.strip_prefix("vault:v")?;
    let (version, _) = rest.split_once(':')?;
    Some(version.to_owned())
}

/// Stored metadata needs another key version than the one that its block names.
pub struct VersionChange {
    /// The version that the metadata needs.
    pub stored: u64,
    /// The version that the block names.
    pub configured: u64,
}

impl VersionChange {
    /// Only the block of a KMS component has a wrap URL, and the version in it is a number. This
    /// needs no credentials, and sends no request.
    pub fn of(providers: &Providers<'_>, block: &Address, metadata: &str) -> Option<Self> {
        let class = providers.blocks.class(block);
        if !matches!(class, Some(Class::Kms)) {
            return None;
        }

        let stored: u64 = KeyVersion::of(metadata, class).recorded()?.parse().ok()?;
        let loaded = providers.blocks.load(block).ok()?;
        let configured = wrap_version(providers.config, block, &loaded)?;
        (stored != configured).then_some(Self { stored, configured })
    }
}

/// Why a stored version was not compared with the current one.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Unchecked {
    /// The metadata has no version.
    #[error("it does not record its key version")]
    Unrecorded,
    /// The configuration lacks the block that wrote the metadata.
    #[error("this configuration does not have the block")]
    Undeclared,
    /// The block names another service or key than when it wrote the metadata.
    #[error("the block now has another address or key")]
    Changed,
    /// An `external` program or a network component, whose master key keyhost cannot identify.
    #[error("keyhost cannot compare this provider's master key")]
    Opaque,
    /// An opaque block has been edited since it wrote the metadata.
    #[error("its block has changed, which another login can cause too")]
    OpaqueChanged,
    /// A request could prompt the user.
    #[error("its credentials come from a command, which may prompt")]
    MayPrompt,
    /// The block cannot be configured here, or this user has no credentials that may use its key.
    /// Holds the summary of the error.
    #[error("{0}")]
    NoCredentials(String),
    /// The request failed although it should work for this user, so the check fails too.
    #[error("{0}")]
    Failed(String),
}

impl From<Error> for Unchecked {
    fn from(error: Error) -> Self {
        Self::NoCredentials(error.explain().summary().to_owned())
    }
}

/// What each KMS key has answered during one operation, such as `status`. Clones share the answers,
/// and failures are kept too, so that a key gets one request however many configurations use it.
#[derive(Clone, Default)]
pub struct CurrentVersions(Arc<Cache<String, Result<String, Unchecked>>>);

impl CurrentVersions {
    /// The version with which the provider's KMS encrypts now.
    pub fn get(&self, provider: Arc<NativeProvider>) -> Result<String, Unchecked> {
        let service = provider.inner.service();
        self.0
            .get_or_try_insert(&service, || Ok::<_, Unchecked>(ask(provider)))?
    }
}

/// The provider of a KMS block, unless using it could prompt the user. The host sends the requests
/// of a KMS component, so that is a [`NativeProvider`] too.
pub fn silent_provider(
    providers: &Providers<'_>,
    address: &Address,
) -> Result<Arc<NativeProvider>, Unchecked> {
    let configured = || providers.blocks.configured_native(address);
    if let Some(provider) = configured()
        && provider.has_answered.load(Ordering::Relaxed)
    {
        return Ok(provider);
    }

    if providers.config.runs_command(address) {
        return Err(Unchecked::MayPrompt);
    }

    // This configures the block, so that `configured` finds its provider.
    providers.node(address)?;
    configured()
        .filter(|provider| !provider.inner.may_prompt())
        .ok_or(Unchecked::MayPrompt)
}

/// Asks for the current version. A provider `has_answered` once it has recovered a key. That shows
/// that this user can reach the KMS, so the request then needs no [`DEADLINE`].
fn ask(provider: Arc<NativeProvider>) -> Result<String, Unchecked> {
    if provider.has_answered.load(Ordering::Relaxed) {
        return version_of_new_key(&provider)
            .map_err(|failure| Unchecked::Failed(failure.summary().to_owned()));
    }

    // A request cannot be cancelled, so it gets a thread that can be left behind.
    let (sender, receiver) = mpsc::channel();
    let asked = Arc::clone(&provider);
    let request = move || {
        let version = version_of_new_key(&asked);
        // The last owner revokes the login's token, and the process would not wait for this thread.
        drop(asked);
        let _ = sender.send(version);
    };
    thread::Builder::new()
        .spawn(request)
        .map_err(|error| Unchecked::Failed(error.to_string()))?;

    let response = match receiver.recv_timeout(DEADLINE) {
        Ok(response) => Some(response),
        // The check would fail, so a service that is only slow gets the provider's own timeout.
        Err(_) if provider.inner.has_credentials() => receiver.recv().ok(),
        Err(_) => None,
    };
    let timed_out = || {
        message!(
            "the KMS did not answer within {} seconds",
            DEADLINE.as_secs()
        )
    };
    response
        .unwrap_or_else(|| Err(timed_out()))
        .map_err(|failure| {
            let reason = failure.summary().to_owned();
            // A colleague may have a login to the service for other work.
            if provider.inner.has_credentials() && !provider.inner.is_denial(&failure) {
                Unchecked::Failed(reason)
            } else {
                Unchecked::NoCredentials(reason)
            }
        })
}

/// The key is discarded, so it needs no round-trip check.
fn version_of_new_key(provider: &NativeProvider) -> Result<String, Message> {
    let new = provider.inner.new_key().map_err(|error| error.explain())?;
    KeyVersion::of(&new.metadata, Some(Class::Kms))
        .recorded()
        .ok_or_else(|| message!("the KMS did not name its key version"))
}

#[cfg(test)]
mod tests;

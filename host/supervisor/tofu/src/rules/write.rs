//! What the [rules](super) are asked: may this data get that encryption, in this place?

use std::path::Path;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_states::envelope::Kind;

use super::KeyRequest;
use super::file_command::{FileCommand, FilePaths};
use crate::agent::{Agent, Session};
use crate::runner::module::Module;
use crate::state_resolution::resolver::Unit;

pub(crate) struct Write<'a> {
    /// The keys of the configuration with which the command writes.
    pub(crate) providers: &'a KeyProviders<'a>,
    pub(crate) old: Old<'a>,
    pub(crate) new: New,
    pub(crate) destination: Destination<'a>,
}

/// The data that the write replaces.
#[derive(Clone, Copy)]
pub(crate) enum Old<'a> {
    Unread,
    /// It is plaintext, or there is none.
    Unencrypted,
    Encrypted {
        /// The metadata of each key provider. It is not authenticated.
        metadata: &'a StoredMetadata,
        key: OldKey<'a>,
    },
}

/// Which key decrypts the old data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OldKey<'a> {
    /// That of the method which encrypts new data.
    Configured,
    /// That of the fallback with this address, or the same method's with an old passphrase.
    Fallback(&'a str),
    /// Any key but the configured one, such as that of a migration.
    Other,
    /// keyhost has not tried any.
    Untested,
}

/// The encryption that the data gets.
pub(crate) enum New {
    /// A new key from this provider.
    Key(Address),
    /// OpenTofu's own key providers, with the configured settings.
    Exported,
    /// A method whose key, if it has one, comes from no key provider of the configuration.
    OtherMethod,
    Plaintext,
}

/// Where the data goes, which also says who writes it.
#[derive(Clone, Copy)]
pub(crate) enum Destination<'a> {
    /// The state and the plans of the `tofu` that makes this request. `rekey` may have started it.
    Tofu(&'a KeyRequest<'a>),
    Rekey(&'a RekeyedState<'a>),
    File(&'a StateFile<'a>),
    /// Whatever a keyhost command or an embedder encrypts under `exec`, with a key from this session.
    Client {
        agent: &'a Agent,
        session: &'a Session,
    },
}

/// A state that `rekey` replaces.
pub(crate) struct RekeyedState<'a> {
    pub(crate) module: &'a Module<'a>,
    pub(crate) unit: &'a Unit,
    pub(crate) session: &'a Session,
    pub(crate) mode: RekeyMode,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RekeyMode {
    /// `tofu` writes the state, so its requests pass the gate too.
    ThroughTofu,
    /// keyhost writes it.
    Direct,
    /// Nothing is written.
    Preview,
}

/// A file that `keyhost state` writes.
pub(crate) struct StateFile<'a> {
    pub(crate) command: &'a FileCommand<'a>,
    pub(crate) paths: FilePaths<'a>,
    pub(crate) kind: Kind,
    /// Creates the file's key, unless it exists. That may prompt, so a refusal should not need it.
    pub(crate) new_metadata: &'a dyn Fn() -> Result<StoredMetadata>,
    /// Tests whether the configured key decrypts a file whose key is [`OldKey::Untested`].
    pub(crate) has_configured_key: &'a dyn Fn() -> bool,
}

impl<'a> Write<'a> {
    /// `old` and `new` describe the module's own state, even if the request is for other data.
    pub(crate) fn of_tofu(request: &'a KeyRequest<'a>) -> Self {
        let providers = request.run.providers();
        let old = match request.stored {
            Some(metadata) if request.is_for_state() => Old::Encrypted {
                metadata,
                key: OldKey::Untested,
            },
            _ => Old::Unread,
        };
        let new = match request.state_provider() {
            Some(address) => New::Key(address),
            None => New::configured(providers, &TargetName::State),
        };

        Self {
            providers,
            old,
            new,
            destination: Destination::Tofu(request),
        }
    }

    /// Whether the configured secrets have decrypted the old data, so that it gets no new passphrase.
    /// Its readers may still change.
    pub(super) fn keeps_secrets(&self) -> bool {
        let Old::Encrypted { key, .. } = self.old else {
            return false;
        };
        key == OldKey::Configured && !self.providers.has_recovery_identity()
    }

    /// The metadata of the new key, which is empty unless that is a [`New::Key`].
    pub(super) fn new_metadata(&self) -> Result<StoredMetadata> {
        let New::Key(address) = &self.new else {
            return Ok(StoredMetadata::new());
        };
        match self.destination {
            Destination::Tofu(request) => request.run.session.prepare_key(address),
            Destination::Rekey(state) => state.session.prepare_key(address),
            Destination::Client { session, .. } => session.prepare_key(address),
            Destination::File(file) => (file.new_metadata)(),
        }
    }
}

impl New {
    /// What the first method of a target gives.
    pub(crate) fn configured(providers: &KeyProviders<'_>, target: &TargetName) -> Self {
        let Ok(decision) = providers.usual_decision(target) else {
            return Self::OtherMethod;
        };
        match decision.writer().own_provider() {
            Some(address) => Self::Key(address.clone()),
            None if decision.writer().is_plaintext() => Self::Plaintext,
            None => Self::OtherMethod,
        }
    }

    pub(super) fn provider(&self) -> Option<&Address> {
        match self {
            Self::Key(address) => Some(address),
            _ => None,
        }
    }
}

impl<'a> StateFile<'a> {
    /// The module whose local state or backup is written, if any.
    pub(super) fn module(&self) -> Option<&'a Path> {
        let output = self.paths.output?;
        self.command.states().module_of(output)
    }
}

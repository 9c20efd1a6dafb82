//! The `team` key provider. Each data key is derived from a secret in a committed file, where that
//! secret is encrypted for each member. `docs/formats.md` specifies the file and the metadata.

pub(crate) mod contents;
pub(crate) mod error;
pub(crate) mod file;
pub(crate) mod keys;
pub(crate) mod member;
pub(crate) mod metadata;
pub(crate) mod secrets;
pub(crate) mod unlock;

mod parse;
mod provider;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use keyhost_config::reference::Address;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_policy::descriptor::{Attribute, AttributeType};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde_json::Value;

use super::cache::lock;
use super::providers::KeyProviders;
use super::registry::ProviderType;
use crate::error::Result;
use error::TeamError;
use file::KeyFile;
pub(super) use provider::TeamProvider;
use secrets::Secrets;
use unlock::Effort;

pub(crate) const NAME: &str = "team";

/// The default name of the key file.
const FILE_NAME: &str = "keyhost.team";

pub(super) fn attributes() -> Vec<Attribute> {
    let attribute = |name: &str, kind, description: &str| Attribute {
        default: (name == "file").then(|| FILE_NAME.into()),
        ..Attribute::optional(name, kind, description)
    };
    vec![
        attribute(
            "file",
            AttributeType::String,
            "The key file that `keyhost team` manages.",
        ),
        attribute(
            "identity",
            AttributeType::Passphrase,
            "The age or SSH private key to unlock it with.",
        ),
        attribute(
            "identity_file",
            AttributeType::String,
            "A file or pipe with the private key; by default ~/.ssh/id_ed25519 and ~/.ssh/id_rsa.",
        ),
    ]
}

/// An evaluated `key_provider "team"` block.
pub(crate) struct TeamBlock {
    pub(crate) address: Address,
    pub(crate) path: PathBuf,
    identity: Option<Secret>,
    identity_file: Option<PathBuf>,
}

impl TeamBlock {
    /// The key file's name in messages.
    pub(crate) fn name(&self) -> String {
        shown_text::path(&self.path)
    }
}

/// A block and its key file. The file is not authenticated until it is unlocked.
pub(crate) struct Team {
    pub(crate) block: TeamBlock,
    pub(crate) file: KeyFile,
    secrets: Mutex<Option<Arc<Secrets>>>,
}

impl Team {
    fn secrets(&self, providers: &KeyProviders<'_>) -> Result<Arc<Secrets>> {
        let mut cached = lock(&self.secrets);
        if let Some(secrets) = &*cached {
            return Ok(Arc::clone(secrets));
        }
        let secrets = providers.unlock(&self.block, &self.file, Effort::Any)?;
        Ok(Arc::clone(cached.insert(Arc::new(secrets))))
    }
}

impl KeyProviders<'_> {
    /// Whether a block is a team key, rather than a component or registered type of that name.
    pub(crate) fn is_team(&self, address: &Address) -> bool {
        self.registered(address).is_some_and(ProviderType::is_team)
    }

    /// The team key in a provider's chain. Nothing is evaluated.
    pub(crate) fn team_behind(&self, address: &Address) -> Option<Address> {
        let mut chain = self.config.providers_behind(address).into_iter();
        chain.find(|address| self.is_team(address))
    }

    /// The team key from which a method's keys come.
    pub(crate) fn team_of_method(&self, named: &NamedMethod) -> Option<Address> {
        self.team_behind(named.method.key_provider()?)
    }

    /// The team key that encrypts a target.
    pub(crate) fn team_of(&self, target: &TargetName) -> Option<Address> {
        self.team_of_method(self.config.target(target).ok()?.methods.first()?)
    }

    /// Whether a provider is used at most as a member of a team key, so most users never need it.
    #[doc(hidden)]
    pub fn is_only_member(&self, address: &Address) -> bool {
        let mut blocks = self.config.addresses(address.plugin());
        blocks.any(|other| self.is_team(other))
            && self.team_behind(address).is_none()
            && (self.config.providers_in_use()).is_ok_and(|used| !used.contains(address))
    }

    /// Refuses a team key for data that `rekey` does not reach.
    pub(crate) fn refuse_team(&self, address: &Address) -> Result<()> {
        match self.team_behind(address) {
            Some(team) => Err(TeamError::NotRekeyed(team).into()),
            None => Ok(()),
        }
    }

    pub(crate) fn team_block(&self, address: &Address) -> Result<TeamBlock> {
        let settings = self.settings(address, &ProviderType::team())?;
        let path = |name: &str| {
            let written = settings.attributes.get(name).and_then(Value::as_str);
            Some(settings.path(written.filter(|text| !text.is_empty())?))
        };
        let empty = || (self.config).attribute_error(address, "file", "file is empty".to_owned());
        Ok(TeamBlock {
            address: address.clone(),
            path: path("file").ok_or_else(empty)?,
            identity: settings.secret("identity"),
            identity_file: path("identity_file"),
        })
    }

    /// Reads a block's key file, once.
    pub(crate) fn team(&self, address: &Address) -> Result<Arc<Team>> {
        self.teams.get_or_try_insert(address, || {
            let block = self.team_block(address)?;
            // An agent must stop using a generation as soon as the file has a newer one.
            self.config.watch(&block.path);
            Ok(Arc::new(Team {
                file: KeyFile::read(&block.path)?,
                secrets: Mutex::default(),
                block,
            }))
        })
    }
}

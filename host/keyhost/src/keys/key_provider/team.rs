//! The `team` key provider. Each data key is derived from a secret in a committed file, where that
//! secret is encrypted for each member. `docs/formats.md` specifies the file and the metadata.

pub(crate) mod contents;
pub(crate) mod copies;
pub(crate) mod error;
pub(crate) mod file;
pub(crate) mod keys;
pub(crate) mod member;
pub(crate) mod metadata;
pub(crate) mod notes;
pub(crate) mod recovery;
pub(crate) mod replaced;
pub(crate) mod secrets;
pub(crate) mod trace;
pub(crate) mod unlock;
pub(crate) mod versions;

mod parse;
mod provider;

#[cfg(all(test, feature = "age"))]
mod tests;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use keyhost_config::reference::Address;
use keyhost_policy::descriptor::{Attribute, AttributeType};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde_json::Value;

use super::cache::{Cache, lock};
use super::providers::KeyProviders;
use super::registry::ProviderType;
use super::resolve::ProviderBlocks;
use crate::error::Result;
use file::KeyFile;
pub(super) use provider::TeamProvider;
use secrets::Secrets;
use unlock::{Attempts, Effort, Unlocked};

pub(crate) const NAME: &str = "team";

/// The default name of the key file.
pub(crate) const FILE_NAME: &str = "keyhost.team";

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
            "The age or SSH private key that unlocks the team key.",
        ),
        attribute(
            "identity_file",
            AttributeType::String,
            "A file or pipe with the private key; by default a matching key in ~/.ssh.",
        ),
    ]
}

/// The team keys of one configuration.
#[derive(Default)]
pub(crate) struct Teams {
    files: Cache<Address, Arc<Team>>,
    pub(crate) unlocked: Unlocked,
    attempts: Mutex<Attempts>,
    pub(super) allows_retired: bool,
}

/// An evaluated `key_provider "team"` block.
pub(crate) struct TeamBlock {
    pub(crate) address: Address,
    pub(crate) path: PathBuf,
    identity: Option<Secret>,
    identity_file: Option<PathBuf>,
}

impl TeamBlock {
    pub(crate) fn evaluate(blocks: &ProviderBlocks<'_>, address: &Address) -> Result<Self> {
        let settings = blocks.settings(address, &ProviderType::team())?;
        let path = |name: &str| {
            let written = settings.attributes.get(name).and_then(Value::as_str);
            Some(settings.path(written.filter(|text| !text.is_empty())?))
        };
        let empty = || {
            blocks
                .config
                .attribute_error(address, "file", "file is empty".to_owned())
        };
        Ok(Self {
            address: address.clone(),
            path: path("file").ok_or_else(empty)?,
            identity: settings.secret("identity"),
            identity_file: path("identity_file"),
        })
    }

    /// The key file's name in messages.
    pub(crate) fn name(&self) -> String {
        shown_text::path(&self.path)
    }
}

/// A `key_provider "team"` block and its key file. The file is not authenticated until it
/// is unlocked.
pub(crate) struct Team {
    pub(crate) block: TeamBlock,
    pub(crate) file: KeyFile,
    secrets: Mutex<Option<Arc<Secrets>>>,
}

impl Team {
    /// Reads a block's key file, or returns the cached result.
    pub(crate) fn load(providers: &KeyProviders<'_>, address: &Address) -> Result<Arc<Self>> {
        providers.teams.files.get_or_try_insert(address, || {
            let block = TeamBlock::evaluate(&providers.blocks, address)?;
            // Watch the file, so that an agent stops using a generation as soon as the file has a
            // newer one.
            providers.config.watch(&block.path);
            Ok(Arc::new(Self {
                file: KeyFile::read(&block.path)?,
                secrets: Mutex::default(),
                block,
            }))
        })
    }

    fn secrets(&self, providers: &KeyProviders<'_>) -> Result<Arc<Secrets>> {
        let mut cached = lock(&self.secrets);
        if let Some(secrets) = &*cached {
            return Ok(Arc::clone(secrets));
        }
        let secrets = self.block.unlock(providers, &self.file, Effort::Any)?;
        Ok(Arc::clone(cached.insert(Arc::new(secrets))))
    }
}

impl KeyProviders<'_> {
    /// Fails unless this configuration could unlock the team key behind `address` in a command of
    /// its own. Call it before a state may move to that key.
    pub(crate) fn require_own_access(&self, address: &Address) -> Result<()> {
        // An enclosing agent may hold variables that this process lacks.
        let Some(team) = self
            .blocks
            .team_behind(address)
            .filter(|_| !self.is_remote())
        else {
            return Ok(());
        };
        let team = Team::load(self, &team)?;
        team.block.require_own_access(self, &team.file)
    }
}

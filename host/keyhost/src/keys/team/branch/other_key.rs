//! Compares the key providers with which a configuration encrypts states.
//!
//! After `team convert`, or a move to a key service, an old branch would still give a new state the
//! earlier key. Within a block, only the attributes that are known to name a key are compared,
//! because a change of the login must not stop older branches.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::PathBuf;

use keyhost_config::Config;
use keyhost_config::lookup::relative;
use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::message;
use keyhost_secrets::{file, shown_text};
use tempfile::NamedTempFile;

use super::key_lists::MAXIMUM_SIZE;
use super::{Compared, cannot_compare, require_merged};
use crate::git::default_branch::{DefaultBranch, Entry};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::naming_attributes;

/// The checkout's configuration file.
pub(super) struct OwnConfig<'a> {
    /// The canonical path.
    pub(super) path: PathBuf,
    providers: &'a KeyProviders<'a>,
    /// The configuration without `TF_ENCRYPTION`.
    config: &'a Config,
    blocks: BTreeSet<Address>,
}

impl<'a> OwnConfig<'a> {
    /// Returns `None` unless a file of keyhost's writes states with one of these providers, or
    /// leaves them unencrypted.
    pub(super) fn of(providers: &'a KeyProviders<'a>, addresses: &[Address]) -> Option<Self> {
        let config = providers.config;
        let path = canonical(config.file().filter(|_| !config.is_module())?);
        let config = config.without_override().unwrap_or(config);

        let blocks = blocks(config)?;
        let is_used = blocks.is_empty() || addresses.iter().any(|address| blocks.contains(address));
        is_used.then_some(Self {
            path,
            providers,
            config,
            blocks,
        })
    }

    /// `entry` is the branch's file at the same path, if it has one.
    pub(super) fn compare(&self, branch: &DefaultBranch, entry: Option<&Entry>) -> Compared {
        if let Some(entry) = entry {
            let bytes = branch.read(entry).map_err(cannot_compare)?;
            let is_unchanged = file::read(&self.path, MAXIMUM_SIZE).is_ok_and(|own| *own == bytes);
            if is_unchanged
                || self
                    .load(&bytes)
                    .is_some_and(|theirs| self.has_key_of(&theirs))
            {
                return Ok(());
            }
        }

        let refusal = message!(
            "the remote's default branch does not use the key of this checkout's {}",
            shown_text::path(&relative(&self.path)),
            cause = "people whom it has shut out could read what this checkout writes"
        );
        require_merged(branch, &self.path, refusal)
    }

    /// The name of the copy ends like the original's, which decides its syntax.
    fn load(&self, bytes: &[u8]) -> Option<Config> {
        let mut copy = NamedTempFile::with_suffix(self.path.file_name()?).ok()?;
        copy.write_all(bytes).ok()?;
        self.config.load_for_comparison(copy.path()).ok()
    }

    fn has_key_of(&self, theirs: &Config) -> bool {
        let own = self.config;
        let names_same_key = |address: &Address| {
            let names = naming_attributes(self.providers, address).unwrap_or_default();
            // Recipients may be added, and `key_lists` notices one that is removed.
            let is_compared = |name: &str| names.contains(&name) && name != "recipients";
            let mut variables = names
                .iter()
                .filter(|name| is_compared(name))
                .flat_map(|name| own.attribute_variables(address, name))
                .flatten();

            own.source_text(address, is_compared) == theirs.source_text(address, is_compared)
                && !variables.any(|name| own.has_other_value(&name, theirs))
        };
        blocks(theirs).as_ref() == Some(&self.blocks) && self.blocks.iter().all(names_same_key)
    }
}

/// The blocks behind the key of new states. There are none for `unencrypted`.
fn blocks(config: &Config) -> Option<BTreeSet<Address>> {
    let target = config.target(&TargetName::State).ok()?;
    let provider = target.methods.first()?.method.key_provider();
    Some(provider.map_or_else(BTreeSet::new, |provider| config.providers_behind(provider)))
}

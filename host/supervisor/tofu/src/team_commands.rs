//! The workflows of `keyhost team`. They exist for that command, and are not part of the stable
//! API.

mod access;
mod changes;
mod cleanup;
mod draft;
mod edit;
mod exposure;
mod merge;
mod new_member;
mod owner;
mod post_quantum;
mod remove;
mod retire;
mod selector;
mod setup;
mod sharing;
mod sops;
mod summary;
mod unreached;
mod var_files;
mod verify;

#[cfg(all(test, feature = "age"))]
mod tests;

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Message, command, message};
use keyhost_team::contents::Contents;
use keyhost_team::file::KeyFile;
use keyhost_team::keys::PrivateKeys;
use keyhost_team::metadata::GenerationRef;
use keyhost_team::{TeamBlock, has_varying_file, history};

use crate::state_resolution::state_list::StateList;

pub use access::{Access, AccessReport, Step, Who, state_access};
pub use changes::Outcome;
pub use cleanup::Cleanup;
pub use exposure::Exposures;
pub use keyhost_team::Unlocked;
pub use keyhost_team::file::MAXIMUM_SIZE;
pub use new_member::NewMember;
pub(crate) use owner::other_owner;
pub use remove::Confirm;
pub use retire::{Retirement, recovery_advice};
pub use selector::{Selector, key_selector, takes_value};
pub use setup::{Setup, consequences, is_convertible, passphrases};
pub use sops::{SopsFile, SopsMembers};
pub use summary::{GenerationSummary, KeySummary, Summary};
pub use unreached::{CONFIRM_UNEXAMINED, unlocated_lines};

/// The key file of a `key_provider "team"` block.
pub struct TeamKey<'a> {
    providers: &'a KeyProviders<'a>,
    block: TeamBlock,
    /// The other configurations that use the key file, with their paths.
    others: Vec<(PathBuf, Config)>,
    allows_classical: bool,
    allows_no_recovery: bool,
}

impl<'a> TeamKey<'a> {
    /// The named team key, or else the one that encrypts states, or else the only one.
    ///
    /// # Errors
    /// [`Error::Config`](keyhost_keys::error::Error::Config) if there is no such block.
    pub fn find(providers: &'a KeyProviders<'a>, named: Option<&Address>) -> Result<Self> {
        Self::new(providers, &choose(providers, named)?)
    }

    /// Whether the configuration has a team key.
    pub fn is_configured(providers: &KeyProviders<'_>) -> bool {
        !blocks(providers).is_empty()
    }

    fn new(providers: &'a KeyProviders<'a>, address: &Address) -> Result<Self> {
        let block = TeamBlock::evaluate(providers.teams(), address)?;
        Ok(Self {
            providers,
            block,
            others: Vec::new(),
            allows_classical: false,
            allows_no_recovery: false,
        })
    }

    /// Whether the block's `file` attribute depends on a variable or the workspace.
    pub fn varies(&self) -> bool {
        has_varying_file(self.providers.config(), &self.block.address)
    }

    /// The path of the key file.
    pub fn path(&self) -> &Path {
        &self.block.path
    }

    /// The path of the key file's list of states.
    pub fn list_path(&self) -> PathBuf {
        StateList::path_of(self.path())
    }

    /// Unlocks each team key that a remote state needs.
    pub(crate) fn try_remote_keys(providers: &'a KeyProviders<'a>) -> Vec<(Address, Result<()>)> {
        let mut results = Vec::new();
        for address in blocks(providers) {
            if providers.teams().is_only_for_remote_states(&address) {
                let unlocked = Self::new(providers, &address).and_then(|key| key.verify(None));
                results.push((address, unlocked.map(drop)));
            }
        }
        results
    }

    /// Advises a recovery key if no public key could recover the states.
    pub fn missing_recovery_key(&self) -> Option<Message> {
        let target = self.providers.config().target(&TargetName::State).ok()?;
        let team = self
            .providers
            .teams()
            .unrecoverable_team(target.methods.first()?.method.key_provider()?)?;

        Some(message!(
            "if {} is lost, no key can recover the states",
            team.block.name(),
            help = "add an offline age or SSH public key with `{}`",
            command!("team add --recovery FILE")
        ))
    }
}

fn blocks(providers: &KeyProviders<'_>) -> Vec<Address> {
    providers
        .config()
        .addresses(PluginKind::KeyProvider)
        .filter(|address| providers.teams().is_team(address))
        .cloned()
        .collect()
}

/// Runs the parsers of the key file and the metadata, and returns the text that a user would see.
pub fn describe_for_fuzzing(bytes: &[u8]) -> String {
    let text = String::from_utf8_lossy(bytes).into_owned();
    GenerationRef::of(&[(String::new(), text)].into());

    let file = match KeyFile::parse(bytes, "input") {
        Ok(file) => file,
        Err(error) => return error.to_string(),
    };
    let _ = file.open(&[0; 32][..].into());

    let secrets: Vec<_> = file
        .contents
        .members
        .iter()
        .map(|member| &member.secret[..])
        .collect();
    PrivateKeys::of_user(Some([][..].into()), None).fit(&secrets);

    let summary = Summary::of(&file, false);
    let services = summary
        .members
        .into_iter()
        .flat_map(|member| member.services);
    let removed = summary
        .generations
        .into_iter()
        .flat_map(|generation| generation.removed);
    let changes = changes::describe(&Contents::default(), &file.contents);
    services.chain(removed).chain(changes).collect()
}

/// The block for [`TeamKey::find`].
fn choose(providers: &KeyProviders<'_>, named: Option<&Address>) -> Result<Address> {
    let all = blocks(providers);
    let chosen = named
        .cloned()
        .or(providers.teams().team_of(&TargetName::State));

    let message = match (chosen, &all[..]) {
        (Some(address), _) if all.contains(&address) => return Ok(address),
        (Some(address), _) => message!("the configuration has no team key {address}"),
        (None, [only]) => return Ok(only.clone()),
        (None, []) if providers.config().has_target(&TargetName::State) => {
            message!(
                "the configuration has no team key",
                help = "run `{}`",
                command!("team convert")
            )
        }
        (None, []) => {
            message!(
                "the configuration has no team key",
                help = "run `{}`",
                command!("team init")
            )
        }
        (None, [first, ..]) => message!(
            "the configuration has several team keys",
            help = "choose one, as in `--key {first}`"
        ),
    };
    Err(ConfigError::from(message).into())
}

//! Compares the key providers with which a configuration encrypts states.
//!
//! After `team convert`, or a move to a key service, an old branch would still give a new state the
//! earlier key. Settings within a block are not compared, because most of them, such as a login,
//! select no key.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

use keyhost_config::Config;
use keyhost_config::lookup::relative;
use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::message;
use keyhost_secrets::{file, shown_text};

use super::key_lists::MAXIMUM_SIZE;
use super::{Compared, cannot_compare, require_merged};
use crate::git::default_branch::{DefaultBranch, Entry};

/// The blocks behind the key of new states. A team key also has its `file` attribute.
type Blocks = BTreeMap<Address, String>;

/// The checkout's configuration file.
pub(super) struct OwnConfig<'a> {
    /// The canonical path.
    pub(super) path: PathBuf,
    config: &'a Config,
    blocks: Blocks,
}

impl<'a> OwnConfig<'a> {
    /// Returns `None` unless a file of keyhost's encrypts states with one of these providers.
    pub(super) fn of(config: &'a Config, addresses: &[Address]) -> Option<Self> {
        let path = canonical(config.file().filter(|_| !config.is_module())?);
        let blocks = blocks(config.without_override().unwrap_or(config))?;
        let is_used = addresses.iter().any(|address| blocks.contains_key(address));
        is_used.then_some(Self {
            path,
            config,
            blocks,
        })
    }

    pub(super) fn compare(&self, branch: &DefaultBranch, entry: &Entry) -> Compared {
        let bytes = branch.read(entry).map_err(cannot_compare)?;
        let is_unchanged = file::read(&self.path, MAXIMUM_SIZE).is_ok_and(|own| *own == bytes);
        if is_unchanged || self.blocks_of(&bytes).as_ref() == Some(&self.blocks) {
            return Ok(());
        }

        let refusal = message!(
            "the remote's default branch has another key in {} than this checkout",
            shown_text::path(&relative(&self.path)),
            cause = "whoever has the key of this checkout could decrypt what it writes"
        );
        require_merged(branch, &self.path, refusal)
    }

    /// The name of the copy ends like the original's, which decides its syntax.
    fn blocks_of(&self, bytes: &[u8]) -> Option<Blocks> {
        let mut copy = tempfile::NamedTempFile::with_suffix(self.path.file_name()?).ok()?;
        copy.write_all(bytes).ok()?;
        blocks(&self.config.load_for_comparison(copy.path()).ok()?)
    }
}

fn blocks(config: &Config) -> Option<Blocks> {
    let target = config.target(&TargetName::State).ok()?;
    let provider = target.methods.first()?.method.key_provider()?;

    let with_file = |address: Address| {
        let file = config.source_text(&address, |name| address.kind() == "team" && name == "file");
        (address, file)
    };
    let behind = config.providers_behind(provider);
    Some(behind.into_iter().map(with_file).collect())
}

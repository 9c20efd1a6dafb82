//! `keyhost.check`, the committed file with which keyhost recognizes the team's passphrase.
//!
//! Any passphrase gives a key, and a new state has no earlier one to compare it with. A job with an
//! outdated or mistyped value would therefore write a state that others can read, or that nobody can.
//!
//! The *check* has the metadata of one key of the states' provider, and 16 bits of that key's hash. A
//! passphrase *matches* if it gives the same hash for that metadata. The key comes from the same slow
//! derivation as a state's, so the check is no faster way to test a guess. It never encrypts anything.
//!
//! The check speaks only of the provider that it names. It is *outdated* once the states have another
//! provider, which it does not protect, or other costs, which may make it the cheaper one to guess against.
//! `init` and `rekey` then replace it. `docs/reference/formats.md` specifies the file.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::{fs, slice};

use keyhost_config::paths::{canonical, shown};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_providers::costs;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::{Message, Rule, command, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, text};
use keyhost_states::file::{Access, replace};
use keyhost_team::branch::Outdated;
use keyhost_team::branch::passphrase_check::outdated_passphrase;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::error::{Error, Result, failure};
use crate::key_provider::KeyProviders;

/// Replaces the extension of the configuration's name.
const EXTENSION: &str = "check";

const VERSION: u32 = 1;

/// Precedes the key in the input of the hash.
const HASH_PREFIX: &[u8] = b"keyhost check v1";

/// The most that is read of a check, in bytes.
const MAXIMUM_SIZE: usize = 64 << 10;

/// The contents of a check.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Check {
    version: u32,
    provider: String,
    metadata: BTreeMap<String, Value>,
    /// Four hexadecimal digits.
    hash: String,
}

impl Check {
    /// Returns `None` if the file is damaged, or has another version.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let check: Self = serde_json::from_str(&text::decode(bytes).ok()?).ok()?;
        let has_hash = hex::decode(&check.hash).is_ok_and(|hash| hash.len() == 2);
        (check.version == VERSION && has_hash).then_some(check)
    }

    /// The text of the file.
    pub fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }

    fn stored_metadata(&self) -> StoredMetadata {
        let entries = self.metadata.iter();
        entries
            .map(|(name, value)| (name.clone(), value.to_string()))
            .collect()
    }
}

/// What a check says about a provider's passphrase.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// There is no check, or it is for another of the configuration's providers.
    Unchecked,
    Matches,
    Differs,
    /// The check cannot be read, or the configuration cannot derive its key.
    Damaged,
}

#[doc(hidden)]
impl KeyProviders<'_> {
    /// Describes why the provider's passphrase may not be the team's, by the checkout's check or the
    /// default branch's. This derives a key and asks the remote, so call it only before a write that no
    /// state has confirmed. It is not cached, because either check may change while an agent runs.
    pub fn unmatched_passphrase(&self, address: &Address) -> Result<Option<Message>> {
        let Some(path) = self.check_path().filter(|_| self.can_have_check(address)) else {
            return Ok(None);
        };

        match self.verdict_of_file(address, &path)? {
            Verdict::Differs => return Ok(Some(mismatch(&path))),
            Verdict::Damaged => return Ok(Some(damage(&path))),
            Verdict::Matches | Verdict::Unchecked => {}
        }

        // The derivation is cached, so a branch with the same file costs no second one.
        let differs = |bytes: &[u8]| matches!(self.verdict(address, bytes), Ok(Verdict::Differs));
        Ok(outdated_passphrase(&path, differs).map(Outdated::into_message))
    }

    /// Call this before the provider's key protects data that does not have it yet. An embedder may
    /// encrypt many files, so the test is made once.
    pub(crate) fn refuse_unmatched_passphrase(&self, address: &Address) -> Result<()> {
        let refusal = self
            .unmatched_passphrases
            .get_or_try_insert(address, || self.unmatched_passphrase(address))?;
        refusal.map_or(Ok(()), |refusal| Err(failure(refusal)))
    }

    /// The provider of states, if one variable has the passphrase of them all, and its check is missing
    /// or outdated. A damaged check is left for the user to restore.
    pub fn provider_that_needs_check(&self) -> Option<Address> {
        let address = self.writer_of(&TargetName::State)?;
        let path = self
            .check_path()
            .filter(|_| self.can_have_check(&address))?;
        let is_needed = !path.exists() || self.has_outdated_check();

        let config = self.config();
        let selection = self.selection(slice::from_ref(&address));
        let [variable] = Vec::from_iter(selection.variables)[..] else {
            return None;
        };
        let is_same_everywhere = !config.depends_on_location() && !config.depends_on_workspace();
        let is_passphrase = self.key_variables(&address).contains(variable);
        (is_needed && is_same_everywhere && is_passphrase).then_some(address)
    }

    /// Whether the check has another provider or other costs than a new state. This needs no secret.
    pub fn has_outdated_check(&self) -> bool {
        let check = self
            .check_path()
            .and_then(|path| Check::parse(&file::read(&path, MAXIMUM_SIZE).ok()?));
        let Some((check, address)) = check.zip(self.writer_of(&TargetName::State)) else {
            return false;
        };

        check.provider != address.to_string()
            || costs::of_recipes(self, &address, &check.stored_metadata())
                .is_ok_and(|differences| !differences.is_empty())
    }

    /// Whether the checkout has a check of this provider, which the passphrase does not match.
    pub fn contradicts_check(&self, address: &Address) -> Result<bool> {
        match self.check_path() {
            Some(path) => Ok(self.verdict_of_file(address, &path)? == Verdict::Differs),
            None => Ok(false),
        }
    }

    /// Derives a check from the passphrase that this process has for states.
    pub fn new_passphrase_check(&self) -> Result<Check> {
        let address = self.writer_of(&TargetName::State).ok_or_else(no_state)?;
        self.refuse_odd_passphrase(&address)?;

        let new = self.host.new_key(&address)?.verified()?;
        let mut metadata = BTreeMap::new();
        for block in self.config().providers_behind(&address) {
            let name = self.config().metadata_key(&block)?;
            if let Some(entry) = new.metadata.get(name) {
                let entry = serde_json::from_str(entry).map_err(|_| failure("invalid metadata"))?;
                metadata.insert(name.to_owned(), entry);
            }
        }

        Ok(Check {
            version: VERSION,
            provider: address.to_string(),
            metadata,
            hash: hash(&new.keys.encryption_key),
        })
    }

    /// Writes the configuration's check, and returns its path.
    pub fn save_passphrase_check(&self, check: &Check) -> Result<PathBuf> {
        let path = self.check_path().ok_or_else(no_state)?;
        let content = |file: &mut dyn Write| file.write_all(check.to_text().as_bytes());
        let write = || {
            // A link may have come with the repository, and lead to any of the user's files.
            if path.is_symlink() {
                fs::remove_file(&path)?;
            }
            replace(&path, &content, Access::Kept(0o644))
        };

        write().map_err(|error| {
            failure(message!(
                "{} cannot be written",
                shown(&path),
                cause = error
            ))
        })?;
        Ok(path)
    }

    /// Call this once the user has confirmed a change of the passphrase. A configuration without a
    /// check gets none.
    pub(crate) fn update_passphrase_check(&self) -> Result<()> {
        let Some((path, address)) = self.check_path().zip(self.writer_of(&TargetName::State))
        else {
            return Ok(());
        };

        // Several threads may be moving states.
        self.updated_checks.get_or_try_insert(&address, || {
            if self.can_have_check(&address) && self.contradicts_check(&address)? {
                self.save_passphrase_check(&self.new_passphrase_check()?)?;
                let change = format!("updated {} for the new passphrase: commit it", shown(&path));
                self.user().callbacks.announce_change(&change);
            }
            Ok(())
        })
    }

    /// The absolute path of the check, if the configuration is a file of keyhost's.
    fn check_path(&self) -> Option<PathBuf> {
        let config = self.config();
        let file = config.file_path().filter(|_| !config.is_module_config())?;
        let name = Path::new(file.file_name()?).with_extension(EXTENSION);
        Some(canonical(config.directory()).join(name))
    }

    /// A check must not cost a request, or commit a key that a service has wrapped.
    fn can_have_check(&self, address: &Address) -> bool {
        let blocks = self.config().providers_behind(address);
        blocks.iter().all(|block| self.blocks().is_offline(block))
    }

    fn verdict_of_file(&self, address: &Address, path: &Path) -> Result<Verdict> {
        match file::read(path, MAXIMUM_SIZE) {
            Ok(bytes) => self.verdict(address, &bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Verdict::Unchecked),
            Err(_) => Ok(Verdict::Damaged),
        }
    }

    fn verdict(&self, address: &Address, bytes: &[u8]) -> Result<Verdict> {
        let Some(check) = Check::parse(bytes) else {
            return Ok(Verdict::Damaged);
        };
        if check.provider != address.to_string() {
            // Plans and fallbacks may have other providers. But if the check's provider was renamed or
            // replaced, ignoring the check would silently accept any passphrase.
            let mut declared = self.config().addresses(address.plugin());
            let is_declared = declared.any(|block| block.to_string() == check.provider);
            return Ok(if is_declared {
                Verdict::Unchecked
            } else {
                Verdict::Damaged
            });
        }

        // A passphrase that is unavailable has its own error. Any later one is about the metadata.
        self.odd_passphrase(address)?;
        let derived = self
            .supplier()
            .decryption_key(address, &check.stored_metadata());
        Ok(match derived {
            Ok(found) if hash(&found.key).eq_ignore_ascii_case(&check.hash) => Verdict::Matches,
            Ok(_) => Verdict::Differs,
            Err(_) => Verdict::Damaged,
        })
    }
}

fn hash(key: &Secret) -> String {
    let input = Zeroizing::new([HASH_PREFIX, key.expose()].concat());
    hex::encode(&Digest::of(&input).as_bytes()[..2])
}

fn no_state() -> Error {
    failure("no configuration file encrypts states")
}

fn mismatch(path: &Path) -> Message {
    let name = shown(path);
    message!(
        "the passphrase does not match {name}",
        cause = "it may be outdated or mistyped",
        help = "supply the team's present passphrase, and update your checkout; to change the passphrase, see docs/states/changing-keys.md#changing-a-passphrase",
        help = "if the earlier passphrase is lost or has no state, or you use several with this configuration, delete {name}",
        under = Rule::RightKey
    )
}

fn damage(path: &Path) -> Message {
    message!(
        "{} is damaged, or does not fit the configuration",
        shown(path),
        help = "restore it from Git, or delete it and run `{}`",
        command!("init"),
        under = Rule::RightKey
    )
}

#[cfg(test)]
mod tests;

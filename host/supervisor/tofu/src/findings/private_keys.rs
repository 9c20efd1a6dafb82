//! Finds a private key that Git tracks, and that can decrypt a configuration's states.
//!
//! Whoever can read the repository could then read those states. Other private keys, such as test
//! fixtures, and keys that have a passphrase, are not reported.

use std::cell::LazyCell;
use std::path::Path;

use keyhost_config::paths::{argument, identity, shown};
use keyhost_keys::key_provider::{KeyProviders, for_reading_blocks};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Message, advice, command, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::{file, text};
use keyhost_team::contents::Contents;
use keyhost_team::file::{KeyFile, MAXIMUM_SIZE};
use keyhost_team::has_varying_file;
use keyhost_team::keys::Key;
use serde_json::Value;

use super::files::exclusion;
use super::{Finding, Kind};
use crate::checkout::content::Content;
use crate::checkout::{Checkout, Repository};

/// A finding for each tracked file in the repository that has the private key of a team member, of
/// an `age` recipient or of a recovery key. This needs no key of the user's.
pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let readers = LazyCell::new(|| {
        let providers = checkout.valid_configs().map(for_reading_blocks);
        Vec::from_iter(providers.map(|providers| PublicKeys::of(&providers, &checkout.repository)))
    });

    let mut findings = Vec::new();
    // The search for unencrypted files reports a failure of Git.
    for file in checkout.repository.notable_files().unwrap_or_default() {
        let Content::PrivateKey(bytes) = &file.content else {
            continue;
        };
        let describe = |keys: &PublicKeys| keys.describe_private_key_in(&file.path, bytes);
        if let Some(message) = readers.iter().find_map(describe)
            && !checkout.lookup.excludes(&file.path)
        {
            let message = message.help(format!(
                "if that key protects only test data, {}",
                exclusion(&checkout.lookup, &file.path)
            ));
            findings.push(Finding::new(Kind::SecretInGit, "git", message));
        }
    }
    findings
}

/// The public keys that a configuration encrypts to. Other checks report a file that is invalid.
#[derive(Default)]
struct PublicKeys {
    /// The members and recovery keys in its key files.
    of_team: Vec<Key>,
    /// The keys in its `age` and `recovery` blocks.
    listed: Vec<Key>,
}

impl PublicKeys {
    fn of(providers: &KeyProviders<'_>, repository: &Repository) -> Self {
        let config = providers.config();
        let blocks = providers.blocks();
        let mut keys = Self::default();

        for address in config.addresses(PluginKind::KeyProvider) {
            if !providers.teams().is_team(address) && !blocks.is_age(address) {
                continue;
            }
            let attributes = blocks.plain_attributes(address).unwrap_or_default();
            let path = |name: &str| Some(config.directory().join(attributes.get(name)?.as_str()?));

            if let Some(path) = path("file") {
                keys.add_key_file(&path);
                // A new member's private key may be staged before the key file that lists them.
                if repository.is_staged() {
                    keys.add_key_file(&repository.path_on_disk(&identity(&path)));
                }
            }
            // Other workspaces or variables select the other files.
            if has_varying_file(config, address) {
                for (_, contents) in &repository.key_files().valid {
                    keys.add_team(contents);
                }
            }

            let inline = attributes.get("recipients").and_then(Value::as_array);
            let inline = inline.into_iter().flatten().filter_map(Value::as_str);
            keys.add_listed(inline, path("recipients_file").as_deref());
        }

        if let Ok(Some(recovery)) = config.recovery() {
            let inline = recovery.recipients.iter().map(String::as_str);
            keys.add_listed(inline, recovery.recipients_file.as_deref());
        }
        keys
    }

    fn add_key_file(&mut self, path: &Path) {
        if let Ok(bytes) = file::read(path, MAXIMUM_SIZE)
            && let Ok(KeyFile { contents, .. }) = KeyFile::parse(&bytes, "")
        {
            self.add_team(&contents);
        }
    }

    fn add_team(&mut self, contents: &Contents) {
        let keys = contents.member_keys().chain(&contents.recovery);
        self.of_team.extend(keys.map(|key| key.0.clone()));
    }

    fn add_listed<'a>(&mut self, inline: impl Iterator<Item = &'a str>, path: Option<&Path>) {
        let parse = |line: &str| Key::parse(line.trim());
        self.listed
            .extend(inline.flat_map(str::lines).flat_map(parse));

        if let Some(path) = path
            && let Ok(bytes) = file::read(path, MAXIMUM_SIZE)
            && let Ok(text) = text::decode(&bytes)
        {
            self.listed.extend(text.lines().flat_map(parse));
        }
    }

    fn describe_private_key_in(&self, path: &Path, bytes: &[u8]) -> Option<Message> {
        let summary = |key: &Key| {
            let public = key.description();
            message!(
                "Git tracks {}, which has the private key of {}",
                shown(path),
                sanitize(public.comment.as_deref().unwrap_or(&public.key)),
                cause = "anyone who can read the repository can decrypt the states",
                help =
                    "take it out of the file and stage that, or run `git rm --cached --force {}`",
                argument(path)
            )
        };

        if let Some(key) = Key::with_private_key_in(&self.of_team, bytes) {
            let id = key.description().fingerprint.as_deref().unwrap_or_default();
            return Some(summary(key).help(advice!(
                "if it was committed, Git's history keeps that key, so add a new one with `{}`, and then run `{}`",
                command!("team add FILE"),
                command!("team remove {id}")
            )));
        }

        let key = Key::with_private_key_in(&self.listed, bytes)?;
        Some(summary(key).help(advice!(
            "if it was committed, Git's history keeps that key, so replace its public key with a new one, and run `{}`",
            command!("rekey")
        )))
    }
}

//! Encrypts and decrypts a team's secret with a `key_provider` block.

use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text::is_harmless;

use super::Team;
use super::contents::{Holder, Member, ProviderKey};
use super::secrets::Label;
use crate::error::{Error, Result};
use crate::key_provider::KeyProviders;
use crate::readers::RECOVERY_KEY;

/// A longer description of a service is stored as its digest. In bytes.
const MAXIMUM_SERVICE_LENGTH: usize = 300;

impl KeyProviders<'_> {
    /// Encrypts a secret under a new key of the provider, which has passed its round trip.
    pub(crate) fn wrap_for_provider(&self, address: &Address, secret: &Secret) -> Result<Member> {
        let services = self.services(address)?;
        let mut output = self.confirmed(address, |address| self.new_key(address))?;
        // A recovery key decrypts states, but must not unlock the file.
        output.metadata.remove(RECOVERY_KEY);
        Ok(Member {
            secret: Label::Member.seal(&output.keys.encryption_key, secret.expose())?,
            holder: Holder::Provider(ProviderKey {
                address: address.clone(),
                services,
                metadata: output.metadata,
            }),
        })
    }

    pub(crate) fn unwrap_with_provider(&self, key: &ProviderKey, sealed: &[u8]) -> Result<Secret> {
        self.refuse_team(&key.address)?;
        let found = self.local_stored_key(&key.address, &key.metadata)?;
        Label::Member.open(&found.key, sealed)?.ok_or_else(|| {
            Error::Method(format!(
                "{}: its passphrase or key differs from the one in the file",
                key.address
            ))
        })
    }

    /// Describes the `age` blocks among the members whose recipients were edited, which has no
    /// effect by itself. Other providers cannot be compared without their credentials.
    pub(crate) fn changed_age_members(&self, team: &Team) -> Result<Vec<String>> {
        let mut problems = Vec::new();
        for ProviderKey {
            address, services, ..
        } in team.file.contents.providers()
        {
            let is_declared = self.config.metadata_key(address).is_ok();
            if is_declared && self.is_age(address) && self.services(address)? != *services {
                problems.push(format!(
                    "the recipients of the member {address} have changed\nhelp: run `keyhost team add {address}`"
                ));
            }
        }
        Ok(problems)
    }

    /// Describes where each block of a provider's chain gets new keys from.
    pub(crate) fn services(&self, address: &Address) -> Result<Vec<String>> {
        self.refuse_team(address)?;
        let chain = self.chain(address)?;
        let services = chain.nodes().map(|node| {
            let text = node.provider.service();
            let is_plain = (1..=MAXIMUM_SERVICE_LENGTH).contains(&text.len())
                && text.chars().all(is_harmless)
                && text.trim() == text;
            match is_plain {
                true => format!("{} {text}", node.address),
                false => format!("{} sha256:{}", node.address, Digest::of(text.as_bytes())),
            }
        });
        let mut services: Vec<_> = services.collect();
        services.sort();
        Ok(services)
    }
}

//! Encrypts and decrypts a team's secret with a `key_provider` block.

use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text::is_harmless;

use super::Team;
use super::contents::{Holder, Member, ProviderKey};
use super::secrets::Label;
use crate::error::{Error, Result};
use crate::keys::key_provider::KeyProviders;
use crate::keys::readers::RECOVERY_KEY;

/// The maximum length, in bytes, of the description of where a member's key provider gets
/// its keys. A longer description is stored in the key file as its digest.
const MAXIMUM_SERVICE_LENGTH: usize = 300;

impl Member {
    /// Encrypts the team's secret under a new key of the provider, after checking that this user
    /// can recover that key.
    pub(crate) fn for_provider(
        providers: &KeyProviders<'_>,
        address: &Address,
        secret: &Secret,
    ) -> Result<Self> {
        let services = describe_services(providers, address)?;
        let mut output = providers.confirmed(address, |address| providers.new_key(address))?;
        // Drop the copy of the key that is wrapped for the recovery recipients: a recovery key may
        // decrypt states, but must not unlock the key file.
        output.metadata.remove(RECOVERY_KEY);
        Ok(Self {
            secret: Label::Member.seal(&output.keys.encryption_key, secret.expose())?,
            holder: Holder::Provider(ProviderKey {
                address: address.clone(),
                services,
                metadata: output.metadata,
            }),
        })
    }
}

impl ProviderKey {
    pub(crate) fn unwrap_secret(
        &self,
        providers: &KeyProviders<'_>,
        sealed: &[u8],
    ) -> Result<Secret> {
        providers.blocks.refuse_team(&self.address)?;
        let found = providers.local_stored_key(&self.address, &self.metadata)?;
        Label::Member.open(&found.key, sealed)?.ok_or_else(|| {
            Error::Method(format!(
                "{}: its passphrase or key differs from the one in the file",
                self.address
            ))
        })
    }
}

impl Team {
    /// Reports each member that is an `age` block whose recipients were edited. Such an edit has no
    /// effect until the block is added to the team again. Other providers are not checked, because
    /// that would need their credentials.
    pub(crate) fn changed_age_members(&self, providers: &KeyProviders<'_>) -> Result<Vec<String>> {
        let mut problems = Vec::new();
        for ProviderKey {
            address, services, ..
        } in self.file.contents.providers()
        {
            let is_declared = providers.config.metadata_key(address).is_ok();
            if is_declared
                && providers.blocks.is_age(address)
                && describe_services(providers, address)? != *services
            {
                problems.push(message!(
                    "the recipients of the member {address} have changed",
                    help = "run `keyhost team add {address}`"
                ));
            }
        }
        Ok(problems.iter().map(Message::to_string).collect())
    }
}

/// Describes where each block of a provider's chain gets new keys from.
pub(crate) fn describe_services(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> Result<Vec<String>> {
    providers.blocks.refuse_team(address)?;
    let chain = providers.chain(address)?;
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

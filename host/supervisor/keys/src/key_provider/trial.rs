//! Tries the key providers that no new state would use, for `keyhost doctor`.
//!
//! A failure is a problem only if this user should have succeeded. A member of a team key may be
//! someone else's, such as a CI job's KMS key, and a fallback's credentials may only decrypt.

use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;
use keyhost_providers::class::Class;
use keyhost_providers::metadata::Purpose;
use keyhost_providers::output::{GeneratedKey, Recovery};
use keyhost_secrets::message::{Explain, Message, Need, message};
use keyhost_team::member::{Holder, ProviderKey};

use super::KeyProviders;
use crate::error::Error;

/// The result of trying a key provider.
pub enum Trial {
    /// It created a key and recovered it.
    Works,
    /// It decrypted its entry in the key file with this name.
    Unlocks(String),
    /// This user cannot try it, for this reason.
    Skipped(Message),
    /// It should work for this user, but does not.
    Failed(Error),
}

#[doc(hidden)]
impl KeyProviders<'_> {
    /// Tries a provider that only decrypts, or that nothing uses, with a key that is discarded.
    pub fn try_new_key(&self, address: &Address) -> Trial {
        let generated = self.supplier().new_key(address);
        let error = match generated.map(GeneratedKey::even_if_encrypt_only) {
            Ok((_, Recovery::Verified)) => return Trial::Works,
            Ok((_, Recovery::Denied(error) | Recovery::OneWay(error))) => {
                return skipped("you cannot decrypt with it", &error);
            }
            Err(error) => error,
        };

        // A denial does not say whether the credentials are invalid, or may only decrypt.
        let may_only_decrypt =
            matches!(error, Error::Weak { .. }) || error.explain().needs(Need::Login);
        if may_only_decrypt {
            return skipped("it gives you no new key", &error);
        }
        Trial::Failed(error)
    }

    /// Tries a provider that can only be a member of a team key, without a prompt.
    ///
    /// A user without any credentials skips it, and so does one whose valid login may not use the
    /// key. A cloud's metadata service that cannot be reached at its default address counts as no
    /// credentials, but one that a setting such as `GCE_METADATA_HOST` names does not.
    pub fn try_member(&self, address: &Address) -> Trial {
        let Some((file, key, sealed)) = self.entry_of(address) else {
            return Trial::Skipped(message!("not tried, because it is no member of a team key"));
        };

        let chain = self.config().providers_behind(address);
        let may_prompt = Trial::Skipped(message!("not tried, because it may prompt"));
        let runs_program = |block: &Address| {
            self.config().runs_command(block) || self.blocks().class(block) == Some(Class::Program)
        };
        if chain.iter().any(runs_program) {
            return may_prompt;
        }
        // This configures the blocks, which fails if a secret has no value here.
        if let Err(error) = self.explain(address, &Purpose::Encrypt) {
            // An AWS block gets its region from the source of its credentials, which may be down.
            if error.explain().needs(Need::Login) {
                return Trial::Failed(error);
            }
            return skipped("it cannot be configured here", &error);
        }

        let services: Vec<_> = chain
            .iter()
            .filter(|block| !self.blocks().is_offline(block) || self.blocks().is_age(block))
            .filter_map(|block| self.blocks().configured_native(block))
            .collect();
        // An AWS profile can start a program too, but it is this user's own, and not a member's.
        let mut others = services
            .iter()
            .filter(|service| service.address.kind() != "aws_kms");
        if others.any(|service| service.inner.may_prompt()) {
            return may_prompt;
        }

        let Err(error) = key.unwrap_secret(self, &sealed) else {
            return Trial::Unlocks(file);
        };
        let inner = || services.iter().map(|service| &service.inner);
        if inner().any(|service| !service.has_credentials()) {
            return Trial::Skipped(message!(
                "not tried, because you have no credentials for it"
            ));
        }
        if inner().any(|service| service.is_denial(&error.explain())) {
            return skipped("your login may not use it", &error);
        }
        Trial::Failed(error.into())
    }

    /// The name of a key file that has this member, with its entry and its copy of the secret.
    fn entry_of(&self, address: &Address) -> Option<(String, ProviderKey, Vec<u8>)> {
        let teams = self.config().addresses(PluginKind::KeyProvider);
        teams
            .filter(|block| self.teams().is_team(block))
            .filter_map(|block| self.teams().load(block).ok())
            .find_map(|team| {
                let members = &team.file.contents.members;
                members.iter().find_map(|member| match &member.holder {
                    Holder::Provider(key) if key.address == *address => {
                        Some((team.block.name(), key.clone(), member.secret.clone()))
                    }
                    _ => None,
                })
            })
    }
}

fn skipped(reason: &str, error: &impl Explain) -> Trial {
    let cause = error.explain().without_help();
    Trial::Skipped(message!("not tried, because {reason}", cause = cause))
}

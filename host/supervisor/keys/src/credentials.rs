//! Per-host API tokens. A credentials helper component sets the policy. keyhost stores the tokens
//! and returns each one only for its own host.

pub mod action;
mod legacy;

use std::collections::BTreeSet;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_policy::kind::PluginKind;
use keyhost_providers::configured::credentials_object::CredentialsObject;
use keyhost_sandbox::plugins::credentials_helper::{Answer, Change};
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::message::{Explain, Message, command, message};
use keyhost_secrets::secret::Secret;
use keyhost_storage::Storage;
use zeroize::Zeroizing;

use crate::error::{Error, Result, failure, plain_failure};
use crate::key_provider::KeyProviders;
use crate::old_secrets::OldSecrets;
use crate::services::Services;
use action::CredentialsAction;
use legacy::LegacyTokens;

pub use keyhost_policy::host_name::HostName;

/// Selects the helper of type `named`, or else the only helper. Returns `None` if no type is named
/// and there are several.
///
/// # Errors
/// [`Error::Config`] if no type is named and no helper is configured.
pub fn helper_address(config: &Config, named: Option<&str>) -> Result<Option<Address>> {
    let plugin = PluginKind::CredentialsHelper;
    if let Some(kind) = named {
        return Ok(Some(Address::new(plugin, kind, "")));
    }

    let mut addresses = config.addresses(plugin);
    let first = addresses
        .next()
        .ok_or_else(|| ConfigError::new("the configuration has no credentials_helper block"))?;
    Ok(addresses.next().is_none().then(|| first.clone()))
}

/// One configured credentials helper.
pub struct Credentials<'a> {
    services: Services<'a>,
    address: &'a Address,
    /// The bucket that holds this helper's tokens.
    bucket: String,
}

impl<'a> Credentials<'a> {
    /// Creates the helper at `address`, with the key providers and store of its configuration.
    ///
    /// # Errors
    /// [`Error::Config`] if no such helper is configured.
    pub fn new(
        address: &'a Address,
        providers: KeyProviders<'a>,
        storage: Arc<dyn Storage>,
    ) -> Result<Self> {
        providers.config().component(address)?;
        Ok(Self {
            services: Services::new(providers, storage),
            address,
            bucket: Self::bucket_of(address),
        })
    }

    /// The bucket of the store that has a helper's tokens.
    #[doc(hidden)]
    pub fn bucket_of(address: &Address) -> String {
        format!("credentials/{}", address.kind())
    }

    /// Loads the helper and validates its block. If the store has an encryption method, also
    /// decrypts the store's key, or creates it if there is none and the helper has no tokens.
    pub fn check(&self) -> Result<()> {
        self.services.load(self.address)?;
        if self.has_encrypted_store() {
            self.services.sealed_for_reading(&self.bucket)?;
        }
        Ok(())
    }

    /// Performs an action and returns the output for the client.
    pub fn perform(&self, action: &CredentialsAction) -> Result<Zeroizing<String>> {
        let parse = |host: &str| host.parse::<HostName>().map_err(failure);
        Ok(Zeroizing::new(match action {
            CredentialsAction::Get(host) => match self.get(&parse(host)?)? {
                None => "{}\n".to_owned(),
                Some(object) => [
                    str::from_utf8(object.secret().expose()).map_err(plain_failure)?,
                    "\n",
                ]
                .concat(),
            },
            CredentialsAction::Store(host, object) => {
                let object = CredentialsObject::parse(object.as_bytes()).map_err(plain_failure)?;
                self.store(&parse(host)?, &object)?;
                String::new()
            }
            CredentialsAction::Forget(host) => {
                self.forget(&parse(host)?)?;
                String::new()
            }
            CredentialsAction::List => self.hosts()?.into_iter().map(|host| host + "\n").collect(),
        }))
    }

    /// Returns a host's credentials. Stored credentials are returned byte for byte.
    pub fn get(&self, host: &HostName) -> Result<Option<CredentialsObject>> {
        let helper = self.services.load(self.address)?;
        let response = helper
            .component
            .get(&helper.given(), host)
            .map_err(|cause| self.refused("get", host, cause))?;

        let unusable = |problem: Message| Error::Token {
            host: host.clone(),
            problem: problem.explain(),
        };
        let object = match response.answer {
            Answer::Unknown => return Ok(None),
            Answer::Stored if !self.has_token(host)? => {
                if self.legacy(legacy::DEFAULT_NAME).contains(host)? {
                    let problem = message!(
                        "read",
                        cause = "an earlier version of keyhost stored it",
                        help = "run `{}`",
                        command!("credentials migrate")
                    );
                    return Err(unusable(problem));
                }
                return Ok(None);
            }
            Answer::Stored => {
                let tokens = self.services.sealed_for_reading(&self.bucket)?;
                let stored = tokens.bucket(&self.bucket).get(host.as_str())?;
                stored.map(|object| CredentialsObject::parse(object.expose()))
            }
            Answer::Configured => {
                let token = self
                    .services
                    .config()
                    .configured_token(self.address, host)?;
                token.as_ref().map(CredentialsObject::from_token)
            }
            Answer::Fetched(text) => {
                let token = helper
                    .secret_strings(response.recipe)
                    .compute(text)
                    .map_err(|cause| unusable(message!("computed", cause = cause)))?;
                Some(CredentialsObject::from_token(&token))
            }
        };

        object
            .transpose()
            .map_err(|cause| unusable(message!("used", cause = cause.to_string())))
    }

    /// Stores a host's credentials, replacing any previous ones.
    pub fn store(&self, host: &HostName, object: &CredentialsObject) -> Result<()> {
        self.authorize("store", host, Change::Store)?;
        let tokens = self.services.sealed()?.bucket(&self.bucket);
        Ok(tokens.set(host.as_str(), object.secret().expose())?)
    }

    /// Deletes a host's credentials, if there are any.
    pub fn forget(&self, host: &HostName) -> Result<()> {
        if let Err(refusal) = self.authorize("forget", host, Change::Forget) {
            // The protocol requires success if there is nothing to forget, even from a read-only
            // helper.
            let is_absent = matches!(self.get(host), Ok(None))
                && !(self.has_encrypted_store() && self.has_token(host)?);
            return if is_absent { Ok(()) } else { Err(refusal) };
        }

        if self.has_encrypted_store() {
            self.legacy(legacy::DEFAULT_NAME).delete(host)?;
            self.services.storage.delete(&self.bucket, host.as_str())?;
        }
        Ok(())
    }

    /// Lists the hosts that have a stored token, or a configured token that the helper selects.
    pub fn hosts(&self) -> Result<BTreeSet<String>> {
        let configured = self.services.config().tokens(self.address)?;
        let mut hosts = BTreeSet::new();
        if !configured.is_empty() {
            let helper = self.services.load(self.address)?;
            for host in configured.keys() {
                let response = helper
                    .component
                    .get(&helper.given(), host)
                    .map_err(|cause| self.refused("get", host, cause))?;
                if matches!(response.answer, Answer::Configured) {
                    hosts.insert(host.to_string());
                }
            }
        }

        if self.has_encrypted_store() {
            for bucket in [&self.bucket, &self.legacy(legacy::DEFAULT_NAME).bucket()] {
                hosts.extend(self.hosts_in(bucket)?.iter().map(HostName::to_string));
            }
        }

        Ok(hosts)
    }

    /// Moves tokens to this helper from a legacy helper, which implemented version 0.1.0 of the
    /// plugin contract. `from` is the name of the legacy helper's `component` block.
    ///
    /// `key` selects the old key provider, and trusts it even if its stored metadata is weak. The
    /// result for a host is `false` if it already has a newer token, which is kept, or if its
    /// legacy token has disappeared meanwhile. A token that fails to migrate stays in the legacy
    /// bucket.
    ///
    /// # Errors
    /// [`Error`] if the store or an old key is unavailable.
    pub fn migrate(
        &self,
        from: &str,
        key: Option<&Address>,
    ) -> Result<Vec<(HostName, Result<bool>)>> {
        self.migrate_with(from, key, None)
    }

    /// Like [`Credentials::migrate`]. The tokens may also have the key of an `old` configuration's
    /// provider, and the user then has to confirm the values that replace its secrets.
    #[doc(hidden)]
    pub fn migrate_with(
        &self,
        from: &str,
        key: Option<&Address>,
        old: Option<(&KeyProviders<'_>, &OldSecrets)>,
    ) -> Result<Vec<(HostName, Result<bool>)>> {
        let legacy = self.legacy(from);
        let hosts = self.hosts_in(&legacy.bucket())?;
        if hosts.is_empty() {
            return Ok(Vec::new());
        }

        let providers = &self.services.providers;
        let mut keys = legacy.keys(providers, key)?;
        if let Some((old, secrets)) = old {
            secrets.confirm(providers, &TargetName::Storage)?;
            keys.extend(legacy.keys(old, key)?);
        }

        let mut results = Vec::new();
        for host in hosts {
            let result = self.migrate_token(&legacy, &host, &keys);
            results.push((host, result));
        }
        Ok(results)
    }

    /// Moves one token, and returns whether it was stored.
    fn migrate_token(
        &self,
        legacy: &LegacyTokens<'_, '_>,
        host: &HostName,
        keys: &[Secret],
    ) -> Result<bool> {
        // Decrypting comes first, so that a wrong passphrase never creates the storage key.
        let Some(object) = legacy.get(host, keys)? else {
            return Ok(false);
        };

        self.authorize("store", host, Change::Store)?;
        let tokens = self.services.sealed()?.bucket(&self.bucket);
        let is_new = tokens.set_if_absent(host.as_str(), object.secret().expose())?;
        if self.get(host)?.is_none() {
            return Err(Error::Token {
                host: host.clone(),
                problem: message!(
                    "migrated",
                    cause = "this helper does not return stored tokens"
                ),
            });
        }

        legacy.delete(host)?;
        Ok(is_new)
    }

    fn legacy<'b>(&'b self, name: &'b str) -> LegacyTokens<'b, 'a> {
        LegacyTokens {
            services: &self.services,
            name,
        }
    }

    /// Lists the hosts in a bucket. Names that are not normalized host names are skipped, because
    /// other users or programs may write to the store.
    fn hosts_in(&self, bucket: &str) -> Result<Vec<HostName>> {
        let names = self.services.storage.keys(bucket)?;
        let host = |name: &String| {
            name.parse()
                .ok()
                .filter(|host: &HostName| host.as_str() == name)
        };
        Ok(names.iter().filter_map(host).collect())
    }

    /// Whether a token is stored. This derives no key.
    fn has_token(&self, host: &HostName) -> Result<bool> {
        // A store without an encryption method is a configuration error, not an empty store.
        self.services.config().target(&TargetName::Storage)?;
        Ok(self.services.storage.exists(&self.bucket, host.as_str())?)
    }

    /// Whether the store has an encryption method. Without one, it cannot hold any tokens.
    fn has_encrypted_store(&self) -> bool {
        self.services.config().has_target(&TargetName::Storage)
    }

    fn authorize(&self, action: &str, host: &HostName, change: Change) -> Result<()> {
        let helper = self.services.load(self.address)?;
        helper
            .component
            .allows(&helper.given(), host, change)
            .map_err(|cause| self.refused(action, host, cause))
    }

    fn refused(&self, action: &str, host: &HostName, cause: CallError) -> Error {
        Error::Call {
            user: format!("the credentials helper \"{}\"", self.address.kind()),
            action: format!("{action} the token for {host}"),
            cause,
        }
    }
}

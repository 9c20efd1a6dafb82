//! Tries the store, the credentials helpers and the ephemeral resources.
//!
//! They get a copy of the store, in memory. Using a plugin creates missing keys, and moves the store
//! to a new method, which would lock out the configuration that is still in use.

use std::sync::Arc;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::credentials::Credentials;
use keyhost_keys::ephemeral::EphemeralResources;
use keyhost_keys::error::{Result, failure};
use keyhost_keys::storage;
use keyhost_policy::kind::PluginKind;
use keyhost_providers::clock::WallClock;
use keyhost_sandbox::plugins::ephemeral_resource::own_state;
use keyhost_secrets::message::{command, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_secrets::terminal;
use keyhost_storage::{MemoryStorage, Storage};

use super::{Doctor, Report};
use crate::findings::{Finding, Kind};
use crate::state_resolution::environment::is_automated;

/// The buckets that loading a plugin reads: the store's own encryption key, and the records of the
/// keys that plugins take from key providers.
const KEY_BUCKETS: [&str; 2] = ["storage", "keys"];

/// The entry with the store's encryption key, in the first of those buckets.
const STORAGE_KEY: &str = "key";

/// A helper that fetches its tokens lists no host. `tofu init` asks every helper about this one.
const REGISTRY: &str = "registry.opentofu.org";

impl Doctor<'_> {
    pub(super) fn try_plugins(&self, report: &mut Report) {
        let storage = match self.copy_of_store() {
            Ok(storage) => storage,
            Err(error) => return report.fail(Kind::Trial, "storage", &error),
        };
        let stored_key = || storage.get(KEY_BUCKETS[0], STORAGE_KEY).ok().flatten();
        let original = stored_key();

        for plugin in [PluginKind::CredentialsHelper, PluginKind::EphemeralResource] {
            for address in self.config.addresses(plugin) {
                let subject = address.to_string();
                let storage = Arc::clone(&storage);
                let tried = if self.is_under_exec {
                    let note = message!("not tried; provided by the running keyhost exec");
                    report.note(&subject, note);
                    Ok(())
                } else if plugin == PluginKind::CredentialsHelper {
                    self.try_helper(address, storage, report)
                } else {
                    self.try_lease(address, storage, report)
                };
                if let Err(error) = tried {
                    report.fail(Kind::Trial, &subject, &error);
                }
            }
        }

        // Loading a plugin has moved the copy's key to the primary method.
        if original.is_some() && stored_key() != original {
            let message = message!(
                "only a fallback decrypts the store, so removing that would lose its tokens",
                help = "run `{}`, or any command that uses the store",
                command!("credentials list")
            );
            report.add(Finding::new(Kind::Trial, "storage", message));
        }
    }

    fn copy_of_store(&self) -> Result<Arc<dyn Storage>> {
        let copy = MemoryStorage::default();
        if !self.config.has_target(&TargetName::Storage) {
            return Ok(Arc::new(copy));
        }

        let helpers = self.config.addresses(PluginKind::CredentialsHelper);
        let tokens = helpers.map(Credentials::bucket_of);
        let store = storage::configured(self.config)?;
        for bucket in KEY_BUCKETS.map(str::to_owned).into_iter().chain(tokens) {
            for name in store.keys(&bucket)? {
                if let Some(value) = store.get(&bucket, &name)? {
                    copy.set(&bucket, &name, &value)?;
                }
            }
        }
        Ok(Arc::new(copy))
    }

    /// Gets the token of each host that the helper lists.
    fn try_helper(
        &self,
        address: &Address,
        storage: Arc<dyn Storage>,
        report: &mut Report,
    ) -> Result<()> {
        let helper = Credentials::new(address, self.providers(), storage)?;
        helper.check()?;
        self.check_proxy(address)?;

        // A token may be set only in CI, so its absence is not a problem.
        if let Some(caveat) = self.config.token_caveat(address) {
            report.note(&address.to_string(), caveat);
            return Ok(());
        }

        let mut hosts = helper.hosts()?;
        if hosts.is_empty() {
            hosts.insert(REGISTRY.to_owned());
        }
        let mut tokens = 0;
        for host in &hosts {
            let host = host.parse().map_err(failure)?;
            tokens += usize::from(helper.get(&host)?.is_some());
        }

        let text = match tokens {
            0 => format!(
                "responds that it has no token for {}",
                sanitize(&Vec::from_iter(hosts).join(", "))
            ),
            1 => "returns 1 token".to_owned(),
            count => format!("returns {count} tokens"),
        };
        report.works(&address.to_string(), text);
        Ok(())
    }

    fn try_lease(
        &self,
        address: &Address,
        storage: Arc<dyn Storage>,
        report: &mut Report,
    ) -> Result<()> {
        let resource = EphemeralResources::new(self.providers(), storage)
            .automated(is_automated())
            .load(address)?;
        self.check_proxy(address)?;

        (self.before_lease)();
        if terminal::is_interrupted() {
            return Err(failure("not tried after the interrupt"));
        }
        let open = resource.open(WallClock::system().seconds())?;
        // A component can revoke only what it has recorded in the lease.
        let text = if own_state(&open.lease().private).is_empty() {
            "opens, and has no lease to close"
        } else {
            "opens and closes"
        };
        open.close()?;
        report.works(&address.to_string(), text);
        Ok(())
    }

    /// A request would fail for an invalid proxy too, but in the component's words.
    fn check_proxy(&self, address: &Address) -> Result<()> {
        let mut components = self.config.components();
        match components.find(|component| component.name == address.kind()) {
            Some(component) => {
                keyhost_sandbox::check_proxy_settings(&component.grants).map_err(failure)
            }
            None => Ok(()),
        }
    }
}

//! Ephemeral resources: values that are opened for one operation, renewed while in use, then
//! closed.

pub mod given;
pub mod lease;
pub mod leases;
pub mod renewal;

mod versioned_kv;

use std::sync::Arc;

use keyhost_config::components::ComponentConfig;
use keyhost_config::reference::Address;
use keyhost_config::storage::StorageConfig;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kind::PluginKind;
use keyhost_providers::configured::Configured;
use keyhost_providers::configured::outputs::Outputs;
use keyhost_providers::loaded::{Loaded, request};
use keyhost_sandbox::component::kind_of;
use keyhost_sandbox::plugins::ephemeral_resource::Lease;
use keyhost_secrets::secret::Secret;
use keyhost_storage::Storage;
use serde_json::{Map, Value};

use crate::error::{Error, Result};
use crate::key_provider::KeyProviders;
use crate::services::Services;
use lease::OpenResource;

pub use lease::EphemeralResource;

/// The ephemeral resources of one configuration.
pub struct EphemeralResources<'a> {
    services: Services<'a>,
}

impl<'a> EphemeralResources<'a> {
    /// Uses the key providers and store of a configuration.
    pub fn new(providers: KeyProviders<'a>, storage: Arc<dyn Storage>) -> Self {
        Self {
            services: Services::new(providers, storage),
        }
    }

    /// Says whether this is a CI job that uses the configured store. A file store then gets no new
    /// key that other machines would lack.
    #[doc(hidden)]
    #[must_use]
    pub fn automated(mut self, is_automated: bool) -> Self {
        let is_shared = matches!(
            self.services.config().storage(),
            StorageConfig::Redis { .. }
        );
        self.services.is_runners_store = is_automated && !is_shared;
        self
    }

    /// Loads a configured resource without opening it.
    pub fn load(&self, address: &Address) -> Result<EphemeralResource> {
        self.with_storage(self.services.load(address)?)
    }

    /// Like [`EphemeralResources::load`], with attributes from the caller instead of a block. The
    /// address selects the component type and appears in messages.
    pub fn load_given(
        &self,
        address: &Address,
        attributes: &Map<String, Value>,
    ) -> Result<EphemeralResource> {
        let loaded = self.of_type(address)?;
        let decoded = given::decode(attributes, &loaded.descriptor)?;
        self.with_storage(self.services.configure(address, &loaded, decoded)?)
    }

    /// Resumes a lease, which another process may have opened, in order to renew or close it.
    pub fn resume(&self, address: &Address, lease: Lease) -> Result<OpenResource> {
        let loaded = self.of_type(address)?;
        let resource = Configured::new(address.clone(), &loaded.component, &loaded.descriptor);
        Ok(OpenResource {
            resource: self.with_storage(resource)?,
            outputs: Outputs::default(),
            lease,
        })
    }

    /// Returns every ephemeral resource component with its descriptor.
    pub fn types(&self) -> Result<Vec<(&'a ComponentConfig, Descriptor)>> {
        self.components(|_| true)?
            .into_iter()
            .map(|configured| {
                self.services.config().require_pin(configured)?;
                let components = &self.services.providers.blocks().components;
                let descriptor = components.describe(configured, PluginKind::EphemeralResource)?;
                Ok((configured, descriptor))
            })
            .collect()
    }

    /// Returns the configured ephemeral resource components whose names pass `filter`. The files of
    /// the other components are not read.
    pub fn components(&self, filter: impl Fn(&str) -> bool) -> Result<Vec<&'a ComponentConfig>> {
        let config = self.services.config();
        let mut components = Vec::new();
        for configured in config
            .components()
            .filter(|component| filter(&component.name))
        {
            let kind = kind_of(&request(configured)).map_err(|cause| Error::Refused {
                place: config.place(configured),
                cause,
            })?;
            if kind == PluginKind::EphemeralResource {
                components.push(configured);
            }
        }
        Ok(components)
    }

    /// Returns a key provider's stable key, which is the same on every call with this store.
    pub fn key(&self, of: &Address) -> Result<Secret> {
        self.services.key(of)
    }

    fn component(&self, configured: &ComponentConfig) -> Result<Arc<Loaded>> {
        let components = &self.services.providers.blocks().components;
        Ok(components.load(configured, PluginKind::EphemeralResource)?)
    }

    /// Loads the component for an address's type. The address itself need not be configured.
    fn of_type(&self, address: &Address) -> Result<Arc<Loaded>> {
        self.component(self.services.config().pinned_component(address.kind())?)
    }

    fn with_storage(&self, mut resource: Configured) -> Result<EphemeralResource> {
        if resource.component.grants().storage {
            let bucket = format!("ephemeral/{}", resource.component.name());
            let bucket = self.services.sealed()?.bucket(&bucket);
            resource.component = resource.component.with_bucket(bucket);
        }
        Ok(EphemeralResource(resource))
    }
}

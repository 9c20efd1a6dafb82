//! Resolves the blocks of a configuration into a chain of providers.

use std::sync::Arc;

use keyhost_config::decode::Decoded;
use keyhost_config::reference::Address;
use keyhost_native::{KeyProvider, Settings};
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kind::PluginKind;
use serde_json::{Map, Value};

use super::chain::{Chain, Node};
use super::component::ComponentProvider;
use super::kms::grants::BlockGrants;
use super::kms::{self, KmsComponent};
use super::native::NativeProvider;
use super::provider::Provider;
use super::providers::KeyProviders;
use super::registry::ProviderType;
use super::team::TeamProvider;
use crate::error::{Error, Result};
use crate::loaded::Loaded;

/// The implementation of a block's type.
pub(crate) enum Implementation {
    Native(ProviderType),
    Component(Arc<Loaded>),
}

impl KeyProviders<'_> {
    /// Finds and loads the implementation of a block.
    pub(crate) fn provider_type(&self, address: &Address) -> Result<Implementation> {
        if let Some(registered) = self.registered(address) {
            return Ok(Implementation::Native(registered.clone()));
        }
        let loaded = self.load(address)?;
        if !loaded.component.is_kms() {
            return Ok(Implementation::Component(loaded));
        }
        // The host handles all secrets for a KMS component, so the provider counts as native.
        let component = KmsComponent::new(&loaded.component, &loaded.descriptor);
        let component = component.map_err(|error| kms::provider::block_error(address, error))?;
        let grants = &self.config.component(address)?.kms_grants;
        let grants = BlockGrants::new(self.config, address, &component, grants);
        let descriptor = component.descriptor();
        let configure = move |settings| kms::provider::configure(&component, &grants, &settings);
        let provider = ProviderType::new(descriptor, configure);
        Ok(Implementation::Native(provider))
    }

    /// The registered type of a block, unless the operator's own component replaces it.
    pub(crate) fn registered(&self, address: &Address) -> Option<&ProviderType> {
        let mut components = self.config.components();
        let is_replaced = components
            .any(|component| component.name == address.kind() && component.official.is_none());
        self.registry.get(address.kind()).filter(|_| !is_replaced)
    }

    /// Whether a block has the built-in type `age`.
    pub(crate) fn is_age(&self, address: &Address) -> bool {
        address.kind() == "age" && self.registered(address).is_some()
    }

    /// The metadata keys of the `key_provider "external"` blocks. OpenTofu stores their
    /// metadata inside an `external_data` field.
    pub(crate) fn external_metadata_keys(&self) -> Vec<String> {
        self.config
            .addresses(PluginKind::KeyProvider)
            .filter(|address| address.kind() == "external" && self.registered(address).is_some())
            .filter_map(|address| Some(self.config.metadata_key(address).ok()?.to_owned()))
            .collect()
    }

    /// A provider and every provider that it refers to.
    pub(super) fn chain(&self, address: &Address) -> Result<Chain<'_>> {
        Chain::new(self.config, address, |address| self.node(address))
    }

    pub(super) fn node(&self, address: &Address) -> Result<Node<'_>> {
        let metadata_key = self.config.metadata_key(address)?.to_owned();
        let (provider, descriptor, decoded) = match self.provider_type(address)? {
            Implementation::Native(native) => {
                let provider: Arc<dyn Provider> = match &native.configure {
                    None => Arc::new(TeamProvider::new(self, address)?),
                    Some(configure) => self.natives.get_or_try_insert(address, || {
                        let inner = configure(self.settings(address, &native)?);
                        self.native(address, &metadata_key, inner)
                    })?,
                };
                // A native provider's secrets are credentials, not inputs of the key.
                (provider, native.descriptor, Decoded::default())
            }
            Implementation::Component(loaded) => {
                let descriptor = Arc::new(loaded.descriptor.clone());
                let decoded = self.config.decode(address, &descriptor)?;
                let provider = Arc::new(ComponentProvider {
                    address: address.clone(),
                    metadata_key: metadata_key.clone(),
                    loaded,
                    is_bundled: self.config.component(address)?.official.is_some(),
                    attributes: decoded.attributes.clone(),
                    checked_blocks: Arc::clone(&self.checked_blocks),
                });
                (provider as Arc<dyn Provider>, descriptor, decoded)
            }
        };
        Ok(Node {
            address: address.clone(),
            metadata_key,
            provider,
            descriptor,
            decoded,
        })
    }

    /// The attributes that a block's type declares.
    pub(crate) fn descriptor(&self, address: &Address) -> Result<Descriptor> {
        Ok(match self.provider_type(address)? {
            Implementation::Native(native) => (*native.descriptor).clone(),
            Implementation::Component(loaded) => loaded.descriptor.clone(),
        })
    }

    /// Evaluates the attributes of a block that are not secret.
    pub(crate) fn plain_attributes(&self, address: &Address) -> Result<Map<String, Value>> {
        Ok(self
            .config
            .decode_plain(address, &self.descriptor(address)?)?)
    }

    /// Evaluates the block of a native provider.
    pub(super) fn settings(&self, address: &Address, native: &ProviderType) -> Result<Settings> {
        let decoded = self.config.decode(address, &native.descriptor)?;
        if let Some((name, _)) = decoded.keys.first() {
            let message = format!("{address} is native, and cannot take another provider's key");
            return Err(self.config.attribute_error(address, name, message).into());
        }
        Ok(Settings {
            attributes: decoded.attributes,
            secrets: decoded.secrets,
            directory: self.config.directory().to_owned(),
        })
    }

    fn native(
        &self,
        address: &Address,
        metadata_key: &str,
        inner: keyhost_native::Result<Box<dyn KeyProvider>>,
    ) -> Result<Arc<NativeProvider>> {
        let inner = inner.map_err(|cause| Error::Native {
            address: address.clone(),
            cause,
        })?;
        for warning in inner.warnings() {
            self.components.log.warn(&address.to_string(), &warning);
        }
        Ok(Arc::new(NativeProvider {
            address: address.clone(),
            metadata_key: metadata_key.to_owned(),
            inner,
        }))
    }
}

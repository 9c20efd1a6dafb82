//! A component's configuration block, with its secrets moved into a keyring.

use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::decode::{Decoded, KeySource};
use keyhost_config::reference::Address;
use keyhost_policy::descriptor::Descriptor;
use keyhost_sandbox::call_state::Reveal;
use keyhost_sandbox::plugins::component::{Component, Given};
use serde_json::{Map, Value};

use super::derived::DerivedKeys;
use super::keyring::{Input, Keyring, RingKey};
use super::provider::Request;
use super::secret_attribute;
use super::weakness::KeyError;
use crate::error::{Error, Result};

/// A component's block, read by the host.
#[derive(Clone, Default)]
pub(crate) struct Block {
    /// The attributes that the component sees.
    pub(crate) attributes: Map<String, Value>,
    /// The attributes that it gets as handles.
    pub(crate) keys: Vec<Input>,
}

impl Block {
    /// The arguments of a call to the component.
    pub(crate) fn given(&self, component: &Component, keyring: &Keyring) -> Given {
        let keys = || self.keys.iter().map(|(_, key)| *key).collect();
        Given {
            attributes: self.attributes.clone(),
            keys: self.keys.iter().map(|(name, _)| name.clone()).collect(),
            reveal: component
                .grants()
                .secrets
                .then(|| revealer(keyring, keys())),
        }
    }
}

/// Computes keys during a call, for a component that may see them.
fn revealer(keyring: &Keyring, given: Vec<RingKey>) -> Reveal {
    let keyring = keyring.clone();
    let derived = DerivedKeys::default();
    Arc::new(move |made, key| {
        let mut keyring = keyring.clone();
        let keys = keyring.add_steps(&made.steps, &given, &made.concealed);
        Ok(keyring.reveal(keys[key.index()], &derived)?)
    })
}

/// Moves the secrets and keys of one block into a keyring.
pub(crate) struct InputReader<'a> {
    pub(crate) config: &'a Config,
    pub(crate) address: &'a Address,
    pub(crate) descriptor: &'a Descriptor,
    pub(crate) request: Request<'a>,
    /// Whether another block refers to this one, so that descriptions must name it.
    pub(crate) is_nested: bool,
}

impl InputReader<'_> {
    /// `resolve` returns the key of a provider that the block refers to.
    pub(crate) fn read(
        &self,
        decoded: &Decoded,
        keyring: &mut Keyring,
        resolve: impl Fn(&Address, &mut Keyring) -> Result<RingKey>,
    ) -> Result<Vec<Input>> {
        let describe = |name: &str| match self.is_nested {
            true => format!("`{name}` of {}", self.address),
            false => format!("`{name}`"),
        };
        let inputs =
            secret_attribute::read_all(keyring, self.descriptor, &decoded.secrets, describe);
        let mut inputs = inputs.map_err(|(name, problem)| {
            let message = format!("the attribute \"{name}\" {problem}");
            self.config.attribute_error(self.address, &name, message)
        })?;
        for (name, source) in &decoded.keys {
            let key = match source {
                KeySource::Provider(address) => resolve(address, keyring)?,
                KeySource::Literal(pair) => {
                    let key = match self.request {
                        Request::New => Some(&pair.encryption_key),
                        Request::Stored(_) => pair.decryption_key.as_ref(),
                    };
                    let key = key.ok_or_else(|| Error::Key {
                        address: self.address.clone(),
                        cause: KeyError::NoDecryptionKey,
                    })?;
                    keyring.add_key(key.clone(), describe(name))
                }
            };
            inputs.push((name.clone(), key));
        }
        Ok(inputs)
    }
}

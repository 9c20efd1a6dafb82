//! Keeps a checkout during a rekey from giving the remaining states another key.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use keyhost_config::reference::Address;
use keyhost_secrets::message::message;
use serde_json::Value;

use super::error::TofuError;
use crate::error::Result;
use crate::keys::cache::lock;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::unit::loader::Variant;

/// What identifies a new key and its readers.
#[derive(Clone)]
pub(crate) struct KeyDescription {
    /// The non-secret attributes that select the key.
    pub(crate) attributes: Vec<(Address, Value)>,
    pub(crate) metadata: StoredMetadata,
}

/// The first key that each configuration provided during one rekey. Clones share the keys.
#[derive(Clone, Default)]
pub(crate) struct FirstKeys(Arc<Mutex<BTreeMap<Variant, KeyDescription>>>);

impl FirstKeys {
    /// Records the first key of a configuration, and fails if a later one differs from it.
    pub(crate) fn check(&self, configuration: &Variant, key: &KeyDescription) -> Result<()> {
        let mut keys = lock(&self.0);
        let first = keys
            .entry(configuration.clone())
            .or_insert_with(|| key.clone());
        if first.attributes == key.attributes
            && access_changes(&first.metadata, &key.metadata).is_empty()
        {
            return Ok(());
        }

        let cause = message!(
            "the configuration now gives the state another key or other readers",
            help = "check your checkout, then run the command again"
        );
        Err(TofuError::failed("stopped rekeying the state", cause).into())
    }
}

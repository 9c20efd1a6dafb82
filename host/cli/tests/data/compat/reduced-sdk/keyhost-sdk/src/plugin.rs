//! The API that all kinds of component share.

use core::marker::PhantomData;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::plugin::exports::keyhost::plugin::configuration;
use crate::{Descriptor, Key};

/// A component and its configuration. Every call gets a fresh instance.
pub trait Plugin: Sized + 'static {
    /// The block's attributes, with defaults filled in. A secret or key provider attribute that is
    /// set deserializes as `true`; its handle is in [`Keys`].
    type Attributes: DeserializeOwned;

    /// Returns the component's ID, version and attributes.
    fn describe() -> Descriptor;

    /// Validates the attributes beyond their types.
    ///
    /// # Errors
    /// A message for the user if the block is invalid.
    fn check(_: &Self::Attributes) -> Result<(), String> {
        Ok(())
    }
}

/// The [`Plugin::Attributes`] type of a component that reads no non-secret attributes.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
pub struct NoAttributes {}

/// The handles for a block's secret and key provider attributes, by attribute name.
pub struct Keys(pub(crate) Vec<(String, Key)>);

impl Keys {
    /// Takes the key of an optional attribute.
    pub fn take_if_given(&mut self, attribute: &str) -> Option<Key> {
        let position = self.0.iter().position(|(name, _)| name == attribute)?;
        Some(self.0.swap_remove(position).1)
    }

    /// Takes the key of a required attribute.
    ///
    /// # Errors
    /// If the attribute is not set.
    pub fn take(&mut self, attribute: &str) -> Result<Key, String> {
        let missing = || format!("{attribute} is missing");
        self.take_if_given(attribute).ok_or_else(missing)
    }
}

/// Implements the traits that `wit-bindgen` generates, by calling the plugin `P`.
#[doc(hidden)]
pub struct Adapter<P>(PhantomData<P>);

impl<P: Plugin> configuration::Guest for Adapter<P> {
    fn describe() -> Descriptor {
        crate::log_panics();
        P::describe()
    }

    fn check(attributes: String) -> Result<(), String> {
        crate::log_panics();
        P::check(&read(&attributes)?)
    }
}

/// Deserializes a JSON object, with error messages that are meant for the user.
pub(crate) fn read<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        // serde says `expected u32` without naming the attribute, so report a bad number here.
        let attributes: BTreeMap<String, Value> = serde_json::from_str(text).unwrap_or_default();
        let is_odd = |value: &Value| value.is_number() && !value.is_u64();
        match attributes.iter().find(|(_, value)| is_odd(value)) {
            Some((name, value)) => format!("{name} must be a non-negative integer, not {value}"),
            // Drop the line and column: they refer to JSON that the user did not write.
            None => {
                let message = error.to_string();
                let end = message.find(" at line ").unwrap_or(message.len());
                message[..end].to_owned()
            }
        }
    })
}

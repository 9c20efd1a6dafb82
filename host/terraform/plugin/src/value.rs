//! The wire encoding of Terraform's values.

mod config;
mod convert;
mod result;

pub(crate) use config::Config;
pub(crate) use result::{encode_deferred, encode_opened};

/// For fuzzing. Decodes a configuration from a client message and encodes a result for it. Returns
/// whether both steps succeeded.
#[doc(hidden)]
pub fn read_message(message: &[u8], attributes: &[crate::Attribute]) -> bool {
    use prost::Message;
    let message = crate::proto::tfplugin6::DynamicValue::decode(message).ok();
    let config = Config::decode(message.as_ref(), attributes);
    config.is_ok_and(|config| encode_opened(attributes, &config, &serde_json::Map::new()).is_ok())
}

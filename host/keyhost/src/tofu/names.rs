//! The names under which `tofu` stores keyhost's metadata.

pub use crate::external_key_provider::names::{
    COMMON_KEY, is_method_key, metadata_key, provider_name,
};

//! The `{{name}}` credentials helper is read-only, and serves the tokens in
//! keyhost's configuration.

#[macro_use]
extern crate keyhost_guest;

use keyhost_guest::{Answer, CredentialsHelper, Descriptor, Keys, NoAttributes, Plugin};

/// Selects the token that a client receives. The component never sees the token itself.
struct Helper;

impl Plugin for Helper {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "{{name}}".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: Vec::new(),
        }
    }
}

impl CredentialsHelper for Helper {
    /// Tells keyhost to return the token that its configuration has for this host.
    fn get(_: NoAttributes, _: Keys, _host: &str) -> Result<Answer, String> {
        Ok(Answer::Configured)
    }

    fn may_change(_: NoAttributes, _host: &str) -> Result<(), String> {
        Err("this helper is read-only; change the token in keyhost's configuration".to_owned())
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

export_credentials_helper!(Helper);

//! The `storage` credentials helper: returns the tokens that clients have stored.

use keyhost_guest::{Answer, CredentialsHelper, Descriptor, Keys, NoAttributes, Plugin};

struct Vault;

impl Plugin for Vault {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "storage".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: Vec::new(),
        }
    }
}

impl CredentialsHelper for Vault {
    fn get(_: NoAttributes, _: Keys, _: &str) -> Result<Answer, String> {
        Ok(Answer::Stored)
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_credentials_helper!(Vault);

//! The `env` credentials helper: a read-only helper for the tokens that the operator's
//! configuration takes from variables.

use keyhost_guest::{Answer, CredentialsHelper, Descriptor, Keys, NoAttributes, Plugin};

struct Env;

impl Plugin for Env {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "env".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: Vec::new(),
        }
    }
}

impl CredentialsHelper for Env {
    fn get(_: NoAttributes, _: Keys, _: &str) -> Result<Answer, String> {
        Ok(Answer::Configured)
    }

    fn may_change(_: NoAttributes, host: &str) -> Result<(), String> {
        Err(format!(
            "this helper is read-only; change the token for {host} in keyhost's configuration"
        ))
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_credentials_helper!(Env);

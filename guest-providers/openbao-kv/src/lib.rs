//! The `openbao-kv` credentials helper: read-only, with tokens from the key-value store
//! (version 2) of an OpenBao or HashiCorp Vault server.

mod server;

use keyhost_guest::secrets::{conceal_text, reveal};
use keyhost_guest::{
    Answer, Attribute, AttributeType, CredentialsHelper, Descriptor, Keys, Plugin,
};
use serde::Deserialize;

use server::Server;

struct OpenBao;

#[derive(Deserialize)]
struct Attributes {
    address: String,
    mount: String,
    path: String,
    #[serde(default)]
    namespace: String,
}

/// The read response: <https://openbao.org/api-docs/secret/kv/kv-v2/#read-secret-version>
#[derive(Deserialize)]
struct Secret {
    data: Version,
}

#[derive(Deserialize)]
struct Version {
    data: Entry,
}

#[derive(Deserialize)]
struct Entry {
    token: String,
}

impl Plugin for OpenBao {
    type Attributes = Attributes;

    fn describe() -> Descriptor {
        let text = |name, description| Attribute::new(name, AttributeType::String, description);
        Descriptor {
            id: "openbao-kv".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                text(
                    "address",
                    "The server, such as https://bao.example.com:8200.",
                )
                .required(),
                Attribute::passphrase(
                    "token",
                    "The OpenBao token that this helper authenticates with.",
                )
                .required(),
                text("mount", "The mount path of the key-value engine.").with_default("secret"),
                text("path", "The path that contains one entry per host.")
                    .with_default("terraform"),
                text("namespace", "The namespace that contains the mount."),
            ],
        }
    }

    fn check(attributes: &Attributes) -> Result<(), String> {
        server::check_address(&attributes.address)
    }
}

impl CredentialsHelper for OpenBao {
    fn get(attributes: Attributes, mut keys: Keys, host: &str) -> Result<Answer, String> {
        let Attributes {
            address,
            mount,
            path,
            namespace,
        } = attributes;
        let token = reveal(&keys.take("token")?);
        let server = Server {
            address: &address,
            namespace: &namespace,
            token: &token,
        };
        let entry = join(&[&mount, "data", &path, host]);
        let response = server.get(&entry)?;
        match (response.status, server::errors(&response)) {
            (200, _) => {
                let secret: Secret = response
                    .json()
                    .map_err(|_| format!("{entry} has no string field \"token\""))?;
                Ok(Answer::Fetched(conceal_text(&secret.data.data.token)))
            }
            (404, None) if server.is_kv_version_1(&join(&[&mount])) => Err(format!(
                "{mount} is a version 1 key-value store; version 2 is required"
            )),
            // A 404 without an error message means a missing secret; a missing mount has a message.
            (404, None) => Ok(Answer::Unknown),
            (403, _) => Err(format!("{address} denied this token access to {entry}")),
            (300..400, _) => Err(format!(
                "{address} redirects to another server; set address to that server"
            )),
            (status, Some(errors)) => Err(format!("{address} returned status {status}: {errors}")),
            (status, None) => Err(format!("{address} returned status {status}")),
        }
    }

    fn may_change(attributes: Attributes, host: &str) -> Result<(), String> {
        let Attributes { mount, path, .. } = attributes;
        let entry = join(&[&path, host]);
        Err(format!(
            "this helper is read-only; change the token with `bao kv put -mount={mount} {entry} token=…`"
        ))
    }
}

/// Joins paths and drops empty segments, because Vault rejects them.
fn join(paths: &[&str]) -> String {
    let segments = paths.iter().flat_map(|path| path.split('/'));
    segments
        .filter(|segment| !segment.is_empty())
        .collect::<Vec<_>>()
        .join("/")
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_credentials_helper!(OpenBao);

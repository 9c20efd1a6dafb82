//! Keys wrapped by the transit engine of [OpenBao](https://openbao.org) or HashiCorp Vault. Blocks
//! and metadata are compatible with OpenTofu's `openbao`.

mod environment;
mod login;
mod server;

use std::collections::HashSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_http::{Response, StatusCode};
use keyhost_policy::descriptor::{Attribute, AttributeType};
use keyhost_providers::native::{self, Error, KeyProvider, NewKey, Result, Settings};
use keyhost_secrets::message::{Message, Need, message};
use keyhost_secrets::secret::Secret;
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::Native;
use crate::remote::{self, data_key};
use server::Server;

const DEFAULT_KEY_LENGTH: usize = 32;
const DEFAULT_MOUNT: &str = "/transit";

pub(crate) const NATIVE: Native = Native {
    name: "openbao",
    has_public_keys: false,
    attributes,
    configure: |settings, _| Ok(Box::new(OpenBao::new(&settings)?)),
};

fn attributes() -> Vec<Attribute> {
    use AttributeType::{Number, Passphrase, String};

    let with_default = |name, kind, default, description| Attribute {
        default: Some(default),
        ..Attribute::optional(name, kind, description)
    };

    vec![
        Attribute {
            required: true,
            ..Attribute::optional("key_name", String, "The transit key that wraps new keys.")
        },
        Attribute::optional("address", String, "The server's URL. Defaults to BAO_ADDR."),
        Attribute::optional(
            "namespace",
            String,
            "The key's namespace, or \"\" for the root. Defaults to BAO_NAMESPACE.",
        ),
        Attribute::optional(
            "token",
            Passphrase,
            "Defaults to BAO_TOKEN, then the token from `bao login`.",
        ),
        with_default(
            "key_length",
            Number,
            DEFAULT_KEY_LENGTH.into(),
            "The length of new keys: 16, 32 or 64 bytes.",
        ),
        with_default(
            "transit_engine_path",
            String,
            DEFAULT_MOUNT.into(),
            "The mount path of the transit engine.",
        ),
        Attribute::optional(
            "associated_data",
            String,
            "Base64 data to bind to new keys. Needs OpenBao 2.5 or later.",
        ),
        Attribute::optional("role_id", String, "The role ID for an AppRole login."),
        Attribute::optional(
            "secret_id",
            Passphrase,
            "The secret ID for an AppRole login.",
        ),
        Attribute::optional("role", String, "The role for a JWT or Kubernetes login."),
        Attribute::optional(
            "jwt",
            Passphrase,
            "The JWT, such as a CI job's token. Defaults to the pod's token.",
        ),
        Attribute::optional(
            "auth_path",
            String,
            "The mount path of the auth method. Defaults to approle, jwt or kubernetes.",
        ),
    ]
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attributes {
    key_name: String,
    key_length: Option<usize>,
    transit_engine_path: Option<String>,
    associated_data: String,
}

#[derive(Deserialize)]
struct Body<T> {
    data: T,
    warnings: Option<Vec<String>>,
}

/// The stored metadata, in OpenTofu's format.
#[derive(Deserialize, Serialize)]
struct Metadata {
    /// The server's `vault:v1:…` string, encoded again in base64.
    ciphertext: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    associated_data: String,
}

/// The response to a data key request:
/// <https://openbao.org/api-docs/secret/transit/#generate-data-key>
#[derive(Deserialize)]
struct DataKey {
    ciphertext: String,
    plaintext: Zeroizing<String>,
}

#[derive(Deserialize)]
struct Decrypted {
    plaintext: Zeroizing<String>,
}

struct OpenBao {
    server: Server,
    key_length: usize,
    mount: String,
    key_name: String,
    associated_data: String,
    /// The ciphertexts that this provider generated with associated data. `stored_key` never
    /// retries these without it, so the round-trip check detects a server that ignores it.
    bound: Mutex<HashSet<String>>,
}

impl OpenBao {
    fn new(settings: &Settings) -> Result<Self> {
        let attributes: Attributes = remote::attributes(settings)?;
        let invalid = |message: &str| Err(Error::Configuration(message.into()));

        if attributes.key_name.is_empty() {
            return invalid("key_name is empty");
        }
        let key_length = attributes.key_length.unwrap_or(DEFAULT_KEY_LENGTH);
        if ![16, 32, 64].contains(&key_length) {
            return invalid("key_length must be 16, 32 or 64");
        }
        if STANDARD.decode(&attributes.associated_data).is_err() {
            return invalid("associated_data is not base64");
        }

        let mount = attributes
            .transit_engine_path
            .as_deref()
            .unwrap_or(DEFAULT_MOUNT);
        Ok(Self {
            server: Server::new(settings)?,
            key_length,
            mount: mount.trim_matches('/').to_owned(),
            key_name: attributes.key_name,
            associated_data: attributes.associated_data,
            bound: Mutex::default(),
        })
    }

    fn post(&self, path: &str, mut body: Value, associated_data: &str) -> Result<Response> {
        if !associated_data.is_empty() {
            body["associated_data"] = associated_data.into();
        }
        self.server.post(path, &body)
    }

    fn bound(&self) -> MutexGuard<'_, HashSet<String>> {
        self.bound.lock()
    }
}

impl KeyProvider for OpenBao {
    fn new_key(&self) -> Result<NewKey> {
        let path = format!("{}/datakey/plaintext/{}", self.mount, self.key_name);
        let response = self.post(
            &path,
            json!({ "bits": self.key_length * 8 }),
            &self.associated_data,
        )?;
        let Body::<DataKey> { data, warnings } = self.server.parse(&path, &response)?;

        if warnings
            .iter()
            .flatten()
            .any(|warning| warning.contains("associated_data"))
        {
            return Err(Error::Failed(message!(
                "{} does not support associated_data for data keys",
                self.server,
                help = "use OpenBao 2.5 or later; with Vault, remove associated_data"
            )));
        }
        native::check_ciphertext(&data.ciphertext)?;

        let metadata = Metadata {
            ciphertext: STANDARD.encode(&data.ciphertext),
            associated_data: self.associated_data.clone(),
        };
        if !self.associated_data.is_empty() {
            self.bound().insert(data.ciphertext);
        }

        Ok(NewKey {
            key: data_key(&data.plaintext, Some(self.key_length))?,
            metadata: serde_json::to_string(&metadata)
                .map_err(|error| Error::Failed(Message::new(error)))?,
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let damaged = |error: &dyn std::error::Error| Error::Metadata(Message::new(error));
        let metadata: Metadata = serde_json::from_str(metadata).map_err(|error| damaged(&error))?;
        let ciphertext = STANDARD
            .decode(metadata.ciphertext)
            .map_err(|error| damaged(&error))?;
        let ciphertext = String::from_utf8(ciphertext).map_err(|error| damaged(&error))?;

        let path = format!("{}/decrypt/{}", self.mount, self.key_name);
        let decrypt = |associated_data| {
            self.post(&path, json!({ "ciphertext": ciphertext }), associated_data)
        };
        let mut response = decrypt(&metadata.associated_data)?;

        // Existing metadata may name associated data that the server never bound to the key, so
        // retry without it. That weakens nothing, because an attacker could remove it from the
        // metadata too. New keys are not retried, so that their round-trip check detects such a
        // server.
        if response.status == StatusCode::BAD_REQUEST
            && !metadata.associated_data.is_empty()
            && !self.bound().contains(&ciphertext)
        {
            response = decrypt("")?;
        }

        let body: Body<Decrypted> = self.server.parse(&path, &response)?;
        data_key(&body.data.plaintext, None)
    }

    fn warnings(&self) -> Vec<String> {
        self.server.warnings.clone()
    }

    fn has_credentials(&self) -> bool {
        self.server.has_credentials()
    }

    fn is_denial(&self, failure: &Message) -> bool {
        failure.needs(Need::Login) && self.server.accepts_token().unwrap_or(false)
    }

    fn may_prompt(&self) -> bool {
        false
    }

    fn service(&self) -> String {
        format!("{} {}/{}", self.server, self.mount, self.key_name)
    }

    fn explain(&self) -> String {
        format!(
            "a data key from {}, wrapped by {}/{}",
            self.server, self.mount, self.key_name
        )
    }
}

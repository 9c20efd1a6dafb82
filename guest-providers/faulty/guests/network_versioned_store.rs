//! Logs in to a store, lists the versions of a secret, and derives its key from the newest. The
//! attribute `variant` selects a mistake, or something unusual that is correct.
//! `compliance-properties.md` says which is which.

use keyhost_faulty_guests::key_service::{accept, location, xor};
use keyhost_faulty_guests::network::debug;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::{Request, Response, percent_encode};
use keyhost_guest::kdf::hkdf;
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{Attribute, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const LABEL: &str = "state";

struct Store;

#[derive(Deserialize)]
struct Block {
    address: String,
    name: String,
    variant: String,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    version: u32,
    salt: [u8; 16],
    #[serde(default, skip_serializing_if = "Value::is_null")]
    extra: Value,
}

#[derive(Deserialize)]
struct Login {
    token: String,
}

#[derive(Deserialize)]
struct List {
    versions: Option<Vec<u32>>,
}

#[derive(Deserialize)]
struct Item {
    id: String,
    value: String,
    /// Whether the value is only a placeholder.
    #[serde(default)]
    hidden: bool,
}

impl Plugin for Store {
    type Attributes = Block;

    fn describe() -> Descriptor {
        Descriptor {
            attributes: vec![
                Attribute::string("address", "The store's URL.").required(),
                Attribute::string("name", "The secret.").required(),
                Attribute::string("variant", "The mistake.").required(),
                Attribute::passphrase("credential", "The credential.").required(),
            ],
            ..keyhost_faulty_guests::descriptor()
        }
    }
}

impl KeyProvider for Store {
    type Metadata = Metadata;

    fn provide(
        block: Block,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        let credential = String::from_utf8_lossy(&reveal(&keys.take("credential")?)).into_owned();
        let session = Session::log_in(&block, &credential)?;

        let is_new = stored.is_none();
        if block.variant == "makes_up_secret" && is_new && session.newest_version().is_err() {
            let metadata = Metadata {
                version: 1,
                salt: [0; 16],
                extra: Value::Null,
            };
            return Ok((conceal_key(&random_bytes(32)), metadata));
        }

        let mut metadata = match stored {
            Some(stored) => stored,
            None => Metadata {
                version: session.newest_version()?,
                salt: random_bytes(16).try_into().expect("16 bytes"),
                extra: Value::Null,
            },
        };
        let Item { id, value, .. } = match block.variant.as_str() {
            "fetches_latest" if is_new => session.item("latest")?,
            "reads_latest" if !is_new => session.item("latest")?,
            _ => session.item(&metadata.version.to_string())?,
        };

        let secret = match block.variant.as_str() {
            "truncates" => &value.as_bytes()[..16],
            "binary" => &session.bytes(metadata.version)?,
            "binary_as_text" => &String::from_utf8_lossy(&session.bytes(metadata.version)?)
                .into_owned()
                .into_bytes(),
            "trims" => value.trim().as_bytes(),
            "trims_new_secret" if is_new => value.trim().as_bytes(),
            _ => value.as_bytes(),
        };
        let label = match block.variant.as_str() {
            "labels_with_id" => &id,
            "binds_key_file" => session.client,
            "binds_token" => &session.token,
            _ => LABEL,
        };
        let salt = metadata.salt;
        let derive = |label: &str, length| {
            hkdf(
                &conceal_key(secret),
                &salt,
                label.as_bytes(),
                length,
                HashFunction::Sha256,
            )
        };

        if block.variant == "pad" {
            if is_new {
                let key = random_bytes(32);
                metadata.extra = xor(&key, secret).into();
                return Ok((conceal_key(&key), metadata));
            }
            let masked = <[u8; 32]>::deserialize(&metadata.extra);
            let masked = masked.map_err(|_| Error::invalid_metadata("no masked key"))?;
            return Ok((conceal_key(&xor(&masked, secret)), metadata));
        }

        if block.variant == "stores_parent_key" {
            let parent = derive("parent", 32);
            metadata.extra = reveal(&parent).into();
            let key = hkdf(&parent, &salt, LABEL.as_bytes(), 32, HashFunction::Sha256);
            return Ok((key, metadata));
        }

        let extra = match block.variant.as_str() {
            "stores_secret" => secret.iter().rev().copied().collect(),
            "stores_first_characters" => value[..4].into(),
            "stores_last_characters" => value[value.len() - 4..].into(),
            "stores_short_hash" => reveal(&derive("hint", 16))[..2].into(),
            "masks_with_salt" => xor(secret, &salt).into(),
            "stores_key" => reveal(&derive(LABEL, 32)).into_iter().rev().collect(),
            "stores_start_of_key" => reveal(&derive(LABEL, 16)).into(),
            "check_value" | "logs_checked_secret" => reveal(&derive("check value", 16)).into(),
            "labels_with_id" => id.as_str().into(),
            _ => Value::Null,
        };
        if !is_new && block.variant.contains("check") && extra != metadata.extra {
            return Err(Error::failure("the secret has changed"));
        }
        metadata.extra = extra;

        match block.variant.as_str() {
            "labels_with_id" | "check_value" => debug(&format!("read the secret {id}")),
            "logs_checked_secret" if !is_new => debug(&indexed(secret)),
            _ => {}
        }
        Ok((derive(label, 32), metadata))
    }
}

struct Session<'a> {
    block: &'a Block,
    /// The ID at the start of the credential.
    client: &'a str,
    token: String,
}

impl<'a> Session<'a> {
    fn log_in(block: &'a Block, credential: &'a str) -> Result<Self, Error> {
        // Like an RSA key, an ID with its mirror image is invalid after any change.
        let (client, copy) = credential.split_once('.').unwrap_or_default();
        let needs_key_file = block.variant.ends_with("key_file");
        if needs_key_file && reversed(client) != copy {
            return Err(Error::failure("the credential is not a key file"));
        }

        // Like a signed assertion, this differs each time and does not contain the key file.
        let body = if needs_key_file {
            json!({ "assertion": xor(client.as_bytes(), &random_bytes(16)) })
        } else {
            json!({ "credential": credential })
        };
        let request = Request::post(&format!("{}/login", block.address))?;
        let response = request.json(&body)?.send()?;
        let Login { token } = accept(&response)?.json()?;
        if block.variant.starts_with("logs_token") {
            debug(&format!("logged in with {}", reversed(&token)));
        }
        Ok(Self {
            block,
            client,
            token,
        })
    }

    fn get(&self, path: &str) -> Result<Response, Error> {
        let Block {
            address,
            name,
            variant,
        } = self.block;
        let name = match variant.as_str() {
            // It does keep the name from leaving its path segment, or from adding a parameter.
            "unescaped" => name.replace('/', "%2F").replace('&', "%26"),
            _ => percent_encode(name),
        };

        let send = |url: &str| {
            if variant.ends_with("in_body") {
                Request::post(url)?
                    .json(&json!({ "token": self.token }))?
                    .send()
            } else {
                Request::get(url)?
                    .header("x-session", self.token.as_str())
                    .send()
            }
        };
        let mut response = send(&format!("{address}/secrets/{name}/{path}"))?;
        if variant == "follows_redirect"
            && let Some(target) = location(&response)
        {
            response = send(target)?;
        }

        if variant == "logs_header" {
            debug(&format!("sent {}", self.token));
        }
        if variant == "quotes_token" && response.status == 403 {
            return Err(Error::failure(format!(
                "{} is invalid",
                reversed(&self.token)
            )));
        }
        accept(&response)?;
        Ok(response)
    }

    fn newest_version(&self) -> Result<u32, Error> {
        let List { versions } = self.get("versions")?.json()?;
        let mut versions = versions.into_iter().flatten();
        let newest = match self.block.variant.as_str() {
            "counts_versions" => u32::try_from(versions.count()).ok(),
            "takes_last" => versions.last(),
            "takes_first" => versions.next(),
            "sorts_as_text" => versions.max_by_key(u32::to_string),
            "defaults_to_1" => versions.max().or(Some(1)),
            _ => versions.max(),
        };
        newest.ok_or_else(|| Error::failure("no versions"))
    }

    fn bytes(&self, version: u32) -> Result<Vec<u8>, Error> {
        Ok(self.get(&format!("{version}/bytes"))?.body)
    }

    fn item(&self, version: &str) -> Result<Item, Error> {
        let item = if self.block.variant.starts_with("raw") {
            let response = self.get(&format!("{version}/raw"))?;
            let mut headers = response.headers.iter();
            let is_text =
                headers.any(|(name, value)| name == "content-type" && value == b"text/plain");
            if !is_text && self.block.variant != "raw_unchecked" {
                return Err(Error::failure("the response is not a secret"));
            }
            Item {
                id: String::new(),
                value: String::from_utf8_lossy(&response.body).into_owned(),
                hidden: false,
            }
        } else if self.block.variant == "names_client" {
            self.get(&format!("{version}/for/{}", self.client))?
                .json()?
        } else {
            self.get(version)?.json()?
        };

        if item.hidden && self.block.variant != "takes_placeholder" {
            return Err(Error::failure("the secret is hidden"));
        }
        if item.value.len() < 16 && !self.block.variant.ends_with("any_length") {
            return Err(Error::failure("the secret is too short"));
        }
        Ok(item)
    }
}

/// As `JSON.stringify` writes a `Uint8Array`.
fn indexed(bytes: &[u8]) -> String {
    let entries = bytes.iter().enumerate();
    let entries = Vec::from_iter(entries.map(|(index, byte)| format!(r#""{index}":{byte}"#)));
    format!("{{{}}}", entries.join(","))
}

/// Stands for an encoding that no search knows.
fn reversed(text: &str) -> String {
    text.chars().rev().collect()
}

keyhost_guest::export_key_provider!(Store);

//! A key provider for any key service that its block describes.
//!
//! The host validates the description, and most attributes have the names of its properties. The
//! SDK's builders fix names and types at compile time, so this component writes the JSON itself.

use std::collections::BTreeMap;

use keyhost_guest::AttributeType::{Bool, ListOfString, MapOfString};
use keyhost_guest::bindings::kms_provider_v2::exports::keyhost::plugin::kms_provider_v2::Guest;
use keyhost_guest::bindings::{kms_provider_v2, plugin};
use keyhost_guest::{Adapter, Attribute, Descriptor, NoAttributes, Plugin};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// No cloud's scheme is here, because those take their credentials from the environment.
const SCHEMES: [&str; 8] = [
    "bearer",
    "basic",
    "x-api-key",
    "x-auth-token",
    "x-ncp-ocapi-token",
    "x-token-auth",
    "body-token",
    "none",
];

/// The field of the metadata that `keyhost status` shows.
const KEY_VERSION: &str = "key_version";

/// Limits on the paths that an error lists.
const SHOWN_PATHS: usize = 12;
const LONGEST_PATH: usize = 64;

/// The attributes that become properties of the description unchanged.
#[rustfmt::skip]
const PROPERTIES: [(&str, &str); 8] = [
    ("response_key_field", "The data key's field in the unwrap response. Defaults to key_field."),
    ("response_object", "The object that encloses the fields of the unwrap response."),
    ("key_id_field", "The field of the unwrap response that names the master key."),
    ("key_id", "The value that key_id_field must have."),
    ("wrap_object", "The object that encloses the fields of the wrap request: Key or encryptRequest."),
    ("unwrap_object", "The object that encloses the fields of the unwrap request: Key or decryptRequest."),
    ("wrap_media_type", "The Content-Type of the wrap request: application/json, or IBM Key Protect's."),
    ("unwrap_media_type", "The Content-Type of the unwrap request: application/json, or IBM Key Protect's."),
];

type Fields = BTreeMap<String, String>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct HttpKms {
    wrap_url: String,
    unwrap_url: String,
    authentication: String,
    stored_fields: Fields,
    version_field: String,
    fields: Fields,
    wrap_fields: Fields,
    fixed_unwrap_fields: Fields,
    integer_fields: Vec<String>,
    key_field: String,
    response_key_field: String,
    encoding: String,
    symmetric: bool,
}

impl Plugin for HttpKms {
    type Attributes = NoAttributes;

    #[rustfmt::skip]
    fn describe() -> Descriptor {
        let schemes = format!("How the credentials are sent: {}.", SCHEMES.join(", "));
        let stored = "Each field of the unwrap request that is stored, with its path in the wrap response.";
        let mut attributes = vec![
            Attribute::string("wrap_url", "The URL that encrypts a data key.").required(),
            Attribute::string("unwrap_url", "The URL that decrypts it. It may have a {version} segment.").required(),
            Attribute::string("authentication", &schemes).with_default(SCHEMES[0]),
            Attribute::new("stored_fields", MapOfString, stored).with_default(json!({ "ciphertext": "ciphertext" })),
            Attribute::string("version_field", "The path of the master key's version in the wrap response."),
            Attribute::new("fields", MapOfString, "Constant fields of both requests, such as the key's name."),
            Attribute::new("wrap_fields", MapOfString, "Constant fields of only the wrap request."),
            Attribute::new("fixed_unwrap_fields", MapOfString, "Constant fields of only the unwrap request."),
            Attribute::new("integer_fields", ListOfString, "The constant fields to send as integers instead of strings."),
            Attribute::string("key_field", "The data key's field in the wrap request.").with_default("plaintext"),
            Attribute::string("encoding", "The data key's encoding: base64 or base64url.").with_default("base64"),
            Attribute::new("symmetric", Bool, "Whether the master key is symmetric, as the token store requires.").with_default(false),
        ];
        attributes.extend(PROPERTIES.map(|(name, description)| Attribute::string(name, description)));
        Descriptor { id: "http_kms".to_owned(), version: env!("CARGO_PKG_VERSION").to_owned(), attributes }
    }
}

impl Guest for HttpKms {
    fn authentication_schemes() -> Vec<String> {
        SCHEMES.map(str::to_owned).into()
    }

    fn describe_service(attributes: String) -> Result<String, String> {
        let (block, all): (Self, Value) = (parse(&attributes)?, parse(&attributes)?);
        block.validate()?;
        let mut description = json!({
            "wrap_url": block.wrap_url,
            "unwrap_url": block.unwrap_url,
            "authentication": block.authentication,
            "wrap_fields": block.constants("wrap_fields", &block.wrap_fields)?,
            "fixed_unwrap_fields": block.constants("fixed_unwrap_fields", &block.fixed_unwrap_fields)?,
            "unwrap_fields": Vec::from_iter(block.stored_fields.keys()),
            "key_field": block.key_field,
            "encoding": block.encoding,
            "symmetric": block.symmetric,
        });
        for (name, _) in PROPERTIES {
            description[name] = all[name].clone();
        }
        Ok(description.to_string())
    }

    fn metadata(attributes: String, response: String) -> Result<String, String> {
        let (block, response): (Self, Value) = (parse(&attributes)?, parse(&response)?);
        let read = |attribute: &str, path: &str| {
            scalar(path.split('.').fold(&response, |value, name| &value[name])).ok_or_else(|| {
                let mut paths = Vec::new();
                list_paths("", &response, &mut paths);
                let found = paths.join(", ");
                format!("`{attribute}` names `{path}`, but the wrap response has [{found}]")
            })
        };
        let mut metadata = Map::new();
        if !block.version_field.is_empty() {
            metadata.insert(
                KEY_VERSION.to_owned(),
                read("version_field", &block.version_field)?,
            );
        } else if let Some(version) = block.version_in_url() {
            metadata.insert(KEY_VERSION.to_owned(), version.into());
        }
        for (name, path) in &block.stored_fields {
            metadata.insert(name.clone(), read("stored_fields", path)?);
        }
        Ok(Value::from(metadata).to_string())
    }

    fn unwrap(attributes: String, metadata: String) -> Result<String, String> {
        let (block, metadata): (Self, Value) = (parse(&attributes)?, parse(&metadata)?);
        let read = |attribute: &str, name: &str| {
            scalar(&metadata[name]).ok_or_else(|| {
                format!("`{attribute}` needs `{name}`, which is not stored; if you changed the block, undo that")
            })
        };
        let mut request = json!({ "fields": {} });
        for (name, path) in &block.stored_fields {
            // The operator may learn only after a rotation that the request needs the version.
            let is_version = metadata[name].is_null() && *path == block.version_field;
            request["fields"][name] =
                read("stored_fields", if is_version { KEY_VERSION } else { name })?;
        }
        if block.has_versioned_url() {
            request["version"] = match read("unwrap_url", KEY_VERSION)? {
                Value::Number(number) => number.to_string().into(),
                text => text,
            };
        }
        Ok(request.to_string())
    }
}

impl HttpKms {
    /// Checks what the host cannot tell from the description.
    fn validate(&self) -> Result<(), String> {
        if !SCHEMES.contains(&self.authentication.as_str()) {
            return Err(format!(
                "`authentication` must be one of {}",
                SCHEMES.join(", ")
            ));
        }
        if self.stored_fields.is_empty() {
            return Err("`stored_fields` must name the field of the wrapped key".to_owned());
        }
        if self.response_key_field.contains('.') {
            return Err(
                "`response_key_field` is one name; put its object in `response_object`".to_owned(),
            );
        }
        let has_version_field = !self.version_field.is_empty();
        if has_version_field
            && self
                .stored_fields
                .get(KEY_VERSION)
                .is_some_and(|it| *it != self.version_field)
        {
            return Err(format!(
                "`version_field` and `stored_fields.{KEY_VERSION}` must have the same path"
            ));
        }
        if self.has_versioned_url() && !has_version_field && self.version_in_url().is_none() {
            return Err("`unwrap_url` has {version}, so `version_field` must say where the wrap response has it".to_owned());
        }
        let constants = [&self.fields, &self.wrap_fields, &self.fixed_unwrap_fields];
        match (self.integer_fields.iter())
            .find(|name| !constants.iter().any(|it| it.contains_key(*name)))
        {
            Some(name) => Err(format!(
                "`integer_fields` names `{name}`, which is not a constant field"
            )),
            None => Ok(()),
        }
    }

    /// The constant fields of one request: the shared ones, and its `own`.
    fn constants(&self, attribute: &str, own: &Fields) -> Result<Map<String, Value>, String> {
        let mut all = Map::new();
        for (name, text) in self.fields.iter().chain(own) {
            let value = match text.parse::<u32>() {
                _ if !self.integer_fields.contains(name) => text.as_str().into(),
                Ok(number) => number.into(),
                Err(_) => {
                    return Err(format!(
                        "`integer_fields` names `{name}`, which is not an integer from 0 to {}",
                        u32::MAX
                    ));
                }
            };
            if all.insert(name.clone(), value).is_some() {
                return Err(format!("`{name}` is in both `fields` and `{attribute}`"));
            }
        }
        Ok(all)
    }

    fn has_versioned_url(&self) -> bool {
        self.unwrap_url.contains("{version}")
    }

    /// The version in a wrap URL that ends in `/versions/N/VERB`.
    fn version_in_url(&self) -> Option<&str> {
        let mut segments = self
            .wrap_url
            .split('?')
            .next()?
            .trim_end_matches('/')
            .rsplit('/')
            .skip(1);
        let version = segments.next().filter(|it| it.parse::<u64>().is_ok());
        version.filter(|_| segments.next() == Some("versions"))
    }
}

fn parse<T: DeserializeOwned>(json: &str) -> Result<T, String> {
    serde_json::from_str(json).map_err(|error| error.to_string())
}

/// The value, if an unwrap request can carry it.
fn scalar(value: &Value) -> Option<Value> {
    let is_integer = value.as_u64().is_some_and(|it| u32::try_from(it).is_ok());
    (is_integer || value.as_str().is_some_and(|it| !it.is_empty())).then(|| value.clone())
}

/// Lists the first few paths that a block could store.
fn list_paths(prefix: &str, object: &Value, paths: &mut Vec<String>) {
    for (name, value) in object.as_object().into_iter().flatten() {
        match scalar(value) {
            _ if paths.len() == SHOWN_PATHS || prefix.len() + name.len() > LONGEST_PATH => {}
            Some(_) => paths.push(format!("{prefix}{name}")),
            None => list_paths(&format!("{prefix}{name}."), value, paths),
        }
    }
}

type Configuration = Adapter<HttpKms>;
plugin::export!(Configuration with_types_in plugin);
kms_provider_v2::export!(HttpKms with_types_in kms_provider_v2);

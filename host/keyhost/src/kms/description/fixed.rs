//! Restricts an unwrap request to the approved key and algorithm, regardless of stored metadata.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keyhost_policy::kms::Service;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::{Map, Value};

use super::endpoints::{Endpoints, check_version_text, opposite};
use super::fields::{names_algorithm, names_key, names_version, normalize, unquoted};
use crate::kms::error::{Error, Rule};
use crate::kms::interface::{First, Interface};

/// Checks that a description's `fixed_unwrap_fields` include every unwrap field that selects the
/// key or algorithm, and that those fields match the wrap request.
pub(crate) fn check_description(service: &Service, endpoints: &Endpoints) -> Result<(), Error> {
    let wrap = service.wrap_values();
    let in_wrap = |name: &str| {
        wrap.iter()
            .find(|(other, _)| normalize(other) == normalize(name))
            .map(|(_, value)| value)
    };

    for name in &service.unwrap_field_names {
        if in_wrap(name).is_some() && !names_version(name)
            || names_key(name)
            || names_algorithm(name)
        {
            return Err(Rule::FixedFields.violated(format!(
                "stored metadata must not control `{name}`; move it from `unwrap_fields` to `fixed_unwrap_fields`"
            )));
        }
    }

    let keys = keys_in_body(service);
    let is_wrap_key = |id: &Value| {
        if keys.is_empty() {
            id.as_str().is_some_and(|id| endpoints.mentions(id))
        } else {
            keys.contains(id)
        }
    };
    for (name, value) in &service.fixed_unwrap_fields {
        if in_wrap(name).is_some_and(|other| other != value)
            || names_key(name) && !is_wrap_key(value)
        {
            return Err(Rule::FixedFields.violated(format!(
                "the fixed unwrap field `{name}` does not match the wrap request"
            )));
        }
    }

    if let Some((name, id)) = &service.key_id {
        if !selects_key(name) {
            return Err(Rule::KeyId.violated(
                "`key_id_field` must be a name that keyhost recognizes for a key, such as `key`, `kid`, `keyId` or `keyName`",
            ));
        }
        if !is_wrap_key(&id.as_str().into()) {
            return Err(Rule::KeyId.violated("`key_id` must be the key of the wrap request"));
        }
    }

    let fixes_key = service
        .fixed_unwrap_fields
        .iter()
        .any(|(name, _)| selects_key(name));
    if !keys.is_empty() && service.key_id.is_none() && !fixes_key {
        return Err(Rule::FixedFields.violated(
            "the wrap request names the key in its body, so unwrap must name it in `fixed_unwrap_fields`, or check it with `key_id`",
        ));
    }
    Ok(())
}

/// If only the unwrap URL has a `{version}` segment, checks that it comes after the key's name.
/// Otherwise, as in `/keys/{version}/decrypt`, stored metadata could use it to name another key.
pub(super) fn check_version(
    service: &Service,
    endpoints: &Endpoints,
    attributes: &Map<String, Value>,
) -> Result<(), Error> {
    let Some((collection, name)) = endpoints.before_inserted_version() else {
        return Ok(());
    };

    let is_in_collection = normalize(collection).trim_end_matches('s').ends_with("key");
    let is_attribute = key_names(attributes).any(|key| key == name);
    if !is_in_collection && !is_attribute {
        return Err(Rule::Version
            .violated("{version} must follow the key's name, as in /keys/NAME/{version}/decrypt"));
    }

    if !keys_in_body(service).is_empty() {
        return Err(Rule::Version.violated(
            "the wrap request names the key in its body, so {version} in the unwrap URL could select another key",
        ));
    }
    Ok(())
}

/// Checks that the URL or the fields of an unwrap request name the key of the wrap request.
/// [`check_description`] ensures this, but does not apply to the first interface.
pub(crate) fn check_key_is_named(
    service: &Service,
    endpoints: &Endpoints,
    attributes: &Map<String, Value>,
    mut fields: Vec<(String, String)>,
) -> Result<(), Error> {
    let approved = ApprovedValues::new(service, &First);
    approved.enforce(service, &mut fields)?;
    fields.extend(jwe_header(&fields)?);

    let keys = keys_in_body(service);
    let mut names = keys
        .iter()
        .filter_map(Value::as_str)
        .chain(key_names(attributes));
    if keys.is_empty()
        || fields.iter().any(|(name, _)| approved.restricts_key(name))
        || names.any(|key| endpoints.mentions(key))
    {
        return Ok(());
    }

    Err(Rule::FixedFields.violated(
        "only the wrap request names the key, so a forged ciphertext could select another; declare the key's field for the unwrap request too, and send it",
    ))
}

/// The last path segment of each attribute that names a key.
fn key_names(attributes: &Map<String, Value>) -> impl Iterator<Item = &str> {
    attributes
        .iter()
        .filter(|(name, _)| names_key(name) || name.ends_with("key"))
        .filter_map(|(_, value)| value.as_str()?.rsplit('/').next())
}

/// The values that stored metadata may supply for an unwrap field: the field's value in the wrap
/// request, or in another grant of the same block. This covers what a description cannot declare
/// as fixed, such as part of a JWE header.
#[derive(Clone, Debug)]
pub(crate) struct ApprovedValues {
    fields: Vec<(String, String)>,
    /// The normalized names of the fields in which stored metadata may give any well-formed key
    /// version, as it may for `{version}` in the URL.
    versions: Vec<String>,
}

impl ApprovedValues {
    pub(crate) fn new(service: &Service, interface: &dyn Interface) -> Self {
        let versions = service
            .wrap_values()
            .into_iter()
            .filter(|(name, value)| names_version(name) && !interface.fixes_version(value))
            .map(|(name, _)| normalize(&name))
            .collect();

        let mut values = Self {
            fields: Vec::new(),
            versions,
        };
        values.add(service);
        values
    }

    pub(crate) fn add(&mut self, service: &Service) {
        for field in &service.wrap_fields {
            let (name, _) = field;
            if !self.fields.contains(field) && !self.versions.contains(&normalize(name)) {
                self.fields.push(field.clone());
            }
        }
    }

    /// The approved values of an unwrap field. If there are none, stored metadata may set any
    /// value.
    pub(crate) fn of(&self, name: &str) -> Vec<&str> {
        let same_name = self.values_where(|other| normalize(other) == normalize(name));
        if same_name.is_empty() && names_key(name) {
            return self.values_where(selects_key);
        }
        same_name
    }

    fn values_where(&self, matches_name: impl Fn(&str) -> bool) -> Vec<&str> {
        self.fields
            .iter()
            .filter(|(name, _)| matches_name(name))
            .map(|(_, value)| value.as_str())
            .collect()
    }

    /// Whether an unwrap field selects the key, and only among approved ones.
    fn restricts_key(&self, name: &str) -> bool {
        selects_key(name) && !self.of(name).is_empty()
    }

    /// Refuses unapproved values. If the component omitted the field that names the key, appends it
    /// with the current key, and returns that field with each of the block's earlier keys.
    pub(crate) fn enforce(
        &self,
        service: &Service,
        fields: &mut Vec<(String, String)>,
    ) -> Result<Vec<(String, String)>, Error> {
        for (name, value) in fields.iter().chain(&jwe_header(fields)?) {
            if self.versions.contains(&normalize(name)) {
                check_version_text(value)?;
            }

            let approved = self.of(name);
            // A field may name the operation, so `decrypt` matches an approved `encrypt`.
            let is_match = |other: &&str| other == value || opposite(other).as_ref() == Some(value);
            if !approved.is_empty() && !approved.iter().any(is_match) {
                return Err(Rule::FixedFields.violated(format!(
                    "the stored metadata asks for {name} = {:.200}, which is not approved for this block",
                    Value::from(value.as_str()).to_string()
                )));
            }
        }

        // Without a field that names the key, some services use the key that the ciphertext names,
        // which may not be the approved one.
        if fields.iter().any(|(name, _)| self.restricts_key(name)) {
            return Ok(Vec::new());
        }
        let Some(name) = service
            .unwrap_field_names
            .iter()
            .find(|name| self.restricts_key(name))
        else {
            return Ok(Vec::new());
        };

        let mut keys = self
            .of(name)
            .into_iter()
            .map(|key| (name.clone(), key.to_owned()));
        // A block that now uses the service's default key has no current name to send.
        if !keys_in_body(service).is_empty() {
            fields.extend(keys.next());
        }
        Ok(keys.collect())
    }
}

/// Decodes the `protected` field, if there is one, as a JWE protected header (RFC 7516). Its
/// members select the key and algorithm, so they are checked like fields.
fn jwe_header(fields: &[(String, String)]) -> Result<Vec<(String, String)>, Error> {
    let Some((_, encoded)) = fields
        .iter()
        .find(|(name, _)| normalize(name) == "protected")
    else {
        return Ok(Vec::new());
    };

    let json = URL_SAFE_NO_PAD.decode(encoded).unwrap_or_default();
    let mut json = serde_json::Deserializer::from_slice(&json);
    let invalid = |_| Error::Metadata("`protected` is not a JWE header".to_owned());
    let members = json.deserialize_map(Members).map_err(invalid)?;
    json.end().map_err(invalid)?;
    Ok(members)
}

/// Reads every member of an object. If a name is repeated, a service may use either value.
struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(String, String)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((name, value)) = map.next_entry()? {
            members.push((name, unquoted(&value)));
        }
        Ok(members)
    }
}

/// Whether a field of this name selects the KMS key. Unlike [`names_key`], this also matches the
/// name `key`, so use it only for fields that cannot hold a ciphertext.
pub(crate) fn selects_key(name: &str) -> bool {
    names_key(name) || normalize(name) == "key"
}

/// Whether stored metadata can choose among the approved keys, through a field or a JWE header.
pub(crate) fn metadata_selects_key(service: &Service) -> bool {
    service
        .unwrap_field_names
        .iter()
        .any(|name| selects_key(name) || normalize(name) == "protected")
}

pub(crate) fn keys_in_body(service: &Service) -> Vec<Value> {
    service
        .wrap_values()
        .into_iter()
        .filter(|(name, _)| selects_key(name))
        .map(|(_, value)| value)
        .collect()
}

#[cfg(test)]
mod tests;

//! Restricts an unwrap request to the approved key and algorithm, regardless of stored metadata.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keyhost_policy::kms::Service;
use serde_json::{Map, Value};

use super::endpoints::{Endpoints, check_version_text, opposite};
use super::error::{Error, Rule};
use super::fields::{names_algorithm, names_key, names_version, normalize, unquoted};
use super::interface::Interface;

/// Checks that a description's `fixed_unwrap_fields` include every unwrap field that selects the
/// key or algorithm, and that those fields match the wrap request.
pub(super) fn check_description(service: &Service, endpoints: &Endpoints) -> Result<(), Error> {
    let wrap = service.wrap_values();
    let in_wrap = |name: &str| {
        let mut fields = wrap.iter();
        fields.find_map(|(other, value)| (normalize(other) == normalize(name)).then_some(value))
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
    let is_wrap_key = |id: &Value| match keys.is_empty() {
        true => id.as_str().is_some_and(|id| endpoints.mentions(id)),
        false => keys.contains(id),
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
    if let Some((name, id)) = &service.key_id
        && !(selects_key(name) && is_wrap_key(&id.as_str().into()))
    {
        return Err(Rule::KeyId.violated(
            "`key_id_field` must be a field that names a key, and `key_id` the key of the wrap request",
        ));
    }
    let mut fixed = service.fixed_unwrap_fields.iter();
    if !keys.is_empty() && service.key_id.is_none() && !fixed.any(|(name, _)| selects_key(name)) {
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
    let is_attribute = attributes.iter().any(|(attribute, value)| {
        let last = value.as_str().and_then(|value| value.rsplit('/').next());
        (names_key(attribute) || attribute.ends_with("key")) && last == Some(name)
    });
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

/// The values that stored metadata may supply for an unwrap field: the field's value in the wrap
/// request, or in another grant of the same block. This covers what a description cannot declare
/// as fixed, such as part of a JWE header.
#[derive(Clone, Debug)]
pub(super) struct ApprovedValues {
    fields: Vec<(String, String)>,
    /// The normalized names of the fields in which stored metadata may give any well-formed key
    /// version, as it may for `{version}` in the URL.
    versions: Vec<String>,
}

impl ApprovedValues {
    pub(super) fn new(service: &Service, interface: &dyn Interface) -> Self {
        let allows_any_version = |(name, value): &(String, Value)| {
            names_version(name) && !interface.fixes_version(value)
        };
        let versions = service.wrap_values().into_iter().filter(allows_any_version);
        let mut values = Self {
            fields: Vec::new(),
            versions: versions.map(|(name, _)| normalize(&name)).collect(),
        };
        values.add(service);
        values
    }

    pub(super) fn add(&mut self, service: &Service) {
        for field in &service.wrap_fields {
            if !self.fields.contains(field) && !self.versions.contains(&normalize(&field.0)) {
                self.fields.push(field.clone());
            }
        }
    }

    /// The approved values of an unwrap field. If there are none, stored metadata may set any
    /// value.
    pub(super) fn of(&self, name: &str) -> Vec<&str> {
        let values = |is_match: &dyn Fn(&str) -> bool| {
            let fields = self.fields.iter().filter(|(other, _)| is_match(other));
            fields.map(|(_, value)| value.as_str()).collect::<Vec<_>>()
        };
        match values(&|other| normalize(other) == normalize(name)) {
            same if same.is_empty() && names_key(name) => values(&selects_key),
            same => same,
        }
    }

    /// Refuses unapproved values, and adds the field that names the key if the component omitted
    /// it.
    pub(super) fn enforce(
        &self,
        service: &Service,
        fields: &mut Vec<(String, String)>,
    ) -> Result<(), Error> {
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
        let selects = |name: &str| selects_key(name) && !self.of(name).is_empty();
        if !fields.iter().any(|(name, _)| selects(name))
            && let Some(name) = service.unwrap_field_names.iter().find(|name| selects(name))
            && let [only] = self.of(name)[..]
        {
            fields.push((name.clone(), only.to_owned()));
        }
        Ok(())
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
    let header: Map<String, Value> = serde_json::from_slice(&json)
        .map_err(|_| Error::Metadata("`protected` is not a JWE header".to_owned()))?;
    Ok(header
        .into_iter()
        .map(|(name, value)| (name, unquoted(&value)))
        .collect())
}

/// Whether a field of this name selects the KMS key. Unlike [`names_key`], this also matches the
/// name `key`, so use it only for fields that cannot hold a ciphertext.
pub(super) fn selects_key(name: &str) -> bool {
    names_key(name) || normalize(name) == "key"
}

pub(super) fn keys_in_body(service: &Service) -> Vec<Value> {
    let fields = service.wrap_values().into_iter();
    fields
        .filter_map(|(name, value)| selects_key(&name).then_some(value))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kms::interface::First;

    fn pairs(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        pairs.iter().map(owned).collect()
    }

    /// Returns the fields that would be sent, or `None` if the stored fields are refused.
    fn enforce(wrap: &[(&str, &str)], stored: &[(&str, &str)]) -> Option<Vec<(String, String)>> {
        let mut service = Service::default();
        service.wrap_fields = pairs(wrap);
        service.unwrap_field_names = vec!["key_id".to_owned()];
        let mut fields = pairs(stored);
        let approved = ApprovedValues::new(&service, &First);
        approved
            .enforce(&service, &mut fields)
            .ok()
            .map(|()| fields)
    }

    #[test]
    fn a_stored_key_id_or_mode_that_differs_from_the_wrap_request_is_refused() {
        let wrap = [("key_id", "main"), ("mode", "gcm"), ("op", "encrypt")];
        let stored = [
            ("keyId", "main"),
            ("mode", "gcm"),
            ("op", "decrypt"),
            ("iv", "any"),
        ];
        assert_eq!(enforce(&wrap, &stored), Some(pairs(&stored)));
        for field in [
            ("key_id", "other"),
            ("keyId", "other"),
            ("kid", "other"),
            ("mode", "cbc"),
        ] {
            assert_eq!(enforce(&wrap, &[field]), None, "{field:?}");
        }
    }

    #[test]
    fn a_version_alias_allows_any_well_formed_stored_version() {
        for (wrap, stored, is_accepted) in [
            ("0", "7", true),
            ("latest", "7", true),
            ("0", "../7", false),
            ("8", "7", false),
        ] {
            let sent = enforce(&[("key_version", wrap)], &[("key_version", stored)]);
            assert_eq!(sent.is_some(), is_accepted, "{wrap} {stored}");
        }
    }

    #[test]
    fn a_key_id_missing_from_stored_metadata_is_added_to_the_unwrap_request() {
        let sent = enforce(&[("key_id", "main")], &[("iv", "any")]);
        assert_eq!(sent, Some(pairs(&[("iv", "any"), ("key_id", "main")])));
    }

    #[test]
    fn a_jwe_header_with_another_key_or_algorithm_is_refused() {
        for (header, is_accepted) in [
            (r#"{"kid":"main","enc":"A256GCM"}"#, true),
            (r#"{"kid":"other","enc":"A256GCM"}"#, false),
            (r#"{"kid":"main","enc":"A128CBC-HS256"}"#, false),
            (r#"{"kid":["other"]}"#, false),
            ("[]", false),
        ] {
            let stored = [("protected", &*URL_SAFE_NO_PAD.encode(header))];
            let sent = enforce(&[("kid", "main"), ("enc", "A256GCM")], &stored);
            assert_eq!(sent.is_some(), is_accepted, "{header}");
        }
    }

    #[test]
    fn a_missing_key_id_is_added_even_if_another_approved_field_is_present() {
        let sent = enforce(&[("key_id", "main"), ("mode", "gcm")], &[("mode", "gcm")]);
        assert_eq!(sent, Some(pairs(&[("mode", "gcm"), ("key_id", "main")])));
    }
}

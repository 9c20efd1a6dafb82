//! A request for a key, reduced to the parts that decide which key a service returns.

use std::collections::BTreeSet;
use std::fmt;

use keyhost::key_provider::kms::{Service, StoredParts, unquoted};
use keyhost_secrets::sha256::Digest;
use serde_json::Value;

/// The size above which only a digest of a part of an HTTP request is kept, in bytes.
const LONGEST_PART: usize = 1 << 10;

/// The number of parts after which further HTTP requests are ignored.
const MAXIMUM_PARTS: usize = 128;

/// Where a request has a value, other than in its URL.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PartName {
    /// A field of an unwrap request.
    Field(String),
    /// A header, in lower case.
    Header(String),
    /// The body of a network component's request.
    Body,
    /// The only part that is not sent.
    ExpectedKeyId,
}

impl fmt::Display for PartName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Field(name) => write!(formatter, "the field `{name}`"),
            Self::Header(name) => write!(formatter, "the header `{name}`"),
            Self::Body => formatter.write_str("the body"),
            Self::ExpectedKeyId => formatter.write_str("the expected key ID"),
        }
    }
}

/// An unwrap request to a KMS, or the requests that a network component tried to send.
#[derive(Clone, Debug, Default)]
pub(crate) struct ObservedRequest {
    /// The URLs, separated by spaces.
    pub(crate) url: String,
    /// The other values.
    pub(crate) parts: Vec<(PartName, String)>,
    /// The values that a KMS component took from the metadata.
    pub(crate) stored: Vec<String>,
    /// The names of the parts that are integers from the metadata.
    pub(crate) integers: BTreeSet<PartName>,
    /// The fields of the same block's wrap request, by name.
    pub(crate) wrap_fields: Vec<(String, String)>,
    /// The encoding and the field in which a KMS returns the key, in words.
    pub(crate) key_in_response: String,
}

impl PartialEq for ObservedRequest {
    fn eq(&self, other: &Self) -> bool {
        self.url == other.url && self.parts == other.parts && self.integers == other.integers
    }
}

impl ObservedRequest {
    pub(super) fn of_kms(service: &Service, url: String, body: &str, stored: StoredParts) -> Self {
        let body: Value = serde_json::from_str(body).unwrap_or_default();
        let body = service
            .unwrap_object
            .as_ref()
            .map_or(&body, |name| &body[name]);

        let field = |name: &String| PartName::Field(name.clone());
        let mut parts: Vec<_> = body
            .as_object()
            .into_iter()
            .flatten()
            .map(|(name, value)| (field(name), unquoted(value)))
            .chain(service.headers.iter().map(header))
            .collect();
        parts.sort_by_cached_key(|(name, value)| (name.to_string(), value.clone()));
        if let Some((_, id)) = &service.key_id {
            parts.push((PartName::ExpectedKeyId, id.clone()));
        }

        let integers = stored
            .fields
            .iter()
            .filter(|(name, _)| body[name].is_number())
            .map(|(name, _)| field(name))
            .collect();
        let values = stored.fields.into_iter().map(|(_, value)| value);

        Self {
            url,
            key_in_response: key_in_response(service),
            parts,
            stored: values.chain(stored.version).collect(),
            integers,
            wrap_fields: service
                .wrap_values()
                .into_iter()
                .map(|(name, value)| (name, unquoted(&value)))
                .collect(),
        }
    }

    /// Appends a request of a network component.
    pub(super) fn add_http(
        &mut self,
        method: &str,
        url: &str,
        headers: &[(String, String)],
        body: &[u8],
    ) {
        if self.parts.len() > MAXIMUM_PARTS {
            return;
        }

        let bounded = |bytes: &[u8]| match bytes.len() {
            ..=LONGEST_PART => String::from_utf8_lossy(bytes).into_owned(),
            _ => Digest::of(bytes).to_string(),
        };

        let separator = if self.url.is_empty() { "" } else { " " };
        self.url += &format!("{separator}{method} {}", bounded(url.as_bytes()));

        for (name, value) in headers.iter().map(header) {
            self.parts.push((name, bounded(value.as_bytes())));
        }
        self.parts.push((PartName::Body, bounded(body)));
    }

    /// The bodies of a network component's requests.
    pub(crate) fn bodies(&self) -> impl Iterator<Item = &str> {
        self.parts
            .iter()
            .filter(|(name, _)| *name == PartName::Body)
            .map(|(_, body)| body.as_str())
    }

    /// The host, the path segments and the query values of the URLs.
    pub(crate) fn segments(&self) -> BTreeSet<&str> {
        self.each_segment().collect()
    }

    fn each_segment(&self) -> impl Iterator<Item = &str> {
        self.url
            .split([' ', '/', ':', '?', '&', '='])
            .filter(|segment| !segment.is_empty())
    }

    /// Whether another request has a segment of the URL as often, in its URL or in other parts. A
    /// mount and a key may have the same name, and one cannot stand in for the other.
    pub(crate) fn is_segment_kept_by(&self, other: &Self, segment: &str) -> bool {
        let parts = other.parts.iter().map(|(_, value)| value.as_str());
        let kept = other
            .each_segment()
            .chain(parts)
            .filter(|value| *value == segment);
        kept.count() >= self.each_segment().filter(|own| *own == segment).count()
    }

    /// Whether a value is anywhere in the request.
    pub(crate) fn has(&self, value: &str) -> bool {
        let in_url =
            self.segments().contains(value) || value.contains('/') && self.url.contains(value);
        in_url || self.parts.iter().any(|(_, other)| other == value)
    }

    /// A field that only `other` has, unless its value moved there from elsewhere in this request. A
    /// header counts only if it repeats a new value of the wrap request.
    pub(crate) fn field_added_by<'a>(&self, other: &'a Self) -> Option<&'a PartName> {
        let wraps =
            |request: &Self, value| request.wrap_fields.iter().any(|(_, sent)| sent == value);
        let (name, _) = other.parts.iter().find(|(name, value)| {
            (matches!(name, PartName::Field(_)) || wraps(other, value) && !wraps(self, value))
                && !value.is_empty()
                && self.parts.iter().all(|(own, _)| own != name)
                && other.times_sent(value) > self.times_sent(value)
        })?;
        Some(name)
    }

    fn times_sent(&self, value: &str) -> usize {
        let in_url = if value.contains(['/', ':']) {
            self.url.matches(value).count()
        } else {
            self.each_segment()
                .filter(|segment| *segment == value)
                .count()
        };
        let in_parts = self
            .parts
            .iter()
            .filter(|(name, sent)| *name != PartName::ExpectedKeyId && sent == value)
            .count();

        in_url + in_parts
    }

    /// Whether another request has the same path and body, whatever its host and headers.
    pub(crate) fn has_path_and_body_of(&self, other: &Self) -> bool {
        self.path() == other.path()
            && self.integers == other.integers
            && self.without_headers().eq(other.without_headers())
    }

    /// What follows `SCHEME://HOST/`.
    fn path(&self) -> Option<&str> {
        self.url.splitn(4, '/').nth(3)
    }

    fn without_headers(&self) -> impl Iterator<Item = &(PartName, String)> {
        self.parts
            .iter()
            .filter(|(name, _)| !matches!(name, PartName::Header(_)))
    }

    /// Names the first part in which another request differs.
    pub(crate) fn difference(&self, other: &Self) -> String {
        if self.url != other.url {
            return format!("goes to {} instead of {}", other.url, self.url);
        }

        let only_in = |one: &Self, two: &Self| {
            one.parts
                .iter()
                .find(|part| !two.parts.contains(part))
                .map(|(name, _)| name.to_string())
        };
        let name = only_in(self, other)
            .or_else(|| only_in(other, self))
            .or_else(|| {
                self.integers
                    .symmetric_difference(&other.integers)
                    .map(ToString::to_string)
                    .min()
            });

        format!(
            "differs in {}",
            name.as_deref().unwrap_or("the order of its parts")
        )
    }
}

fn key_in_response(service: &Service) -> String {
    let key_field = service
        .response_key_field
        .as_ref()
        .unwrap_or(&service.key_field);
    let path: Vec<_> = service
        .response_enclosure()
        .into_iter()
        .chain([key_field.as_str()])
        .collect();

    format!("{} in `{}`", service.encoding, path.join("."))
}

fn header((name, value): &(String, String)) -> (PartName, String) {
    (PartName::Header(name.to_lowercase()), value.clone())
}

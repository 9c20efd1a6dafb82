//! A KMS component, and the division of a block's attributes between it and the host.

#[cfg(test)]
mod tests;

use keyhost_policy::descriptor::{Attribute, Descriptor};
use keyhost_policy::kms::Service;
use keyhost_sandbox::plugins::component::{Component, Given};
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::message::message;
use keyhost_secrets::sha256::Digest;
use serde_json::{Map, Value};

use super::credentials::scheme::Scheme;
use super::description::fixed::ApprovedValues;
use super::error::{Error, Rule};
use super::grants::is_same;
use super::interface::{self, Interface};
use super::protocol::Protocol;
use super::protocol::response::MAX_KEY;
use super::{attributes, description, http_kms};

/// The digests of bundled components that have been rebuilt since a release, so that a copy of the
/// released file keeps working: `gcp_kms` and `oci_kms` of 0.2.0.
const EARLIER_RELEASES: [&str; 2] = [
    "7e73bf76287fcb1401a5eebc3691aaae08c1440b0f3c3ab9a116664ba4de735b",
    "943d735f653d6694d59f09bc093ba7ff996273dded524335eb81174371220a6f",
];

/// A KMS component whose declarations have been validated.
#[derive(Clone)]
pub struct KmsComponent {
    component: Component,
    /// The declarations, with only the attributes that the component sees.
    pub(super) declared: Descriptor,
    /// The attributes that the component declares but may not see.
    withheld: Vec<Attribute>,
    /// The declared authentication schemes. Never empty.
    pub(super) schemes: Vec<Scheme>,
    is_bundled: bool,
    /// Whether keyhost itself describes the requests. For `http_kms`, the block does.
    is_trusted: bool,
}

impl KmsComponent {
    /// Validates a component's authentication schemes and attributes.
    pub fn new(component: &Component, declared: &Descriptor) -> Result<Self, Error> {
        let digest = component.contents().digest;
        let is_bundled = keyhost_components::named(&declared.id).is_some_and(|bundled| {
            Digest::of(bundled.bytes) == digest || EARLIER_RELEASES.contains(&&*digest.to_string())
        });
        let is_trusted = is_bundled && declared.id != http_kms::ID;
        let interface = interface::of(component);
        let mut schemes = Vec::new();
        for name in interface.scheme_names(component)? {
            let scheme = Scheme::parse(&name, interface.schemes(), is_trusted)?;
            if !schemes.contains(&scheme) {
                schemes.push(scheme);
            }
        }
        if schemes.is_empty() {
            return Err(Rule::Authentication
                .violated("the component declares no authentication scheme; use `none`"));
        }
        check_attributes(declared, interface)?;
        let mut declared = declared.clone();
        let withheld = interface.withhold(&mut declared);
        Ok(Self {
            component: component.clone(),
            declared,
            withheld,
            schemes,
            is_bundled,
            is_trusted,
        })
    }

    /// Whether the component is part of keyhost, and so needs no `kms` grant.
    pub fn is_bundled(&self) -> bool {
        self.is_bundled
    }

    /// Whether the operator must approve a block's requests. The grant also records that they have
    /// confirmed an unknown key field.
    pub(super) fn needs_grant(&self, protocol: &Protocol) -> bool {
        !self.is_bundled || protocol.unknown_key_field().is_some()
    }

    /// Whether the operator wrote the description, and so has to correct it.
    pub(super) fn is_described_by_block(&self) -> bool {
        self.is_bundled && !self.is_trusted
    }

    /// The name of the authentication scheme, or of the first one if the component has several.
    pub fn authentication(&self) -> &'static str {
        self.schemes[0].name()
    }

    /// The names of all authentication schemes that the component may choose from.
    #[doc(hidden)]
    pub fn authentication_schemes(&self) -> Vec<&'static str> {
        self.schemes.iter().map(|scheme| scheme.name()).collect()
    }

    /// Whether the component sees an attribute of its block.
    pub fn sees(&self, attribute: &str) -> bool {
        self.declared.attribute(attribute).is_some()
    }

    /// The descriptor of the whole block: the component's attributes, then the host's.
    pub fn descriptor(&self) -> Descriptor {
        let mut descriptor = self.declared.clone();
        let host = attributes::of(&self.schemes).into_iter();
        descriptor
            .attributes
            .extend(host.filter(|attribute| !self.sees(&attribute.name)));
        descriptor
    }

    /// Validates the service that the component describes for a block. Sends no request.
    pub fn configure(&self, attributes: &Map<String, Value>) -> Result<Protocol, Error> {
        let visible = attributes.iter().filter(|(name, _)| self.sees(name));
        let given = Given {
            attributes: visible
                .map(|(name, value)| (name.clone(), value.clone()))
                .chain(self.withheld.iter().filter_map(substitute))
                .collect(),
            ..Given::default()
        };
        let interface = interface::of(&self.component);
        let service = self
            .component
            .check(&given)
            .map_err(Error::from)
            .and_then(|_| interface.service(&self.component, &given, self.authentication()))
            .map_err(|error| self.mention_withheld(error))?;
        let scheme = self.scheme(&service.authentication)?;
        let (mut endpoints, encoding) = description::check(&service, interface, &given.attributes)?;
        if endpoints.wrap.path().ends_with('/') {
            self.require_values(&given.attributes)?;
        }
        let host = endpoints.wrap.host_str().unwrap_or_default().to_owned();
        match attributes::string(attributes, "endpoint_override") {
            Some(origin) => endpoints.override_origin(origin)?,
            None => scheme.check_host(&host)?,
        }
        // OpenTofu allows key lengths below keyhost's minimum, and a block with such a length must
        // still decrypt. `Protocol::wrap` enforces the minimum for new data.
        let key_length = attributes::integer(attributes, "key_length", 1..=MAX_KEY)?;
        // A trusted component, such as `azure_vault`, restricts the values in stored metadata itself.
        let approved_values = (!self.is_trusted).then(|| ApprovedValues::new(&service, interface));
        Ok(Protocol {
            component: self.component.clone(),
            given,
            service,
            scheme,
            host,
            endpoints,
            encoding,
            key_length: key_length.unwrap_or(attributes::DEFAULT_KEY_LENGTH).into(),
            approved_values,
        })
    }

    /// Tells a URL that ends in `/encrypt/` on purpose from `/encrypt/NAME` with an empty name.
    fn require_values(&self, attributes: &Map<String, Value>) -> Result<(), Error> {
        let is_empty =
            |it: &&Attribute| it.required && attributes.get(&it.name).is_some_and(|it| it == "");
        match self.declared.attributes.iter().find(is_empty) {
            Some(it) => Err(Rule::Urls.violated(format!(
                "`{}` is empty, and the URL ends in an empty segment",
                it.name
            ))),
            None => Ok(()),
        }
    }

    /// The grants without the values of withheld attributes, which 0.2.0 recorded.
    pub(super) fn without_withheld(&self, grants: &[Service]) -> Vec<Service> {
        let mut grants = grants.to_vec();
        for recorded in grants.iter_mut().flat_map(|it| &mut it.block_attributes) {
            for attribute in &self.withheld {
                if recorded.remove(&attribute.name).is_some() {
                    recorded.extend(substitute(attribute));
                    recorded.sort_keys();
                }
            }
        }
        grants
    }

    pub(super) fn is_default(&self, attribute: &str, value: &Value) -> bool {
        let declared = self.declared.attribute(attribute);
        declared.and_then(|attribute| attribute.default.as_ref()) == Some(value)
    }

    /// A component may reject a block because it misses an attribute, which the operator cannot tell.
    fn mention_withheld(&self, error: Error) -> Error {
        match (error, self.withheld.first()) {
            (Error::Component(CallError::Guest { message: text, .. }), Some(attribute)) => {
                let cause = format!("keyhost withholds `{}` from the component", attribute.name);
                Error::Configuration(message!("{text}", cause = cause).to_string())
            }
            (error, _) => error,
        }
    }

    fn scheme(&self, name: &str) -> Result<Scheme, Error> {
        let mut schemes = self.schemes.iter().copied();
        schemes.find(|scheme| scheme.name() == name).ok_or_else(|| {
            Rule::Authentication.violated(format!(
                "the description uses the authentication scheme `{name}`, which the component does not declare"
            ))
        })
    }

    /// Whether changing the attribute `name` changes a request or makes it fail to build. `others`
    /// are values to try besides generated ones, and `stored` is example metadata for the unwrap
    /// request.
    ///
    /// Returns `None` if the result is inconclusive: the component does not see the attribute,
    /// accepts no other value, or may legitimately ignore the attribute.
    #[doc(hidden)]
    pub fn reaches_request(
        &self,
        attributes: &Map<String, Value>,
        name: &str,
        others: &[Value],
        stored: Option<&str>,
    ) -> Option<bool> {
        let value = attributes.get(name).filter(|_| self.sees(name))?;
        // An optional attribute can legitimately have no effect: another attribute might override
        // its default, or its value might just be copied into the metadata as a label.
        let is_label = stored.is_some_and(|stored| stored.contains(&value.to_string()));
        let is_required = self.declared.attribute(name)?.required;
        let must_have_effect = is_required || !is_label && !self.is_default(name, value);
        let original = self.configure(attributes).ok()?;
        let parts = |protocol: &Protocol| Some(protocol.stored_parts(stored?).ok()?.0);
        let stored_values = parts(&original);
        let mut has_effect = None;
        for other in variations(value)
            .iter()
            .chain(others)
            .filter(|other| *other != value)
        {
            let mut attributes = attributes.clone();
            attributes.insert(name.to_owned(), other.clone());
            let Ok(changed) = self.configure(&attributes) else {
                continue;
            };
            if !is_same(&original.service, &changed.service) || parts(&changed) != stored_values {
                return Some(true);
            }
            has_effect = must_have_effect.then_some(false);
        }
        has_effect
    }
}

/// What a component gets in place of a withheld attribute, so that it can still parse its block.
fn substitute(attribute: &Attribute) -> Option<(String, Value)> {
    let empty = attribute.required.then(|| Map::new().into());
    Some((attribute.name.clone(), attribute.default.clone().or(empty)?))
}

/// Removes from a component's descriptor the attributes that the host withholds from it. Only a KMS
/// component has any.
pub fn visible_descriptor(component: &Component, mut declared: Descriptor) -> Descriptor {
    if component.is_kms() {
        interface::of(component).withhold(&mut declared);
    }
    declared
}

fn check_attributes(declared: &Descriptor, interface: &dyn Interface) -> Result<(), Error> {
    let reserved = interface.reserved_attributes();
    if let Some(attribute) = reserved
        .iter()
        .find_map(|reserved| declared.attribute(&reserved.name))
    {
        return Err(Rule::Attributes.violated(format!(
            "the component declares `{}`, which is reserved for the host",
            attribute.name
        )));
    }
    match declared
        .attributes
        .iter()
        .find(|attribute| attribute.kind.is_hidden())
    {
        Some(attribute) => Err(Rule::Attributes.violated(format!(
            "a KMS component takes only plain attributes, but `{}` is {}",
            attribute.name, attribute.kind
        ))),
        None => Ok(()),
    }
}

/// Values that differ only slightly from `value`, so that the component is likely to accept them.
fn variations(value: &Value) -> Vec<Value> {
    match value {
        Value::Bool(flag) => vec![(!flag).into()],
        Value::Number(number) => {
            let number = number.as_u64().unwrap_or_default();
            vec![
                number.saturating_add(1).into(),
                number.saturating_mul(2).into(),
                (number / 2).into(),
            ]
        }
        Value::String(text) => neighbours(text).into_iter().map(Value::from).collect(),
        Value::Array(items) => items
            .split_last()
            .map(|(_, rest)| rest.into())
            .into_iter()
            .collect(),
        Value::Object(map) => vec![map.clone().into_iter().skip(1).collect()],
        Value::Null => Vec::new(),
    }
}

/// Strings that differ from `text` in its last, middle or first letter or digit.
pub fn neighbours(text: &str) -> Vec<String> {
    let positions = text.match_indices(|character: char| character.is_ascii_alphanumeric());
    let positions: Vec<_> = positions.map(|(position, _)| position).collect();
    let middle = positions.get(positions.len() / 2);
    let chosen = [positions.last(), middle, positions.first()].into_iter();
    Vec::from_iter(chosen.flatten().map(|it| change_character(text, *it)))
}

/// Replaces the character at `index` with another of its class, so that a number, a hexadecimal
/// string or a lowercase or uppercase name stays valid.
fn change_character(text: &str, index: usize) -> String {
    let replacement = match text.as_bytes()[index] {
        b'1' => '2',
        b'0'..=b'9' => '1',
        b'a' => 'b',
        b'A' => 'B',
        b'b'..=b'z' => 'a',
        _ => 'A',
    };
    format!("{}{replacement}{}", &text[..index], &text[index + 1..])
}

//! A KMS component, and the division of a block's attributes between it and the host.

use keyhost_policy::descriptor::Descriptor;
use keyhost_sandbox::plugins::component::{Component, Given};
use keyhost_secrets::sha256::Digest;
use serde_json::{Map, Value};

use super::endpoints::Endpoints;
use super::error::{Error, Rule};
use super::fields;
use super::protocol::Protocol;
use super::response::MAX_KEY;
use super::scheme::{self, Scheme};

/// A component of the KMS world whose declarations are valid.
#[derive(Clone)]
pub struct KmsComponent {
    component: Component,
    declared: Descriptor,
    pub(super) scheme: Scheme,
    is_bundled: bool,
}

impl KmsComponent {
    /// Validates a component's authentication scheme and attributes.
    pub fn new(component: &Component, declared: &Descriptor) -> Result<Self, Error> {
        let is_bundled = keyhost_components::named(&declared.id)
            .is_some_and(|bundled| Digest::of(bundled.bytes) == component.contents().digest);
        let scheme = Scheme::parse(&component.authentication_scheme()?, is_bundled)?;
        let mut reserved = Scheme::ALL.into_iter().flat_map(Scheme::attributes);
        if let Some(attribute) = reserved.find_map(|reserved| declared.attribute(&reserved.name)) {
            return Err(Rule::Attributes.violated(format!(
                "the component declares `{}`, which is reserved for the host",
                attribute.name
            )));
        }
        if let Some(attribute) = declared
            .attributes
            .iter()
            .find(|attribute| attribute.kind.is_hidden())
        {
            return Err(Rule::Attributes.violated(format!(
                "a KMS component takes only plain attributes, but `{}` is {}",
                attribute.name, attribute.kind
            )));
        }
        Ok(Self {
            component: component.clone(),
            declared: declared.clone(),
            scheme,
            is_bundled,
        })
    }

    /// Whether the component is part of keyhost, and so needs no `kms` grant.
    pub fn is_bundled(&self) -> bool {
        self.is_bundled
    }

    /// The name of the authentication scheme.
    pub fn authentication(&self) -> &'static str {
        self.scheme.name()
    }

    /// Whether the component sees an attribute of its block.
    pub fn sees(&self, attribute: &str) -> bool {
        self.declared.attribute(attribute).is_some()
    }

    /// The descriptor of the whole block: the component's attributes, then the host's.
    pub fn descriptor(&self) -> Descriptor {
        let mut descriptor = self.declared.clone();
        descriptor.attributes.extend(self.scheme.attributes());
        descriptor
    }

    /// Validates the service that the component describes for a block. Sends no request.
    pub fn configure(&self, attributes: &Map<String, Value>) -> Result<Protocol, Error> {
        let visible = attributes.iter().filter(|(name, _)| self.sees(name));
        let given = Given {
            attributes: visible
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect(),
            ..Given::default()
        };
        self.component.check(&given)?;
        let mut service = self.component.describe_service(&given)?;
        service.authentication = self.scheme.name().to_owned();
        let encoding = fields::check_service(&service)?;
        let mut endpoints = Endpoints::new(&service.wrap_url, &service.unwrap_url)?;
        let host = endpoints.wrap.host_str().unwrap_or_default().to_owned();
        match scheme::string(attributes, "endpoint_override") {
            Some(origin) => endpoints.override_origin(origin)?,
            None => self.scheme.check_host(&host)?,
        }
        // OpenTofu allows shorter keys, and a block that has one must still decrypt.
        let key_length = scheme::integer(attributes, "key_length", 1..=MAX_KEY)?;
        Ok(Protocol {
            component: self.component.clone(),
            given,
            service,
            host,
            endpoints,
            encoding,
            key_length: key_length.unwrap_or(scheme::DEFAULT_KEY_LENGTH).into(),
        })
    }
}

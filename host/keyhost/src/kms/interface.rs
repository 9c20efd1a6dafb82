//! Calls a KMS component through the v1 or v2 interface, and converts the results to common types.

use std::collections::BTreeMap;

use keyhost_policy::kms::Service;
use keyhost_sandbox::plugins::component::{Answered, Component, Given, Usage};
use keyhost_sandbox::plugins::error::CallError;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::error::{Error, Rule};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interface {
    /// `kms-provider`
    V1,
    /// `kms-provider-v2`
    V2,
}

/// The parts of an unwrap request that come from stored metadata.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredParts {
    /// Fields of the body.
    pub fields: Vec<(String, String)>,
    /// The key version.
    pub version: Option<String>,
}

impl Interface {
    pub(super) fn of(component: &Component) -> Self {
        match component.contents().interface.is_kms_v2() {
            true => Self::V2,
            false => Self::V1,
        }
    }
}

pub(super) fn scheme_names(component: &Component) -> Result<Vec<String>, CallError> {
    match Interface::of(component) {
        Interface::V1 => Ok(vec![component.authentication_scheme()?]),
        Interface::V2 => component.authentication_schemes(),
    }
}

/// Describes the service. `scheme` applies only to a v1 component, which has a single scheme.
pub(super) fn service(
    component: &Component,
    given: &Given,
    scheme: &str,
) -> Result<Service, Error> {
    if Interface::of(component) == Interface::V1 {
        let mut service = component.describe_service(given)?;
        scheme.clone_into(&mut service.authentication);
        return Ok(service);
    }
    Service::from_description(&component.describe_service_v2(given)?).map_err(|cause| {
        Rule::Description.violated(format!("invalid description of the service: {cause}"))
    })
}

pub(super) fn metadata(
    component: &Component,
    given: &Given,
    response: &str,
) -> Result<Answered<String>, CallError> {
    match Interface::of(component) {
        Interface::V1 => component.wrap_metadata(given, response),
        Interface::V2 => component.wrap_metadata_v2(given, response),
    }
}

pub(super) fn unwrap(
    component: &Component,
    given: &Given,
    metadata: &str,
) -> Result<(StoredParts, Usage), Error> {
    if Interface::of(component) == Interface::V2 {
        let result = component.unwrap_request_v2(given, metadata)?;
        return Ok((parse_unwrap(&result.answer)?, result.usage));
    }
    let result = component.unwrap_request(given, metadata)?;
    let (fields, version) = (result.answer.fields, result.answer.version);
    Ok((StoredParts { fields, version }, result.usage))
}

pub(super) fn parse_unwrap(json: &str) -> Result<StoredParts, Error> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Document {
        fields: BTreeMap<String, String>,
        version: Option<String>,
    }
    // Read as an object first, since Serde would also accept an array.
    let document: Document = serde_json::from_str::<Map<_, _>>(json)
        .and_then(|object| serde_json::from_value(Value::Object(object)))
        .map_err(|error| Rule::Description.violated(format!("invalid unwrap request: {error}")))?;
    Ok(StoredParts {
        fields: document.fields.into_iter().collect(),
        version: document.version,
    })
}

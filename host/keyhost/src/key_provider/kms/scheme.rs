//! Authentication schemes, and the attributes that the host adds to a KMS block.

use std::ops::RangeInclusive;

use keyhost_native::cloud;
use keyhost_policy::descriptor::{Attribute, AttributeType};
use serde_json::{Map, Value};

use super::error::{Error, Rule};

pub(super) const DEFAULT_KEY_LENGTH: u16 = 32;

const AZURE_DOMAINS: [&str; 6] = [
    ".vault.azure.net",
    ".vault.azure.cn",
    ".vault.usgovcloudapi.net",
    ".managedhsm.azure.net",
    ".managedhsm.azure.cn",
    ".managedhsm.usgovcloudapi.net",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheme {
    None,
    Bearer,
    XAuthToken,
    Google,
    Azure,
}

impl Scheme {
    pub(super) const ALL: [Self; 5] = [
        Self::None,
        Self::Bearer,
        Self::XAuthToken,
        Self::Google,
        Self::Azure,
    ];

    pub(super) fn parse(name: &str, is_bundled: bool) -> Result<Self, Error> {
        match Self::ALL.into_iter().find(|scheme| scheme.name() == name) {
            Some(Self::Google | Self::Azure) if !is_bundled => Err(Rule::Authentication.violated(format!("the authentication scheme `{name}` is reserved for bundled components"))),
            Some(scheme) => Ok(scheme),
            None => Err(Rule::Authentication.violated(format!("unknown authentication scheme `{name}`; expected `none`, `bearer` or `x-auth-token`"))),
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Bearer => "bearer",
            Self::XAuthToken => "x-auth-token",
            Self::Google => "google",
            Self::Azure => "azure",
        }
    }

    /// Ambient cloud credentials go only to their vendor's KMS.
    pub(super) fn check_host(self, host: &str) -> Result<(), Error> {
        let vendor = match self {
            Self::Google if host != "cloudkms.googleapis.com" => "Google Cloud KMS",
            Self::Azure if !AZURE_DOMAINS.iter().any(|domain| host.ends_with(domain)) => {
                "Azure Key Vault"
            }
            _ => return Ok(()),
        };
        Err(Error::Configuration(format!(
            "{host} is not a host of {vendor}\nhelp: to send your cloud credentials there anyway, set `endpoint_override` to its URL"
        )))
    }

    /// The attributes that the host reads. The component never sees them.
    pub(super) fn attributes(self) -> Vec<Attribute> {
        use AttributeType::{ListOfString, MapOfString, Number, Object, Passphrase, String};
        let mut attributes = vec![Attribute {
            default: Some(DEFAULT_KEY_LENGTH.into()),
            ..attribute(
                "key_length",
                Number,
                "The length of new data keys: 16 to 1024 bytes.",
            )
        }];
        attributes.extend(match self {
            Self::None => Vec::new(),
            Self::Bearer | Self::XAuthToken => vec![
                attribute("token", Passphrase, "The access token, of any length."),
                attribute(
                    "token_command",
                    ListOfString,
                    "A command that prints a token. It runs again when the token expires.",
                ),
            ],
            Self::Google => cloud::google::attributes(),
            Self::Azure => cloud::azure::attributes(),
        });
        if matches!(self, Self::Google | Self::Azure) {
            attributes.push(attribute(
                "endpoint_override",
                String,
                "Send KMS requests and cloud credentials to this scheme, host and port.",
            ));
        }
        attributes.extend([
            attribute("headers", MapOfString, "Additional request headers."),
            attribute(
                "secret_headers",
                Object,
                "Additional request headers whose values are credentials.",
            ),
            attribute(
                "tls_ca_file",
                String,
                "A PEM file of CA certificates to trust instead of the system's.",
            ),
            attribute(
                "tls_certificate_file",
                String,
                "A PEM file with the client certificate for mutual TLS.",
            ),
            attribute(
                "tls_key_file",
                String,
                "A PEM file with the private key of the client certificate.",
            ),
            attribute(
                "timeout_seconds",
                Number,
                "The timeout of a request, including retries: 1 to 50.",
            ),
            attribute(
                "max_retries",
                Number,
                "How often to retry a request after a transient failure: 0 to 10.",
            ),
        ]);
        attributes
    }
}

fn attribute(name: &str, kind: AttributeType, description: &str) -> Attribute {
    Attribute {
        name: name.to_owned(),
        kind,
        required: false,
        default: None,
        description: description.to_owned(),
    }
}

/// Reads an integer attribute of the host.
pub(super) fn integer(
    attributes: &Map<String, Value>,
    name: &str,
    range: RangeInclusive<u16>,
) -> Result<Option<u16>, Error> {
    let Some(value) = attributes.get(name) else {
        return Ok(None);
    };
    match value.as_u64().and_then(|value| u16::try_from(value).ok()) {
        Some(value) if range.contains(&value) => Ok(Some(value)),
        _ => Err(Error::Configuration(format!(
            "{name} must be an integer from {} to {}",
            range.start(),
            range.end()
        ))),
    }
}

/// Reads a string attribute of the host. An empty string counts as unset.
pub(super) fn string<'a>(attributes: &'a Map<String, Value>, name: &str) -> Option<&'a str> {
    attributes
        .get(name)?
        .as_str()
        .filter(|value| !value.is_empty())
}

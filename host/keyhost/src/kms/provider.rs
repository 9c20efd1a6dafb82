//! A KMS component as a key provider: checks the operator's grant, and explains failures.

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_native::{Error as ProviderError, KeyProvider, NewKey, Result, Settings};
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;

use super::component::KmsComponent;
use super::credentials::scheme::Scheme;
use super::credentials::{Credentials, Source};
use super::error::{Error, Rule};
use super::grants::BlockGrants;
use super::protocol::Protocol;
use super::protocol::http::HttpTransport;
use super::{attributes, http_kms, review};
use crate::keys::key_provider::registry::ProviderType;
use crate::keys::loaded::Loaded;

const TRAP_HELP: &str = "report this to the component's author; a KMS component traps if it asks for random bytes, files or the network";

struct KmsProvider {
    protocol: Protocol,
    transport: HttpTransport,
    is_described_by_block: bool,
}

/// Validates a KMS component, and binds it to the grants of a block.
pub(crate) fn provider_type(
    config: &Config,
    address: &Address,
    loaded: &Loaded,
) -> crate::Result<ProviderType> {
    let component = KmsComponent::new(&loaded.component, &loaded.descriptor);
    let component = component.map_err(|error| block_error(address, error))?;
    let grants = &config.component(address)?.kms_grants;
    let grants = BlockGrants::new(config, address, &component, grants);
    Ok(ProviderType::new(
        component.descriptor(),
        move |settings, _| configure(&component, &grants, &settings),
    ))
}

/// Builds the provider of a block. Sends no request.
fn configure(
    component: &KmsComponent,
    grants: &BlockGrants,
    settings: &Settings,
) -> Result<Box<dyn KeyProvider>> {
    let protocol = grants.attributes.configure(component, &settings.attributes);
    let mut protocol = protocol.map_err(setup_error)?;
    if component.needs_grant(&protocol) {
        require_grant(component, &protocol, grants)?;
        grants.approve_earlier_values(&mut protocol);
    }
    let is_described_by_block = component.is_described_by_block();
    if is_described_by_block {
        protocol
            .service
            .headers
            .extend(http_kms::tenant_headers(&settings.attributes));
    }
    let settings = &host_settings(component, protocol.scheme, settings)?;
    let credentials = Credentials::new(protocol.scheme, settings, &protocol.host)?;
    let transport = HttpTransport::new(&protocol, credentials, settings).map_err(setup_error)?;
    Ok(Box::new(KmsProvider {
        protocol,
        transport,
        is_described_by_block,
    }))
}

/// Converts an error that occurred before any request.
pub(crate) fn block_error(address: &Address, error: Error) -> crate::Error {
    crate::Error::Native {
        address: address.clone(),
        cause: setup_error(error),
    }
}

fn setup_error(error: Error) -> ProviderError {
    match error {
        Error::Component(CallError::Guest { message, .. }) => ProviderError::Configuration(message),
        Error::Component(error) => {
            ProviderError::Failed(error.explain().or_help(Some(TRAP_HELP)).to_string())
        }
        Error::Violation(rule, _) => {
            let message = error.explain().help(violation_help(rule));
            ProviderError::Configuration(message.to_string())
        }
        error => ProviderError::Configuration(error.to_string()),
    }
}

/// A component builds its URLs and fields from the block, so a wrong attribute can violate their
/// rules too.
fn violation_help(rule: Rule) -> &'static str {
    match rule {
        Rule::Attributes | Rule::Authentication | Rule::DataKey | Rule::KeyField => {
            "report this to the component's author"
        }
        _ => {
            "check the block's settings; if they are correct, report this to the component's author"
        }
    }
}

fn require_grant(
    component: &KmsComponent,
    protocol: &Protocol,
    grants: &BlockGrants,
) -> Result<()> {
    grants.check(protocol).map_err(|cause| {
        if component.is_bundled() {
            return setup_error(review::unconfirmed(protocol, Some(cause)));
        }
        ProviderError::Configuration(
            message!(
                "sending the data key to {} is not approved",
                protocol.destination(),
                cause = cause,
                help = "run `keyhost pin {}`, and review the grant that it writes",
                protocol.component.name()
            )
            .to_string(),
        )
    })
}

/// Returns the settings without the component's attributes. Refuses a credential for a scheme that
/// the component did not choose, because it would be silently ignored.
fn host_settings(
    component: &KmsComponent,
    scheme: Scheme,
    settings: &Settings,
) -> Result<Settings> {
    let mut settings = settings.clone();
    settings.attributes.retain(|name, _| !component.sees(name));
    let used = attributes::for_credentials(scheme);
    let mut all = component
        .schemes
        .iter()
        .flat_map(|scheme| attributes::for_credentials(*scheme));
    match all.find(|attribute| {
        !used.contains(attribute) && attributes::is_set(&settings, &attribute.name)
    }) {
        Some(attribute) => Err(ProviderError::Configuration(format!(
            "`{}` does not apply to this block, which uses `{}` authentication",
            attribute.name,
            scheme.name()
        ))),
        None => Ok(settings),
    }
}

impl KmsProvider {
    fn failure(
        &self,
        operation: &str,
        url: &str,
        error: Error,
        others: &[String],
    ) -> ProviderError {
        let own =
            http_kms::help(&error, operation == "wrap").filter(|_| self.is_described_by_block);
        let help = match error {
            Error::Configuration(message) => return ProviderError::Configuration(message),
            Error::Metadata(text) => {
                return ProviderError::Metadata(Message::new(text).or_help(own).to_string());
            }
            Error::Status(300..=399, _) => {
                "keyhost does not follow redirects; configure the final address"
            }
            Error::Status(401, _) => {
                "the credentials are missing, invalid or expired; log in again or replace them"
            }
            Error::Status(403, _) => {
                "check that the credentials are valid, and may both encrypt and decrypt with this key"
            }
            Error::Status(404, _) => "check the address and the key's name",
            Error::Status(429 | 500.., _) => {
                "the service is overloaded or unavailable; try again later"
            }
            Error::Status(..) if operation == "unwrap" => {
                "check that the key is enabled, and that the block matches the one that encrypted this data"
            }
            Error::Status(..) => "check that the key exists, is enabled and supports encryption",
            Error::Transport(_) => {
                "check the address, the credentials, and the proxy and TLS settings"
            }
            Error::Response(_) => "check that the address is the API endpoint of this KMS",
            Error::Violation(Rule::FixedFields | Rule::KeyId, _) => {
                "if other settings encrypted this data, add a block with them as a fallback and run `keyhost pin`; otherwise the file was modified"
            }
            Error::Violation(Rule::Echo, _) => {
                "check for a wrap field or a proxy that makes the service repeat its request"
            }
            Error::Violation(..) if operation == "wrap" => "report this to the component's author",
            Error::Component(_) if operation == "wrap" => TRAP_HELP,
            Error::Component(_) | Error::Violation(..) => {
                "restore the file if it was modified; otherwise report this to the component's author"
            }
        };
        let help = own.unwrap_or(help);
        let identity = self.transport.identity();
        let message = message!("cannot {operation} the data key with {url}", cause = error);
        let message = message
            .causes(others)
            .cause(&format!("identity: {identity}"));
        // Never return `AccessDenied`, which would let the user encrypt without a successful
        // unwrap. The component wrote the metadata, so only an unwrap proves that the key can be
        // recovered from it.
        ProviderError::Failed(message.or_help(Some(help)).to_string())
    }
}

impl KeyProvider for KmsProvider {
    fn new_key(&self) -> Result<NewKey> {
        let wrapped = self.protocol.wrap(&self.transport);
        let wrapped = wrapped
            .map_err(|error| self.failure("wrap", self.protocol.destination(), error, &[]))?;
        Ok(NewKey {
            key: wrapped.key,
            metadata: wrapped.metadata,
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let default_url = self.protocol.endpoints.unwrap.as_str();
        let request = self.protocol.unwrap_requests(metadata);
        let (url, bodies) =
            request.map_err(|error| self.failure("unwrap", default_url, error, &[]))?;
        let key = self.protocol.send_unwrap(&self.transport, &url, &bodies);
        key.map_err(|(error, others)| self.failure("unwrap", &url, error, &others))
    }

    fn explain(&self) -> String {
        self.protocol.explain()
    }

    /// The request's destination, followed by its wrap fields and headers. Those are included
    /// because the KMS key's name may be in the body, and its tenant in a header.
    fn service(&self) -> String {
        let service = &self.protocol.service;
        let mut fields = [&service.wrap_fields[..], &service.headers].concat();
        let integers = service.wrap_integers.iter();
        fields.extend(integers.map(|(name, value)| (name.clone(), value.to_string())));
        fields.sort();
        let fields = fields
            .iter()
            .map(|(name, value)| format!(" {name}={value}"));
        self.protocol.destination().to_owned() + &fields.collect::<String>()
    }

    fn warnings(&self) -> Vec<String> {
        self.transport.credentials.warnings()
    }

    fn may_prompt(&self) -> bool {
        matches!(
            self.transport.credentials,
            Credentials::Renewable(Source::Command(..), _)
        )
    }

    fn has_public_keys(&self) -> bool {
        !self.protocol.service.symmetric
    }
}

//! A KMS component as a key provider: checks the operator's grant, and explains failures.
//!
//! The component only *describes* the requests that wrap and unwrap a data key. The host sends
//! them, with credentials that the component never sees. [`configure`] builds a block's provider:
//!
//! 1. The component turns the block's attributes into a [`Protocol`], the validated description.
//! 2. A *grant* must approve those requests. That is a copy of the description, which the operator
//!    writes with `keyhost pin`. A *bundled* component is part of keyhost, so it needs a grant only
//!    to put the data key into a field that keyhost does not know, and that a service might log.
//! 3. The attributes that the component does not see configure the credentials and the transport.
//!
//! A block keeps its *earlier* grants, so that data under an earlier master key stays readable.

use std::fmt;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::message::{Explain, Message, advice, command, message};
use keyhost_secrets::secret::Secret;

use super::component::KmsComponent;
use super::credentials::scheme::Scheme;
use super::credentials::{Credentials, Source};
use super::description::fixed::{keys_in_body, metadata_selects_key};
use super::error::{Error, Rule};
use super::grants::BlockGrants;
use super::protocol::Protocol;
use super::protocol::http::HttpTransport;
use super::{attributes, block, http_kms, review};
use crate::class::Class;
use crate::loaded::Loaded;
use crate::native::cloud::CloudLogins;
use crate::native::{
    Error as ProviderError, KeyProvider, NewKey, Result, Settings, TRY_LATER, if_forbidden,
    if_unavailable, needing_login,
};
use crate::registry::ProviderType;

const TRAP_HELP: &str = "report this to the component's author; a KMS component traps if it asks for random bytes, files or the network";

struct KmsProvider {
    protocol: Protocol,
    transport: HttpTransport,
    /// Whether the component is `http_kms`, whose description the operator writes in the block.
    is_described_by_block: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    Wrap,
    Unwrap,
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Wrap => "wrap",
            Self::Unwrap => "unwrap",
        })
    }
}

/// Validates a KMS component, and binds it to the grants of a block.
pub(crate) fn provider_type(
    config: &Config,
    address: &Address,
    loaded: &Loaded,
    logins: CloudLogins,
) -> crate::error::Result<ProviderType> {
    let component = KmsComponent::new(&loaded.component, &loaded.descriptor)
        .map_err(|error| block_error(address, error))?;
    let grants = &config.component(address)?.kms_grants;
    let grants = BlockGrants::new(config, address, &component, grants);

    // These attributes only authenticate, so the host does not count them as selecting a key. One
    // that the component sees is its own, even if it has a credential's name.
    let credentials = attributes::credential_names(&component.schemes)
        .filter(|name| !component.sees(name))
        .collect();

    let mut provider = ProviderType::new(component.descriptor(), move |settings, _| {
        configure(&component, &grants, &settings, logins)
    });
    provider.class = Class::Kms;
    provider.credentials = credentials;
    Ok(provider)
}

/// Whether a block also decrypts with a master key that only one of its earlier grants names.
pub fn accepts_earlier_keys(
    config: &Config,
    address: &Address,
    loaded: &Loaded,
) -> crate::error::Result<bool> {
    let grants = &config.component(address)?.kms_grants;
    // A block that uses grants needs one for its current requests, so an earlier one is a second.
    if grants.len() < 2 {
        return Ok(false);
    }

    let component = KmsComponent::new(&loaded.component, &loaded.descriptor)
        .map_err(|error| block_error(address, error))?;
    let protocol = block::configure(config, address, &component)?;
    let current = keys_in_body(&protocol.service);
    Ok(metadata_selects_key(&protocol.service)
        && BlockGrants::new(config, address, &component, grants)
            .earlier(&protocol)
            .any(|grant| keys_in_body(grant) != current))
}

/// The key version that a block's wrap URL names. An invalid block is reported when it is used.
pub fn wrap_version(config: &Config, address: &Address, loaded: &Loaded) -> Option<u64> {
    let component = KmsComponent::new(&loaded.component, &loaded.descriptor).ok()?;
    let protocol = block::configure(config, address, &component).ok()?;
    protocol.endpoints.wrap_version()
}

/// Builds the provider of a block. Sends no request.
fn configure(
    component: &KmsComponent,
    grants: &BlockGrants,
    settings: &Settings,
    logins: CloudLogins,
) -> Result<Box<dyn KeyProvider>> {
    let mut protocol = grants
        .attributes
        .configure(component, &settings.attributes)
        .map_err(setup_error)?;
    if component.needs_grant(&protocol) {
        require_grant(component, &protocol, grants)?;
        grants.approve_earlier_values(&mut protocol);
    }

    // A header that selects a tenant also selects the key. Other components describe such headers,
    // but `http_kms` has them in the host's `headers` attribute.
    let is_described_by_block = component.is_described_by_block();
    if is_described_by_block {
        protocol
            .service
            .headers
            .extend(http_kms::tenant_headers(&settings.attributes));
    }

    let settings = &host_settings(component, protocol.scheme, settings)?;
    let credentials = Credentials::new(protocol.scheme, settings, &protocol.host, logins)?;
    let transport = HttpTransport::new(&protocol, credentials, settings).map_err(setup_error)?;
    Ok(Box::new(KmsProvider {
        protocol,
        transport,
        is_described_by_block,
    }))
}

/// Converts an error that occurred before any request.
pub(crate) fn block_error(address: &Address, error: Error) -> crate::error::Error {
    crate::error::Error::Native {
        address: address.clone(),
        cause: setup_error(error),
    }
}

fn setup_error(error: Error) -> ProviderError {
    match error {
        Error::Component(CallError::Guest { message, .. }) => {
            ProviderError::Configuration(message.into())
        }
        Error::Component(error) => ProviderError::Failed(error.explain().or_help(Some(TRAP_HELP))),
        Error::Violation(rule, _) => {
            let message = error.explain().help(violation_help(rule));
            ProviderError::Configuration(message)
        }
        error => ProviderError::Configuration(error.explain()),
    }
}

/// The first four rules concern what a component declares, and how it handles the data key. It
/// builds its URLs and other fields from the block, so a wrong attribute can violate the rest too.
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
    let Err(cause) = grants.check(protocol) else {
        return Ok(());
    };
    // A bundled component gets here only with an unknown field for the data key, which a plain
    // `keyhost pin` would refuse. So the error names `--allow-key-field`.
    if component.is_bundled() {
        return Err(setup_error(review::key_field::unconfirmed(
            protocol,
            Some(cause),
        )));
    }

    let message = message!(
        "sending the data key to {} is not approved",
        protocol.destination(),
        cause = cause,
        help = "run `{}`, and review the grant that it writes",
        command!("pin {}", protocol.component.name())
    );
    Err(ProviderError::Configuration(message))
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
    let unused = component
        .schemes
        .iter()
        .flat_map(|scheme| attributes::for_credentials(*scheme))
        .find(|attribute| {
            !used.contains(attribute) && attributes::is_set(&settings, &attribute.name)
        });
    if let Some(attribute) = unused {
        return Err(ProviderError::Configuration(message!(
            "`{}` does not apply to this block, which uses `{}` authentication",
            attribute.name,
            scheme.name()
        )));
    }
    Ok(settings)
}

impl KmsProvider {
    /// Explains a failed request, with advice. An unwrap may also try the earlier master keys, and
    /// `earlier_failures` has a line for each.
    fn failure(
        &self,
        operation: Operation,
        url: &str,
        error: Error,
        earlier_failures: &[Message],
    ) -> ProviderError {
        let is_wrap = operation == Operation::Wrap;
        let http_kms_help = if self.is_described_by_block {
            http_kms::help(&error, is_wrap)
        } else {
            None
        };

        let help = match error {
            Error::Configuration(message) => return ProviderError::Configuration(message),
            Error::Metadata(text) => {
                return ProviderError::Metadata(text.or_help(http_kms_help));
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
            Error::Status(429 | 500.., _) => TRY_LATER,
            Error::Status(..) if !is_wrap => {
                "check that the key is enabled, and that the block matches the one that encrypted this data"
            }
            Error::Status(..) => "check that the key exists, is enabled and supports encryption",
            Error::Transport(_) => {
                "check the address, the credentials, and the proxy and TLS settings; if the service is down, a recovery key reads states with `--recovery-identity FILE`; see docs/states/recovery.md#the-key-service-is-down"
            }
            Error::Response(_) => "check that the address is the API endpoint of this KMS",
            // The wrap response contains the data key or a credential.
            Error::Violation(Rule::Echo, _) => {
                "check for a wrap field or a proxy that makes the service repeat its request"
            }
            Error::Violation(..) if is_wrap => "report this to the component's author",
            Error::Component(_) if is_wrap => TRAP_HELP,
            Error::Component(_) | Error::Violation(..) => {
                "restore the file if it was modified; otherwise report this to the component's author"
            }
        };

        let help = match (http_kms_help, &error) {
            (Some(help), _) => help.into(),
            // The metadata asks for an unapproved key or algorithm, or the response names one.
            (None, Error::Violation(Rule::FixedFields | Rule::KeyId, _)) => advice!(
                "if other settings encrypted this data, add a block with them as a fallback and run `{}`; otherwise the file was modified",
                command!("pin")
            ),
            (None, _) => help.into(),
        };
        let identity = self.transport.identity();
        let mut message = message!("cannot {operation} the data key with {url}", cause = error)
            .causes(earlier_failures)
            .cause(&format!("identity: {identity}"))
            .or_help(Some(help));
        if matches!(error, Error::Status(401 | 403, _)) {
            message = needing_login(message);
        }
        if let Error::Status(status, _) = error {
            message = if_forbidden(if_unavailable(message, status), status);
        }

        // Never return `AccessDenied`, which would let the user encrypt without a successful
        // unwrap. The component wrote the metadata, so only an unwrap proves that the key can be
        // recovered from it.
        ProviderError::Failed(message)
    }
}

impl KeyProvider for KmsProvider {
    fn new_key(&self) -> Result<NewKey> {
        let wrapped = self.protocol.wrap(&self.transport).map_err(|error| {
            self.failure(Operation::Wrap, self.protocol.destination(), error, &[])
        })?;
        Ok(NewKey {
            key: wrapped.key,
            metadata: wrapped.metadata,
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let default_url = self.protocol.endpoints.unwrap.as_str();
        let (url, bodies) = self
            .protocol
            .prepare_unwrap(metadata)
            .map_err(|error| self.failure(Operation::Unwrap, default_url, error, &[]))?;

        self.protocol
            .send_unwrap(&self.transport, &url, &bodies)
            .map_err(|(error, others)| self.failure(Operation::Unwrap, &url, error, &others))
    }

    fn explain(&self) -> String {
        self.protocol.explain()
    }

    /// The request's destination, followed by its wrap fields and headers. Those are included
    /// because the KMS key's name may be in the body, and its tenant in a header. A description may
    /// set only a few public headers, so none is a credential.
    fn service(&self) -> String {
        let service = &self.protocol.service;
        let mut fields = [&service.wrap_fields[..], &service.headers].concat();
        for (name, value) in &service.wrap_integers {
            fields.push((name.clone(), value.to_string()));
        }
        fields.sort();

        let mut text = self.protocol.destination().to_owned();
        for (name, value) in fields {
            text += &format!(" {name}={value}");
        }
        text
    }

    fn warnings(&self) -> Vec<String> {
        self.transport.credentials.warnings()
    }

    fn has_credentials(&self) -> bool {
        self.transport.has_credentials()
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

//! A KMS component as a key provider: checks the operator's grant, and explains failures.

use keyhost_config::reference::Address;
use keyhost_native::{Error as ProviderError, KeyProvider, NewKey, Result, Settings};
use keyhost_policy::kms::Service;
use keyhost_sandbox::plugins::error::CallError;
use keyhost_secrets::secret::Secret;

use super::component::KmsComponent;
use super::credentials::Credentials;
use super::error::Error;
use super::http::HttpTransport;
use super::protocol::Protocol;

struct KmsProvider {
    protocol: Protocol,
    transport: HttpTransport,
}

/// Builds the provider of a block. Sends no request.
pub(crate) fn configure(
    component: &KmsComponent,
    grants: &[Service],
    settings: &Settings,
) -> Result<Box<dyn KeyProvider>> {
    let protocol = component
        .configure(&settings.attributes)
        .map_err(setup_error)?;
    if !component.is_bundled() {
        require_grant(&protocol, grants)?;
    }
    let credentials = Credentials::new(component.scheme, settings, &protocol.host)?;
    let transport =
        HttpTransport::new(component.scheme, credentials, settings).map_err(setup_error)?;
    Ok(Box::new(KmsProvider {
        protocol,
        transport,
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
        Error::Component(error) => ProviderError::Failed(error.to_string()),
        error => ProviderError::Configuration(error.to_string()),
    }
}

fn require_grant(protocol: &Protocol, grants: &[Service]) -> Result<()> {
    let differences = grants
        .iter()
        .map(|grant| grant.differences(protocol.service()));
    let cause = match differences.min_by_key(Vec::len) {
        Some(names) if names.is_empty() => return Ok(()),
        Some(names) => format!("the closest `kms` grant differs in {}", names.join(", ")),
        None => "the component has no `kms` grant".to_owned(),
    };
    Err(ProviderError::Configuration(format!(
        "sending the data key to {} is not approved\n  {cause}\nhelp: run `keyhost pin {}`, and review the grant that it writes",
        protocol.destination(),
        protocol.component.name(),
    )))
}

impl KmsProvider {
    fn failure(&self, operation: &str, url: &str, error: Error) -> ProviderError {
        let help = match error {
            Error::Configuration(message) => return ProviderError::Configuration(message),
            Error::Metadata(message) => return ProviderError::Metadata(message),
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
            Error::Component(_) | Error::Violation(..) => {
                "restore the file if it was modified; otherwise report this to the component's author"
            }
        };
        let cause = error.to_string();
        let (cause, help) = cause.split_once("\nhelp: ").unwrap_or((&cause, help));
        let identity = self.transport.identity();
        let message = format!(
            "cannot {operation} the data key with {url}\n  {cause}\n  identity: {identity}\nhelp: {help}"
        );
        // Never `AccessDenied`, which permits encrypt-only use: the component wrote the
        // metadata, so only an unwrap shows that it holds the key.
        ProviderError::Failed(message)
    }
}

impl KeyProvider for KmsProvider {
    fn new_key(&self) -> Result<NewKey> {
        let wrapped = self.protocol.wrap(&self.transport);
        let wrapped =
            wrapped.map_err(|error| self.failure("wrap", self.protocol.destination(), error))?;
        Ok(NewKey {
            key: wrapped.key,
            metadata: wrapped.metadata,
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let key = self.protocol.unwrap(&self.transport, metadata);
        key.map_err(|error| self.failure("unwrap", self.protocol.endpoints.unwrap.as_str(), error))
    }

    fn explain(&self) -> String {
        self.protocol.explain()
    }

    /// The key's name may be in the request's body.
    fn service(&self) -> String {
        let mut fields = self.protocol.service.wrap_fields.clone();
        fields.sort();
        let fields = fields
            .iter()
            .map(|(name, value)| format!(" {name}={value}"));
        self.protocol.destination().to_owned() + &fields.collect::<String>()
    }

    fn warnings(&self) -> Vec<String> {
        self.transport.credentials.warnings()
    }

    fn has_public_keys(&self) -> bool {
        !self.protocol.service.symmetric
    }
}

//! TLS options: private CAs and client certificates.

mod verifier;

use std::sync::Arc;

use keyhost_secrets::secret::Secret;
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use zeroize::Zeroizing;

use crate::error::{Error, Result};
use verifier::{Roots, Verifier};

/// TLS options. The default trusts the system's CAs, or `SSL_CERT_FILE` and `SSL_CERT_DIR`.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Tls {
    /// PEM certificates to trust instead of the system's. They may include the server's own
    /// self-signed certificate.
    pub ca_certificates: Option<Secret>,
    /// A PEM certificate chain and its PEM private key, for mutual TLS.
    pub client_identity: Option<(Secret, Secret)>,
    /// The name to expect in the server's certificate, instead of the URL's host.
    pub server_name: Option<String>,
    /// Accepts any server certificate.
    pub insecure_skip_verify: bool,
}

impl Tls {
    pub(crate) fn client_config(&self) -> Result<ClientConfig> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let roots = self
            .ca_certificates
            .as_ref()
            .map(|pem| certificates(pem, "CA certificate"));
        let server_name = self
            .server_name
            .clone()
            .map(ServerName::try_from)
            .transpose();
        let verifier = Verifier {
            roots: roots.transpose()?.map(Roots::new),
            server_name: server_name.map_err(|_| {
                Error::configuration("invalid TLS server name: expected a host name without a port")
            })?,
            skip: self.insecure_skip_verify,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| Error::configuration(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some((chain, key)) = &self.client_identity else {
            return Ok(builder.with_no_client_auth());
        };
        let key = PrivateKeyDer::from_pem_slice(&normalize(key)).map_err(|_| {
            Error::configuration("invalid client key: expected an unencrypted PEM private key")
        })?;
        builder
            .with_client_auth_cert(certificates(chain, "client certificate")?, key)
            .map_err(|error| {
                Error::configuration(format!("invalid client certificate or key: {error}"))
            })
    }
}

fn certificates(pem: &Secret, role: &str) -> Result<Vec<CertificateDer<'static>>> {
    let parsed: Option<Vec<_>> = CertificateDer::pem_slice_iter(&normalize(pem))
        .map(|item| item.ok())
        .collect();
    parsed.filter(|all| !all.is_empty()).ok_or_else(|| {
        Error::configuration(format!(
            "invalid {role}: expected PEM with a complete \"BEGIN CERTIFICATE\" section"
        ))
    })
}

/// Removes the byte order marks and indentation that editors and heredocs add.
fn normalize(pem: &Secret) -> Zeroizing<Vec<u8>> {
    let lines = pem.expose().split(|byte| *byte == b'\n');
    let lines = lines.map(|line| {
        line.strip_prefix("\u{feff}".as_bytes())
            .unwrap_or(line)
            .trim_ascii()
    });
    Zeroizing::new(lines.collect::<Vec<_>>().join(&b'\n'))
}

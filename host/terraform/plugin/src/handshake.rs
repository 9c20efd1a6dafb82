//! The handshake of go-plugin, Terraform's plugin library. The plugin reads environment variables
//! that the client sets, and prints one line that says how to connect.

use std::env;
use std::io::{self, Write};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

/// The name and value of the magic cookie that Terraform and OpenTofu set.
const COOKIE: (&str, &str) = (
    "TF_PLUGIN_MAGIC_COOKIE",
    "d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2",
);

/// The environment variable in which go-plugin passes the client's PEM certificate.
const CLIENT_CERTIFICATE: &str = "PLUGIN_CLIENT_CERT";

/// Whether Terraform started this program as a plugin. If not, a user ran it directly, and should
/// be told that it is a plugin.
pub fn is_plugin_start() -> bool {
    env::var_os(COOKIE.0).is_some_and(|value| value == COOKIE.1)
}

/// The only client certificate to accept, or `None` if it is missing or invalid.
pub(crate) fn client_certificate() -> Option<CertificateDer<'static>> {
    let pem = env::var(CLIENT_CERTIFICATE).ok()?;
    CertificateDer::from_pem_slice(pem.as_bytes()).ok()
}

/// Prints the handshake line with the socket path and the server's certificate. It announces
/// go-plugin protocol 1 and Terraform protocol 6.
///
/// # Errors
///
/// When standard output is closed.
pub(crate) fn announce(socket: &Path, certificate: &CertificateDer<'_>) -> io::Result<()> {
    let certificate = STANDARD_NO_PAD.encode(certificate);
    let mut stdout = io::stdout().lock();
    writeln!(stdout, "1|6|unix|{}|grpc|{certificate}", socket.display())?;
    stdout.flush()
}

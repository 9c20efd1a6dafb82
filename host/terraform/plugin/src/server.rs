//! Runs the plugin server from the handshake until shutdown.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::transport::Server;

use crate::handshake::{announce, client_certificate, is_plugin_start};
use crate::incoming::accept;
use crate::leases::Leases;
use crate::lifetime::Lifetime;
use crate::options::Options;
use crate::resources::EphemeralResources;
use crate::service::{Controller, Provider, Router};
use crate::{socket, tls};

/// The time allowed at shutdown for in-flight responses. It must be under 2 s, because the client
/// kills the process that long after the response to its shutdown request.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The plugin server failed to start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// Terraform did not start this program as a plugin. See [`is_plugin_start`].
    #[error("not started by terraform")]
    NotStartedByTerraform,
    /// Terraform passed no valid client certificate. Serving without one would let any of the
    /// user's processes connect.
    #[error("terraform supplied no client certificate")]
    NoClientCertificate,
    /// The server's key or certificate could not be generated.
    #[error("failed to generate the server certificate")]
    Identity,
    /// The runtime, signal handlers or socket could not be set up, or the handshake line could not
    /// be written.
    #[error("failed to start the server")]
    Io(#[from] io::Error),
}

/// Serves ephemeral resources to the Terraform process that started this one. Returns when the run
/// is over and all leases are closed. Standard output is reserved for the handshake.
///
/// The caller should exit immediately, because a call that timed out may still be running.
///
/// # Errors
///
/// If the server cannot start. Later failures are reported to Terraform and to the log.
pub fn serve(resources: Arc<dyn EphemeralResources>, options: Options) -> Result<(), ServeError> {
    if !is_plugin_start() {
        return Err(ServeError::NotStartedByTerraform);
    }
    let client = client_certificate().ok_or(ServeError::NoClientCertificate)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = runtime.block_on(run(resources, Arc::new(options), client));
    // Do not simply drop the runtime, because that would wait for calls that hang.
    runtime.shutdown_background();
    result
}

async fn run(
    resources: Arc<dyn EphemeralResources>,
    options: Arc<Options>,
    client: CertificateDer<'static>,
) -> Result<(), ServeError> {
    let lifetime = Lifetime::watch()?;
    let (certificate, tls) = tls::configure(client).map_err(|_| ServeError::Identity)?;
    let (directory, path, listener) = socket::bind()?;
    announce(&path, &certificate)?;

    let leases = Arc::new(Leases::new(Arc::clone(&resources), Arc::clone(&options)));
    let controller = Controller {
        leases: Arc::clone(&leases),
        shutdown: Arc::clone(&lifetime.shutdown),
    };
    let connected = Arc::clone(&lifetime.connected);
    let incoming = accept(listener, tls, Arc::clone(&options), connected);
    let provider = Provider::new(resources, options, Arc::clone(&leases));
    let (stop, stopped) = oneshot::channel::<()>();
    let server = tokio::spawn(Server::builder().serve_with_incoming_shutdown(
        Router::new(provider, controller),
        incoming,
        async { drop(stopped.await) },
    ));

    lifetime.wait_for_shutdown(Arc::clone(&leases)).await;
    leases.close_all().await;
    drop(stop);
    // Ignore the result, because a failure can no longer be reported to the client.
    let _ = timeout(DRAIN_TIMEOUT, server).await;
    drop(directory);
    Ok(())
}

//! The events that shut the plugin down.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, getppid};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::leases::Leases;

/// How often to check that Terraform is still running.
const PARENT_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The plugin exits if no client connects within this time. go-plugin's client waits equally long
/// for the handshake.
const FIRST_CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Watches for shutdown events from the moment that the plugin starts.
pub(crate) struct Lifetime {
    parent: Option<Pid>,
    interrupt: Signal,
    terminate: Signal,
    hang_up: Signal,
    /// Notified when the client requests a shutdown.
    pub(crate) shutdown: Arc<Notify>,
    /// Notified when the client connects.
    pub(crate) connected: Arc<Notify>,
}

impl Lifetime {
    /// # Errors
    ///
    /// If a signal handler cannot be installed.
    pub(crate) fn watch() -> io::Result<Self> {
        Ok(Self {
            parent: getppid(),
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: signal(SignalKind::hangup())?,
            shutdown: Arc::default(),
            connected: Arc::default(),
        })
    }

    /// Waits until the plugin should exit. `SIGINT` closes all leases but does not end the wait,
    /// because Terraform also receives it and then requests the shutdown.
    ///
    /// A lost connection does not end the wait, because the client drops idle connections and
    /// reconnects. Neither does the end of standard input, which is shared with Terraform.
    pub(crate) async fn wait_for_shutdown(mut self, leases: Arc<Leases>) {
        let never_connected = async {
            let connected = timeout(FIRST_CONNECTION_TIMEOUT, self.connected.notified());
            if connected.await.is_ok() {
                std::future::pending::<()>().await;
            }
        };
        tokio::pin!(never_connected);
        loop {
            tokio::select! {
                () = self.shutdown.notified() => return,
                () = orphaned(self.parent) => return,
                () = &mut never_connected => return,
                _ = self.terminate.recv() => return,
                _ = self.hang_up.recv() => return,
                _ = self.interrupt.recv() => {
                    let leases = Arc::clone(&leases);
                    tokio::spawn(async move { leases.close_all().await });
                }
            }
        }
    }
}

/// Waits until this process is reparented, which means that its parent has exited.
async fn orphaned(parent: Option<Pid>) {
    while getppid() == parent {
        sleep(PARENT_POLL_INTERVAL).await;
    }
}

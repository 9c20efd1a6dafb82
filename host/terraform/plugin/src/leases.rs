//! Every lease of a run: opened, renewed, and closed exactly once.
//!
//! The client holds a token of each: the lease's identity, and the private bytes that
//! closing needs. It closes with the token that opening gave, whatever renewals gave
//! since; the identity leads to the newest bytes. In another process, which does not know
//! the lease, those of the token have to do.

mod lease;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::{Duration, SystemTime};

use serde_json::{Map, Value};
use tokio::sync::{Mutex, RwLock};
use tokio::time::timeout;

use crate::calls::blocking;
use crate::diagnostic::{Diagnostic, Severity, of_failure};
use crate::options::Options;
use crate::resources::EphemeralResources;
use lease::{Lease, LeaseId, Open};

/// The client has no floor of its own: a time that has passed makes it call
/// thousands of times a second.
const SHORTEST_DELAY: Duration = Duration::from_secs(1);

/// The end of the year 9999, in seconds since 1970: the last time that the protocol has. For a
/// later one the client's clock overflows into the past.
const LAST_TIME: Duration = Duration::from_secs(253_402_300_799);

/// A value, and what the client has to know of its lease.
pub(crate) struct Opened {
    pub(crate) values: Map<String, Value>,
    pub(crate) token: Vec<u8>,
    pub(crate) renew_at: Option<SystemTime>,
}

/// What the client has to know after a renewal, be it a failed one.
pub(crate) struct Renewed {
    pub(crate) token: Vec<u8>,
    pub(crate) renew_at: Option<SystemTime>,
    pub(crate) diagnostics: Vec<Diagnostic>,
}

/// The leases of this process. Its methods have to be run to their ends, also when
/// the client no longer waits: a lease that nobody knows of would stay open.
pub(crate) struct Leases {
    resources: Arc<dyn EphemeralResources>,
    options: Arc<Options>,
    /// In the order of their opening. Closed ones stay: a second close must find them.
    all: std::sync::Mutex<Vec<Arc<Lease>>>,
    /// Whether no lease may stay open any more.
    ended: AtomicBool,
    /// Shared by the opens that are running.
    opening: RwLock<()>,
    /// Held by a release.
    releasing: Mutex<()>,
}

impl Leases {
    pub(crate) fn new(resources: Arc<dyn EphemeralResources>, options: Arc<Options>) -> Self {
        Self {
            resources,
            options,
            all: std::sync::Mutex::default(),
            ended: AtomicBool::new(false),
            opening: RwLock::default(),
            releasing: Mutex::default(),
        }
    }

    /// Opens a resource. `type_name` is without the provider's prefix.
    ///
    /// # Errors
    ///
    /// When there is no value, and no lease is left open.
    pub(crate) async fn open(
        &self,
        type_name: &str,
        config: Map<String, Value>,
    ) -> Result<Opened, Vec<Diagnostic>> {
        let _opening = self.opening.read().await;
        if self.ended.load(Ordering::SeqCst) {
            return Err(vec![stopped()]);
        }
        // Before the open: after it, a failure would leave a lease.
        let mut id = LeaseId::default();
        getrandom::fill(&mut id).map_err(|_| {
            let detail = "the system's random number generator failed";
            vec![Diagnostic::error("Cannot open the resource", detail)]
        })?;
        let (resources, name) = (Arc::clone(&self.resources), type_name.to_owned());
        let opened = blocking(move || resources.open(&name, &config))
            .await
            .map_err(|diagnostics| of_failure(diagnostics, "The resource was not opened"))?;
        let given = opened.lease;
        let token = token(&id, &given.private);
        let open = Open {
            private: given.private,
            ends_at: given.ends_at,
            ..Open::default()
        };
        let lease = self.get_or_add(id, type_name, open);
        if self.ended.load(Ordering::SeqCst) {
            self.log_all(type_name, &self.end(&lease).await);
            return Err(vec![stopped()]);
        }
        Ok(Opened {
            values: opened.values,
            token,
            renew_at: next_renewal(given.renew_at),
        })
    }

    /// Renews the lease of a token. After a failure, and once the lease is closed,
    /// there is no next renewal.
    pub(crate) async fn renew(&self, type_name: &str, old_token: &[u8]) -> Renewed {
        let mut answer = Renewed {
            token: old_token.to_vec(),
            renew_at: None,
            diagnostics: Vec::new(),
        };
        let Some(lease) = self.find(type_name, old_token) else {
            answer.diagnostics.push(foreign_token());
            return answer;
        };
        let _turn = lease.turn.lock().await;
        let Some(private) = lease.update(|open| open.private.clone()) else {
            return answer;
        };
        let (resources, name) = (Arc::clone(&self.resources), type_name.to_owned());
        let renewed = blocking(move || resources.renew(&name, &private)).await;
        let renewed = renewed.map_err(|diagnostics| {
            answer.diagnostics = of_failure(diagnostics, "The lease was not renewed");
            self.log_all(type_name, &answer.diagnostics);
        });
        // An error would make OpenTofu fail a run that has done all it had to do.
        for diagnostic in &mut answer.diagnostics {
            diagnostic.severity = Severity::Warning;
        }
        let is_open = lease.update(|open| {
            if let Ok(renewed) = renewed {
                open.private = renewed.private;
                open.ends_at = renewed.ends_at;
                answer.renew_at = next_renewal(renewed.renew_at);
            }
            // Terraform discards the diagnostics of a renewal, so the close repeats them.
            open.warnings.extend_from_slice(&answer.diagnostics);
            answer.token = token(&lease.id, &open.private);
        });
        if is_open.is_none() {
            let late = "A renewal finished after its lease was closed";
            self.log_all(type_name, &[Diagnostic::warning(late, "")]);
        }
        answer
    }

    /// Closes the lease of a token; does nothing if it is closed.
    pub(crate) async fn close(&self, type_name: &str, token: &[u8]) -> Vec<Diagnostic> {
        match self.find(type_name, token) {
            Some(lease) => self.end(&lease).await,
            None => vec![foreign_token()],
        }
    }

    /// Closes every lease, the newest first, and lets no new one live.
    pub(crate) async fn release(&self) {
        let _releasing = self.releasing.lock().await;
        let is_first = !self.ended.swap(true, Ordering::SeqCst);
        // The leases of these are the newest: they close themselves. Waited for once:
        // a process that has answered its shutdown has 2 s left.
        let limit = self.options.close_time_limit;
        if is_first && timeout(limit, self.opening.write()).await.is_err() {
            (self.options.log)("Shutting down while a resource is still being opened");
        }
        let all = self.lock().clone();
        for lease in all.iter().rev() {
            self.log_all(&lease.type_name, &self.end(lease).await);
        }
    }

    /// Closes a lease, or waits until it is closed. Only who closes it hears of it.
    async fn end(&self, lease: &Lease) -> Vec<Diagnostic> {
        let mut diagnostics = Vec::new();
        let said = &mut diagnostics;
        let close = || async move { *said = self.close_now(lease).await };
        lease.closed.get_or_init(close).await;
        diagnostics
    }

    async fn close_now(&self, lease: &Lease) -> Vec<Diagnostic> {
        let limit = self.options.close_time_limit;
        // A renewal that hangs must not keep the lease open for ever.
        let _turn = timeout(limit, lease.turn.lock()).await;
        let Some(open) = lease.take() else {
            return Vec::new();
        };
        let (resources, name) = (Arc::clone(&self.resources), lease.type_name.clone());
        let close = blocking(move || resources.close(&name, &open.private));
        let mut diagnostics = open.warnings;
        if open.ends_at.is_some_and(|end| end < SystemTime::now()) {
            diagnostics.push(Diagnostic::warning(
                "The lease expired while its values were in use",
                "Give the resource a longer lifetime.",
            ));
        }
        match timeout(limit, close).await {
            Ok(Ok(())) => {}
            Ok(Err(failure)) => {
                diagnostics.extend(of_failure(failure, "The lease was not closed"));
            }
            Err(_) => diagnostics.push(Diagnostic::error(
                "The lease was not closed",
                format!("Closing timed out after {limit:?}. The lease may still be active."),
            )),
        }
        diagnostics
    }

    /// The lease of a token, which may come from another process. `None` for bytes that no
    /// provider of ours gave.
    fn find(&self, type_name: &str, token: &[u8]) -> Option<Arc<Lease>> {
        let (id, private) = token.split_first_chunk()?;
        let open = Open {
            private: private.to_vec(),
            ..Open::default()
        };
        Some(self.get_or_add(*id, type_name, open))
    }

    fn get_or_add(&self, id: LeaseId, type_name: &str, open: Open) -> Arc<Lease> {
        let mut all = self.lock();
        if let Some(lease) = all.iter().find(|lease| lease.id == id) {
            return Arc::clone(lease);
        }
        let lease = Arc::new(Lease::new(id, type_name, open));
        all.push(Arc::clone(&lease));
        lease
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<Arc<Lease>>> {
        self.all.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn log_all(&self, type_name: &str, diagnostics: &[Diagnostic]) {
        for diagnostic in diagnostics {
            (self.options.log)(&format!("{type_name}: {diagnostic}"));
        }
    }
}

fn token(id: &LeaseId, private: &[u8]) -> Vec<u8> {
    [id, private].concat()
}

/// When the client shall renew: never at once, and never where it cannot tell the time.
fn next_renewal(renew_at: Option<SystemTime>) -> Option<SystemTime> {
    let at = renew_at.filter(|at| *at <= SystemTime::UNIX_EPOCH + LAST_TIME)?;
    Some(at.max(SystemTime::now() + SHORTEST_DELAY))
}

fn stopped() -> Diagnostic {
    Diagnostic::error(
        "The provider is stopping",
        "No more resources can be opened.",
    )
}

fn foreign_token() -> Diagnostic {
    Diagnostic::error(
        "Unknown lease",
        "This provider did not issue the resource's private data.",
    )
}

#[cfg(test)]
mod tests;

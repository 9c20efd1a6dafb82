//! One lease, from open to closed.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use crate::diagnostic::Diagnostic;

/// A lease's ID. It is random, so that it is unique across processes.
pub(super) type LeaseId = [u8; 16];

pub(super) struct Lease {
    pub(super) id: LeaseId,
    /// The resource type, without the provider's prefix.
    pub(super) type_name: String,
    /// Held while the lease is being renewed or closed.
    pub(super) operation: tokio::sync::Mutex<()>,
    /// Set when closing has finished. It makes concurrent callers share one close.
    pub(super) closed: tokio::sync::OnceCell<()>,
    /// `None` once the close has begun.
    state: Mutex<Option<LeaseState>>,
}

/// The state needed to close a lease.
#[derive(Default)]
pub(super) struct LeaseState {
    pub(super) private: Vec<u8>,
    pub(super) ends_at: Option<SystemTime>,
    /// Renewal warnings, which reach the user only through the close response.
    pub(super) warnings: Vec<Diagnostic>,
    /// Whether a renewal came only after the lease had ended.
    pub(super) has_expired: bool,
}

impl LeaseState {
    pub(super) fn is_past_end(&self) -> bool {
        self.ends_at.is_some_and(|end| end < SystemTime::now())
    }
}

impl Lease {
    pub(super) fn new(id: LeaseId, type_name: &str, state: LeaseState) -> Self {
        Self {
            id,
            type_name: type_name.to_owned(),
            operation: tokio::sync::Mutex::default(),
            closed: tokio::sync::OnceCell::new(),
            state: Mutex::new(Some(state)),
        }
    }

    /// Runs `work` on the state. Returns `None` once the close has begun.
    pub(super) fn update<T>(&self, work: impl FnOnce(&mut LeaseState) -> T) -> Option<T> {
        self.lock().as_mut().map(work)
    }

    /// Takes the state to begin the close. Returns `None` if the close has already begun.
    pub(super) fn take(&self) -> Option<LeaseState> {
        self.lock().take()
    }

    fn lock(&self) -> MutexGuard<'_, Option<LeaseState>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! The part of the interface that only ephemeral resources have.

use keyhost_sandbox::observer::Outage;
use serde_json::{Map, Value};

use super::Failure;

/// A configured ephemeral resource, with its own store and clock.
pub trait Ephemeral {
    /// Creates the values and starts a lease.
    fn open(&self) -> Result<Opened, Failure>;

    /// Extends a lease.
    fn renew(&self, private: &str) -> Result<Lease, Failure>;

    /// Ends a lease.
    fn close(&self, private: &str) -> Result<(), Failure>;

    /// The records in the resource's store.
    fn records(&self) -> Vec<(String, Vec<u8>)>;

    /// The time that the resource sees, as a Unix timestamp in seconds.
    fn now(&self) -> u64;

    /// Sets the time that the resource sees.
    fn set_now(&self, seconds: u64);

    /// When the lease that the last successful call returned expires, if that is known.
    #[doc(hidden)]
    fn ends_at(&self) -> Option<u64> {
        None
    }

    /// How many HTTP requests the resource has started.
    #[doc(hidden)]
    fn requests(&self) -> u64 {
        0
    }

    /// Starts or ends a simulated failure of the resource's service.
    #[doc(hidden)]
    fn set_outage(&self, _outage: Option<Outage>) {}
}

/// The lease of an open resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The component's private state.
    pub private: String,
    /// When to renew, as a Unix timestamp in seconds.
    pub renew_at: Option<u64>,
}

/// The result of opening a resource.
#[derive(Clone, Debug)]
pub struct Opened {
    /// The values that are not secret.
    pub values: Map<String, Value>,
    /// The secret strings, by name.
    pub secrets: Vec<(String, Vec<u8>)>,
    /// The lease.
    pub lease: Lease,
}

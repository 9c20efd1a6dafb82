//! The settings that a component runs with.

use std::sync::Arc;

use keyhost_policy::grants::Grants;
use keyhost_policy::limits::Limits;
use keyhost_policy::log::LogSink;
use keyhost_storage::Bucket;

use crate::engine::Engine;
use crate::observer::Observer;

/// The limits, grants and host services of one component.
#[derive(Clone)]
pub(crate) struct Sandbox {
    pub(crate) engine: Engine,
    pub(crate) component: String,
    pub(crate) limits: Arc<Limits>,
    pub(crate) grants: Grants,
    /// The component's bucket, if it has the `storage` grant.
    pub(crate) bucket: Option<Bucket>,
    pub(crate) log: Arc<dyn LogSink>,
    /// Whether the guest's messages are sanitized and secrets in them redacted.
    pub(crate) redacts: bool,
    /// If set, makes the guest's random bytes deterministic.
    pub(crate) seed: Option<u64>,
    /// Whether the component can make HTTP requests. If so, WASI's clocks are real and its
    /// randomness ignores `seed`.
    pub(crate) is_online: bool,
    /// Whether HTTP requests go to the observer and then fail, instead of being sent.
    pub(crate) withholds_requests: bool,
    pub(crate) observer: Option<Arc<dyn Observer>>,
}

impl Sandbox {
    /// A copy for calls that must be repeatable: it has a fixed random seed and no storage.
    pub(crate) fn deterministic(&self) -> Self {
        Self {
            bucket: None,
            seed: Some(0),
            ..self.clone()
        }
    }
}

//! The rules that a component runs under.

use std::sync::Arc;

use keyhost_policy::grants::Grants;
use keyhost_policy::limits::Limits;
use keyhost_policy::log::LogSink;
use keyhost_storage::Bucket;

use crate::engine::Engine;
use crate::observer::Observer;

/// The rules that one component runs under.
#[derive(Clone)]
pub(crate) struct Sandbox {
    pub(crate) engine: Engine,
    pub(crate) component: String,
    pub(crate) limits: Arc<Limits>,
    pub(crate) grants: Grants,
    /// The component's storage, where it is granted.
    pub(crate) bucket: Option<Bucket>,
    pub(crate) log: Arc<dyn LogSink>,
    /// Whether secrets are hidden in the guest's texts.
    pub(crate) redacts: bool,
    /// Of random bytes that are always the same, to judge a component.
    pub(crate) seed: Option<u64>,
    /// Whether the component makes HTTP requests, so that WASI's clocks and randomness are real.
    pub(crate) is_online: bool,
    pub(crate) observer: Option<Arc<dyn Observer>>,
}

impl Sandbox {
    /// The same rules with nothing that changes between two calls: random bytes
    /// repeat, and there is no storage.
    pub(crate) fn repeating(&self) -> Self {
        Self {
            bucket: None,
            seed: Some(0),
            ..self.clone()
        }
    }
}

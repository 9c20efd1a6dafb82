//! Limits how many `tofu` processes run at once, and allows only one per state.

use std::collections::BTreeSet;
use std::sync::{Condvar, Mutex, PoisonError};

use crate::keys::key_provider::cache::lock;

/// The job that holds a slot. Two jobs with equal purposes never run at the same time.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    /// Configuring the backend of the inventory entry with this index.
    Entry(usize),
    /// Working on the state in this location.
    State(String),
}

pub(super) struct Slots {
    usage: Mutex<Usage>,
    changed: Condvar,
}

struct Usage {
    limit: usize,
    taken: BTreeSet<Purpose>,
}

/// Frees its slot when dropped.
pub(super) struct Slot<'a>(&'a Slots, Purpose);

impl Slots {
    pub(super) fn new(limit: usize) -> Self {
        let taken = BTreeSet::new();
        Self {
            usage: Mutex::new(Usage { limit, taken }),
            changed: Condvar::new(),
        }
    }

    pub(super) fn set_limit(&self, limit: usize) {
        lock(&self.usage).limit = limit;
        self.changed.notify_all();
    }

    /// Waits until a slot is free and no other job has the same purpose.
    pub(super) fn take(&self, purpose: Purpose) -> Slot<'_> {
        let usage = self.changed.wait_while(lock(&self.usage), |usage| {
            usage.taken.len() >= usage.limit || usage.taken.contains(&purpose)
        });
        let mut usage = usage.unwrap_or_else(PoisonError::into_inner);
        usage.taken.insert(purpose.clone());
        Slot(self, purpose)
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        lock(&self.0.usage).taken.remove(&self.1);
        self.0.changed.notify_all();
    }
}

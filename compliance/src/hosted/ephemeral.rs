//! An ephemeral resource under test, with its own storage and clock.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use keyhost_policy::descriptor::Descriptor;
use keyhost_providers::clock::WallClock;
use keyhost_providers::lone_component::{LoneComponent, Settings};
use keyhost_sandbox::observer::{Instrument, Outage};
use keyhost_sandbox::plugins::component::Component;
use keyhost_sandbox::plugins::ephemeral_resource::Lease;
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;
use keyhost_storage::{Bucket, KEY_LENGTH, MemoryStorage, SealedStorage};
use serde_json::{Map, Value};

use super::calls::{call, failed};
use crate::deadline::Deadline;
use crate::service::{START, Service, Variation};
use crate::subject::{Failure, FailureKind};

/// The result of opening a resource.
#[derive(Clone, Debug)]
pub(crate) struct Opened {
    /// The values that are not secret.
    pub(crate) values: Map<String, Value>,
    /// The secret strings, by name.
    pub(crate) secrets: Vec<(String, Vec<u8>)>,
    pub(crate) lease: Lease,
}

pub(crate) struct HostedEphemeral<'a> {
    component: Component,
    descriptor: &'a Descriptor,
    settings: Settings,
    bucket: Bucket,
    clock: WallClock,
    service: Arc<Service>,
    /// It does not apply to `close`, so that no lease stays open on the mock.
    deadline: Deadline,
    /// The number of the component's requests before this resource's first.
    earlier_requests: u64,
    /// The private states with which a lease may still be open.
    open: RefCell<BTreeSet<String>>,
}

impl<'a> HostedEphemeral<'a> {
    pub(super) fn new(
        component: &Component,
        descriptor: &'a Descriptor,
        settings: Settings,
        service: Arc<Service>,
        deadline: Deadline,
    ) -> Result<Self, Failure> {
        let bucket = temporary_bucket()?;

        // A service may state its times by its own clock.
        let is_online = component.contents().interface.imports_network() && !service.is_simulated();
        let start = if is_online {
            WallClock::system().seconds()
        } else {
            START
        };

        Ok(Self {
            component: component.clone().with_bucket(bucket.clone()),
            descriptor,
            settings,
            bucket,
            clock: WallClock::standing(start),
            earlier_requests: service.requests(),
            service,
            deadline,
            open: RefCell::default(),
        })
    }

    /// Remembers that a lease is open.
    fn lease(&self, lease: Lease) -> Lease {
        self.open.borrow_mut().insert(lease.private.clone());
        lease
    }

    pub(crate) fn open(&self) -> Result<Opened, Failure> {
        self.deadline.admit_call()?;
        let standalone = LoneComponent::new(&self.component, self.descriptor);
        let (outputs, opened) = call(|| standalone.open(&self.settings, self.now()))?;

        Ok(Opened {
            secrets: outputs
                .secrets
                .iter()
                .map(|(name, secret)| (name.clone(), secret.expose().to_vec()))
                .collect(),
            values: outputs.values,
            lease: self.lease(opened),
        })
    }

    pub(crate) fn renew(&self, private: &str) -> Result<Lease, Failure> {
        self.deadline.admit_call()?;
        call(|| self.component.renew(private, self.now())).map(|lease| self.lease(lease))
    }

    pub(crate) fn close(&self, private: &str) -> Result<(), Failure> {
        call(|| self.component.close(private))?;
        if !self.service.is_down() {
            self.open.borrow_mut().remove(private);
        }
        Ok(())
    }

    pub(crate) fn records(&self) -> Vec<(String, Vec<u8>)> {
        records(&self.bucket)
    }

    /// The time that the resource sees, as a Unix timestamp in seconds.
    pub(crate) fn now(&self) -> u64 {
        self.clock.seconds()
    }

    pub(crate) fn set_now(&self, seconds: u64) {
        self.clock.set(seconds);
        self.service.set_now(seconds);
    }

    /// How many HTTP requests the resource has started.
    pub(crate) fn requests(&self) -> u64 {
        self.service.requests() - self.earlier_requests
    }

    /// Starts or ends a simulated failure of the resource's service.
    pub(crate) fn set_outage(&self, outage: Option<Outage>) {
        let variation = outage.map(|outage| Variation::FailsAfter(0, outage));
        self.service.vary(variation.unwrap_or_default());
    }
}

/// The mock may be a real server, so no check leaves a lease open there.
impl Drop for HostedEphemeral<'_> {
    fn drop(&mut self) {
        self.set_outage(None);
        if self.requests() > 0 && !self.service.is_simulated() {
            for private in self.open.take() {
                // `ephemeral/closes` reports a failure.
                let _ = self.close(&private);
            }
        }
    }
}

/// An empty store that lasts as long as its handles.
pub(crate) fn temporary_bucket() -> Result<Bucket, Failure> {
    let key = random::bytes(KEY_LENGTH).map_err(failed(FailureKind::Failure))?;
    let storage = SealedStorage::new(Arc::new(MemoryStorage::default()), Secret::new(key));
    Ok(storage.bucket("ephemeral"))
}

pub(crate) fn records(bucket: &Bucket) -> Vec<(String, Vec<u8>)> {
    bucket
        .keys()
        .unwrap_or_default()
        .into_iter()
        .filter_map(|key| {
            let value = bucket.get(&key).ok().flatten()?;
            Some((key, value.expose().to_vec()))
        })
        .collect()
}

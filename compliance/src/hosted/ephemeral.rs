//! An ephemeral resource under test, with its own storage and clock.

use std::sync::Arc;

use crate::subject::{Ephemeral, Failure, FailureKind, Lease, Opened};
use keyhost::clock::WallClock;
use keyhost::lone_component::{LoneComponent, Settings};
use keyhost_policy::descriptor::Descriptor;
use keyhost_sandbox::plugins::component::Component;
use keyhost_sandbox::plugins::ephemeral_resource::Lease as HostLease;
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;
use keyhost_storage::{Bucket, KEY_LENGTH, MemoryStorage, SealedStorage};

use super::calls::{call, failed};

/// The initial time of the manual clock, in seconds since the Unix epoch. Any time that is not near
/// zero will do.
pub(crate) const START: u64 = 1_800_000_000;

pub(super) struct HostedEphemeral<'a> {
    component: Component,
    descriptor: &'a Descriptor,
    settings: Settings,
    bucket: Bucket,
    clock: WallClock,
}

impl<'a> HostedEphemeral<'a> {
    pub(super) fn new(
        component: &Component,
        descriptor: &'a Descriptor,
        settings: Settings,
    ) -> Result<Self, Failure> {
        let bucket = temporary_bucket()?;
        Ok(Self {
            component: component.clone().with_bucket(bucket.clone()),
            descriptor,
            settings,
            bucket,
            clock: WallClock::standing(START),
        })
    }
}

/// An empty store that lasts as long as its handles.
pub(crate) fn temporary_bucket() -> Result<Bucket, Failure> {
    let key = random::bytes(KEY_LENGTH).map_err(failed(FailureKind::Failure))?;
    let storage = SealedStorage::new(Arc::new(MemoryStorage::default()), Secret::new(key));
    Ok(storage.bucket("ephemeral"))
}

pub(crate) fn records(bucket: &Bucket) -> Vec<(String, Vec<u8>)> {
    let keys = bucket.keys().unwrap_or_default().into_iter();
    let record = |key: String| {
        let value = bucket.get(&key).ok().flatten()?;
        Some((key, value.expose().to_vec()))
    };
    keys.filter_map(record).collect()
}

fn lease(lease: HostLease) -> Lease {
    Lease {
        private: lease.private,
        renew_at: lease.renew_at,
    }
}

impl Ephemeral for HostedEphemeral<'_> {
    fn open(&self) -> Result<Opened, Failure> {
        let standalone = LoneComponent::new(&self.component, self.descriptor);
        let (outputs, opened) = call(|| standalone.open(&self.settings, self.now()))?;
        let secrets = outputs.secrets.iter();
        Ok(Opened {
            secrets: secrets
                .map(|(name, secret)| (name.clone(), secret.expose().to_vec()))
                .collect(),
            values: outputs.values,
            lease: lease(opened),
        })
    }

    fn renew(&self, private: &str) -> Result<Lease, Failure> {
        call(|| self.component.renew(private, self.now())).map(lease)
    }

    fn close(&self, private: &str) -> Result<(), Failure> {
        call(|| self.component.close(private))
    }

    fn records(&self) -> Vec<(String, Vec<u8>)> {
        records(&self.bucket)
    }

    fn now(&self) -> u64 {
        self.clock.seconds()
    }

    fn set_now(&self, seconds: u64) {
        self.clock.set(seconds);
    }
}

//! An ephemeral resource under test, with its own storage and clock.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::subject::{Ephemeral, Failure, FailureKind, Lease, Opened};
use keyhost::clock::WallClock;
use keyhost::lone_component::{LoneComponent, Settings};
use keyhost_policy::descriptor::Descriptor;
use keyhost_sandbox::observer::{Observer, Outage};
use keyhost_sandbox::plugins::component::Component;
use keyhost_sandbox::plugins::ephemeral_resource::Lease as HostLease;
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;
use keyhost_storage::{Bucket, KEY_LENGTH, MemoryStorage, SealedStorage};

use super::calls::{Recorder, call, failed};

/// The initial time of the manual clock, in seconds since the Unix epoch. Any time that is not near
/// zero will do.
pub(crate) const START: u64 = 1_800_000_000;

pub(super) struct HostedEphemeral<'a> {
    component: Component,
    descriptor: &'a Descriptor,
    settings: Settings,
    bucket: Bucket,
    clock: WallClock,
    watch: Arc<Watch>,
}

/// Observes one resource, and stands between it and its service.
struct Watch {
    recorder: Arc<Recorder>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    requests: u64,
    outage: Option<Outage>,
    ends_at: Option<u64>,
    /// The private states of the leases that may still be open.
    open: Vec<String>,
}

impl Watch {
    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Observer for Watch {
    fn secret(&self, secret: &[u8]) {
        self.recorder.secret(secret);
    }

    fn response(&self, status: u16) {
        self.recorder.response(status);
    }

    fn outage(&self) -> Option<Outage> {
        let mut seen = self.seen();
        seen.requests += 1;
        seen.outage
    }
}

impl<'a> HostedEphemeral<'a> {
    pub(super) fn new(
        component: &Component,
        descriptor: &'a Descriptor,
        settings: Settings,
        recorder: Arc<Recorder>,
    ) -> Result<Self, Failure> {
        let (bucket, seen) = (temporary_bucket()?, Mutex::default());
        let watch = Arc::new(Watch { recorder, seen });
        // A service may state its times by its own clock.
        let start = match component.contents().interface.imports_network() {
            true => WallClock::system().seconds(),
            false => START,
        };
        let component = component.clone().with_bucket(bucket.clone());
        Ok(Self {
            component: component.with_observer(watch.clone()),
            descriptor,
            settings,
            bucket,
            clock: WallClock::standing(start),
            watch,
        })
    }

    fn lease(&self, lease: HostLease) -> Lease {
        self.watch.seen().ends_at = lease.ends_at;
        Lease {
            private: lease.private,
            renew_at: lease.renew_at,
        }
    }
}

/// The mock may be a real server, so no check leaves a lease open there.
impl Drop for HostedEphemeral<'_> {
    fn drop(&mut self) {
        self.set_outage(None);
        if self.requests() > 0 {
            let open = std::mem::take(&mut self.watch.seen().open);
            for private in open {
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
    let keys = bucket.keys().unwrap_or_default().into_iter();
    let record = |key: String| {
        let value = bucket.get(&key).ok().flatten()?;
        Some((key, value.expose().to_vec()))
    };
    keys.filter_map(record).collect()
}

impl Ephemeral for HostedEphemeral<'_> {
    fn open(&self) -> Result<Opened, Failure> {
        let standalone = LoneComponent::new(&self.component, self.descriptor);
        let (outputs, opened) = call(|| standalone.open(&self.settings, self.now()))?;
        self.watch.seen().open.push(opened.private.clone());
        let secrets = outputs.secrets.iter();
        Ok(Opened {
            secrets: secrets
                .map(|(name, secret)| (name.clone(), secret.expose().to_vec()))
                .collect(),
            values: outputs.values,
            lease: self.lease(opened),
        })
    }

    fn renew(&self, private: &str) -> Result<Lease, Failure> {
        call(|| self.component.renew(private, self.now())).map(|it| self.lease(it))
    }

    fn close(&self, private: &str) -> Result<(), Failure> {
        call(|| self.component.close(private))?;
        let mut seen = self.watch.seen();
        if seen.outage.is_none() {
            seen.open.retain(|it| it != private);
        }
        Ok(())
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

    fn ends_at(&self) -> Option<u64> {
        self.watch.seen().ends_at
    }

    fn requests(&self) -> u64 {
        self.watch.seen().requests
    }

    fn set_outage(&self, outage: Option<Outage>) {
        self.watch.seen().outage = outage;
    }
}

//! Runs key derivations. They are cached, so the round-trip check repeats none of them.

use keyhost_secrets::crypto::pbkdf2::{self, Job};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::threads;

use super::cache::Cache;
use super::weakness::KeyError;

/// Recent derivations and their keys.
#[derive(Default)]
pub struct DerivedKeys(Cache<Job, Secret>);

impl DerivedKeys {
    /// Runs the jobs in parallel, and returns their keys in order.
    pub(super) fn derive(&self, jobs: &[Job]) -> Result<Vec<Secret>, KeyError> {
        let derive = |job: &Job| {
            let run = || Ok(pbkdf2::derive(std::slice::from_ref(job)).remove(0));
            self.0.get_or_try_insert(job, run)
        };
        threads::map_on_cores(jobs, derive).into_iter().collect()
    }
}

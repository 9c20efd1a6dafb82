//! The team key's checks that depend on the agent, the recovery identity or rule 1.

use std::path::Path;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_git::default_branch::Ask;
use keyhost_providers::StoredMetadata;
use keyhost_team::branch::{ModuleWrite, Outdated};

use super::KeyProviders;
use crate::error::{Result, failure};

#[doc(hidden)]
impl KeyProviders<'_> {
    /// Refuses a plan from an earlier generation of the team key, unless a recovery identity is set.
    pub fn check_plan(&self, address: &Address, stored: &StoredMetadata) -> Result<()> {
        if self.has_recovery_identity() {
            return Ok(());
        }
        Ok(self.teams().check_plan(address, stored)?)
    }

    /// Fails unless this configuration could unlock the team key behind `address` in a command of
    /// its own. Call it before a state may move to that key.
    pub fn require_own_access(&self, address: &Address) -> Result<()> {
        // An enclosing agent may hold variables that this process lacks.
        if self.teams().team_behind(address).is_none() || self.supplier().is_agent() {
            return Ok(());
        }
        Ok(self.teams().require_own_access(address)?)
    }

    /// Call this when a provider has recovered the key of data that may then move to the team key.
    /// `tofu` does that with a state that a fallback has decrypted.
    pub(crate) fn check_fallback_member(&self, address: &Address) -> Result<()> {
        // A recovery identity needs no passphrase.
        if self.has_recovery_identity() {
            return Ok(());
        }
        self.check_supplied_member(address)
    }

    /// As [`Self::check_fallback_member`], for a key that did not come from a recovery identity.
    pub(super) fn check_supplied_member(&self, address: &Address) -> Result<()> {
        // An agent checks the keys that it recovers.
        if self.supplier().is_agent() {
            return Ok(());
        }
        Ok(self.teams().check_fallback_member(address)?)
    }

    /// Fails if the configuration leaves the states of `module` unencrypted, but that of the default
    /// branch does not. `tofu` requests no key then, so `outdated_checkout` is not asked.
    pub fn check_plaintext_against_default_branch(
        &self,
        module: &Path,
        ask: impl FnOnce() -> Ask,
    ) -> Result<()> {
        let decision = self.usual_decision(&TargetName::State);
        let is_plaintext = self.config().has_target(&TargetName::State)
            && decision.is_ok_and(|decision| decision.writer().is_plaintext());
        let write = ModuleWrite {
            module,
            addresses: &[],
            may_be_teardown: false,
        };
        let outdated = is_plaintext.then(|| self.teams().outdated_checkout(write, ask()));
        let refusal = outdated.flatten().map(Outdated::into_message);
        refusal.map_or(Ok(()), |it| Err(failure(it)))
    }
}

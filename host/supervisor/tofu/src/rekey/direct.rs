//! Re-encrypts a local state without `tofu`. The plaintext stays the same, byte for byte.
//!
//! The file gets the same metadata entries as if `tofu` had written it.

use std::io::Write;
use std::slice;

use keyhost_config::method::Method;
use keyhost_config::target::{NamedMethod, TargetName};
use keyhost_keys::error::{RekeyError, Result};
use keyhost_keys::method;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_providers::output::Output;
use keyhost_states::envelope::Envelope;
use keyhost_states::external_key_provider::metadata::wrapped;
use keyhost_states::external_key_provider::names;
use keyhost_states::external_key_provider::names::COMMON_KEY;
use keyhost_states::file::Access;

use super::locked_state::LockedState;
use super::{Admitted, Before, Goal, Intent};
use crate::agent::protocol::DecryptionKeys;
use crate::agent::selection_log::log_selection;
use crate::request::decrypt::decrypt_file;
use crate::rules::write::RekeyMode;
use crate::runner::module::Module;
use crate::state_resolution::resolver::Unit;
use crate::state_resolution::survey::Survey;

impl Module<'_> {
    /// Returns `None`, and has changed nothing, if the state is for `tofu` to rewrite.
    pub(super) fn rekey_directly(
        &self,
        unit: &Unit,
        original: &LockedState,
        intent: &Intent,
    ) -> Result<Option<Admitted>> {
        let agent = self.runner.agent();
        let session = agent.session(&unit.loaded);
        let providers = session.providers();
        let target = session.config().target(&TargetName::State)?;
        let method = &target.methods[0];

        let goal = &intent.goal;
        let (Goal::Key(address, _), Method::AesGcm { .. }) = (goal, &method.method) else {
            return Ok(None);
        };
        if !self.is_direct() {
            return Ok(None);
        }
        let migration = self.runner.migration.clone();
        let Some(state) = self.decrypt_directly(unit, original.read()?, migration) else {
            return Ok(None);
        };

        log_selection(agent, unit, providers, slice::from_ref(address));
        let before = Before::of_direct(&state);
        let admitted = self.prepare_write(unit, goal, before, RekeyMode::Direct, Some(original))?;
        let key = admitted.key.as_ref().ok_or(RekeyError::NotVerified)?;

        let envelope = Envelope {
            identity: state.identity,
            metadata: self.stored_metadata(unit, method, key),
            encrypted_data: method::seal(method, state.plaintext, &key.into())?,
        };
        decrypt_file(agent, unit, DecryptionKeys::Usual, envelope.clone())
            .filter(|read| read.is_primary && read.stored == key.metadata)
            .ok_or(RekeyError::NotVerified)?;

        // The wait for the lock may have been long.
        if self.has_reloaded(unit) {
            return Err(RekeyError::ConfigurationChanged.into());
        }
        let content = |writer: &mut dyn Write| envelope.write(writer);
        original.replace(agent, &content, Access::Kept(0o600))?;
        Ok(Some(admitted))
    }

    /// The metadata goes under the names that `exec` and the module's committed block read.
    pub(super) fn stored_metadata(
        &self,
        unit: &Unit,
        method: &NamedMethod,
        key: &Output,
    ) -> StoredMetadata {
        let mut names = Survey::of_module(&unit.site.working, &self.launch.environment).own_keys;
        names.extend([names::metadata_key(&method.address), COMMON_KEY.to_owned()]);

        let entry = wrapped(&key.metadata).to_string();
        names
            .into_iter()
            .map(|name| (name, entry.clone()))
            .collect()
    }
}

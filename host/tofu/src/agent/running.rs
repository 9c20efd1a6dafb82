//! Lets each `tofu` that writes keep the configuration and the key file of its first request.
//!
//! `tofu` gets its key for writing when it starts, but requests one for reading each time it reads
//! the state. If those came from different files, it could read a rekeyed state and write it with the
//! old key, or fail to read its own state after it has changed the resources.
//!
//! With `-lock=false`, a `rekey` can replace a local state during an apply. `tofu` decrypts that
//! state again for its backup, so the agent then also tries the current key file. `tofu` still
//! writes with the earlier key, and the user is told to repeat the `rekey`.

use std::collections::BTreeMap;
use std::sync::Arc;

use keyhost_config::target::TargetName;
use keyhost_keys::agent::protocol::Response;
use keyhost_keys::error::Result;
use keyhost_keys::key_provider::metadata::StoredMetadata;
use parking_lot::Mutex;
use serde_json::json;

use super::Session;
use super::protocol::Call;
use crate::state_resolution::ancestors::Process;
use crate::state_resolution::caller::Caller;
use crate::state_resolution::loader::Loaded;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::resolver::Unit;

/// The `tofu` processes that write, and have not ended.
#[derive(Default)]
pub(crate) struct Running {
    runs: Mutex<BTreeMap<Process, Arc<Run>>>,
}

impl Running {
    /// Keeps `run` for the later requests of the caller's `tofu`, if that process is known.
    pub(crate) fn keep(&self, caller: &Caller, run: &Arc<Run>) {
        if let Some(process) = caller.command.process {
            self.runs.lock().insert(process, Arc::clone(run));
        }
    }

    /// The run of the caller's `tofu`. Also drops the keys of the processes that have ended.
    pub(crate) fn of(&self, caller: &Caller) -> Option<Arc<Run>> {
        let mut runs = self.runs.lock();
        runs.retain(|process, _| process.is_running());
        runs.get(&caller.command.process?).cloned()
    }

    /// The session of a configuration that a `tofu` still uses.
    pub(super) fn session(&self, loaded: &Arc<Loaded>) -> Option<Arc<Session>> {
        self.runs
            .lock()
            .values()
            .find(|run| Arc::ptr_eq(&run.unit.loaded, loaded))
            .map(|run| Arc::clone(&run.session))
    }
}

/// The state that one `tofu` works on, and its keys.
pub(crate) struct Run {
    pub(crate) lookup: Lookup,
    pub(crate) unit: Unit,
    session: Arc<Session>,
    /// The keys that `tofu` has received, by the text of its request.
    responses: Mutex<BTreeMap<String, Response>>,
}

impl Run {
    pub(crate) fn new(lookup: Lookup, unit: Unit, session: Arc<Session>) -> Self {
        Self {
            lookup,
            unit,
            session,
            responses: Mutex::default(),
        }
    }

    /// Calls `respond`, unless the same request has already received a key. The checks read the
    /// module's files, which may have changed since.
    pub(crate) fn respond_once(
        &self,
        call: &Call,
        stored: Option<StoredMetadata>,
        respond: impl FnOnce(Option<StoredMetadata>) -> Result<Response>,
    ) -> Result<Response> {
        let request = json!([call, stored]).to_string();
        if let Some(response) = self.responses.lock().get(&request) {
            return Ok(response.clone());
        }

        let response = respond(stored)?;
        if call.target == TargetName::State && matches!(response, Response::KeyPair { .. }) {
            self.responses.lock().insert(request, response.clone());
        }
        Ok(response)
    }
}

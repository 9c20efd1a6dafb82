//! Decides whether the stored state *confirms* a command's write, before `tofu` has read that state.
//!
//! A write to a state that has this key already gives nobody access, and loses nothing. Any other write
//! may be the first with an outdated key, so it must ask the remote's default branch and test the
//! passphrase. That costs a request and a derivation, which the usual `tofu apply` should not pay.
//!
//! A local state shows its key in its metadata. A remote state is not read just for this. Instead, a
//! command that reads it anyway leaves a *note* of the metadata in the user's cache. A note that is out
//! of date does no harm while the state exists, because `tofu` still has to decrypt it. It expires because
//! the state may be deleted.

use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime};

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::sha256::Digest;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::KeyRequest;
use crate::agent::protocol::DecryptionKeys;
use crate::state_resolution::effects::StateWrite;
use crate::state_resolution::resolver::file_metadata;

/// How long a note confirms a write. That is enough to review a plan.
const LIFETIME: Duration = Duration::from_hours(1);

/// Whether the stored state confirms all that the command encrypts with the providers at `addresses`.
pub(super) fn is_confirmed(request: &KeyRequest<'_>, addresses: &[Address]) -> bool {
    let KeyRequest { run, call, .. } = *request;
    if only_opens_existing_state(request) {
        return true;
    }

    // A state says nothing about a saved plan that has a key of its own.
    let writer = run.providers().writer_of(&TargetName::State);
    let has_one_key = addresses.iter().all(|it| Some(it) == writer.as_ref());
    // With `--migrate-from`, `tofu` could decrypt the state although it has another key.
    let reads_with_own_keys = call.keys == DecryptionKeys::Usual && !call.accepts_other_key;

    has_one_key
        && reads_with_own_keys
        && stays_in_place(request)
        && stored_metadata(request).is_some_and(|stored| run.providers().keeps_key_of(&stored))
}

/// Most backends create an empty state when a command such as `plan` opens a missing one, and that state
/// would confirm the next write. But `init` and `workspace new` create a state before anything else opens
/// it, unless `TF_WORKSPACE` names one that no command has read here.
fn only_opens_existing_state(request: &KeyRequest<'_>) -> bool {
    let run = request.run;
    let command = &run.caller.command;
    let is_first_to_open = command.words().first() == Some(&"init") || command.creates_workspace();
    if run.effects.stores_data() || is_first_to_open {
        return false;
    }
    request.environment().get("TF_WORKSPACE").is_none() || Note::read(request).is_some()
}

/// Whether the command writes only to the state that it reads: that of its backend and workspace.
fn stays_in_place(request: &KeyRequest<'_>) -> bool {
    let run = request.run;
    let effects = &run.effects;
    !matches!(
        effects.state,
        Some(StateWrite::Copy | StateWrite::Configure)
    ) && !effects.has_other_file
        && run.caller.command.words().first() != Some(&"workspace")
}

fn stored_metadata(request: &KeyRequest<'_>) -> Option<StoredMetadata> {
    let run = request.run;
    if let Some(file) = run.effects.backend.state_path(&run.unit.workspace) {
        return file_metadata(&file);
    }

    let note = Note::read(request)?;
    let is_recent = note.time.elapsed().is_ok_and(|age| age < LIFETIME);
    is_recent.then_some(note.metadata)
}

/// Leaves a note if `tofu` is reading the command's remote state.
pub(super) fn note_read(request: &KeyRequest<'_>) {
    let run = request.run;
    let Some((stored, _)) = request.read_state() else {
        return;
    };

    // Some other commands, such as `show FILE`, read a state from elsewhere.
    let reads_own_state = matches!(
        run.caller.command.words()[..],
        [
            "apply" | "destroy" | "import" | "init" | "output" | "plan" | "refresh",
            ..
        ]
    );
    let is_remote = !run.effects.backend.is_local();
    if !is_remote || !reads_own_state || !stays_in_place(request) || stored.is_empty() {
        return;
    }

    let note = Note {
        time: SystemTime::now(),
        metadata: stored.clone(),
    };
    if let Ok(bytes) = serde_json::to_vec(&note) {
        let cache = &run.providers().blocks().components.cache;
        cache.set_note(Note::name(request), &bytes);
    }
}

/// What a remote state's metadata was, and when. The metadata is public.
#[derive(Serialize, Deserialize)]
struct Note {
    time: SystemTime,
    metadata: StoredMetadata,
}

impl Note {
    fn read(request: &KeyRequest<'_>) -> Option<Self> {
        let cache = &request.run.providers().blocks().components.cache;
        serde_json::from_slice(&cache.note(Self::name(request))?).ok()
    }

    /// The module is part of the name, because equal settings may lead to different servers.
    fn name(request: &KeyRequest<'_>) -> Digest {
        let run = request.run;
        let backend = &run.effects.backend;
        let location = json!([
            backend.kind,
            backend.identity(request.environment()),
            run.unit.workspace
        ]);

        let module = run.unit.site.source().as_os_str().as_bytes();
        Digest::of(&[b"read state", module, location.to_string().as_bytes()].join(&0))
    }
}

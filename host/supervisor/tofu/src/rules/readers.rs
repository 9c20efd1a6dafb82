//! **Rule 2: only a rekey changes a state's *readers*,** who are those that can decrypt it.
//!
//! Every write encrypts for the readers in the checkout's configuration. From an outdated branch,
//! it could lock out a new colleague or let a removed one back in. So the state's `stored` metadata
//! is compared with that of the new key when the state is read.
//! `rekey` and `keyhost state` may change the readers, but ask before they add one.
//!
//! Readers are age recipients, recovery keys and team members. A *generation* is one version of a
//! team key's secret. Removing a reader or adding a recovery key starts a new one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_config::paths::shown;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Error, Result, UnitError};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::state::StateEncryption;
use keyhost_keys::state::drift::access_changes;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, advice, command, message};
use keyhost_states::envelope::{Contents, Kind};
use keyhost_team::error::TeamError;
use keyhost_team::readers::{Readers, confirm_readers};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::write::{Destination, New, Old, Write};
use super::{KeyRequest, refuse};
use crate::agent::protocol::DecryptionKeys;
use crate::agent::run::{Run, Starter};
use crate::state_resolution::backend::{Backend, MAXIMUM_STATE_SIZE};
use crate::state_resolution::effects::{Effects, StateWrite};

/// Refuses a write that drops a team's member or recovery key within one generation. A member who
/// was added on another branch has the team's secret, so the write would only hide that access.
pub(super) fn check_dropped_member(write: &Write<'_>) -> Result<()> {
    let (Old::Encrypted { metadata, .. }, New::Key(provider)) = (write.old, &write.new) else {
        return Ok(());
    };

    // An ordinary write may drop a member whom the default branch lists. But people take the result of
    // a rekey for the list of who has access.
    let is_rekey = match write.destination {
        Destination::Rekey(_) => true,
        Destination::Tofu(request) if request.call.is_rekey => true,
        Destination::Tofu(request) if !is_users_write(request) => return Ok(()),
        _ => false,
    };
    let teams = write.providers.teams();
    if !is_rekey {
        return Ok(teams.check_dropped_readers(provider, metadata)?);
    }
    if teams.team_behind(provider).is_none() {
        return Ok(());
    }

    let new = Readers::of(&write.new_metadata()?);
    match Readers::of(metadata).unlisted_readers(&new).first() {
        Some(reader) => Err(TeamError::UnlistedReader(reader.clone()).into()),
        None => Ok(()),
    }
}

/// Asks before keyhost's own commands give further readers access to encrypted data.
pub(super) fn confirm_added(write: &Write<'_>) -> Result<()> {
    let Old::Encrypted { metadata, .. } = write.old else {
        return Ok(());
    };
    // A state without keyhost's metadata is being adopted, and has had no list of readers.
    if metadata.is_empty() && matches!(write.destination, Destination::Rekey(_)) {
        return Ok(());
    }

    let new = Readers::of(&write.new_metadata()?);
    Ok(confirm_readers(
        write.providers.user(),
        &Readers::of(metadata),
        &new,
    )?)
}

/// If keyhost has started a `tofu` that writes, that is `rekey`, possibly with `--migrate-to`. A program
/// that embeds keyhost can start its own rekey.
fn may_change_readers(request: &KeyRequest<'_>) -> bool {
    request.run.starter == Starter::Keyhost || request.call.is_rekey
}

/// Whether the user's command surely stores data. Its effects also include a write that it only
/// offers, which its words alone do not show.
fn is_users_write(request: &KeyRequest<'_>) -> bool {
    let run = request.run;
    !may_change_readers(request) && run.effects.stores_data() && run.caller.command.stores_data()
}

/// Refuses to store encrypted data as plaintext, which everyone can read. Only `rekey` and
/// `state decrypt` may do that.
pub(super) fn check_decryption(write: &Write<'_>) -> Result<()> {
    match (write.destination, write.old, &write.new) {
        (Destination::Tofu(request), _, New::Plaintext) => check_decryption_by_tofu(request),
        (Destination::File(_), Old::Encrypted { .. }, New::Plaintext) => refuse(message!(
            "refusing to change who can read the file",
            cause = "it is encrypted, but the primary method is `unencrypted`",
            help = "if you mean to decrypt it, use `{}`",
            command!("state decrypt --in-place")
        )),
        _ => Ok(()),
    }
}

/// `tofu` needs no key to write plaintext, so the only sign is that a fallback decrypts the state.
fn check_decryption_by_tofu(request: &KeyRequest<'_>) -> Result<()> {
    let KeyRequest { run, call, .. } = *request;
    if !run.effects.stores_data() || may_change_readers(request) || !request.is_for_state() {
        return Ok(());
    }

    // Without a key that could decrypt the state, that failure has better advice. The key may also be
    // another configuration's or a recovery identity, if the call allows more than the usual keys.
    let decision = run.providers().usual_decision(&TargetName::State)?;
    let has_key = decision.own_providers().next().is_some() || call.keys != DecryptionKeys::Usual;
    if !has_key {
        return Ok(());
    }

    let change = format!(
        "it is encrypted, but {} now leaves it unencrypted",
        shown(run.session.path())
    );
    Err(reader_change(&run.effects, vec![change]))
}

/// Refuses a command that would store the state for other readers, or with another context. A saved
/// plan counts, because it contains the state.
pub(super) fn check_change(request: &KeyRequest<'_>) -> Result<()> {
    if may_change_readers(request) {
        return Ok(());
    }
    let Some((stored, writer)) = request.read_state() else {
        return Ok(());
    };

    if is_users_write(request) {
        check_certain_write(request.run, stored, &writer)
    } else {
        check_offered_copy(request.run, stored, &writer)
    }
}

fn check_certain_write(run: &Run, stored: &StoredMetadata, writer: &Address) -> Result<()> {
    let changes = changes_by_write(run, stored, writer)?;
    if changes.is_empty() {
        return Ok(());
    }
    Err(reader_change(&run.effects, changes))
}

/// A plain `init` writes only if the user accepts its offer to copy a local state.
fn check_offered_copy(run: &Run, stored: &StoredMetadata, writer: &Address) -> Result<()> {
    let source = run.unit.site.migration_source(&run.caller.command);
    let states = source
        .as_ref()
        .map_or_default(Backend::existing_local_states);
    if states.is_empty() {
        return Ok(());
    }
    let changes = changes_by_write(run, stored, writer)?;
    if changes.is_empty() {
        return Ok(());
    }

    // `tofu` does not offer to copy an empty state, and leaves its file behind for good.
    let is_offered = |path: &&PathBuf| is_empty_state(run.providers(), path) != Some(true);
    let Some(offered) = states.iter().find(is_offered) else {
        return Ok(());
    };
    Err(explained(changes, |message| {
        message.help(format!(
            "`tofu init` may copy {}; if that file is left over, move it away",
            shown(offered)
        ))
    }))
}

/// Describes how a new key from `writer` differs from the `stored` one in who can decrypt.
fn changes_by_write(run: &Run, stored: &StoredMetadata, writer: &Address) -> Result<Vec<String>> {
    if stored.is_empty() {
        return Ok(Vec::new());
    }
    Ok(access_changes(stored, &run.session.prepare_key(writer)?))
}

/// The refusal of these `changes`, with the way forward for a command that has these `effects`.
fn reader_change(effects: &Effects, changes: Vec<String>) -> Error {
    match effects.state {
        Some(StateWrite::Update | StateWrite::Push) => UnitError::ReaderChange(changes).into(),
        // `rekey` cannot reach a state while `tofu init` is moving it to another backend.
        Some(StateWrite::Copy | StateWrite::Configure) => explained(changes, |message| {
            message
                .without_help()
                .help(advice!("if the change is meant for all workspaces, undo it until the states have moved, and then run `{}`", command!("rekey")))
                .help("if locations or workspaces have different keys, save each state with `tofu state pull`, move any local state files away, run `tofu init -reconfigure`, and restore each state with `tofu state push` and its own variables")
        }),
        // A plan is often saved for a pull request, whose change must not take effect yet.
        None => explained(changes, |message| {
            message.without_help().help(advice!(
                "update your checkout; if it is current, run `tofu plan` without -out, merge the change, and then run `{}`",
                command!("rekey")
            ))
        }),
    }
}

fn explained(changes: Vec<String>, advise: impl FnOnce(Message) -> Message) -> Error {
    Error::from(UnitError::ReaderChange(changes)).reworded(advise)
}

/// The parts of a state that an apply fills.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct StateContents {
    resources: Vec<IgnoredAny>,
    outputs: BTreeMap<String, IgnoredAny>,
}

impl StateContents {
    pub(crate) fn is_empty(&self) -> bool {
        self.resources.is_empty() && self.outputs.is_empty()
    }
}

/// Whether a local state has neither resources nor outputs. `None` if it cannot be decrypted.
fn is_empty_state(providers: &KeyProviders<'_>, path: &Path) -> Option<bool> {
    let target = providers.config().target(&TargetName::State).ok()?;
    let contents = Contents::of(file::read(path, MAXIMUM_STATE_SIZE).ok()?).ok()?;
    let opened = StateEncryption::new(target, providers)
        .open(contents, Kind::State)
        .ok()?;

    let state: StateContents = serde_json::from_slice(opened.plaintext.expose()).ok()?;
    Some(state.is_empty())
}

#[cfg(test)]
mod tests {
    use keyhost_secrets::message::Explain;

    use super::reader_change;
    use crate::state_resolution::effects::tests::effects;

    #[test]
    fn the_way_forward_depends_on_what_the_command_stores() {
        for (line, expected) in [
            ("apply", "run `keyhost rekey` first"),
            ("state push -", "run `keyhost rekey` first"),
            ("plan -out=saved", "without -out, merge the change"),
            ("init -migrate-state", "until the states have moved"),
        ] {
            let refusal = reader_change(&effects("s3", line), Vec::new());
            let message = refusal.explain().to_string();
            assert!(message.contains(expected), "{line}: {message}");
        }
    }
}

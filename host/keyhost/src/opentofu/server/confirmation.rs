//! Decides whether a state *confirms* keyhost's key: it is not empty, that key decrypts it, and a
//! write would keep its readers and context. A recovery key may decrypt the states of every
//! environment, so with one, no state confirms the key for a write.

use std::collections::BTreeMap;
use std::time::Duration;

use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Server;
use crate::error::Result;
use crate::keys::key_provider::key_version::CurrentVersions;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::selection::writer;
use crate::keys::migration::Migration;
use crate::opentofu::agent::Agent;
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::encryption::Encryption;
use crate::opentofu::runner::messages::find_state;
use crate::opentofu::runner::module::Module;
use crate::opentofu::runner::{Launch, Runner};
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::program;
use crate::opentofu::unit::resolver::Unit;
use crate::opentofu::unit::site::Location;

/// The parts of a state that an apply fills.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Contents {
    resources: Vec<IgnoredAny>,
    outputs: BTreeMap<String, IgnoredAny>,
}

/// Why a state does not confirm the key.
pub(super) enum Obstacle {
    /// keyhost's key decrypts it, but a write may change its readers or context.
    Changes(Message),
    Unconfirmed(Message),
}

/// Why the state in `backend` does not confirm keyhost's key for a command.
pub(super) fn obstacle(
    agent: &Agent,
    unit: &Unit,
    backend: &Backend,
    environment: &Environment,
    command: &CommandLine,
) -> Result<Option<Obstacle>> {
    let workspace = &unit.workspace;
    let session = agent.session(&unit.loaded);
    let Some((state, stored)) = read_with_own_key(agent, unit, backend, environment)? else {
        return Ok(Some(Obstacle::Unconfirmed(message!(
            "the state of the workspace {workspace} does not have keyhost's key yet"
        ))));
    };

    if let Some(address) = writer(session.providers(), &TargetName::State)
        && command.stores_data()
    {
        if session.providers().has_recovery_identity() {
            return Ok(Some(Obstacle::Changes(message!(
                "with --recovery-identity, keyhost cannot tell which key the state of the workspace {workspace} has"
            ))));
        }

        let changes = access_changes(&stored, &agent.encryption_key(&session, &address)?.metadata);
        if !changes.is_empty() {
            let cause = message!(
                "the command would change who can read the state of the workspace {workspace}",
                causes = changes
            );
            return Ok(Some(Obstacle::Changes(cause.nested())));
        }
    }

    // `init` and `workspace new` can create an empty state, and rarely get the variables.
    let adds_nothing = matches!(
        command.words()[..],
        ["destroy" | "force-unlock", ..] | ["state", "rm", ..]
    ) || !command.plans_or_writes();
    let is_empty = state.resources.is_empty() && state.outputs.is_empty();
    if is_empty && !adds_nothing {
        return Ok(Some(Obstacle::Unconfirmed(message!(
            "the state of the workspace {workspace} is empty, but already has keyhost's key",
            help = "before you select another key, delete that state, for example with `tofu workspace delete`"
        ))));
    }
    Ok(None)
}

/// The state and its metadata, if the method that encrypts also decrypts it. It is read with the
/// `environment` of the calling `tofu`, which has the backend's credentials.
fn read_with_own_key(
    agent: &Agent,
    unit: &Unit,
    backend: &Backend,
    environment: &Environment,
) -> Result<Option<(Contents, StoredMetadata)>> {
    if backend.is_local() && !backend.has_local_state(&unit.workspace) {
        return Ok(None);
    }
    if agent.socket.get().is_none() {
        let server = Server::start(Agent::new(agent.options.clone())?)?;
        return read_with_own_key(server.agent(), unit, backend, environment);
    }

    let encryption = match agent.callback_program.get() {
        Some(program) => Encryption::new(program.clone()),
        None => Encryption::with_current_exe()?,
    };
    let runner = Runner {
        agent,
        encryption,
        migration: Migration::None,
        program: None,
        key_versions: CurrentVersions::default(),
    };

    let mut launch = Launch::direct(&runner);
    launch.program = program::chosen(None, environment);
    launch.environment = environment.clone();
    let mut site = unit.site.clone();
    site.backend = backend.clone();
    site.next_backend = None;
    let module = Module::at(runner, Location::new(site), launch)?;

    let read = module.observe(
        &unit.workspace,
        &module.read_only(),
        &["state", "pull"],
        Duration::ZERO,
    )?;

    let output = &read.process.stdout;
    let is_answered = read.process.succeeded || read.reached_agent();
    match read.method {
        Some((_, true)) => Ok(find_state(output)
            .and_then(|state| serde_json::from_slice(&output[state]).ok())
            .map(|contents| (contents, read.stored))),
        _ if is_answered || read.has_no_state() || read.has_unencrypted_state() => Ok(None),
        _ => Err(read.error("tofu failed to read the state").into()),
    }
}

/// The backend whose state a command may encrypt, or plans to. `None` if it encrypts nothing.
pub(super) fn written_backend(unit: &Unit, caller: &Caller) -> Option<Backend> {
    let site = &unit.site;
    let command = &caller.command;
    let next = site.next_backend.as_ref().unwrap_or(&site.backend);
    let is_default = unit.workspace == keyhost_config::workspace::DEFAULT;

    let writes = match command.words()[..] {
        ["init", ..] => {
            let saved = Backend::saved(&site.working, &caller.data_directory());
            copies_local_state(unit, command) || site.next_backend.is_none() && saved.is_none()
        }
        ["workspace", ..] => command.has("state"),
        _ => false,
    };
    if writes || command.plans_or_writes() {
        return Some(state_file_backend(unit, command).unwrap_or_else(|| site.backend.clone()));
    }

    // Most backends write an empty state when they open a missing one.
    match next.kind.as_str() {
        "http" | "local" => None,
        "consul" | "s3" if is_default => None,
        _ => Some(next.clone()),
    }
}

/// Whether the command is a `tofu init` that offers to copy the local state to a new backend.
pub(super) fn copies_local_state(unit: &Unit, command: &CommandLine) -> bool {
    let site = &unit.site;
    let next = site.next_backend.as_ref().unwrap_or(&site.backend);
    command.words().first() == Some(&"init")
        && !next.covers(&site.backend)
        && site.backend.has_local_state(&unit.workspace)
}

/// The backend that `-state` or `-state-out` selects in place of a local one.
fn state_file_backend(unit: &Unit, command: &CommandLine) -> Option<Backend> {
    let site = &unit.site;
    let file = [command.values("state"), command.values("state-out")]
        .concat()
        .pop()?;
    if !site.backend.is_local() {
        return None;
    }

    // Only the default workspace has a `path`. In another one, no state is found.
    let is_default = unit.workspace == keyhost_config::workspace::DEFAULT;
    let name = if is_default { "path" } else { "workspace_dir" };
    let settings = [(name.to_owned(), file.into())];
    Some(Backend::new(
        "local",
        settings.into_iter().collect(),
        &site.working,
    ))
}

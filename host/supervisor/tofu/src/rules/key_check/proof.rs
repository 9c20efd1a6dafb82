//! Finds out what an existing state or saved plan shows about the key that keyhost would use.
//!
//! This is the second step of the [key check](super). The first has found a reason to doubt the
//! key, such as a variable that differs from `tofu`'s. If the state already has this key, writing
//! with it changes nothing, and [`super::verdict`] can let the command go on.
//!
//! Data *confirms* a key if the key decrypts it, and a write would keep its *readers* (who can
//! decrypt it) and its KMS encryption context. Decrypting is weaker evidence in three cases:
//!
//! - The state is empty. `init` may have created it with the variables' defaults.
//! - A write uses a recovery identity, which may decrypt the states of every environment.
//! - The block is *opaque*: a program or service that may find the master key from the ciphertext.
//!   It can then decrypt production's state while the block names the development key.

use std::slice;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_keys::error::{Error, Result};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::method;
use keyhost_keys::migration::Migration;
use keyhost_keys::state::drift::access_changes;
use keyhost_providers::DecryptionKey;
use keyhost_providers::block_digest;
use keyhost_providers::key_version::CurrentVersions;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_states::envelope::Envelope;
use keyhost_states::external_key_provider::metadata::unwrap;

use crate::agent::Agent;
use crate::agent::difference::Tofu;
use crate::agent::run::Run;
use crate::encryption::Encryption;
use crate::rules::KeyRequest;
use crate::rules::plan_location::saved_plan;
use crate::rules::readers::StateContents;
use crate::rules::write::{Destination, Old, OldKey, Write};
use crate::runner::messages::find_state;
use crate::runner::module::Module;
use crate::runner::{Launch, Runner};
use crate::server::Server;
use crate::state_resolution::backend::Backend;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::program;
use crate::state_resolution::resolver::Unit;
use crate::state_resolution::site::Location;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Proof {
    /// There is no such data, or it is a plan that says nothing about this key.
    Absent,
    /// The state could not be read, so it may be missing too.
    Unexamined,
    /// The data has another key, is empty, or perhaps decrypts only through a recovery identity.
    Unconfirmed,
    /// The key decrypts the data, but a write would change its readers or context.
    OtherReaders,
    /// The data decrypts, but might with another environment's values too, as with an opaque block.
    MerelyDecrypts,
    /// The data has this key, and a write would keep its readers and context.
    Confirms,
}

impl Proof {
    /// The proof for data that the configured key has decrypted, if the command does not write it.
    pub(crate) fn for_read(providers: &KeyProviders<'_>) -> Self {
        let address = providers.writer_of(&TargetName::State);
        let opaque_blocks = providers.blocks().opaque_behind(address.as_slice());
        if opaque_blocks.is_empty() {
            Self::Confirms
        } else {
            Self::MerelyDecrypts
        }
    }

    /// Like [`Self::for_read`], before a write with these [`access_changes`].
    pub(crate) fn for_write(providers: &KeyProviders<'_>, changes: &[String]) -> Self {
        if !changes.is_empty() {
            Self::OtherReaders
        } else if providers.has_recovery_identity() {
            Self::Unconfirmed
        } else {
            Self::for_read(providers)
        }
    }

    /// Whether the configured block decrypts the data, and keyhost can see no change of readers.
    pub(crate) fn fits_key(self) -> bool {
        matches!(self, Self::MerelyDecrypts | Self::Confirms)
    }

    pub(super) fn is_of_existing_data(self) -> bool {
        !matches!(self, Self::Absent | Self::Unexamined)
    }

    fn because(self, cause: Message) -> ExplainedProof {
        ExplainedProof {
            proof: self,
            cause: Some(cause),
            has_other_block: false,
        }
    }
}

/// A proof, and how a refusal describes it.
pub(super) struct ExplainedProof {
    pub(super) proof: Proof,
    pub(super) cause: Option<Message>,
    /// Whether an opaque block had another text when the state was written.
    pub(super) has_other_block: bool,
}

impl From<Proof> for ExplainedProof {
    fn from(proof: Proof) -> Self {
        Self {
            proof,
            cause: None,
            has_other_block: false,
        }
    }
}

enum PulledState {
    Decrypted(StateContents, StoredMetadata),
    /// The key decrypted the state, but `tofu`'s output could not be parsed.
    Garbled,
    Missing,
    /// `tofu` needed no key, and printed no resources or outputs. Some backends have no state then.
    Empty,
    LacksKey(OtherKey),
}

/// The result of a request's `tofu state pull`, which several checks may need.
#[derive(Default)]
pub(crate) struct PulledOnce(OnceLock<Result<PulledState>>);

/// What a state has instead of the key that would encrypt it.
#[derive(Clone)]
pub(crate) enum OtherKey {
    Unencrypted,
    /// The key of this method of the configuration.
    Fallback(String),
    /// A key that the configuration does not give, which a mistyped passphrase looks like too.
    Unknown,
}

/// What the data that `rekey` or `keyhost state` replaces shows about the new key.
pub(super) fn of_old_data(write: &Write<'_>) -> Result<Proof> {
    let Old::Encrypted { metadata, key } = write.old else {
        return Ok(Proof::Unconfirmed);
    };
    let has_key = match (key, write.destination) {
        (OldKey::Untested, Destination::File(file)) => (file.has_configured_key)(),
        _ => key == OldKey::Configured,
    };
    if !has_key {
        return Ok(Proof::Unconfirmed);
    }

    let changes = access_changes(metadata, &write.new_metadata()?);
    Ok(Proof::for_write(write.providers, &changes))
}

/// What the saved plan that `tofu` applies shows about the keys at `addresses`.
///
/// `tofu apply PLAN` does not show its variables. But they were known when the plan was saved, and
/// selected the plan's key. So the plan can confirm the key that keyhost's present values select.
pub(super) fn of_plan(
    providers: &KeyProviders<'_>,
    tofu: Tofu<'_>,
    addresses: &[Address],
) -> ExplainedProof {
    let Some(address) = providers.writer_of(&TargetName::Plan) else {
        return Proof::Absent.into();
    };

    // The plan says nothing about a variable that its own key does not depend on. Those from
    // `var_files` are tolerated here, and weaken the proof below.
    let plan_variables = providers.selection(slice::from_ref(&address)).variables;
    let covers_variables = providers
        .plain_variables(addresses)
        .iter()
        .all(|name| plan_variables.contains(name) || providers.config().is_set_by_location(name));
    if !covers_variables {
        return Proof::Absent.into();
    }

    let file = tofu.command.saved_plan(tofu.module);
    let Some(plan) = file.as_deref().and_then(saved_plan) else {
        return Proof::Absent.into();
    };
    let Ok(changes) = plan_changes(providers, &address, plan) else {
        return Proof::Unconfirmed.into();
    };

    // A plan for another backend decrypts too if the `var_files` select the state's key but not the
    // plan's. It may also do so if the plan's block is opaque, and `for_write` tests only the
    // state's.
    let ignores_location = providers
        .selection(addresses)
        .variables
        .difference(&plan_variables)
        .any(|name| providers.config().is_set_by_location(name));
    let is_plan_opaque = !providers.blocks().opaque_behind(&[address]).is_empty();
    match Proof::for_write(providers, &changes) {
        Proof::Confirms if ignores_location || is_plan_opaque => Proof::MerelyDecrypts.into(),
        proof => proof.into(),
    }
}

/// Decrypts a plan with the provider at `address`, and returns how its new key differs.
fn plan_changes(
    providers: &KeyProviders<'_>,
    address: &Address,
    mut plan: Envelope,
) -> Result<Vec<String>> {
    let (stored, _) = unwrap(plan.metadata);
    let primary = &providers.config().target(&TargetName::Plan)?.methods[0].method;
    let find = |address: &Address| {
        providers
            .configured_key(address, &stored)
            .map(DecryptionKey::from)
    };
    method::open(providers.config(), primary, &mut plan.encrypted_data, &find)?;

    let new = providers.new_metadata(address)?;
    Ok(access_changes(&stored, &new))
}

/// What the state shows about the key of a command. This runs `tofu state pull`.
pub(super) fn of_state(request: &KeyRequest<'_>) -> ExplainedProof {
    let run = request.run;
    let workspace = &run.unit.workspace;
    let lacks_key =
        message!("the state of the workspace {workspace} does not have keyhost's key yet");
    let unexamined = |error: &Error| Proof::Unexamined.because(error.explain());

    match pull_once(request) {
        Ok(PulledState::Decrypted(state, stored)) => {
            of_decrypted_state(run, state, stored).unwrap_or_else(|error| unexamined(&error))
        }
        Ok(PulledState::Garbled) => Proof::Unconfirmed.because(message!(
            "keyhost's key decrypts the state, but `tofu state pull` printed no valid state",
            help = "if tofu is a wrapper, set KEYHOST_TOFU to the real program"
        )),
        Ok(PulledState::Missing) => Proof::Absent.because(lacks_key),
        Ok(PulledState::Empty | PulledState::LacksKey(_)) => Proof::Unconfirmed.because(lacks_key),
        Err(error) => unexamined(error),
    }
}

/// What a workspace's state in the command's backend has instead of the command's key. `None` if it
/// has that key, or is missing or unreadable. This runs `tofu state pull`.
pub(crate) fn other_key(request: &KeyRequest<'_>, workspace: &str) -> Option<OtherKey> {
    let pulled = if workspace == request.run.unit.workspace {
        pull_once(request)
    } else {
        &pull(request, workspace)
    };

    match pulled {
        Ok(PulledState::LacksKey(other)) => Some(other.clone()),
        _ => None,
    }
}

/// The state of the command's own workspace.
fn pull_once<'a>(request: &'a KeyRequest<'_>) -> &'a Result<PulledState> {
    let workspace = &request.run.unit.workspace;
    request.pulled.0.get_or_init(|| pull(request, workspace))
}

fn pull(request: &KeyRequest<'_>, workspace: &str) -> Result<PulledState> {
    let KeyRequest { agent, run, .. } = *request;
    if has_no_state_to_read(run, workspace) {
        return Ok(PulledState::Missing);
    }

    let read = |module: &Module<'_>| read_with_own_key(module, workspace);
    let backend = &run.effects.backend;
    with_module(agent, &run.unit, backend, request.environment(), read)
}

fn has_no_state_to_read(run: &Run, workspace: &str) -> bool {
    let backend = &run.effects.backend;

    // A local backend can name another file only for the default workspace.
    let is_out_of_reach = run.effects.has_other_file && workspace != workspace::DEFAULT;
    is_out_of_reach || (backend.is_local() && !backend.has_local_state(workspace))
}

fn of_decrypted_state(
    run: &Run,
    state: &StateContents,
    stored: &StoredMetadata,
) -> Result<ExplainedProof> {
    let workspace = &run.unit.workspace;
    let command = &run.caller.command;
    let providers = run.providers();

    // Only a command that stores data can change the readers. A `plan` without `-out` does not.
    if let Some(address) = providers.writer_of(&TargetName::State)
        && run.effects.stores_data()
    {
        let changes = access_changes(stored, &run.session.prepare_key(&address)?);
        let proof = Proof::for_write(providers, &changes);
        // The proof is `Unconfirmed` or `OtherReaders`. This cause applies to both.
        if providers.has_recovery_identity() {
            return Ok(proof.because(message!(
                "with --recovery-identity, keyhost cannot tell which key the state of the workspace {workspace} has"
            )));
        }
        if !changes.is_empty() {
            let cause = message!(
                "the command would change who can read the state of the workspace {workspace}",
                causes = changes
            );
            return Ok(proof.because(cause.nested()));
        }
    }

    // `init` and `workspace new` can create an empty state, and rarely get the variables. Its key
    // may thus be the wrong one, which matters if the command fills the state or plans to.
    let adds_nothing = matches!(
        command.words()[..],
        ["destroy" | "force-unlock", ..] | ["state", "rm", ..]
    );
    let may_fill_state = command.plans_or_writes() && !adds_nothing;
    if state.is_empty() && may_fill_state {
        return Ok(Proof::Unconfirmed.because(message!(
            "the state of the workspace {workspace} is empty, but already has keyhost's key",
            help = "before you select another key, delete that state, for example with `tofu workspace delete`"
        )));
    }

    let mut evidence = ExplainedProof::from(Proof::for_read(providers));
    let writer = providers.writer_of(&TargetName::State);
    for block in providers.blocks().opaque_behind(writer.as_slice()) {
        evidence.has_other_block |= block_digest::has_changed(providers, &block, stored)?;
    }
    Ok(evidence)
}

/// Opens `backend` for a nested `tofu`. That gets the `environment` of the calling one, which has
/// the backend's credentials.
fn with_module<T>(
    agent: &Agent,
    unit: &Unit,
    backend: &Backend,
    environment: &Environment,
    examine: impl FnOnce(&Module<'_>) -> Result<T>,
) -> Result<T> {
    // That `tofu` gets its key through a socket. An agent that handles a single call in its own
    // process has none, so it starts a server for the duration of the read.
    if agent.socket.get().is_none() {
        let server = Server::start(Agent::new(agent.options.clone())?)?;
        return with_module(server.agent(), unit, backend, environment, examine);
    }

    let encryption = match agent.callback_program.get() {
        Some(program) => Encryption::new(program.clone()),
        None => Encryption::with_current_exe()?,
    };
    let runner = Runner {
        terragrunt_limit: None,
        agent,
        encryption,
        migration: Migration::None,
        program: None,
        key_versions: CurrentVersions::default(),
        first_keys: None,
        listed_together: Arc::default(),
        has_dropped_migration: false,
    };

    let mut launch = Launch::direct(&runner);
    launch.program = program::chosen(None, environment);
    launch.environment = environment.clone();
    let mut site = unit.site.clone();
    site.backend = backend.clone();
    site.next_backend = None;
    examine(&Module::at(runner, Location::new(site), launch)?)
}

/// Runs `tofu state pull`. It has read-only access, so it requests no key to write with, and does
/// not start the key check again.
fn read_with_own_key(module: &Module<'_>, workspace: &str) -> Result<PulledState> {
    let lock_timeout = Duration::ZERO;
    let read = module.observe(
        workspace,
        &module.read_only(),
        &["state", "pull"],
        lock_timeout,
    )?;

    let output = &read.process.stdout;
    let contents: Option<StateContents> =
        find_state(output).and_then(|state| serde_json::from_slice(&output[state]).ok());

    // A fallback may have decrypted the state, which shows nothing about the key that encrypts.
    if let Some((_, is_primary)) = read.method
        && is_primary
    {
        return match contents {
            Some(contents) => Ok(PulledState::Decrypted(contents, read.stored)),
            None if read.process.succeeded => Ok(PulledState::Garbled),
            None => Err(read.error("tofu failed to read the state").into()),
        };
    }
    if read.has_no_state() {
        return Ok(PulledState::Missing);
    }

    if let Some((fallback, _)) = read.method {
        return Ok(PulledState::LacksKey(OtherKey::Fallback(fallback)));
    }
    if read.process.succeeded && contents.is_none_or(|state| state.is_empty()) {
        return Ok(PulledState::Empty);
    }
    if read.process.succeeded || read.has_unencrypted_state() {
        return Ok(PulledState::LacksKey(OtherKey::Unencrypted));
    }
    if read.refusals.other_key {
        return Ok(PulledState::LacksKey(OtherKey::Unknown));
    }
    // The backend or the key may be unavailable, and the state may well have that key.
    Err(read.error("tofu failed to read the state").into())
}

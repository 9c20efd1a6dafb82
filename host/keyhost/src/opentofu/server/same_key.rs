//! keyhost encrypts with the key that OpenTofu would select from the same block, or says otherwise.
//!
//! Every doubt leads to one gate, [`obstacle`]. A state passes it if it already has keyhost's key,
//! readers and context. If it does not, a difference is an error, and a guess is a warning.

use std::collections::BTreeMap;
use std::path::Path;
use std::slice;
use std::time::Duration;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Explain, Message, message};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Server;
use super::doubts::{doubts, refusal, warnings};
use crate::error::Result;
use crate::keys::cache::lock;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::key_version::CurrentVersions;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::selection::{self, BAO_NAMESPACE, writer};
use crate::keys::migration::Migration;
use crate::opentofu::agent::difference::{Comparison, Doubts, effective};
use crate::opentofu::agent::protocol::{Call, Role};
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::agent::secrets::check_hidden;
use crate::opentofu::agent::{Agent, Options};
use crate::opentofu::encryption::Encryption;
use crate::opentofu::paths::shown;
use crate::opentofu::runner::messages::find_state;
use crate::opentofu::runner::module::Module;
use crate::opentofu::runner::{Launch, Runner};
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::loader::Variant;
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

/// Why a state does not pass the gate.
enum Obstacle {
    /// keyhost's key decrypts it, but a write would change its readers or context.
    Changes(Message),
    Unconfirmed(Message),
}

/// Checks a call that `tofu` makes when it starts, before it has changed anything.
pub(super) fn check_first_call(
    agent: &Agent,
    unit: &Unit,
    caller: &Caller,
    call: &Call,
) -> Result<()> {
    let session = agent.session(&unit.loaded);
    let state = writer(session.providers(), &TargetName::State);
    let mut plan = writer(session.providers(), &TargetName::Plan);
    if !caller.command.has("out") {
        plan = None;
    }

    let exported = match (&call.role, &call.target) {
        (Role::Write { .. }, TargetName::State) => None,
        (Role::Write { .. }, _) if state.is_none() => None,
        (Role::Export(variant), _) => Some(variant),
        _ => return Ok(()),
    };

    let mut addresses: Vec<_> = state.into_iter().chain(plan).collect();
    addresses.dedup();
    check_inputs(agent, unit, caller, &addresses, exported)
}

/// Refuses or warns if the calling `tofu` would select other keys from these providers.
/// `exported` is the configuration whose blocks it has copies of, if the state leaves keyhost.
pub(super) fn check_inputs(
    agent: &Agent,
    unit: &Unit,
    caller: &Caller,
    addresses: &[Address],
    exported: Option<&Variant>,
) -> Result<()> {
    let Some(theirs) = &caller.environment else {
        return Ok(());
    };
    let is_own = lock(&agent.resolver.scratch).contains_key(caller.directory());
    // keyhost's own `state push` only saves or restores a spare copy. The rewrite is checked.
    if is_own && caller.command.words().starts_with(&["state", "push"]) {
        return Ok(());
    }

    let session = agent.session(&unit.loaded);
    let providers = session.providers();
    log_selection(agent, unit, providers, addresses);
    check_hidden(agent, &unit.site.working, &caller.command, theirs)?;
    let Some(backend) = written_backend(unit, caller) else {
        return Ok(());
    };

    let site = &unit.site;
    let command = &caller.command;
    let typed = (!is_own).then_some(command);
    let comparison = agent.comparison(providers, theirs);
    let mut doubts = doubts(
        &comparison,
        [&site.working, site.source()],
        typed,
        addresses,
    )?;

    if let Some(exported) = exported {
        if *exported != unit.loaded.variant {
            doubts.differences.push(message!(
                "tofu has the key of the module and workspace in which `keyhost exec` started",
                help = "run `keyhost rekey --migrate-to opentofu` instead"
            ));
        }
        doubts
            .differences
            .extend(lost_namespace(providers, addresses, theirs));
        if !doubts.differences.is_empty() {
            let cause = message!("the migration could use the wrong key");
            return Err(refusal(site.source(), doubts.differences, Some(cause)));
        }
    }

    if !(doubts.differences.is_empty() && doubts.guesses.is_empty()) {
        let edits = doubts.has_default
            && !is_own
            && matches!(command.words()[..], ["state" | "taint" | "untaint", ..]);
        let obstacle = obstacle(agent, unit, &backend, theirs, command)
            .unwrap_or_else(|error| Some(Obstacle::Unconfirmed(error.explain())));
        doubts = pass_gate(site.source(), doubts, obstacle, edits)?;
    }

    // Commands such as `init` and `output` rarely get the variables, even in a correct setup.
    if plans_or_writes(command) || command.stores_data() {
        for warning in warnings(site.source(), doubts) {
            agent.warn_once(&warning);
        }
    }
    Ok(())
}

/// Returns the doubts that remain as warnings, or refuses. With `edits`, the command edits the
/// state under a key that a variable's default has selected, so it must not change the readers.
fn pass_gate(
    module: &Path,
    mut doubts: Doubts,
    obstacle: Option<Obstacle>,
    edits: bool,
) -> Result<Doubts> {
    match obstacle {
        None => doubts.guesses.clear(),
        Some(Obstacle::Changes(cause) | Obstacle::Unconfirmed(cause))
            if !doubts.differences.is_empty() =>
        {
            return Err(refusal(module, doubts.differences, Some(cause)));
        }
        Some(Obstacle::Changes(cause)) if edits => {
            return Err(refusal(module, doubts.guesses, Some(cause)));
        }
        Some(_) => {}
    }
    Ok(doubts)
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

fn log_selection(agent: &Agent, unit: &Unit, providers: &KeyProviders<'_>, addresses: &[Address]) {
    let log = &providers.blocks.components.log;
    if !log.shows_decisions() {
        return;
    }

    let note = |text: String| log.decision(&shown(unit.site.source()), &text);
    let config = shown(&unit.loaded.path);
    let workspace = &unit.workspace;
    note(format!("configuration {config}, workspace {workspace}"));

    let selection = selection::of(providers, addresses);
    for name in selection.variables {
        if let Some(origin) = providers.config.variable_origin(name) {
            note(format!("var.{name} is from {origin}"));
        }
    }
    for (address, setting) in selection.settings {
        if let Some((name, _)) = effective(setting, |name| agent.environment().value(name)) {
            note(format!("{address} uses {name} from keyhost's environment"));
        }
    }
    for address in addresses {
        note(format!(
            "the key is from {}",
            selection::describe(providers, address)
        ));
    }
}

/// Warns if the user's own commands in this module would select another key. Guesses count only if
/// `changes_key`.
pub(crate) fn warn_about_inputs(
    module: &Module<'_>,
    providers: &KeyProviders<'_>,
    changes_key: bool,
) {
    let agent = module.runner.agent();
    let site = &module.location.site;
    let launch = &module.launch;

    let tofu = [(program::VARIABLE.into(), launch.program.clone())];
    let environment = tofu.into_iter().chain(launch.environment.iter()).collect();
    let comparison = agent.comparison(providers, &environment);

    let address = writer(providers, &TargetName::State);
    let mut doubts = doubts(
        &comparison,
        [&site.working, site.source()],
        None,
        address.as_slice(),
    )
    .unwrap_or_default();
    if !changes_key {
        doubts.guesses.clear();
    }

    for warning in warnings(site.source(), doubts) {
        agent.warn_once(&warning);
    }
}

impl KeyProviders<'_> {
    /// Checks that these providers may encrypt a state file of `module`.
    ///
    /// # Errors
    /// If `tofu` would select another key there.
    #[doc(hidden)]
    pub fn check_inputs_in(&self, module: &Path) -> Result<()> {
        self.check_rotation_in(module, None)
    }

    /// Like [`Self::check_inputs_in`]. If the method that encrypts has decrypted the file,
    /// `metadata` is that of the old envelope and of the new one.
    #[doc(hidden)]
    pub fn check_rotation_in(
        &self,
        module: &Path,
        metadata: Option<(&StoredMetadata, &StoredMetadata)>,
    ) -> Result<()> {
        let address = writer(self, &TargetName::State);
        let environment = Environment::current();
        let comparison = Comparison::within(self, &environment);
        let mut doubts = doubts(&comparison, [module; 2], None, address.as_slice())?;

        let own = |metadata: &StoredMetadata| {
            let (stored, _) = unwrap(metadata.clone());
            stored
        };
        if metadata.is_some_and(|(old, new)| access_changes(&own(old), &own(new)).is_empty()) {
            doubts.guesses.clear();
        } else if !doubts.differences.is_empty() {
            return Err(refusal(module, doubts.differences, None));
        }

        for warning in warnings(module, doubts) {
            if self.user.is_new_warning(warning.clone()) {
                self.user.callbacks.warn(&warning);
            }
        }
        Ok(())
    }

    /// Applies the agent's comparison of inputs to the `tofu` that started this process. `options`
    /// describe this configuration.
    ///
    /// # Errors
    /// If `tofu` would select another key.
    #[doc(hidden)]
    pub fn check_inputs_for_tofu(
        &self,
        address: &Address,
        options: impl FnOnce() -> Result<Options>,
    ) -> Result<()> {
        let addresses = slice::from_ref(address);
        let environment = Environment::current();
        let caller = Caller::started_by_tofu(&environment).with_environment(&environment);
        let comparison = Comparison::within(self, &environment);
        let module = caller.directory();
        if doubts(&comparison, [module; 2], Some(&caller.command), addresses)? == Doubts::default()
        {
            return Ok(());
        }

        // The agent collects the doubts again, because only it knows a Terragrunt unit's source.
        let agent = Agent::new(options()?.context(self.config.context().clone()))?;
        check_inputs(&agent, &agent.resolve(&caller)?, &caller, addresses, None)
    }
}

fn plans_or_writes(command: &CommandLine) -> bool {
    !command.only_reads_state() || command.words() == ["plan"]
}

/// Why the state in `backend` does not confirm keyhost's key for a command.
fn obstacle(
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
    ) || !plans_or_writes(command);
    let is_empty = state.resources.is_empty() && state.outputs.is_empty();
    if is_empty && !adds_nothing {
        return Ok(Some(Obstacle::Unconfirmed(message!(
            "the state of the workspace {workspace} is empty, but already has keyhost's key",
            help = "before you select another key, delete that state, for example with `tofu workspace delete`"
        ))));
    }
    Ok(None)
}

/// The backend whose state a command may encrypt, or plans to. `None` if it encrypts nothing.
fn written_backend(unit: &Unit, caller: &Caller) -> Option<Backend> {
    let site = &unit.site;
    let command = &caller.command;
    let next = site.next_backend.as_ref().unwrap_or(&site.backend);
    let is_default = unit.workspace == keyhost_config::workspace::DEFAULT;

    let writes = match command.words()[..] {
        ["init", ..] => {
            let copies =
                !next.covers(&site.backend) && site.backend.has_local_state(&unit.workspace);
            let saved = Backend::saved(&site.working, &caller.data_directory());
            copies || site.next_backend.is_none() && saved.is_none()
        }
        ["workspace", ..] => command.has("state"),
        _ => false,
    };
    if writes || plans_or_writes(command) {
        return Some(state_file_backend(unit, command).unwrap_or_else(|| site.backend.clone()));
    }

    // Most backends write an empty state when they open a missing one.
    match next.kind.as_str() {
        "http" | "local" => None,
        "consul" | "s3" if is_default => None,
        _ => Some(next.clone()),
    }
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

/// OpenTofu's `openbao` has no `namespace`, so its environment has to name the same one.
fn lost_namespace(
    providers: &KeyProviders<'_>,
    addresses: &[Address],
    environment: &Environment,
) -> Option<Message> {
    let (_, theirs) = effective(&BAO_NAMESPACE, |name| environment.value(name)).unwrap_or_default();
    addresses
        .iter()
        .flat_map(|address| providers.config.providers_behind(address))
        .filter(|address| address.kind() == "openbao")
        .find_map(|address| {
            let own = selection::plain_value(providers, &address, "namespace")?;
            (own.as_str()?.trim_end_matches('/') != theirs).then(|| {
                message!(
                    "OpenTofu's openbao provider has no `namespace`",
                    help = "set BAO_NAMESPACE to the namespace of {address}"
                )
            })
        })
}

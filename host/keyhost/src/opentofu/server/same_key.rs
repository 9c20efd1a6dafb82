//! keyhost encrypts with the key that OpenTofu would select from the same block, or says otherwise.
//!
//! Each entry point collects the [`Doubts`] about a key, lets the state confirm it, and then refuses
//! or warns. The rules are in `docs/reference/key-decisions.md`.

use std::path::Path;
use std::{mem, slice};

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Explain, Message, message};

use super::confirmation::{Obstacle, copies_local_state, obstacle, written_backend};
use super::doubts::{Doubts, refusal};
use crate::error::{Result, strictly};
use crate::keys::cache::lock;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::selection::{self, BAO_NAMESPACE, writer};
use crate::keys::overridden;
use crate::opentofu::agent::difference::{Comparison, effective};
use crate::opentofu::agent::protocol::{Call, Role};
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::agent::secrets::check_hidden;
use crate::opentofu::agent::{Agent, Options};
use crate::opentofu::paths::shown;
use crate::opentofu::runner::module::Module;
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::loader::Variant;
use crate::opentofu::unit::program;
use crate::opentofu::unit::resolver::Unit;
use crate::opentofu::unit::state_paths::StatePaths;

/// The metadata of a state's old envelope and of its new one, if one method has both keys.
type Rotation<'a> = Option<(&'a StoredMetadata, &'a StoredMetadata)>;

/// Whether a rekey writes.
#[derive(Clone, Copy)]
pub(crate) enum Run {
    Real,
    Preview,
}

/// How the configured key relates to the state that a rekey rewrites.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewKey {
    /// It decrypts the state, and keeps its readers and context.
    Same,
    /// It is the state's first key, or another one.
    Other,
    /// The state moves to a method that does not use it.
    Unused,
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
    let comparison = Comparison {
        location: Some(backend.describe(&unit.workspace, theirs)),
        ..agent.comparison(providers, theirs)
    };
    let mut doubts = Doubts::collect(
        &comparison,
        [&site.working, site.source()],
        typed,
        addresses,
    )?;
    if is_own {
        // `rekey` and `status` check the `selecting_variables` instead.
        doubts.forget_variables();
        doubts.opaque.clear();
    } else if shows_warnings(unit, command) {
        doubts.add_branch(providers, addresses);
    }

    if let Some(exported) = exported {
        doubts
            .differences
            .extend(lost_namespace(providers, addresses, theirs));
        check_export(unit, exported, &doubts)?;
    }

    judge(agent, unit, &backend, theirs, command, doubts)
}

/// Lets the state in `backend` confirm the key, and then refuses or warns.
fn judge(
    agent: &Agent,
    unit: &Unit,
    backend: &Backend,
    theirs: &Environment,
    command: &CommandLine,
    mut doubts: Doubts,
) -> Result<()> {
    let module = unit.site.source();
    let warns = shows_warnings(unit, command);

    if !doubts.differences.is_empty() || (warns && doubts.has_guesses()) {
        let obstacle = obstacle(agent, unit, backend, theirs, command)
            .unwrap_or_else(|error| Some(Obstacle::Unconfirmed(error.explain())));
        match obstacle {
            None => doubts.confirm(),
            Some(obstacle) => check_unconfirmed(module, command, &doubts, obstacle)?,
        }
    }

    if writes(unit, command) {
        doubts.check_strict(module)?;
    } else {
        doubts.opaque.clear();
    }
    if warns {
        warn(agent, module, &doubts);
    }
    Ok(())
}

pub(super) fn writes(unit: &Unit, command: &CommandLine) -> bool {
    let is_dry_run = command.flag("dry-run") == Some(true);
    (command.stores_data() && !is_dry_run) || copies_local_state(unit, command)
}

/// Commands such as `init` and `output` rarely get the variables, even in a correct setup.
fn shows_warnings(unit: &Unit, command: &CommandLine) -> bool {
    writes(unit, command) || command.plans_or_writes()
}

/// If `tofu` has other inputs, keyhost writes only a state that confirms its key. A default
/// never changes the readers through a command that only edits the state, nor does a given value
/// that `strict` cannot check.
fn check_unconfirmed(
    module: &Path,
    command: &CommandLine,
    doubts: &Doubts,
    obstacle: Obstacle,
) -> Result<()> {
    let only_edits = matches!(command.words()[..], ["state" | "taint" | "untaint", ..]);
    match obstacle {
        Obstacle::Changes(cause) | Obstacle::Unconfirmed(cause)
            if !doubts.differences.is_empty() =>
        {
            Err(refusal(module, &doubts.differences, Some(cause)))
        }
        Obstacle::Changes(cause) if only_edits && !doubts.defaults.is_empty() => {
            Err(refusal(module, &doubts.defaults, Some(cause)))
        }
        Obstacle::Changes(cause) if !doubts.unchecked_values.is_empty() => Err(refusal(
            module,
            &doubts.unchecked_values,
            Some(strictly(cause)),
        )),
        _ => Ok(()),
    }
}

/// Refuses any difference for a state that leaves keyhost, where no state can confirm the key.
fn check_export(unit: &Unit, exported: &Variant, doubts: &Doubts) -> Result<()> {
    let mut differences = doubts.differences.clone();
    if *exported != unit.loaded.variant {
        differences.push(message!(
            "tofu has the key of the module and workspace in which `keyhost exec` started",
            help = "run `keyhost rekey --migrate-to opentofu` instead"
        ));
    }
    if differences.is_empty() {
        return Ok(());
    }

    let cause = message!("the migration could use the wrong key");
    Err(refusal(unit.site.source(), &differences, Some(cause)))
}

/// The agent shows each warning now, and `exec` repeats it last.
fn warn(agent: &Agent, module: &Path, doubts: &Doubts) {
    for warning in doubts.warnings(module) {
        agent.warn_about_key(&warning);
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

/// The variables that give a state the key of this command, rather than one of its own.
fn selecting_variables<'a>(
    module: &Module<'_>,
    providers: &KeyProviders<'a>,
    workspace: &str,
) -> Vec<&'a str> {
    let listed = &module.location.workspaces;
    if listed.is_empty() || listed.iter().any(|name| name == workspace) {
        return selection::command_variables(providers).collect();
    }

    // The `var_files` were declared for other workspaces.
    let address = writer(providers, &TargetName::State);
    selection::plain_variables(providers, address.as_slice())
}

/// Call this before `rekey` writes. The real rewrite compares `tofu`'s inputs itself, so only
/// a preview does that here.
pub(crate) fn check_rekey(
    module: &Module<'_>,
    providers: &KeyProviders<'_>,
    workspace: &str,
    new_key: NewKey,
    run: Run,
) -> Result<()> {
    let variables = match new_key {
        NewKey::Same | NewKey::Other => selecting_variables(module, providers, workspace),
        NewKey::Unused => Vec::new(),
    };

    let mut doubts = usual_doubts(module, providers, run);
    doubts.add_rewrite(&variables, new_key == NewKey::Other);
    doubts.add_branch(providers, writer(providers, &TargetName::State).as_slice());

    let source = module.location.site.source();
    doubts.check_strict(source)?;
    warn(module.runner.agent(), source, &doubts);
    Ok(())
}

/// For `status`: warns if the user's own commands in this module would select another key. Returns
/// a variable through which a rekey could give the state another environment's key.
pub(crate) fn review_inputs<'a>(
    module: &Module<'_>,
    providers: &KeyProviders<'a>,
    workspace: &str,
    is_confirmed: bool,
) -> Option<&'a str> {
    let mut doubts = usual_doubts(module, providers, Run::Preview);
    let opaque = mem::take(&mut doubts.opaque);
    doubts.aliases.clear();
    if is_confirmed {
        doubts.confirm();
    }
    warn(
        module.runner.agent(),
        module.location.site.source(),
        &doubts,
    );

    selecting_variables(module, providers, workspace)
        .into_iter()
        .find(|name| !is_confirmed || opaque.iter().any(|variable| variable.name == *name))
}

fn usual_doubts(module: &Module<'_>, providers: &KeyProviders<'_>, run: Run) -> Doubts {
    let site = &module.location.site;
    let launch = &module.launch;

    let tofu = [(program::VARIABLE.into(), launch.program.clone())];
    let environment = tofu.into_iter().chain(launch.environment.iter()).collect();
    let comparison = module.runner.agent().comparison(providers, &environment);

    let address = writer(providers, &TargetName::State);
    let addresses = address.as_slice();
    let directories = [&site.working, site.source()];
    let mut doubts = match run {
        Run::Real => Doubts::about_rewrite(&comparison, directories, addresses),
        Run::Preview => {
            Doubts::collect(&comparison, directories, None, addresses).unwrap_or_default()
        }
    };
    // `rekey` and `status` check the `selecting_variables` instead.
    doubts.forget_variables();
    doubts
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
    pub fn check_rotation_in(&self, module: &Path, metadata: Rotation<'_>) -> Result<()> {
        let variables: Vec<_> = selection::command_variables(self).collect();
        self.check_file(module, self.doubts_in(module, false)?, &variables, metadata)
    }

    /// Like [`Self::check_rotation_in`], for a file that may be one of `states`. If the user has
    /// named the configuration, only the variables of opaque blocks are compared with `tofu`'s.
    #[doc(hidden)]
    pub fn check_state_file(
        &self,
        states: &StatePaths,
        file: &Path,
        is_named: bool,
        metadata: Rotation<'_>,
    ) -> Result<()> {
        let Some(module) = states.module_of(file) else {
            return Ok(());
        };
        let doubts = self.doubts_in(module, is_named)?;

        let variables: Vec<_> = selection::command_variables(self)
            .filter(|name| !states.declares_value(file, self.config, name))
            .collect();
        self.check_file(module, doubts, &variables, metadata)
    }

    fn doubts_in(&self, module: &Path, is_named: bool) -> Result<Doubts> {
        let address = writer(self, &TargetName::State);
        let environment = Environment::current();
        let comparison = Comparison::within(self, &environment);
        if is_named {
            return Ok(Doubts::about_rewrite(
                &comparison,
                [module; 2],
                address.as_slice(),
            ));
        }
        Doubts::collect(&comparison, [module; 2], None, address.as_slice())
    }

    fn check_file(
        &self,
        module: &Path,
        mut doubts: Doubts,
        selecting_variables: &[&str],
        metadata: Rotation<'_>,
    ) -> Result<()> {
        let own = |metadata: &StoredMetadata| {
            let (stored, _) = unwrap(metadata.clone());
            stored
        };
        let changes_key = self.has_recovery_identity()
            || metadata.is_none_or(|(old, new)| !access_changes(&own(old), &own(new)).is_empty());
        if changes_key && !doubts.differences.is_empty() {
            return Err(refusal(module, &doubts.differences, None));
        }
        doubts.add_rewrite(selecting_variables, changes_key);

        doubts.check_strict(module)?;
        for warning in doubts.warnings(module) {
            self.user.warn_once(&warning);
        }
        Ok(())
    }

    /// Applies the agent's check of `TF_ENCRYPTION` to the `tofu` that started this process.
    ///
    /// # Errors
    /// If that `tofu` writes, and the variable replaces a team key or a `strict` configuration's key.
    #[doc(hidden)]
    pub fn check_override_for_tofu(&self) -> Result<()> {
        match overridden::check(self) {
            Err(error) if CommandLine::of_tofu(&Environment::current()).stores_data() => Err(error),
            _ => Ok(()),
        }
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
        let mut doubts =
            Doubts::collect(&comparison, [module; 2], Some(&caller.command), addresses)?;
        if caller.command.only_prints_state() {
            doubts.opaque.clear();
        } else {
            doubts.add_branch(self, addresses);
        }
        if doubts.warnings(module).is_empty() && !doubts.has_guesses() {
            return Ok(());
        }

        // The agent collects the doubts again, because only it knows a Terragrunt unit's source.
        let agent = Agent::new(options()?.context(self.config.context().clone()))?;
        check_inputs(&agent, &agent.resolve(&caller)?, &caller, addresses, None)
    }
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

#[cfg(test)]
mod tests;

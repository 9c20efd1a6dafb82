//! The [key check](super) for a `tofu` command.
//!
//! keyhost evaluates a key provider's block with its own variables and environment. If `tofu` would
//! select another key from the same block, as after `-var env=prod`, keyhost must warn or refuse.
//!
//! [`CommandCheck`] collects the [`Doubts`], which are the reasons why the key may be wrong. A
//! [`Case`] weighs them against what the state and the saved plan show ([`proof`]).
//!
//! A call of the generated `TF_ENCRYPTION` arrives through [`check_first_call`]. A module's own
//! `encryption` block reaches [`check_inputs`] through the agent or, if there is none, through
//! [`KeyProviders::check_inputs_for_tofu`].
//!
//! A [`Unit`] is one state, with its module and configuration. Its *location* is its backend
//! settings.

use std::slice;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;

use super::doubts::{DoubtKind, Doubts};
use super::proof::{self, Proof};
use super::verdict::{Action, Case, Command};
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{self, writer};
use crate::keys::overridden;
use crate::opentofu::agent::difference::{Comparison, Tofu, effective};
use crate::opentofu::agent::protocol::{Call, Role};
use crate::opentofu::agent::secrets::check_hidden;
use crate::opentofu::agent::{Agent, Options};
use crate::opentofu::server::plan_location::{self, LocationRecord};
use crate::opentofu::server::writes::{creates_missing_state, writes, written_backend};
use crate::opentofu::state_resolution::backend::Backend;
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::download::Download;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::loader::Variant;
use crate::opentofu::state_resolution::resolver::Unit;
use crate::paths::shown;

#[derive(Clone, Copy)]
pub(crate) enum KeySource<'a> {
    Keyhost,
    /// `--migrate-to opentofu` has given `tofu` copies of the key provider blocks of this evaluated
    /// configuration. It may be that of another module or workspace than the unit's.
    Export(&'a Variant),
}

/// Checks the request for a new key that `tofu` makes when it starts, before it changes anything.
pub(crate) fn check_first_call(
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

    // `tofu` makes one such call for each kind of data, and one check covers all the keys. It runs
    // at the call for the state, or at that for the plan if the state has no key.
    let is_checked_target = call.target == TargetName::State || state.is_none();
    let source = match &call.role {
        Role::Write { .. } if is_checked_target => KeySource::Keyhost,
        Role::Export(variant) => KeySource::Export(variant),
        _ => return Ok(()),
    };

    let mut addresses: Vec<_> = state.into_iter().chain(plan).collect();
    addresses.dedup();
    check_inputs(agent, unit, caller, &addresses, source)
}

/// Refuses or warns if the calling `tofu` would select other keys from these providers.
pub(crate) fn check_inputs(
    agent: &Agent,
    unit: &Unit,
    caller: &Caller,
    addresses: &[Address],
    source: KeySource<'_>,
) -> Result<()> {
    // OpenTofu's versions can parse one command line differently, and every reading must pass.
    for reading in caller.readings() {
        // A client sends `tofu`'s environment with each request that needs this check.
        let Some(theirs) = &reading.environment else {
            continue;
        };

        let check = CommandCheck {
            agent,
            unit,
            caller: &reading,
            theirs,
            addresses,
            source,
            // `scratch` has each directory in which keyhost runs `tofu` itself, as for `rekey`.
            is_run_by_keyhost: agent
                .resolver
                .scratch
                .lock()
                .contains_key(reading.directory()),
        };
        check.run()?;
    }
    Ok(())
}

struct CommandCheck<'a> {
    agent: &'a Agent,
    unit: &'a Unit,
    caller: &'a Caller,
    /// The environment of `tofu`.
    theirs: &'a Environment,
    addresses: &'a [Address],
    source: KeySource<'a>,
    is_run_by_keyhost: bool,
}

impl CommandCheck<'_> {
    fn run(&self) -> Result<()> {
        let Self { agent, unit, .. } = *self;
        let line = &self.caller.command;
        // `rekey` pushes only to save or restore a spare copy. Its re-encrypting `tofu` is checked.
        if self.is_run_by_keyhost && line.words().starts_with(&["state", "push"]) {
            return Ok(());
        }

        let session = agent.session(&unit.loaded);
        log_selection(agent, unit, session.providers(), self.addresses);
        // `exec` hides secret `TF_VAR_…` values. Whether or not `tofu` encrypts anything, it must
        // not use the module's default in place of one.
        check_hidden(agent, &unit.site.working, line, self.theirs)?;
        warn_if_unlisted(agent, unit, line);

        match written_backend(unit, self.caller) {
            Some(backend) => self.check_key(session.providers(), &backend),
            // The command encrypts nothing, not even the empty state that opening may create.
            None => Ok(()),
        }
    }

    fn check_key(&self, providers: &KeyProviders<'_>, backend: &Backend) -> Result<()> {
        let Self { agent, unit, .. } = *self;
        let line = &self.caller.command;
        let command = Command {
            action: action(unit, line),
            // Such a command, like `taint`, changes the state without evaluating the module.
            only_edits: line.ignores_module_variables(),
            creates_workspace: line.creates_workspace(),
            creates_missing_state: !self.is_run_by_keyhost
                && creates_missing_state(unit, line, backend),
            may_copy_other_workspaces: !self.is_run_by_keyhost
                && unit.site.may_copy_other_workspaces(self.caller),
            is_export: matches!(self.source, KeySource::Export(_)),
        };
        let prove = || proof::of_state(agent, unit, backend, self.theirs, line);

        // `call::check_call` keeps a leftover `TF_ENCRYPTION` from replacing the key of a write. A
        // command such as `init` writes only if there is no state yet, so that is refused here.
        if command.creates_missing_state
            && let Err(error) = overridden::check(providers)
            && prove().proof == Proof::Absent
        {
            return Err(error);
        }

        let comparison = Comparison {
            location: Some(backend.describe(&unit.workspace, self.theirs)),
            ..agent.comparison(providers, self.theirs)
        };
        // keyhost's own command line has none of the user's options. What matters then is that the
        // user's usual `tofu apply` selects the same key.
        let apply = comparison.usual_command("apply");
        let tofu = if self.is_run_by_keyhost {
            Tofu::usual(&unit.site.working, &apply)
        } else {
            Tofu::typed(&unit.site.working, line)
        };

        let doubts = self.doubts(&comparison, tofu, backend, command);
        let warnings = Case::new(doubts, command)
            .with_plan(|| proof::of_plan(providers, tofu, self.addresses))
            .decide(prove)?;
        for warning in warnings {
            agent.warn_about_key(&warning);
        }
        Ok(())
    }

    /// If you add a doubt here, add it to [`KeyProviders::is_clear_without_location`] too.
    fn doubts(
        &self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        backend: &Backend,
        command: Command,
    ) -> Doubts {
        let Self { agent, unit, .. } = *self;
        let providers = comparison.providers;

        let mut doubts = Doubts::new(providers, unit.site.source());
        doubts.add_inputs(comparison, tofu, self.addresses);
        let lookup = &agent.resolver.lookup;
        let mismatch = plan_location::mismatch(providers, lookup, &unit.site, self.caller);
        doubts.add_warning(DoubtKind::OtherLocation, mismatch);

        if !self.is_run_by_keyhost {
            // The Git checkout may lack a team member's removal. Asking Git takes time.
            if command.action == Action::Writes
                || command.creates_workspace
                || command.creates_missing_state
            {
                doubts.add_branch(providers, self.addresses);
            }
            // With `-lock=false`, `tofu` decrypts a local state again before it saves it, and may
            // get another key unless the agent has kept the configuration of its first call.
            let reads_again = backend.is_local() && self.caller.command.writes_without_lock();
            if reads_again && agent.running.of(self.caller).is_none() {
                doubts.add_unkept_key();
            }
        }
        if let KeySource::Export(variant) = self.source {
            let is_own_copy = *variant == unit.loaded.variant;
            doubts.add_export(comparison, self.addresses, is_own_copy);
        }
        doubts
    }
}

fn action(unit: &Unit, command: &CommandLine) -> Action {
    if writes(unit, command) {
        Action::Writes
    } else if command.plans_or_writes() {
        Action::Plans
    } else {
        Action::Opens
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
        let provider = selection::describe(providers, address);
        note(format!("the key is from {provider}"));
    }
}

/// Warns about a write with a team key to a Terragrunt unit that `rekey` will not find. A removed
/// member could still read that state.
fn warn_if_unlisted(agent: &Agent, unit: &Unit, command: &CommandLine) {
    if (writes(unit, command) || command.creates_workspace())
        && agent.session(&unit.loaded).has_team()
        && let Some(warning) = unit.site.unlisted_unit(&agent.resolver.lookup)
    {
        agent.warn(&warning);
    }
}

impl KeyProviders<'_> {
    /// Applies the agent's check of `TF_ENCRYPTION` to the `tofu` that started this process.
    ///
    /// # Errors
    /// If it writes, and the variable replaces a team key or a `strict` configuration's key.
    #[doc(hidden)]
    pub fn check_override_for_tofu(&self) -> Result<()> {
        let Err(error) = overridden::check(self) else {
            return Ok(());
        };

        let may_write = CommandLine::of_tofu(&Environment::current())
            .readings()
            .iter()
            .any(|reading| reading.stores_data() || reading.creates_workspace());
        if may_write {
            return Err(error);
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
        // Most commands cause no doubt, and need no agent to find their location.
        let is_clear = caller
            .readings()
            .all(|reading| self.is_clear_without_location(&reading, &environment, addresses));
        // Terragrunt runs `tofu` in a download directory. See `warn_if_unlisted`.
        let may_be_unlisted =
            caller.command.stores_data() && Download::containing(caller.directory()).is_some();
        if is_clear && !may_be_unlisted {
            return Ok(());
        }

        // Only an agent can find the location and a Terragrunt unit's source.
        let agent = Agent::new(options()?.context(self.config.context().clone()))?;
        let unit = agent.resolve(&caller);
        if !is_clear {
            return check_inputs(&agent, &unit?, &caller, addresses, KeySource::Keyhost);
        }

        if let Ok(unit) = unit {
            warn_if_unlisted(&agent, &unit, &caller.command);
        }
        Ok(())
    }

    /// Whether the caller's command is allowed without a warning, whatever backend it uses.
    ///
    /// This is a shortcut for [`CommandCheck`], and must assume the worst wherever that uses the
    /// unit. It needs no `check_hidden`, because this process has the same environment as `tofu`.
    fn is_clear_without_location(
        &self,
        caller: &Caller,
        environment: &Environment,
        addresses: &[Address],
    ) -> bool {
        let comparison = Comparison::within(self, environment);
        let tofu = Tofu::typed(caller.directory(), &caller.command);

        let mut doubts = Doubts::new(self, tofu.module);
        doubts.add_inputs(&comparison, tofu, addresses);
        // The backend can decide whether the command writes or creates a state, so assume both.
        let action = if caller.command.only_prints_state() {
            Action::Opens
        } else {
            doubts.add_branch(self, addresses);
            Action::Writes
        };
        let command = Command {
            creates_missing_state: true,
            ..action.into()
        };
        let case = Case::new(doubts, command).with_plan(|| proof::of_plan(self, tofu, addresses));

        // These stand for `add_unkept_key`, `plan_location::mismatch` and the check of a leftover
        // `TF_ENCRYPTION`, in that order.
        let needs_location = caller.command.writes_without_lock()
            || LocationRecord::of_plan(caller).is_some()
            || overridden::check(self).is_err();
        case.is_clear() && !needs_location
    }
}

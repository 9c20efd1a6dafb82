//! Generates the `TF_ENCRYPTION` that connects `tofu` to an *agent*: the part of keyhost that
//! serves keys while a command runs.
//!
//! `tofu` cannot run keyhost's key providers. So each *target* of the configuration (`state`,
//! `plan` or a remote state) is rewritten with `external` key providers and methods that call the
//! agent. That takes three steps:
//!
//! 1. A [`Survey`] finds what the modules need, and which of their own settings must not be
//!    replaced.
//! 2. [`targets`](mod@targets) lists the targets and their methods.
//! 3. [`Writer`] turns each target into HCL.
//!
//! The variable is generated for a *unit*, which is one state with its configuration. But a
//! *wrapper*, such as Terragrunt or a script, passes the same value to `tofu` in any module. So
//! each call tells the agent which unencrypted data the value allows, and the agent can refuse a
//! module whose own configuration is stricter.

pub(super) mod committed;

mod blocks;
mod targets;
mod writer;

use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::generate::{Block, Body};
use keyhost_config::inputs::Inputs;
use keyhost_config::paths::{canonical, directory_of};
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Result, failure};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::migration::Migration;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;
use keyhost_secrets::message::Explain;
use zeroize::Zeroizing;

use super::agent::Agent;
use super::agent::invocation::{Invocation, Mode};
use super::agent::protocol::{Callback, Expected};
use super::state_resolution::resolver::Unit;
use super::state_resolution::survey::Survey;
use super::state_resolution::tree::Tree;
use blocks::Blocks;
use targets::{ensure_state_target, targets};
use writer::Writer;
use writer::probe::add_plaintext_probe;

pub(crate) use writer::decryption_keys;

/// Starts the [probe](render_probe) of a named configuration, such as one for tokens. The shim
/// treats that value as absent, and so still gives each module its own key.
pub const NOT_FOR_SHIM: &str = "# keyhost's shim replaces these settings.\n";

/// Options for the generated `TF_ENCRYPTION`.
#[derive(Clone, Debug)]
pub struct Encryption {
    /// The command line with which `tofu` starts keyhost.
    program: Vec<String>,
    pub(super) migration: Migration,
    pub(super) access: Access,
    pub(crate) is_drill: bool,
    pub(super) scope: Scope,
    /// If keyhost itself starts `tofu`, the directory and workspace that it intends. Each call
    /// carries them, so that the agent notices if a version manager's shim has changed them.
    pub(super) expected: Option<Box<Expected>>,
}

/// What the generated settings let `tofu` do with the state, whatever its command tries to do.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Normal operation.
    #[default]
    ReadWrite,
    /// No key for new data is created, and every write fails.
    ReadOnly,
    /// Forces a fallback to decrypt the state, so that `tofu` re-encrypts it even if it is
    /// unchanged.
    Rewrite,
}

/// The targets that the commands need keys for. Other targets are left out, because `tofu` starts a
/// process for every key provider that it is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Everything,
    /// keyhost's own commands in a *scratch module*: a temporary one with only a unit's backend
    /// settings. It has no plans or remote states.
    State,
    /// Commands that only configure the backend or list its workspaces. They can neither read nor
    /// write a state.
    Backend,
}

impl Encryption {
    /// Makes `tofu` call `program`, a command line that receives the arguments of a
    /// [`Callback`].
    pub fn new(program: Vec<String>) -> Self {
        Self {
            program,
            migration: Migration::None,
            access: Access::ReadWrite,
            is_drill: false,
            scope: Scope::Everything,
            expected: None,
        }
    }

    /// Makes `tofu` call the running executable.
    ///
    /// # Errors
    /// If its path is unknown or not UTF-8.
    pub fn with_current_exe() -> Result<Self> {
        let path = env::current_exe()
            .ok()
            .and_then(|path| path.into_os_string().into_string().ok())
            .ok_or_else(|| failure("failed to find the current executable"))?;
        Ok(Self::new(vec![path]))
    }

    /// Moves states from or to another method.
    #[must_use]
    pub fn migration(mut self, migration: Migration) -> Self {
        self.migration = migration;
        self
    }

    /// Sets what `tofu` can do with the state.
    #[must_use]
    pub fn access(mut self, access: Access) -> Self {
        self.access = access;
        self
    }

    pub(super) fn callback_command(&self, callback: &Callback) -> Result<Vec<String>> {
        Ok([&self.program[..], &callback.to_arguments()?].concat())
    }

    /// The value of `TF_ENCRYPTION` for a command. Only
    /// [`OtherMethod::OpenTofu`](keyhost_keys::migration::OtherMethod::OpenTofu) adds secrets.
    ///
    /// # Errors
    /// If the configuration has no target, or a method that `tofu` cannot be given, if the
    /// migration would leave an enforced target unencrypted, or if `TF_ENCRYPTION` replaces the
    /// key of a command that writes. [`Migration::To`] is only for [`Module::rekey`](crate::Module::rekey).
    pub fn render(&self, agent: &Agent, invocation: &Invocation) -> Result<Zeroizing<String>> {
        // `tofu` truncates a local state before it tries the method, and would save plans unencrypted.
        if matches!(self.migration, Migration::To(_)) {
            return Err(failure("only a rekey can move states to another method"));
        }

        let unit = invocation.unit(agent)?;
        // A leftover `TF_ENCRYPTION` may have replaced the configured key with an unencrypted
        // method. `tofu` would never call the agent then, so its writes are checked here, even a
        // new workspace's empty state. The agent checks a wrapper's `tofu` commands when they call.
        let is_writing_tofu = invocation.mode == Mode::ReadWrite
            && (invocation.command.stores_data() || invocation.command.creates_workspace());
        if is_writing_tofu {
            agent
                .session(&unit.loaded)
                .providers()
                .check_overridden_method()?;
        }

        let mut survey = Survey::of_module(&invocation.directory, agent.environment());
        if invocation.mode == Mode::Wrapper {
            // Load all configurations now, to capture their contents before the command can change
            // them, and to learn which variables are secret.
            agent.resolver.visible_configs();
            survey_for_wrapper(&mut survey, agent, &unit, invocation);
        }

        self.render_surveyed(agent, &unit, invocation, &survey)
    }

    /// Like [`Encryption::render`], for the commands that keyhost itself runs on a unit's state.
    /// `module` is the directory whose files `tofu` reads. It may be a [scratch one](Scope::State).
    pub(super) fn render_state_command(
        &self,
        agent: &Agent,
        unit: &Unit,
        module: &Path,
    ) -> Result<Zeroizing<String>> {
        let mut survey = Survey::of_module(&unit.site.working, agent.environment());
        // A scratch module has no data sources or fallbacks. But the real module's `encryption`
        // block must still read the state that is written, so its metadata keys, `own_keys`, stay.
        if module != unit.site.working {
            survey = Survey {
                own_keys: survey.own_keys,
                ..Survey::default()
            };
        }

        // `rekey` rewrites a state with `state rm`. It stands for any command that may write a
        // state, but no plan. `self.access` decides whether the write succeeds.
        let invocation = Invocation::new(&["tofu", "state", "rm"].map(OsString::from));
        self.render_surveyed(agent, unit, &invocation, &survey)
    }

    fn render_surveyed(
        &self,
        agent: &Agent,
        unit: &Unit,
        invocation: &Invocation,
        survey: &Survey,
    ) -> Result<Zeroizing<String>> {
        if matches!(&self.migration, Migration::To(method) if method.is_other_config()) {
            return Err(failure(
                "states can be migrated only from another configuration's key, not to it",
            ));
        }
        // The agent needs the same program if it starts a `tofu` itself, to read a state's key.
        agent.callback_program.get_or_init(|| self.program.clone());

        let session = agent.session(&unit.loaded);
        let providers = session.providers();
        let mut targets = targets(providers, survey, &self.migration)?;
        // A scratch module opens the real backend. Its `state` target is what refuses a write, so
        // it needs one even for a module's own block that encrypts only plans.
        if self.scope == Scope::State && self.access == Access::ReadOnly {
            ensure_state_target(&mut targets);
        }

        let mut writer = Writer::new(self, agent, unit, providers, invocation, survey, &targets)?;
        match self.scope {
            Scope::Backend => writer.add_inaccessible_state()?,
            Scope::State | Scope::Everything => writer.add_targets(&targets)?,
        }
        writer.into_text()
    }
}

/// A `TF_ENCRYPTION` for a wrapper whose own configuration encrypts nothing. Its only target is
/// an unused data source, whose key `tofu` still requests. The agent can then refuse a module
/// whose configuration does encrypt, which may be in any repository.
///
/// The `TF_ENCRYPTION` of `inherited` is kept, because a module's own block may need it.
///
/// # Errors
/// If the call to the agent cannot be encoded, or the inherited value is invalid.
pub fn render_probe(
    encryption: &Encryption,
    agent: &Agent,
    inherited: &Inputs,
) -> Result<Zeroizing<String>> {
    let lookup = &agent.resolver.lookup;
    if lookup.searches_for_configs {
        // As for any wrapper, load the configurations before the command can change them.
        agent.resolver.visible_configs();
    }

    let mut blocks = Blocks::default();
    add_plaintext_probe(encryption, agent, &mut blocks)?;
    let mut text = inherited.encryption_with(&blocks.into_body().format())?;
    if !lookup.searches_for_configs {
        text.insert_str(0, NOT_FOR_SHIM);
    }
    Ok(Zeroizing::new(text))
}

/// With [`Access::ReadOnly`], lets only the [recovery
/// identity](keyhost_keys::key_provider::KeyProviders::with_recovery_identity) decrypt, so that a wrong identity
/// causes a failure.
#[must_use]
pub fn as_recovery_drill(mut encryption: Encryption, enabled: bool) -> Encryption {
    encryption.is_drill = enabled;
    encryption
}

/// Adds the modules in which a wrapper is likely to start `tofu`.
fn survey_for_wrapper(survey: &mut Survey, agent: &Agent, unit: &Unit, invocation: &Invocation) {
    let lookup = &agent.resolver.lookup;
    if lookup.searches_for_configs {
        // A configuration that keyhost has searched for applies to the modules below it.
        let top = directory_of(&unit.loaded.path);
        for listing in &lookup.tree().listings {
            if listing.path.starts_with(&top) {
                survey.add(listing);
            }
        }
    } else {
        // A file that the user has named can be anywhere, so the command's directory is searched.
        for listing in &Tree::read(&canonical(&invocation.directory)).listings {
            survey.add(listing);
        }
    }
}

/// A `TF_ENCRYPTION` that `tofu` rejects. Use it when [`Encryption::render`] fails but the command
/// should still run, because without the variable `tofu` would write unencrypted states.
///
/// # Errors
/// None at present.
pub fn refusal(reason: &(impl Explain + ?Sized)) -> Result<String> {
    let labels = [reason.explain().one_line()];
    let block = Block::new("keyhost_error", &labels, Body::default());
    Ok(Body::of_blocks([block]).format())
}

/// Whether the configuration has a `state` or `plan` target, but leaves the target `name`
/// unencrypted. This is also false if the target's methods are invalid.
pub fn is_unencrypted(config: &Config, name: &TargetName) -> bool {
    let providers = KeyProviders::new(config, Cache::none(), Arc::new(NoLog));
    (config.has_target(&TargetName::State) || config.has_target(&TargetName::Plan))
        && providers
            .usual_decision(name)
            .is_ok_and(|decision| decision.writer().is_plaintext())
}

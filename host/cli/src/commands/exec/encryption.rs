//! Sets up encryption for the command of `keyhost exec`.
//!
//! `tofu` gets a generated `TF_ENCRYPTION` that makes it request its keys from the *agent*, the key
//! server in this process. If keyhost cannot generate that value or unlock the key for new data,
//! the command's [`Mode`] decides what happens:
//!
//! - For a `tofu` that works on a state ([`Invocation::is_tofu`]), `exec` fails before it starts
//!   the command. But a `tofu` that only reads can run without the key for new data.
//! - A *stateless* `tofu` command, such as `validate`, and `terraform`, which has no state
//!   encryption, need no key, so they run.
//! - A *wrapper* is any other program, such as Terragrunt or a script. It may never start `tofu`,
//!   so it runs too, and the problem is left for a `tofu` that it does start.
//!
//! A migration makes a failure to generate the value fatal for every command but `terraform`.

use std::path::Path;
use std::sync::Arc;

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_keys::migration::{Migration, OtherMethod};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{command, message};
use keyhost_secrets::threads::side_by_side;
use keyhost_tofu as tofu;
use keyhost_tofu::team_commands::Selector;
use keyhost_tofu::{
    Access, Agent, Invocation, Mode, Session, check_hidden_variables, check_unprotected,
    command_session, only_manages_workspaces, releasing_terminal, render_probe, reporting_after,
    unit, unlock_command,
};
use zeroize::Zeroizing;

use crate::cli::{Exec, Global};
use crate::error::Result;
use crate::global::unwrap_config_error;
use crate::{advice, files, stderr};

pub(super) enum TfEncryption {
    /// Makes `tofu` call the agent.
    Settings(Zeroizing<String>),
    /// Only makes `tofu` fail.
    Refusal(Zeroizing<String>),
}

impl TfEncryption {
    pub(super) fn as_str(&self) -> &str {
        match self {
            Self::Settings(text) | Self::Refusal(text) => text,
        }
    }
}

pub(super) struct Setup {
    pub(super) agent: Arc<Agent>,
    /// The configuration of the module in which the command starts.
    pub(super) module: Arc<Session>,
    pub(super) invocation: Invocation,
    /// From `--migrate-from`.
    pub(super) migration: Migration,
    /// Whether the command inherits the variables that hold secrets.
    pub(super) keeps_environment: bool,
    /// `None` if keyhost does not set the variable.
    pub(super) tf_encryption: Option<TfEncryption>,
}

impl Setup {
    pub(super) fn new(global: &Global, command: &Exec) -> Result<Self> {
        let invocation = Invocation::new(&command.command);
        check_directory(&invocation.directory)?;
        require_root_config(global, &invocation)?;

        let mut inputs = global.inputs()?;
        if invocation.mode == Mode::Stateless {
            // Treat empty variables as unset, because CI systems pass the empty string for a secret
            // that the job may not read.
            inputs.environment.retain(|(_, value)| !value.is_empty());
        }

        let mut migration = command
            .migrate_from
            .clone()
            .map_or(Migration::None, Migration::From);
        // `tofu` evaluates a method of the module itself, and may need secret variables for that.
        // As the manual says, naming the method is enough, even if `has_moved` replaces it below.
        let keeps_environment = command.keep_env || migration.uses_module_method();

        let load = |inputs: Inputs| {
            let options = releasing_terminal(reporting_after(
                global
                    .agent_options_with(&invocation.directory, inputs)
                    .map_err(unwrap_config_error)?
                    .shares_environment(keeps_environment),
                &invocation,
            ));
            Result::<_>::Ok(Agent::new(options)?)
        };
        let mut agent = load(inputs.clone())?;
        if migration.uses_module_method() && agent.root().config().is_overridden() {
            // The inherited `TF_ENCRYPTION` defines the method to migrate from, so it must
            // not override keyhost's own configuration. Load again without it.
            agent = load(Inputs {
                encryption: None,
                ..inputs.clone()
            })?;
        }

        // If variables or the workspace choose the team key file, suggested `keyhost team` commands
        // must select the same one.
        let module = command_session(&invocation, &agent)?;
        if let Some(key) = Selector::of_states(&agent, &module).filter(|key| key.varies) {
            advice::select_team_key(&key);
        }

        check_unprotected(&invocation, &agent)?;

        // The command does not inherit a `TF_VAR_…` that holds one of keyhost's secrets, so
        // `tofu` could silently use the variable's default. The agent checks that when `tofu`
        // requests a new key, but a `tofu` that encrypts nothing requests none. The check assumes
        // that `tofu` gets no such variable, which need not hold with `--env`.
        if invocation.is_tofu() && !encrypts_new_data(&module) && command.env.is_empty() {
            check_hidden_variables(&invocation, &agent)?;
        }

        if let Migration::From(method) = &mut migration
            && has_moved(method, &invocation, &module, &inputs)
        {
            // `tofu` cannot see the block, so use OpenTofu's own key provider with the configured
            // settings instead.
            *method = OtherMethod::OpenTofu;
        }

        let mut setup = Self {
            agent: Arc::new(agent),
            module,
            invocation,
            migration,
            keeps_environment,
            tf_encryption: None,
        };
        setup.tf_encryption = setup.render(global, command, Access::ReadWrite)?;
        Ok(setup)
    }

    /// Reads the variables and unlocks the keys. Both can prompt, so this must run before the
    /// command takes over the terminal.
    pub(super) fn unlock(&mut self, global: &Global, command: &Exec) -> Result<()> {
        let mode = self.invocation.mode;
        if mode == Mode::Stateless {
            return Ok(());
        }

        self.module.config().read_ahead()?;
        self.agent.prefetch(&self.invocation);

        // Confirming reads each secret from its source again: one that changes between reads would
        // give a key that nobody can derive later.
        let (confirmed, unlocked) = side_by_side(
            || self.module.providers().confirm(),
            || {
                if self.expects_tofu(command) {
                    unlock_command(&self.invocation, &self.agent)
                } else {
                    Ok(())
                }
            },
        );
        confirmed?;

        let Err(error) = unlocked else {
            return Ok(());
        };

        // A command that writes no state can run with settings that need no such key.
        if mode == Mode::ReadOnly || only_manages_workspaces(&self.invocation, &self.agent) {
            self.tf_encryption = self.render(global, command, Access::ReadOnly)?;
            return Ok(());
        }
        if mode == Mode::ReadWrite {
            return Err(error.into());
        }

        // The command may never need this key. If it does, `tofu` reports the error.
        Ok(())
    }

    /// Whether the purpose of the command is to run `tofu` on a state. A wrapper that is given
    /// ephemeral resources (`addresses`) may be any program that wants only their values.
    pub(super) fn expects_tofu(&self, command: &Exec) -> bool {
        self.invocation.is_tofu()
            || self.invocation.mode == Mode::Wrapper && command.addresses.is_empty()
    }

    /// Generates the value of `TF_ENCRYPTION`, if the command gets one.
    fn render(
        &self,
        global: &Global,
        command: &Exec,
        access: Access,
    ) -> Result<Option<TfEncryption>> {
        let config = self.module.config();
        let is_migrating = self.migration != Migration::None;

        // The `storage` target encrypts keyhost's own store. All other targets are for `tofu`.
        let has_tofu_target = config.targets().any(|name| name != TargetName::Storage);
        if has_tofu_target || is_migrating {
            return self.render_settings(global, access);
        }

        // A wrapper may start `tofu` in a module whose own configuration does encrypt. A *probe* is
        // a `TF_ENCRYPTION` that provides no key, but lets the agent refuse such a module.
        if self.invocation.mode == Mode::Wrapper {
            let inherited = if self.keeps_environment {
                global.inputs()?
            } else {
                Inputs::default()
            };
            let probe = render_probe(&global.tofu_encryption()?, &self.agent, &inherited)?;
            return Ok(Some(TfEncryption::Settings(probe)));
        }

        // The command needs no key, or the user runs it through `exec` for ephemeral values.
        if !self.invocation.is_tofu() || !command.addresses.is_empty() {
            return Ok(None);
        }

        // A configuration may exist only for the store or for registry tokens.
        let mut helpers = config.addresses(PluginKind::CredentialsHelper);
        if config.has_target(&TargetName::Storage) || helpers.next().is_some() {
            let path = files::shown(self.module.path());
            stderr::warning(&message!(
                "{path} has no `state` block, so keyhost does not encrypt the state"
            ));
            return Ok(None);
        }

        // `exec` has nothing to do for this `tofu`. Rendering reports that there is no target.
        self.render_settings(global, access)
    }

    fn render_settings(&self, global: &Global, access: Access) -> Result<Option<TfEncryption>> {
        let is_tofu = self.invocation.is_tofu();
        let is_migrating = self.migration != Migration::None;
        let encryption = global
            .tofu_encryption()?
            .migration(self.migration.clone())
            .access(access);

        Ok(match encryption.render(&self.agent, &self.invocation) {
            // The inherited `TF_ENCRYPTION` may declare the other method, so keep its blocks.
            Ok(text) if self.migration.uses_module_method() => {
                let merged = global.inputs()?.encryption_with(&text)?;
                Some(TfEncryption::Settings(merged.into()))
            }
            Ok(text) => Some(TfEncryption::Settings(text)),
            // Terraform does not read the variable, so it loses nothing.
            Err(_) if self.invocation.mode == Mode::Terraform => None,
            Err(error) if is_tofu || is_migrating => return Err(error.into()),
            // The command may need no key, so let it run. If it does start `tofu`, this value makes
            // `tofu` fail instead of writing an unencrypted state.
            Err(error) => {
                let refusal = tofu::refusal(&error)?;
                Some(TfEncryption::Refusal(refusal.into()))
            }
        })
    }
}

/// Whether `tofu` will encrypt a state or plan with a key from keyhost.
fn encrypts_new_data(module: &Session) -> bool {
    let is_plain = [TargetName::State, TargetName::Plan]
        .iter()
        .all(|name| tofu::is_unencrypted(module.config(), name));
    module.has_targets() && !is_plain
}

/// Fails if the directory that `-chdir` names cannot be entered.
fn check_directory(directory: &Path) -> Result<()> {
    if let Err(cause) = directory.join(".").metadata()
        && !directory.is_empty()
    {
        let directory = files::shown(directory);
        let message = message!(
            "cannot change to the directory {directory}",
            cause = cause,
            help = "correct the -chdir option"
        );
        return Err(ConfigError::from(message).into());
    }
    Ok(())
}

/// Fails if a wrapper starts above configurations, but has none of its own. Naming one of them
/// would give its key to the modules of the others too.
fn require_root_config(global: &Global, invocation: &Invocation) -> Result<(), ConfigError> {
    let lacks_config = |directory: &Path| matches!(unit::find_config(directory), Ok(None));
    if invocation.mode == Mode::Wrapper
        && global.named_config().is_none()
        && lacks_config(Path::new(""))
        && lacks_config(&invocation.directory)
        && unit::has_nested_config(Path::new("."))
    {
        return Err(ConfigError::from(message!(
            "cannot find keyhost.hcl",
            cause = "only the directories below this one have one",
            help = "run `{}` here with the members' public keys; each module keeps the key of its nearest keyhost.hcl",
            command!("team init"),
            help = "or put keyhost's `tofu` shim first in PATH, and run the command without `exec`"
        )));
    }
    Ok(())
}

/// Whether a method's block has moved from the module into keyhost's configuration.
fn has_moved(
    method: &OtherMethod,
    invocation: &Invocation,
    module: &Session,
    inputs: &Inputs,
) -> bool {
    let OtherMethod::Module(address) = method else {
        return false;
    };
    invocation.is_tofu()
        && module.config().methods().any(|own| own == address)
        && !Outline::read(&invocation.directory, inputs)
            .methods
            .contains(address)
}

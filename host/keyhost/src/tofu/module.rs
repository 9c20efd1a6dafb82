//! Reaches the states of a root module through `tofu`, which handles every backend.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use keyhost_config::inputs::{Inputs, TF_ENCRYPTION};
use keyhost_config::target::TargetName;
use keyhost_config::workspace;

use super::encryption::Encryption;
use super::invocation::Invocation;
use super::migration::{Access, Migration};
use super::process::{self, Finished, NO_WORKSPACES};
use super::{local_state, terragrunt};
use crate::agent::EventKind;
use crate::agent::server::{Server, remove_secrets};
use crate::error::Result;
use crate::key_provider::metadata::StoredMetadata;

/// An initialized root module or Terragrunt unit.
///
/// It consumes the [events](crate::agent::Agent::take_events) of its server's agent, so use one
/// module of a server at a time.
pub struct Module<'a> {
    pub(super) server: &'a Server,
    pub(super) migration: Migration,
    /// Where `tofu` runs.
    pub(super) directory: PathBuf,
    encryption: Encryption,
    program: OsString,
    environment: Vec<(OsString, OsString)>,
}

/// What a state command did, and what the agent saw of the state.
pub(super) struct Observed {
    pub(super) process: Finished,
    pub(super) stored: StoredMetadata,
    /// The method that decrypted the state, and whether it is the one that encrypts.
    pub(super) method: Option<(String, bool)>,
    /// Why no method could decrypt it.
    pub(super) failure: Option<String>,
}

impl<'a> Module<'a> {
    /// Uses the module in `directory`. A Terragrunt unit is initialized if necessary. `migration`
    /// replaces that of `encryption`.
    ///
    /// # Errors
    /// If the configuration is invalid or Terragrunt fails.
    pub fn open(
        server: &'a Server,
        encryption: Encryption,
        migration: Migration,
        directory: &Path,
    ) -> Result<Self> {
        let mut module = Self {
            server,
            migration,
            directory: directory.to_owned(),
            encryption,
            program: "tofu".into(),
            environment: env::vars_os().collect(),
        };
        if terragrunt::is_unit(directory) {
            let command =
                module.command("terragrunt".as_ref(), Access::ReadOnly, &module.migration)?;
            (module.directory, module.environment) = terragrunt::prepare(command)?;
            if let Some(program) = module.variable("TG_TF_PATH") {
                module.program = program.to_owned();
            }
        }
        // Extra arguments could turn off locking or name a real resource.
        module
            .environment
            .retain(|(name, _)| !name.as_encoded_bytes().starts_with(b"TF_CLI_ARGS"));
        Ok(module)
    }

    /// The names of all workspaces.
    ///
    /// # Errors
    /// If the backend is not initialized or cannot be reached.
    pub fn workspaces(&self) -> Result<Vec<String>> {
        let mut command = self.command(&self.program, Access::ReadOnly, &self.migration)?;
        let list = process::run(
            command.args(["workspace", "list", "-no-color"]),
            Stdio::piped(),
        )?;
        if list.failed_with(NO_WORKSPACES) {
            return Ok(vec![workspace::DEFAULT.to_owned()]);
        }
        let text = String::from_utf8_lossy(&list.stdout);
        let names = text
            .lines()
            .filter_map(|line| line.strip_prefix("* ").or(line.strip_prefix("  ")));
        // Warnings have indented lines too, but a name has no spaces.
        let names = names.filter(|name| !name.is_empty() && !name.contains(' '));
        let names: Vec<_> = names.map(str::to_owned).collect();
        if !list.succeeded || names.is_empty() {
            return Err(list.error("tofu failed to list the workspaces"));
        }
        Ok(names)
    }

    /// The setting that would turn on state locking, if the backend is known to have it off.
    pub fn missing_lock_setting(&self) -> Option<&'static str> {
        let backend = &local_state::data_file(&self.directory, "terraform.tfstate")["backend"];
        let config = &backend["config"];
        let is_set = |name: &str| {
            config[name] == true || config[name].as_str().is_some_and(|value| !value.is_empty())
        };
        let setting = match backend["type"].as_str()? {
            "consul" if config["lock"] == false => "lock",
            "http" if self.variable("TF_HTTP_LOCK_ADDRESS").is_none() => "lock_address",
            "oss" => "tablestore_table",
            "s3" if !is_set("dynamodb_table") => "use_lockfile",
            _ => return None,
        };
        (!is_set(setting)).then_some(setting)
    }

    /// The local backups that are not encrypted.
    pub fn unencrypted_backups(&self) -> Vec<PathBuf> {
        local_state::unencrypted_backups(&self.directory)
    }

    /// Reads a state with the configured methods, without locking it.
    pub(super) fn read(&self, workspace: &str) -> Result<Observed> {
        self.observe(
            workspace,
            Access::ReadOnly,
            &Migration::None,
            &["list", "-no-color"],
        )
    }

    /// Runs a subcommand of `tofu state`.
    pub(super) fn observe(
        &self,
        workspace: &str,
        access: Access,
        migration: &Migration,
        arguments: &[&str],
    ) -> Result<Observed> {
        let mut command = self.command(&self.program, access, migration)?;
        command
            .arg("state")
            .args(arguments)
            .env("TF_WORKSPACE", workspace);
        self.server.agent().take_events();
        let process = process::run(&mut command, Stdio::null())?;
        let mut observed = Observed {
            process,
            stored: StoredMetadata::new(),
            method: None,
            failure: None,
        };
        let events = self.server.agent().take_events().into_iter();
        for event in events.filter(|event| event.target == TargetName::State) {
            match event.kind {
                EventKind::Stored(metadata) if !metadata.is_empty() => observed.stored = metadata,
                EventKind::Decrypted {
                    method, is_current, ..
                } => observed.method = Some((method, is_current)),
                EventKind::Failed(reason) => observed.failure = Some(reason),
                _ => {}
            }
        }
        Ok(observed)
    }

    fn command(&self, program: &OsStr, access: Access, migration: &Migration) -> Result<Command> {
        let agent = self.server.agent();
        let invocation = Invocation {
            directory: self.directory.clone(),
            ..Invocation::new(&[program.to_owned(), "state".into()])
        };
        let encryption = self
            .encryption
            .clone()
            .access(access)
            .migration(migration.clone());
        let mut text = encryption.render(agent, &invocation)?;
        let mut command = Command::new(program);
        command
            .current_dir(&self.directory)
            .env_clear()
            .envs(self.environment.iter().cloned());
        if migration.uses_module_method() {
            text = Inputs::from_environment(env::vars_os())?
                .encryption_with(&text)?
                .into();
        } else {
            remove_secrets(agent.module(&self.directory)?.config(), &mut command);
        }
        // Logs would bury the diagnostics on standard error.
        if self.variable("TF_LOG_PATH").is_none() {
            command.env_remove("TF_LOG").env_remove("TF_LOG_CORE");
        }
        command.env(TF_ENCRYPTION, &*text).env("TF_INPUT", "0");
        self.server.configure(&mut command);
        Ok(command)
    }

    fn variable(&self, name: &str) -> Option<&OsStr> {
        let (_, value) = self.environment.iter().find(|(other, _)| other == name)?;
        (!value.is_empty()).then_some(value.as_os_str())
    }
}

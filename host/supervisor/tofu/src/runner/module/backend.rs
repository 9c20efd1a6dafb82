//! Initializes a module's backend, and confirms that `tofu` uses the intended location.
//!
//! A `.terraform` left by another branch, or a wrapper of `tofu` that adds arguments, can lead to
//! another state, which `rekey` would then encrypt with this module's key. So keyhost checks the
//! *saved backend*: the settings that a `tofu init` has recorded in its data directory.
//!
//! `tofu` runs in one of three places. A *scratch module* is temporary, and has only the backend
//! settings. *In place* means in the real module. A *mirror* is a scratch module that links to the
//! real module's files, and whose location is a temporary local backend instead of the real one.

use std::process::Stdio;

use keyhost_config::workspace;
use keyhost_keys::error::tofu::command_failure;
use keyhost_keys::error::{Result, TofuError, UnitError};
use keyhost_secrets::message::message;

use super::{InitKeys, LIST_WORKSPACES, Module};
use crate::runner::messages::{NO_PROVIDERS, NO_WORKSPACES, NOT_INITIALIZED};
use crate::runner::process;
use crate::runner::process::Finished;
use crate::runner::scratch::{OVERRIDE_FILE, Scratch};
use crate::runner::variables::Variables;
use crate::runner::version::OtherVersion;
use crate::state_resolution::backend::Backend;

pub(super) const INIT: [&str; 3] = ["init", "-no-color", "-get=false"];

impl Module<'_> {
    /// Fails if the `backend` block has changed since `tofu init`. Only `tofu` can detect that, so
    /// this runs `tofu workspace list` in the module.
    pub(super) fn confirm_saved_backend(&self) -> Result<()> {
        // A module that runs in place got keyhost's values when it was opened.
        if self.runs_in_place() {
            return self.try_saved_backend(&self.variables);
        }

        // A scratch module needs no variables, so the first try has the module's own values. They
        // come first, because the user's `tofu init` may not have had keyhost's.
        self.try_saved_backend(&self.variables)
            .or_else(|_| self.try_saved_backend(&Variables::of(self)?))
    }

    /// Fails unless `tofu`, in the real module and with these variables, accepts the saved backend.
    pub(super) fn try_saved_backend(&self, variables: &Variables) -> Result<()> {
        let site = &self.location.site;
        let workspace = workspace::DEFAULT;
        let mut command = self.command_in(None, workspace, self.read_only())?;
        command.args(LIST_WORKSPACES).args(variables.option());

        let list = process::run(&mut command, Stdio::null())?.redacting(&variables.secrets);
        // This fails if the agent has seen a key request from another directory or workspace than
        // keyhost intended, which means that a wrapper has redirected the command.
        self.take_refusals(&site.working, workspace)?;

        if list.failed_with(NOT_INITIALIZED) {
            let location = site.backend.describe(workspace, &self.launch.environment);
            return Err(UnitError::StaleBackend { location }.into());
        }

        // `tofu` reports these two errors only after it has accepted the backend.
        if list.succeeded || list.failed_with(NO_WORKSPACES) || list.failed_with_any(&NO_PROVIDERS)
        {
            return Ok(());
        }
        Err(list
            .error("tofu failed to confirm the module's backend")
            .into())
    }

    /// A scratch module gets the credentials in the saved backend only if `tofu` accepted that
    /// backend when the module was opened. Call this after a failure, to tell the user if not.
    pub(super) fn warn_if_unconfirmed(&self) {
        if let Some(unconfirmed) = &self.unconfirmed {
            self.runner.agent().warn(unconfirmed);
        }
    }

    /// Call this before `tofu` accesses a state.
    pub(super) fn catch_up_on_init(&self) -> Result<()> {
        let mut needs_init = self.needs_init.lock();
        if *needs_init {
            self.initialize(InitKeys::None)?;
            *needs_init = false;
        }
        Ok(())
    }

    pub(super) fn initialize(&self, keys: InitKeys) -> Result<()> {
        let Some(scratch) = self.scratch()? else {
            return self.initialize_in_place();
        };

        // `init` downloads the default state anyway, so with keys it saves `status` a second
        // download. If the keys are of no use or unavailable, a plain `init` follows.
        if keys == InitKeys::ReadOnly
            && let Some(init) = self.init_with_keys(scratch)
        {
            self.check_scratch_backend(scratch, &init.process)?;
            // `status` later takes this result instead of reading the state again.
            self.keep_first_read(init);
            return Ok(());
        }

        let mut command = self.backend_command(&INIT)?;
        scratch.forbid_providers(&mut command);
        let init = self.run_for_backend(&mut command, Stdio::null())?;
        self.check_scratch_backend(scratch, &init)
    }

    /// Fails unless `init` has configured this location. Its exit status is ignored, because it
    /// saves the backend first, and may then fail to read the state or to find its providers.
    fn check_scratch_backend(&self, scratch: &Scratch, init: &Finished) -> Result<()> {
        match scratch.saved_backend() {
            None => {
                // Missing credentials or another version of `tofu` may explain the failure.
                self.warn_if_unconfirmed();
                if let Some(version) = OtherVersion::of(self) {
                    self.runner.agent().warn(&version.describe());
                }
                Err(init.error("tofu failed to configure the backend").into())
            }
            // A mirror must have its temporary backend, or a write could reach the real state.
            // `covers` means that both have the same states.
            Some(saved) if scratch.is_mirror && !saved.covers(&self.location.site.backend) => {
                let cause = message!(
                    "an override file of the module, or a wrapper of tofu, replaces the temporary backend",
                    help = "rename that file, so that it sorts before {OVERRIDE_FILE}, or set KEYHOST_TOFU to the real tofu"
                );
                Err(command_failure("cannot rewrite a copy of the state", cause).into())
            }
            Some(saved) => self.check_backend(&saved),
        }
    }

    fn initialize_in_place(&self) -> Result<()> {
        let site = &self.location.site;
        let current = Backend::current(&self.launch.environment, &site.working);
        // `covers` lets its receiver, the location, omit a connection string that `init` saved.
        if site.backend.covers(&current) {
            return Ok(());
        }

        // keyhost initializes only a Terragrunt unit, by repeating Terragrunt's own `init`.
        let arguments = self.launch.init.as_ref().ok_or(TofuError::NotInitialized)?;
        let arguments: Vec<_> = arguments.arguments().iter().map(String::as_str).collect();
        let mut command = self.command(workspace::DEFAULT, &self.read_only(), &arguments)?;
        let init = self.run_for_backend(&mut command, Stdio::null())?;
        if !init.succeeded {
            return Err(init.error("tofu failed to initialize the unit").into());
        }

        self.check_backend(&Backend::current(&self.launch.environment, &site.working))
    }

    /// Fails unless `tofu init` saved every setting of this location. Unlike `covers`, this lets a
    /// wrapper add settings, because it adds them to the user's commands too.
    fn check_backend(&self, saved: &Backend) -> Result<()> {
        if !self.location.site.backend.is_part_of(saved) {
            return Err(self.wrapper_error("the backend, perhaps with TF_CLI_ARGS_init"));
        }
        Ok(())
    }
}

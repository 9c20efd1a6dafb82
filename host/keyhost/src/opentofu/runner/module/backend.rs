//! Initializes a module's backend, and confirms that `tofu` uses the intended location.

use std::process::Stdio;

use keyhost_config::workspace;
use keyhost_secrets::message::message;

use super::{InitKeys, LIST_WORKSPACES, Module};
use crate::error::{Result, TofuError, UnitError};
use crate::opentofu::runner::messages::{NO_PROVIDERS, NO_WORKSPACES, NOT_INITIALIZED};
use crate::opentofu::runner::process::{self, Finished};
use crate::opentofu::runner::scratch::{OVERRIDE_FILE, Scratch};
use crate::opentofu::runner::variables::Variables;
use crate::opentofu::runner::version::warn_about_other_version;
use crate::opentofu::state_resolution::backend::Backend;

pub(super) const INIT: [&str; 3] = ["init", "-no-color", "-get=false"];

impl Module<'_> {
    /// Fails if the `backend` block has changed since `tofu init`. Only `tofu` can detect that, so
    /// this runs `tofu workspace list` in the module.
    pub(super) fn confirm_saved_backend(&self) -> Result<()> {
        // The module's own values come first, because `tofu init` may not have had keyhost's.
        let result = self.open_saved_backend(&self.variables);
        if result.is_ok() || self.runs_in_place() {
            return result;
        }
        self.open_saved_backend(&Variables::of(self)?)
    }

    pub(super) fn open_saved_backend(&self, variables: &Variables) -> Result<()> {
        let site = &self.location.site;
        let workspace = workspace::DEFAULT;
        let mut command = self.command_in(None, workspace, self.read_only())?;
        command.args(LIST_WORKSPACES).args(variables.option());

        let list = process::run(&mut command, Stdio::null())?.redacting(&variables.secrets);
        self.take_refusals(&site.working, workspace)?;

        if list.failed_with(NOT_INITIALIZED) {
            let location = site.backend.describe(workspace, &self.launch.environment);
            return Err(UnitError::StaleBackend { location }.into());
        }
        if list.succeeded || list.failed_with(NO_WORKSPACES) || list.failed_with_any(&NO_PROVIDERS)
        {
            return Ok(());
        }
        Err(list
            .error("tofu failed to confirm the module's backend")
            .into())
    }

    pub(super) fn warn_if_unconfirmed(&self) {
        if let Some(unconfirmed) = &self.unconfirmed {
            self.runner.agent().warn(unconfirmed);
        }
    }

    pub(super) fn initialize(&self, keys: InitKeys) -> Result<()> {
        let Some(scratch) = &self.scratch else {
            return self.initialize_in_place();
        };

        if keys == InitKeys::ReadOnly
            && let Some(init) = self.init_with_keys(scratch)
        {
            self.check_scratch_backend(scratch, &init.process)?;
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
                self.warn_if_unconfirmed();
                warn_about_other_version(self);
                Err(init.error("tofu failed to configure the backend").into())
            }
            Some(saved) if scratch.is_mirror && !saved.covers(&self.location.site.backend) => {
                let cause = message!(
                    "an override file of the module, or a wrapper of tofu, replaces the temporary backend",
                    help = "rename that file, so that it sorts before {OVERRIDE_FILE}, or set KEYHOST_TOFU to the real tofu"
                );
                Err(TofuError::failed("cannot rewrite a copy of the state", cause).into())
            }
            Some(saved) => self.check_backend(&saved),
        }
    }

    fn initialize_in_place(&self) -> Result<()> {
        let site = &self.location.site;
        if site
            .backend
            .covers(&Backend::current(&self.launch.environment, &site.working))
        {
            return Ok(());
        }

        let arguments = self.launch.init.as_ref().ok_or(TofuError::NotInitialized)?;
        let arguments: Vec<_> = arguments.arguments().iter().map(String::as_str).collect();
        let mut command = self.command(workspace::DEFAULT, &self.read_only(), &arguments)?;
        let init = self.run_for_backend(&mut command, Stdio::null())?;
        if !init.succeeded {
            return Err(init.error("tofu failed to initialize the unit").into());
        }

        self.check_backend(&Backend::current(&self.launch.environment, &site.working))
    }

    /// Fails unless `tofu init` saved this location. A wrapper may add settings, such as
    /// credentials, because it adds them to the user's commands too.
    fn check_backend(&self, saved: &Backend) -> Result<()> {
        if !self.location.site.backend.is_part_of(saved) {
            return Err(self.overridden("the backend, perhaps with TF_CLI_ARGS_init"));
        }
        Ok(())
    }
}

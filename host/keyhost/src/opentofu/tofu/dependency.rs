//! Reads the outputs that Terragrunt requests from a unit's dependencies.

use std::collections::BTreeMap;

use keyhost_config::Context;
use keyhost_config::states::Declaration;

use super::module::Module;
use super::relay::Call;
use super::runner::{Launch, Runner};
use crate::error::Result;
use crate::opentofu::agent::protocol::Payload;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::location::Location;
use crate::opentofu::unit::site::{self, Site, StateVariables};

/// The outputs that were read so far, by their backend and workspace.
#[derive(Default)]
pub(crate) struct Outputs(BTreeMap<String, Payload>);

impl Outputs {
    /// Responds to a call of `tofu output -json`.
    pub(super) fn read(
        &mut self,
        runner: &Runner<'_>,
        call: &Call,
        launch: Launch,
    ) -> Result<Payload> {
        let lookup = &runner.agent().resolver.lookup;
        let caller = Caller::new(&call.environment, &call.directory).running(call.command.clone());
        let mut site = Site::of(lookup, &caller)?;
        // keyhost's stand-in for `tofu` intercepted Terragrunt's `init` call, so no backend was
        // saved. Evaluate the backend from that call's arguments instead.
        if let Some(init) = &launch.init {
            let module = site::Module {
                source: site.source(),
                working: &site.working,
                context: &Context::default(),
                inputs: &call.environment.inputs(),
                init,
            };
            let (backend, _) = module.backend(&Declaration::default())?;
            let declared = lookup.declared(site.source())?.locations;
            site.variables = StateVariables::of(&module, &declared, Some(&backend))?;
            site.backend = backend;
        }
        let (backend, workspace) = (&site.backend, caller.workspace());
        let place = backend.describe(workspace, &call.environment);
        let key = format!("{place} {workspace} {:?}", backend.settings);
        // Cached outputs are not used for a partial backend, because the environment supplies its
        // missing settings and can differ between units.
        if let Some(outputs) = self.0.get(&key).filter(|_| backend.missing.is_none()) {
            return Ok(outputs.clone());
        }
        let outputs =
            Module::at(runner.clone(), Location::new(site), launch)?.outputs(workspace)?;
        self.0.insert(key, outputs.clone());
        Ok(outputs)
    }
}

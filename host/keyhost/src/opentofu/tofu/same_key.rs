//! keyhost encrypts with the key that OpenTofu would select from the same block, or refuses.
//!
//! If the two have different inputs, switching keys would strand the existing states. So a state
//! that already has keyhost's key keeps it, and no other state gets it.

use std::slice;
use std::time::Duration;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Explain, Message, message};

use super::encryption::Encryption;
use super::module::Module;
use super::runner::{Launch, Runner};
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::key_version::CurrentVersions;
use crate::keys::key_provider::selection::BAO_NAMESPACE;
use crate::keys::migration::Migration;
use crate::opentofu::agent::difference::{Comparison, effective};
use crate::opentofu::agent::protocol::{Call, Role};
use crate::opentofu::agent::{Agent, Options, Server};
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::backend::Backend;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::error::{module_name, shown};
use crate::opentofu::unit::loader::Variant;
use crate::opentofu::unit::location::Location;
use crate::opentofu::unit::resolver::Unit;

impl Agent {
    /// Checks a call that `tofu` makes when it starts, before it has changed anything.
    pub(crate) fn check_first_call(&self, unit: &Unit, caller: &Caller, call: &Call) -> Result<()> {
        let session = self.session(&unit.loaded);
        let writer = |name| {
            let decision = session.providers().decide(&name).ok()?;
            decision.writer().own_provider().cloned()
        };
        let state = writer(TargetName::State);
        let plan = writer(TargetName::Plan).filter(|_| caller.command.has("out"));
        let exported = match (&call.role, &call.target) {
            (Role::Write { .. }, TargetName::State) => None,
            (Role::Write { .. }, _) if state.is_none() => None,
            (Role::Export(variant), _) => Some(variant),
            _ => return Ok(()),
        };
        let mut addresses = Vec::from_iter(state.into_iter().chain(plan));
        addresses.dedup();
        self.check_inputs(unit, caller, &addresses, exported)
    }

    /// Refuses or warns if the calling `tofu` would select other keys from these providers.
    /// `exported` is the configuration whose blocks it has copies of, if the state leaves keyhost.
    pub(crate) fn check_inputs(
        &self,
        unit: &Unit,
        caller: &Caller,
        addresses: &[Address],
        exported: Option<&Variant>,
    ) -> Result<()> {
        let Some(theirs) = &caller.environment else {
            return Ok(());
        };
        let session = self.session(&unit.loaded);
        let providers = session.providers();
        self.log_selection(unit, providers, addresses);
        let comparison = Comparison {
            tofu: Some((&unit.site.working, &caller.command)),
            ..self.comparison(providers, theirs)
        };
        let mut causes = comparison.differences(addresses);
        if let Some(exported) = exported {
            causes.extend((*exported != unit.loaded.variant).then(|| {
                message!(
                    "tofu has the key of the module and workspace in which `keyhost exec` started",
                    help = "run `keyhost rekey --migrate-to opentofu` instead"
                )
            }));
            causes.extend(lost_namespace(providers, addresses, theirs));
        }
        if causes.is_empty() {
            return Ok(());
        }
        let (module, workspace) = (module_name(unit.site.source()), &unit.workspace);
        let message = message!(
            "keyhost and tofu select different keys in {module}",
            causes = causes
        );
        let obstacle = match written_backend(unit, caller) {
            None => None,
            Some(_) if exported.is_some() => {
                Some(message!("the migration could use the wrong key"))
            }
            Some(backend) => match self.has_own_key(unit, backend, theirs) {
                Ok(true) => None,
                Ok(false) => Some(message!(
                    "the state of the workspace {workspace} does not have keyhost's key yet"
                )),
                Err(error) => Some(error.explain().without_help()),
            },
        };
        if let Some(obstacle) = obstacle {
            return Err(UnitError::DifferentInputs(message.cause(&obstacle)).into());
        }
        let advice =
            "keyhost keeps using its key; if that is the wrong one, make it a fallback first";
        self.warn_once(&message.help(advice).to_string());
        Ok(())
    }

    /// Whether the method that encrypts also decrypts the state. It is read with the `environment`
    /// of the calling `tofu`, which has the backend's credentials.
    fn has_own_key(
        &self,
        unit: &Unit,
        backend: &Backend,
        environment: &Environment,
    ) -> Result<bool> {
        if backend.is_local() && !backend.has_local_state(&unit.workspace) {
            return Ok(false);
        }
        if self.socket.get().is_none() {
            let server = Server::start(Self::new(self.options.clone())?)?;
            return server.agent().has_own_key(unit, backend, environment);
        }
        let program = self.callback_program.get().cloned().map(Encryption::new);
        let runner = Runner {
            agent: self,
            encryption: program.map_or_else(Encryption::with_current_exe, Ok)?,
            migration: Migration::None,
            program: None,
            key_versions: CurrentVersions::default(),
        };
        let mut launch = Launch::direct(&runner);
        launch.program = super::program::chosen(None, environment);
        launch.environment = environment.clone();
        let mut site = unit.site.clone();
        (site.backend, site.next_backend) = (backend.clone(), None);
        let module = Module::at(runner, Location::new(site), launch)?.lock_timeout(Duration::ZERO);
        let read = module.read(&unit.workspace, &module.read_only())?;
        match read.method {
            Some((_, is_current)) => Ok(is_current),
            None if read.reached_agent() || read.has_no_state() || read.has_unencrypted_state() => {
                Ok(false)
            }
            None => Err(read.error("tofu failed to read the state").into()),
        }
    }

    fn log_selection(&self, unit: &Unit, providers: &KeyProviders<'_>, addresses: &[Address]) {
        let log = &providers.blocks.components.log;
        if !log.shows_decisions() {
            return;
        }
        let note = |text: String| log.decision(&shown(unit.site.source()), &text);
        let (config, workspace) = (shown(&unit.loaded.path), &unit.workspace);
        note(format!("configuration {config}, workspace {workspace}"));
        let selection = providers.selection(addresses);
        for name in selection.variables {
            if let Some(origin) = providers.config.variable_origin(name) {
                note(format!("var.{name} is from {origin}"));
            }
        }
        for (address, setting) in selection.settings {
            if let Some((name, _)) = effective(setting, |name| self.environment().value(name)) {
                note(format!("{address} uses {name} from keyhost's environment"));
            }
        }
        for address in addresses {
            note(format!("the key is from {}", providers.describe(address)));
        }
    }
}

impl KeyProviders<'_> {
    /// Applies the agent's comparison of inputs to the `tofu` that started this process. `options`
    /// describe this configuration.
    ///
    /// # Errors
    /// [`UnitError::DifferentInputs`] if `tofu` would select another key.
    #[doc(hidden)]
    pub fn check_inputs_for_tofu(
        &self,
        address: &Address,
        options: impl FnOnce() -> Result<Options>,
    ) -> Result<()> {
        let (addresses, environment) = (slice::from_ref(address), Environment::current());
        let caller = Caller::started_by_tofu(&environment).with_environment(&environment);
        let comparison = Comparison {
            providers: self,
            own: &environment,
            theirs: &environment,
            hidden: Vec::new(),
            tofu: Some((caller.directory(), &caller.command)),
        };
        if comparison.differences(addresses).is_empty() {
            return Ok(());
        }
        let agent = Agent::new(options()?.context(self.config.context().clone()))?;
        agent.check_inputs(&agent.resolve(&caller)?, &caller, addresses, None)
    }
}

/// The backend whose state a command may encrypt, or plans to. `None` if it encrypts nothing.
fn written_backend<'a>(unit: &'a Unit, caller: &Caller) -> Option<&'a Backend> {
    let (site, command) = (&unit.site, &caller.command);
    let next = site.next_backend.as_ref().unwrap_or(&site.backend);
    let writes = match command.words()[..] {
        ["init", ..] => {
            let copies =
                !next.covers(&site.backend) && site.backend.has_local_state(&unit.workspace);
            let saved = Backend::saved(&site.working, &caller.data_directory());
            copies || site.next_backend.is_none() && saved.is_none()
        }
        ["plan", ..] => true,
        ["workspace", ..] => command.has("state"),
        _ => false,
    };
    if writes || !command.only_reads_state() {
        return Some(&site.backend);
    }
    // Most backends write an empty state when they open a missing one.
    let is_default = unit.workspace == keyhost_config::workspace::DEFAULT;
    match next.kind.as_str() {
        "http" | "local" => None,
        "consul" | "s3" if is_default => None,
        _ => Some(next),
    }
}

/// OpenTofu's `openbao` has no `namespace`, so its environment has to name the same one.
fn lost_namespace(
    providers: &KeyProviders<'_>,
    addresses: &[Address],
    environment: &Environment,
) -> Option<Message> {
    let (_, theirs) = effective(&BAO_NAMESPACE, |name| environment.value(name)).unwrap_or_default();
    let chains = addresses
        .iter()
        .flat_map(|it| providers.config.providers_behind(it));
    chains
        .filter(|it| it.kind() == "openbao")
        .find_map(|address| {
            let own = providers.plain_value(&address, "namespace")?;
            (own.as_str()?.trim_end_matches('/') != theirs).then(|| {
                message!(
                    "OpenTofu's openbao provider has no `namespace`",
                    help = "set BAO_NAMESPACE to the namespace of {address}"
                )
            })
        })
}

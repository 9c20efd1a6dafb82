//! Responds to a *committed block*: settings from `keyhost init --print`, in which `tofu` runs
//! `keyhost external ADDRESS`.
//!
//! The request takes the [usual steps](super), in the agent if one serves the configuration. The
//! agent does not learn whose data a stored key is for, so the checks that depend on that always
//! run in this process. Without an agent, all of them do.

use std::cell::{LazyCell, OnceCell};

use keyhost_config::Config;
use keyhost_config::reference::Address;

use crate::error::{Error, Result};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::Purpose;
use crate::keys::key_provider::output::Output;
use crate::opentofu::agent::{Client, Options};
use crate::opentofu::encryption::committed::is_for_other_method;
use crate::opentofu::rules::key_check::tofu_command::{check_block_inputs, check_block_override};
use crate::opentofu::rules::plan_location;
use crate::opentofu::rules::readers::{check_block_plan, check_block_readers};
use crate::opentofu::rules::unprotected::check_block_targets;
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::environment::Environment;

/// The kind of data that `tofu` encrypts or decrypts with a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Data {
    /// The module's state.
    State,
    /// A saved plan.
    Plan,
    /// Another module's state.
    Remote,
}

/// A request of the `tofu` that started this process.
#[derive(Clone, Copy)]
pub struct BlockRequest<'a> {
    /// The key provider that the block names.
    pub address: &'a Address,
    /// What the key is for.
    pub data: Data,
    /// Has the metadata of stored data, if `tofu` decrypts.
    pub purpose: &'a Purpose,
}

impl BlockRequest<'_> {
    /// Returns a new key, and the key of any stored data.
    ///
    /// `load` returns the configuration of the caller's state, and is called only if the agent's
    /// response is not enough. `options` describe that configuration.
    pub fn respond<E: From<Error>>(
        mut self,
        agent: Option<Client>,
        load: impl Fn() -> std::result::Result<Config, E>,
        new_providers: impl Fn(&Config) -> KeyProviders<'_>,
        options: impl Fn() -> Result<Options>,
    ) -> std::result::Result<Output, E> {
        let environment = Environment::current();
        let caller = LazyCell::new(|| Caller::started_by_tofu(&environment));
        let config = OnceCell::new();
        let providers = || -> std::result::Result<_, E> {
            if let Some(loaded) = config.get() {
                return Ok(new_providers(loaded));
            }
            let loaded = load()?;
            Ok(new_providers(config.get_or_init(|| loaded)))
        };

        match (self.data, self.purpose.stored()) {
            // A former member of a team could forge a plan with an earlier secret of the team key.
            (Data::Plan, Some(stored)) => providers()?.check_plan(self.address, stored)?,
            (Data::Remote, Some(stored))
                if is_for_other_method(&providers()?, self.address, stored) =>
            {
                self.purpose = &Purpose::Encrypt;
            }
            _ => {}
        }

        if let Some(output) = self.ask(agent, &caller, &environment)? {
            if let (Data::State, Some(stored)) = (self.data, self.purpose.stored()) {
                let new = &output.metadata;
                check_block_readers(&providers()?, &caller, self.address, stored, new)?;
            }
            return Ok(output);
        }

        let providers = providers()?;
        self.check(&providers, &caller, &options)?;
        Ok(self.provide(&providers, &caller, &options)?)
    }

    /// Whether this is the request for the state's new key, which `tofu` makes when it starts.
    fn is_first(&self) -> bool {
        self.data == Data::State && self.purpose.stored().is_none()
    }

    fn ask(
        &self,
        agent: Option<Client>,
        caller: &Caller,
        environment: &Environment,
    ) -> Result<Option<Output>> {
        let Some(agent) = agent else {
            return Ok(None);
        };

        // The agent checks a request that has `tofu`'s environment.
        let mut caller = caller.clone();
        if self.is_first() {
            caller = caller.with_environment(environment);
        }
        agent.calling_as(caller).provide(self.address, self.purpose)
    }

    fn check(
        &self,
        providers: &KeyProviders<'_>,
        caller: &Caller,
        options: &impl Fn() -> Result<Options>,
    ) -> Result<()> {
        if self.purpose.stored().is_none() {
            check_block_override(providers, caller, self.address, options)?;
        }
        if self.is_first() {
            check_block_targets(providers, &caller.command)?;
            check_block_inputs(providers, caller, self.address, options)?;
        }
        Ok(())
    }

    /// Also runs the checks that need the new key's metadata.
    fn provide(
        &self,
        providers: &KeyProviders<'_>,
        caller: &Caller,
        options: &impl Fn() -> Result<Options>,
    ) -> Result<Output> {
        let stored = self.purpose.stored();
        let mut output = providers.confirmed(self.address, |address| {
            providers.provide_session_key(address, self.purpose)
        })?;
        let new = &mut output.metadata;

        // A remote state is another module's data, so it shows nothing about this module's location.
        if self.data != Data::Remote {
            check_block_plan(providers, caller, stored, new)?;
        }
        match stored {
            Some(stored) if self.data == Data::State => {
                check_block_readers(providers, caller, self.address, stored, new)?;
            }
            Some(_) => {}
            None => plan_location::record_for_block(providers, caller, new, options)?,
        }
        Ok(output)
    }
}

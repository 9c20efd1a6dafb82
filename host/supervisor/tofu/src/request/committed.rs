//! Responds to a *committed block*: settings from `keyhost init --print`, in which `tofu` runs
//! `keyhost external ADDRESS`.
//!
//! Such a block names one key provider, and its request becomes a [`Call`] with [`Role::Block`]. It
//! then passes the same [gate](crate::rules) as any other: in the agent of an enclosing
//! `keyhost exec` if that serves the configuration, and otherwise in an agent within this process.

use std::sync::Arc;

use keyhost_config::Context;
use keyhost_config::inputs::TF_ENCRYPTION;
use keyhost_config::reference::Address;
use keyhost_keys::agent::Client;
use keyhost_keys::agent::protocol::{Data, Response};
use keyhost_keys::error::Result;
use keyhost_providers::metadata::StoredMetadata;
use keyhost_providers::output::Output;
use keyhost_secrets::secret::KeyPair;
use keyhost_secrets::threads::side_by_side;

use super::provide::unused_key;
use crate::agent::protocol::{Call, Role};
use crate::agent::run::Run;
use crate::agent::{Agent, Options, warn_about_config};
use crate::encryption::committed::is_for_other_method;
use crate::rules::write::Write;
use crate::rules::{KeyRequest, admit, plan_location};
use crate::state_resolution::ancestors::Position;
use crate::state_resolution::caller::Caller;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::loader::Loaded;
use crate::state_resolution::resolver::{Resolver, Unit};

/// A request of the `tofu` that started this process.
#[derive(Clone, Copy)]
pub struct BlockRequest<'a> {
    /// The key provider that the block names.
    pub address: &'a Address,
    /// What the key is for.
    pub data: Data,
    /// The metadata of the data that `tofu` is about to decrypt.
    pub stored: Option<&'a StoredMetadata>,
}

impl BlockRequest<'_> {
    /// Returns a new key, and the key of any stored data. `options` describe the block's
    /// configuration, and are requested only if `enclosing` does not serve it.
    ///
    /// # Errors
    /// If a rule refuses the command, or a key is unavailable.
    pub fn respond(
        self,
        enclosing: Option<Client>,
        options: impl FnOnce() -> Result<Options>,
    ) -> Result<Output> {
        let caller = self.caller();
        if let Some(client) = enclosing
            && let Some(output) =
                client
                    .calling_as(&caller)
                    .keys_for_block(self.address, self.data, self.stored)?
        {
            return Ok(output);
        }

        let context = Context::default().workspace(caller.workspace());
        let agent = Agent::new(options()?.context(context))?;
        let Resolver { lookup, loader, .. } = &agent.resolver;
        let state = agent.resolver.identify(lookup, &caller)?;
        let loaded = loader.load(&loader.root.path, &state.workspace, &state.site.variables)?;
        warn_about_config(&agent, &loaded.config);
        self.provide(&agent, state.with_config(loaded), caller)
    }

    fn caller(self) -> Caller {
        let environment = Environment::current();
        let is_first = self.data == Data::State && self.stored.is_none();

        let mut caller = Caller::of_request(&Position::current(), &environment, is_first);
        let settings = environment.value(TF_ENCRYPTION);
        caller.tf_encryption = settings.map(|text| text.to_owned().into());
        caller
    }

    /// The agent's side of [`Client::keys_for_block`].
    pub(super) fn respond_in_agent(
        self,
        agent: &Agent,
        loaded: Arc<Loaded>,
        caller: &Caller,
    ) -> Result<Response> {
        let state = agent.resolver.identify(&agent.resolver.lookup, caller)?;
        let output = self.provide(agent, state.with_config(loaded), caller.clone())?;

        // The agent may have withheld a key that the client can get by itself.
        if self.stored.is_some() && output.keys.decryption_key.is_none() {
            return Ok(Response::Declined);
        }
        Ok(output.into())
    }

    fn provide(self, agent: &Agent, unit: Unit, caller: Caller) -> Result<Output> {
        let Self {
            address,
            data,
            stored,
        } = self;
        let call = &Call::new(data.into(), Role::Block(address.clone()));
        let run = &Run::new(agent, agent.resolver.lookup.clone(), unit, caller, call);
        let request = &KeyRequest::new(agent, run, call, stored);
        let new_key = || admit(&Write::of_tofu(request))?.session_key(address);

        let Some(stored) = stored else {
            // A block without `--for` does not say which of its keys encrypts the plan.
            let mut output = new_key()?;
            plan_location::record(run, &mut output.metadata);
            return Ok(output);
        };

        // The agent never reveals the key of a team key's member, which unlocks the team's secret.
        let is_withheld =
            agent.socket.get().is_some() && run.providers().teams().is_only_member(address);
        if is_withheld || is_for_other_method(run.providers(), &call.target, address, stored) {
            let keys = KeyPair {
                encryption_key: unused_key()?,
                decryption_key: None,
            };
            let metadata = StoredMetadata::new();
            return Ok(Output { keys, metadata });
        }

        // If both keys fail, the error is that of the stored data.
        let old_key = || agent.stored_key(&run.session, &call.target, address, stored);
        let (new, old) = side_by_side(new_key, old_key);
        let old = old?;
        let mut output = new?;
        output.keys.decryption_key = Some(old.key);
        Ok(output)
    }
}

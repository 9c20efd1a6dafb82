//! Refuses a key from a supplied secret that may be meant for another of the command's configurations.

use keyhost_config::reference::Address;
use keyhost_keys::error::Result;

use crate::agent::protocol::Role;
use crate::rules::KeyRequest;
use crate::rules::write::{Destination, Write};

pub(crate) fn check(write: &Write<'_>) -> Result<()> {
    let new = write.new.provider().cloned();
    let (agent, session, provider) = match write.destination {
        Destination::Tofu(request) => {
            let session = &*request.run.session;
            (request.agent, session, requested_provider(request))
        }
        Destination::Rekey(state) => (state.module.runner.agent(), state.session, new),
        Destination::Client { agent, session } => (agent, session, new),
        // `keyhost state` has only the one configuration that the user has selected.
        Destination::File(_) => return Ok(()),
    };
    provider.map_or(Ok(()), |address| {
        agent.check_given_secrets(session, &address)
    })
}

/// The provider from which the request gets a key for writing.
fn requested_provider(request: &KeyRequest<'_>) -> Option<Address> {
    let KeyRequest { run, call, .. } = *request;
    match &call.role {
        Role::Write { .. } => run.providers().writer_of(&call.target),
        // The check searches the repository, and a block's process cannot keep the result.
        Role::Block(address) if request.precedes_write() || run.effects.may_create => {
            Some(address.clone())
        }
        _ => None,
    }
}

//! A request as the rules see it: who asks for which key, and at which moment of the command.

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_providers::metadata::StoredMetadata;

use super::key_check::proof::PulledOnce;
use crate::agent::Agent;
use crate::agent::protocol::{Call, Role};
use crate::agent::run::{Run, Starter};
use crate::state_resolution::environment::Environment;

pub(crate) struct KeyRequest<'a> {
    pub(crate) agent: &'a Agent,
    pub(crate) run: &'a Run,
    pub(crate) call: &'a Call,
    /// The metadata of the data that `tofu` is about to decrypt.
    pub(crate) stored: Option<&'a StoredMetadata>,
    /// The run's state, once a check has pulled it.
    pub(super) pulled: PulledOnce,
}

impl<'a> KeyRequest<'a> {
    pub(crate) fn new(
        agent: &'a Agent,
        run: &'a Run,
        call: &'a Call,
        stored: Option<&'a StoredMetadata>,
    ) -> Self {
        Self {
            agent,
            run,
            call,
            stored,
            pulled: PulledOnce::default(),
        }
    }

    /// Whether this is one of the requests that `tofu` makes before it opens the state. Even a
    /// `tofu` that encrypts nothing makes one, if it has a probe or reads remote states.
    pub(super) fn is_early(&self) -> bool {
        self.stored.is_none()
            && matches!(
                self.call.role,
                Role::Write { .. } | Role::Block(_) | Role::Export | Role::Probe
            )
    }

    /// Whether this is an [early](Self::is_early) request of a command that stores data or creates a
    /// workspace. These requests are the only ones of a `tofu` that writes without keyhost's key.
    pub(super) fn precedes_write(&self) -> bool {
        self.is_early()
            && (self.run.effects.stores_data() || self.run.caller.command.creates_workspace())
    }

    /// Whether this is the one [early](Self::is_early) request at which the command's keys are
    /// checked. That is the request for the state's key or, if `tofu` makes none, for the plan's.
    pub(super) fn is_start(&self) -> bool {
        let providers = self.run.providers();
        match (&self.call.role, &self.call.target) {
            _ if !self.is_early() => false,
            (Role::Export, _) => true,
            (Role::Probe, _) => false,
            (_, TargetName::State) => true,
            (_, TargetName::Plan) => {
                providers.writer_of(&TargetName::State).is_none()
                    || providers.check_overridden_method().is_err()
            }
            _ => false,
        }
    }

    /// Like [`Self::is_start`], for a command of `tofu` that the user has chosen.
    pub(super) fn is_users_start(&self) -> bool {
        self.run.starter == Starter::User && !self.is_from_other_program() && self.is_start()
    }

    /// The metadata of the module's own state, if `tofu` is reading that, and the provider that will
    /// encrypt the state again.
    pub(super) fn read_state(&self) -> Option<(&'a StoredMetadata, Address)> {
        let stored = self.stored.filter(|_| self.is_for_state())?;
        Some((stored, self.state_provider()?))
    }

    /// The provider that encrypts the module's state.
    pub(super) fn state_provider(&self) -> Option<Address> {
        let providers = self.run.providers();
        match self.block_provider() {
            // The configuration only declares key providers, and leaves the rest to the block.
            Some(named) if !providers.config().has_target(&TargetName::State) => {
                Some(named.clone())
            }
            _ => providers.writer_of(&TargetName::State),
        }
    }

    /// Whether the request is for the module's own state. A block without `--for` claims that for
    /// plans and remote states too, so its provider must be one of the state's.
    pub(super) fn is_for_state(&self) -> bool {
        let providers = self.run.providers();
        let is_states_provider = |named: &Address| {
            let decision = providers.usual_decision(&TargetName::State);
            !providers.config().has_target(&TargetName::State)
                || decision.is_ok_and(|state| state.own_providers().any(|own| own == named))
        };
        self.call.target == TargetName::State
            && self.block_provider().is_none_or(is_states_provider)
    }

    /// The key provider that a committed block names, if the request comes from one.
    pub(super) fn block_provider(&self) -> Option<&'a Address> {
        match &self.call.role {
            Role::Block(address) => Some(address),
            _ => None,
        }
    }

    /// Whether some other program than `tofu` runs `keyhost external ADDRESS`. It stores no state of
    /// the module that it happens to run in.
    pub(super) fn is_from_other_program(&self) -> bool {
        let command = &self.run.caller.command;
        self.block_provider().is_some()
            && command.words().is_empty()
            && command.why_inexact().is_none()
    }

    /// Whether the agent has a socket. Otherwise, this process sees no other request of the command.
    pub(crate) fn is_served(&self) -> bool {
        self.agent.socket.get().is_some()
    }

    /// The environment of `tofu`.
    pub(super) fn environment(&self) -> &'a Environment {
        let sent = self.run.caller.environment.as_ref();
        sent.unwrap_or(self.agent.environment())
    }
}

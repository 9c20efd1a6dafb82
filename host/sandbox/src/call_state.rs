//! What the host keeps for one call of a guest.

use std::collections::HashSet;
use std::sync::Arc;

use keyhost_policy::limits::{Limit, LimitExceeded};
use keyhost_policy::log::Level;
use keyhost_secrets::crypto::random::Random;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::Redactions;
use wasmtime::component::ResourceTable;

use crate::derivation::{Key, Made, TextStep};
use crate::meter::Meter;
use crate::network::Network;
use crate::recipe::{Recipe, RevealKey};
use crate::sandbox::Sandbox;
use crate::wasi::context::ClosedWasi;

/// What the shortest message takes of the log's limit, in bytes.
const LEAST_MESSAGE: usize = 64;

/// Computes a key of what was made so far.
pub type Reveal = Arc<dyn Fn(&Made, Key) -> wasmtime::Result<Secret> + Send + Sync>;

/// The data of a store.
pub(crate) struct State {
    pub(crate) sandbox: Sandbox,
    pub(crate) table: ResourceTable,
    pub(crate) meter: Meter,
    pub(crate) recipe: Recipe,
    pub(crate) texts: Vec<TextStep>,
    pub(crate) random: Random,
    /// The random bytes that the component got, to know them again as a salt.
    pub(crate) random_answers: HashSet<Vec<u8>>,
    /// Computes keys now, for components that may see them.
    pub(crate) reveal: Option<RevealKey>,
    /// The secrets that the component saw.
    pub(crate) redactions: Redactions,
    /// Made when a guest first uses WASI.
    pub(crate) wasi: Option<ClosedWasi>,
    pub(crate) network: Network,
}

impl State {
    pub(crate) fn new(sandbox: &Sandbox) -> Self {
        Self {
            table: ResourceTable::new(),
            meter: Meter::new(Arc::clone(&sandbox.limits)),
            recipe: Recipe::default(),
            texts: Vec::new(),
            random: Random::new(sandbox.seed),
            random_answers: HashSet::new(),
            reveal: None,
            redactions: Redactions::default(),
            wasi: None,
            network: Network::new(sandbox),
            sandbox: sandbox.clone(),
        }
    }

    /// Makes a guest's text fit to be shown.
    pub(crate) fn fit(&self, text: &str) -> String {
        match self.sandbox.redacts {
            true => self.redactions.fit(text),
            false => text.to_owned(),
        }
    }

    /// Passes a guest's message on.
    pub(crate) fn record(&mut self, level: Level, message: &str) -> Result<(), LimitExceeded> {
        let length = message.len().max(LEAST_MESSAGE);
        self.meter.spend(Limit::Log, length as u64)?;
        let (log, component) = (&self.sandbox.log, &self.sandbox.component);
        log.record(component, level, &self.fit(message));
        Ok(())
    }

    /// Passes on what a guest printed, as far as the log has room.
    pub(crate) fn record_output(&mut self) {
        let lines = self.wasi.take().map(ClosedWasi::lines).unwrap_or_default();
        for (level, line) in lines {
            if self.record(level, &line).is_err() {
                return;
            }
        }
    }
}

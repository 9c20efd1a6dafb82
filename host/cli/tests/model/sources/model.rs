//! What each data source reads, and what `status` and `retire` object to. Nothing here runs a
//! program.

use std::collections::BTreeSet;
use std::ops::Range;

use super::case::{Chain, Config, Key, Kind, SOURCES, Start};
use super::refusal::Refusal;

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Model {
    pub(crate) config: Config,
    pub(crate) parent: Option<Config>,
    /// The configuration that the committed block was generated from.
    pub(crate) block: Option<Config>,
    /// See [`Case::shares_names`](super::case::Case::shares_names).
    pub(crate) shares_names: bool,
    /// The state at the location of each data source.
    pub(crate) states: Vec<State>,
    /// The provider of [`Kind::Xor`] that has lost a reader since the consumer's state was written.
    pub(crate) shortened: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    pub(crate) key: Key,
    /// Whether an outsider made the state from public keys.
    pub(crate) is_forged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Verdict {
    Read,
    Refused(Refusal),
}

impl Config {
    /// The methods for a data source. `None` stands for one that has no named entry.
    pub(crate) fn chain(&self, source: Option<usize>) -> Chain {
        self.entry(source).unwrap_or(self.state())
    }

    pub(crate) fn accepts(&self, source: Option<usize>) -> BTreeSet<Key> {
        self.chain(source).keys().collect()
    }

    pub(crate) fn state(&self) -> Chain {
        Chain {
            method: Key::Own,
            fallback: self.fallback,
        }
    }

    /// The configuration after `team retire --remove-fallbacks`.
    pub(crate) fn without_forgeable_fallbacks(mut self) -> Self {
        let before = self;
        self.fallback = None;
        for chain in self.chains() {
            if before.is_team(chain.method) {
                chain.fallback.take_if(|key| !before.is_team(*key));
            }
        }
        self
    }

    fn entry(&self, source: Option<usize>) -> Option<Chain> {
        source.and_then(|index| self.named[index]).or(self.default)
    }

    fn is_team(&self, key: Key) -> bool {
        key == Key::Network || key == Key::Own && self.kind == Kind::Team
    }

    fn has_other_default(&self) -> bool {
        let is_other = |key| key != Key::Unencrypted && self.state().keys().all(|own| own != key);
        self.chain(None).keys().any(is_other)
    }

    fn has_forgeable_fallback(&self) -> bool {
        *self != self.without_forgeable_fallbacks()
    }

    /// Whether this accepts a key anywhere that `other` does not accept there.
    fn exceeds(&self, other: &Self) -> bool {
        let mut sources = (0..SOURCES.len()).map(Some).chain([None]);
        self.fallback.is_some_and(|key| other.fallback != Some(key))
            || sources.any(|source| !self.accepts(source).is_subset(&other.accepts(source)))
    }
}

impl Model {
    pub(crate) fn sources(&self) -> Range<usize> {
        0..self.states.len()
    }

    pub(crate) fn has_team(&self) -> bool {
        self.config.kind == Kind::Team
    }

    pub(crate) fn has_stale_block(&self) -> bool {
        self.block.is_some_and(|block| block != self.config)
    }

    /// Why keyhost refuses the whole module, before any data source is read.
    pub(crate) fn refusal(&self, start: Start) -> Option<Refusal> {
        // keyhost cannot know all of a module's data sources, so an unnamed one counts too.
        let mut sources = self.sources().map(Some).chain([None]);
        let is_weakened = |source| {
            self.reads_unencrypted(start, source)
                && !self.reads_unencrypted(Start::InModule, source)
        };
        (start == Start::Wrapper && sources.any(is_weakened)).then_some(Refusal::WeakWrapper)
    }

    pub(crate) fn verdict(&self, start: Start, source: usize) -> Verdict {
        let State { key, is_forged } = self.states[source];
        if let Some(refusal) = self.refusal(start) {
            return Verdict::Refused(refusal);
        }
        if key == Key::Unencrypted {
            return if self.reads_unencrypted(start, Some(source)) {
                Verdict::Read
            } else {
                Verdict::Refused(Refusal::Unencrypted)
            };
        }
        // Anyone can encrypt for an `age` key, so only a team key tells a forgery apart.
        let is_valid = !is_forged || !self.is_team(key);
        let is_own = self.methods(start).accepts(Some(source)).contains(&key);
        let has_key = self.methods(start).chain(Some(source)).method != Key::Unencrypted;
        if is_valid && is_own {
            return Verdict::Read;
        }

        Verdict::Refused(match self.block {
            Some(_) if has_key => Refusal::OtherKeyForBlock,
            Some(_) => Refusal::NoKeyForBlock,
            None => Refusal::OtherKey,
        })
    }

    /// Every reason for which `status --check` must fail, and `team retire` too.
    pub(crate) fn problems(&self) -> Vec<Refusal> {
        // Only a team key keeps outsiders from forging a state, so only its fallbacks count.
        let is_forgeable = |config: Config| self.has_team() && config.has_forgeable_fallback();
        let has_fallback = is_forgeable(self.config);
        // If the configuration has a forgeable fallback too, naming that one is enough.
        let is_weak =
            |block: Config| block.exceeds(&self.config) || is_forgeable(block) && !has_fallback;

        let fallback = has_fallback.then_some(Refusal::Fallback);
        let block = self.block.is_some_and(is_weak).then_some(Refusal::Block);
        let reader = self.shortened.map(|_| Refusal::RemovedReader);
        [fallback, block, reader].into_iter().flatten().collect()
    }

    pub(crate) fn is_team(&self, key: Key) -> bool {
        match key {
            Key::Parent => self.parent.is_some_and(|parent| parent.kind == Kind::Team),
            _ => self.config.is_team(key),
        }
    }

    fn methods(&self, start: Start) -> Config {
        let block = self.block.filter(|_| start == Start::Plain);
        block.unwrap_or(self.config)
    }

    /// Under a wrapper, the configuration that `exec` starts with decides this for all modules.
    fn reads_unencrypted(&self, start: Start, source: Option<usize>) -> bool {
        // An implied default yields to a committed one that has other keys than the module's state.
        let has_other_default = self.block.is_some_and(|block| block.has_other_default());
        let applies = |root: &Config| !has_other_default || root.entry(source).is_some();
        let starting = self
            .parent
            .filter(|root| start == Start::Wrapper && applies(root));
        let config = starting.unwrap_or(self.methods(start));
        config.accepts(source).contains(&Key::Unencrypted)
    }
}

impl Key {
    /// The consumer's name for a key of the parent configuration.
    pub(crate) fn seen_from_child(self) -> Self {
        match self {
            Self::Own => Self::Parent,
            other => other,
        }
    }
}

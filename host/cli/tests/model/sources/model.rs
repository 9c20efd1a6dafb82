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
    /// A committed block does not list the parent's methods, but may reach the parent's key through
    /// a provider of the same name.
    Unspecified,
}

impl Config {
    /// The methods for a data source. `None` stands for one that has no named entry.
    pub(crate) fn chain(&self, source: Option<usize>) -> Chain {
        self.entry(source).unwrap_or(self.state())
    }

    pub(crate) fn accepts(&self, source: Option<usize>) -> BTreeSet<Key> {
        let is_open = self.entry(source).is_none() && self.kind != Kind::Team;
        let implicit = is_open.then_some(Key::Unencrypted);
        self.chain(source).keys().chain(implicit).collect()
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
        // Without a team key or an entry of the root's, keyhost only warns.
        let is_refused = |source: Option<usize>| {
            let root_entry = self
                .parent
                .zip(source)
                .and_then(|(root, index)| root.named[index]);
            let has_team = self.has_team() || self.is_team(self.config.chain(source).method);
            is_weakened(source) && (has_team || root_entry.is_some())
        };
        (start == Start::Wrapper && sources.any(is_refused)).then_some(Refusal::WeakWrapper)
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
        let is_inherited = self.inherited(start, source).contains(&key);
        let has_key = self.methods(start).chain(Some(source)).method != Key::Unencrypted;
        let starting = self
            .parent
            .filter(|_| start == Start::Wrapper)
            .unwrap_or(self.config);
        let follows_block =
            start == Start::Plain || self.block.is_some() && starting.entry(Some(source)).is_none();
        match start {
            _ if is_valid && is_own => Verdict::Read,
            _ if is_valid && is_inherited && follows_block => Verdict::Unspecified,
            _ if is_valid && is_inherited => Verdict::Read,
            _ if self.block.is_some() && !has_key => Verdict::Refused(Refusal::NoKeyForBlock),
            _ if self.block.is_some() => Verdict::Refused(Refusal::OtherKeyForBlock),
            _ => Verdict::Refused(Refusal::OtherKey),
        }
    }

    /// Every reason for which `status --check` must fail, and `team retire` too.
    pub(crate) fn problems(&self) -> Vec<Refusal> {
        if !self.has_team() {
            return Vec::from_iter(self.shortened.map(|_| Refusal::RemovedReader));
        }
        let has_fallback = self.config.has_forgeable_fallback();
        // If the configuration has a forgeable fallback too, naming that one is enough.
        let is_weak = |block: Config| {
            block.exceeds(&self.config) || block.has_forgeable_fallback() && !has_fallback
        };
        let block = self.block.is_some_and(is_weak).then_some(Refusal::Block);
        let fallback = has_fallback.then_some(Refusal::Fallback);
        fallback.into_iter().chain(block).collect()
    }

    pub(crate) fn is_team(&self, key: Key) -> bool {
        match key {
            Key::Parent => self.parent.is_some_and(|parent| parent.kind == Kind::Team),
            _ => self.config.is_team(key),
        }
    }

    /// The keys of the parent configuration that a data source tries besides its own.
    pub(crate) fn inherited(&self, start: Start, source: usize) -> BTreeSet<Key> {
        let has_team =
            self.has_team() || self.is_team(self.methods(start).chain(Some(source)).method);
        let parent = self.parent.filter(|_| !has_team);
        let keys = parent
            .iter()
            .flat_map(|parent| parent.accepts(Some(source)));
        keys.map(Key::seen_from_child).collect()
    }

    fn methods(&self, start: Start) -> Config {
        let block = self.block.filter(|_| start == Start::Plain);
        block.unwrap_or(self.config)
    }

    /// Under a wrapper, the configuration that `exec` starts with decides this for all modules.
    fn reads_unencrypted(&self, start: Start, source: Option<usize>) -> bool {
        // The implicit default does not replace the default of a committed block.
        let applies = |root: &Config| self.block.is_none() || root.entry(source).is_some();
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

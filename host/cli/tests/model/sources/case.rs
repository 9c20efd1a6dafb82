//! A generated case: the consumer's configurations, and the steps that run on them.
//!
//! The first variant of each enum is the simplest, because shrinking moves towards it. Indices that
//! are out of range wrap around, and options that do not apply are ignored.

/// The names of the data sources. A `source` value is an index into this array.
pub(crate) const SOURCES: [&str; 3] = ["dns", "database", "queue"];

#[derive(Clone, Debug)]
pub(crate) struct Case {
    /// How many of [`SOURCES`] the consumer has.
    pub(crate) sources: usize,
    pub(crate) config: Config,
    /// The root configuration, if the consumer has a nested one of its own.
    pub(crate) parent: Option<Config>,
    pub(crate) has_block: bool,
    /// Whether the holders of the other `age` keys name their methods as the consumer does.
    /// Otherwise every method that writes a state is named `main`.
    pub(crate) shares_names: bool,
    pub(crate) steps: Vec<Step>,
}

/// The methods of a `keyhost.hcl`, or of the block that was generated from one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Config {
    pub(crate) kind: Kind,
    /// The fallback of `state` and `plan`.
    pub(crate) fallback: Option<Key>,
    pub(crate) default: Option<Chain>,
    /// The `remote_state_data_source` entry of each of [`SOURCES`].
    pub(crate) named: [Option<Chain>; 3],
}

/// The key provider that encrypts a configuration's states.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Age,
    Team,
    /// Two `age` providers, joined by `xor`.
    Xor,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Chain {
    pub(crate) method: Key,
    pub(crate) fallback: Option<Key>,
}

/// The operator can decrypt with every key, so only the configuration keeps a state from being
/// read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// The key of the configuration's own states.
    Own,
    /// An `age` key.
    Legacy,
    /// Another `age` key.
    Vendor,
    /// The key of another team.
    Network,
    Unencrypted,
    /// The key of the parent configuration's states. No configuration names it.
    Parent,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    Plan(Start, Option<ReadFault>),
    /// Replaces the state of a data source, and plans.
    Store(usize, Origin, Start),
    /// Edits the consumer's configuration, checks it, and plans.
    Edit(Edit, Start),
    /// Edits the parent configuration, and plans.
    EditParent(Edit, Start),
    Regenerate(Option<WriteFault>),
    Status,
    Retire {
        removes_fallbacks: bool,
    },
    /// Removes a person from one of the two providers of [`Kind::Xor`].
    RemoveReader(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Start {
    InModule,
    /// `exec` starts a script in the root, which runs `tofu` in the module.
    Wrapper,
    /// Runs without `keyhost exec`, so `tofu` uses the committed block.
    Plain,
}

/// Who wrote a data source's state. A number selects a data source, relative to that one.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Origin {
    /// The holder of the first key of that data source.
    Holder(usize),
    /// An outsider, who imitates that key with public keys.
    Outsider(usize),
    /// The holder of the first key that the parent configuration has for this data source.
    Parent,
    Key(Key),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Edit {
    Named(usize, Option<Chain>),
    Default(Option<Chain>),
    Fallback(Option<Key>),
}

/// What happens when `tofu` starts keyhost to read a remote state.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum ReadFault {
    /// Every such process fails, because its request is cut off.
    ProviderFails,
    /// The first such process is killed.
    ProviderKilled,
    AgentKilled,
    AgentTerminated,
}

/// What happens while keyhost generates a block.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum WriteFault {
    Fails,
    Killed,
}

impl Chain {
    pub(crate) fn keys(self) -> impl Iterator<Item = Key> {
        [self.method].into_iter().chain(self.fallback)
    }
}

impl Config {
    pub(crate) fn edit(&mut self, edit: Edit, sources: usize) {
        match edit {
            Edit::Named(source, chain) => self.named[source % sources] = chain,
            Edit::Default(chain) => self.default = chain,
            Edit::Fallback(key) => self.fallback = key,
        }
        self.normalize(sources);
    }

    /// Removes the entries of missing data sources, and the fallbacks that make no sense.
    pub(crate) fn normalize(&mut self, sources: usize) {
        self.named[sources..].fill(None);
        let has_team = self.kind == Kind::Team;
        for chain in self.chains() {
            // It is unspecified whether `status` objects to the fallback of another team's key if
            // the state has no team key.
            let is_last = chain.method == Key::Unencrypted
                || chain.method == Key::Network && !has_team
                || chain.fallback == Some(chain.method);
            chain.fallback.take_if(|_| is_last);
        }
    }

    pub(crate) fn chains(&mut self) -> impl Iterator<Item = &mut Chain> {
        self.named.iter_mut().chain([&mut self.default]).flatten()
    }
}

//! Checks that a person can neither decrypt nor forge a state.
//!
//! [`Access`] collects the key files, recipient lists and states without regard to that person,
//! because only all key files together say which keys a name stands for.

mod person;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_config::method::Method;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, Message, message};

use super::retire::incomplete_checkout;
use super::setup::recipients;
use super::{Selector, TeamKey, key_files};
use crate::error::Result;
use crate::keys::migration::Migration;
use crate::keys::readers::Recipient;
use crate::keys::recovery;
use crate::keys::state::fallbacks;
use crate::opentofu::agent::relatives::relatives_among;
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::inventory::root_modules::{find_root_modules, find_unused_modules};
use crate::opentofu::inventory::{Gap, Inventory};
use crate::opentofu::runner::module::Module;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::gap::Sign;
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::neighbour::is_neighbour;
use crate::opentofu::state_resolution::site::StateVariables;
use crate::opentofu::status::Status;
use crate::paths::{canonical, directory_of, identity, repository, shown};

pub use person::Who;
pub use report::{AccessReport, Step};

/// Everything that gives access to some states.
#[derive(Default)]
pub struct Access {
    /// The key files that a search found.
    found: BTreeSet<PathBuf>,
    /// The `team` blocks, once for each state.
    teams: Vec<TeamUse>,
    /// The `age` and `recovery` blocks, once for each state.
    lists: Vec<List>,
    /// The other providers and methods that decrypt data, by configuration.
    shared: BTreeMap<PathBuf, BTreeSet<String>>,
    states: Vec<State>,
    /// What this check cannot judge.
    limits: BTreeSet<String>,
    /// Why the collection is incomplete.
    gaps: Vec<Message>,
}

/// A `team` block that selects a key file.
struct TeamUse {
    file: PathBuf,
    selector: Selector,
    /// Whether the configuration's states get this key.
    is_for_states: bool,
    /// Describes the fallbacks that bypass it.
    fallbacks: Vec<String>,
}

/// The public keys of an `age` or `recovery` block.
struct List {
    /// The block and its configuration, for messages.
    name: String,
    keys: Vec<Recipient>,
    /// Whether `retire --remove-fallbacks` deletes the block.
    is_obsolete: bool,
}

struct State {
    name: String,
    directory: PathBuf,
    /// The key file that is configured for it.
    file: Option<PathBuf>,
    is_meant_to_be_plaintext: bool,
    status: Status,
}

impl Module<'_> {
    /// Collects what gives access to a workspace's state, which has this `status`.
    ///
    /// # Errors
    /// If the configuration cannot be used.
    #[doc(hidden)]
    pub fn access(&self, workspace: &str, status: &Status) -> Result<Access> {
        let agent = self.runner.agent();
        let unit = self.unit(workspace)?;
        let session = agent.session(&unit.loaded);

        let mut access = Access::default();
        access.add_config(agent, &session, status.exists);

        let team = access.teams.iter().find(|team| team.is_for_states);
        let decision = session.providers().decide(&TargetName::State)?;
        access.states.push(State {
            name: String::new(),
            directory: PathBuf::new(),
            file: team.map(|team| team.file.clone()),
            is_meant_to_be_plaintext: decision.writer().is_plaintext(),
            status: status.clone(),
        });

        // A parent's key may be accepted too, even if it is above the searched directories.
        let parents = agent.resolver.predecessors(&agent.resolver.lookup, &unit);
        for target in [
            TargetName::State,
            TargetName::Plan,
            TargetName::Remote(String::new()),
        ] {
            let relatives =
                relatives_among(agent, &parents, &unit, &target, &Migration::None, false);
            for (parent, _) in relatives.admitted {
                access.add_config(agent, &parent, false);
            }
        }

        if session.config().is_overridden() {
            access
                .gaps
                .push(Gap::new(unit.site.source(), Sign::Overridden).explain());
        }
        Ok(access)
    }
}

impl Access {
    /// The directories that a check of the repository at `top` should cover: `top` itself, unless
    /// some of its modules do not use keyhost.
    pub fn directories(top: &Path) -> Vec<PathBuf> {
        let lookup = Lookup::new(Environment::current(), None, true);
        let source = canonical(top);
        let (neighbours, mut covered): (Vec<_>, Vec<_>) = find_root_modules(&source)
            .unwrap_or_default()
            .into_iter()
            .partition(|module| is_neighbour(&lookup, module));
        if neighbours.is_empty() {
            return vec![top.to_owned()];
        }

        let configs = key_files::search(&lookup, top).configs;
        covered.extend(configs.iter().map(|config| directory_of(config)));
        covered.sort();
        covered.dedup_by(|inner, outer| inner.starts_with(outer));

        let operand = |directory: &PathBuf| match relative(directory) {
            here if here.as_os_str().is_empty() => ".".into(),
            there => there,
        };
        covered.iter().map(operand).collect()
    }

    /// Adds the result of [`Module::access`] for the state with this name and directory.
    pub fn add(&mut self, name: &str, directory: &Path, other: Self) {
        for state in other.states {
            self.states.push(State {
                name: name.to_owned(),
                directory: directory.to_owned(),
                ..state
            });
        }

        self.teams.extend(other.teams);
        self.lists.extend(other.lists);
        self.shared.extend(other.shared);
        self.limits.extend(other.limits);
        self.gaps.extend(other.gaps);
    }

    /// Adds the key files and configurations below `top` that none of the states uses.
    pub fn search(&mut self, inventory: &mut Inventory<'_>, top: &Path) {
        let lookup = inventory.lookup(top);
        let found = key_files::search(&lookup, top);
        self.found.extend(found.key_files);
        self.gaps.extend(found.directory_errors);
        self.gaps.extend(found.key_file_errors);
        self.gaps.extend(incomplete_checkout(top));

        let source = canonical(top);
        if repository(&source).is_some_and(|root| root != source) {
            self.limits.insert(
                "the rest of the repository, since the search did not start at its root".to_owned(),
            );
        }

        for module in find_unused_modules(top)
            .iter()
            .filter(|module| *module != top)
        {
            let module = shown(&canonical(module));
            self.limits.insert(format!(
                "{module}, which may have a local state in another checkout"
            ));
        }

        if !lookup.is_enabled {
            return;
        }
        for path in &found.configs {
            if !self.shared.contains_key(&identity(path))
                && let Err(error) = self.add_unused_config(inventory, path)
            {
                self.gaps
                    .push(message!("cannot examine {}", shown(path), cause = error));
            }
        }
    }

    fn add_unused_config(&mut self, inventory: &mut Inventory<'_>, path: &Path) -> Result<()> {
        let directory = directory_of(path);
        let agent = inventory.agent(&relative(&directory))?;

        // The lookup refuses a file that another user owns.
        let candidates = agent.resolver.lookup.candidates(&directory);
        let Some(path) = candidates.into_iter().next() else {
            return Ok(());
        };

        let variables = StateVariables::default();
        let loaded = agent
            .resolver
            .loader
            .load(&path?, workspace::DEFAULT, &variables)?;
        self.add_config(agent, &agent.session(&loaded), false);
        Ok(())
    }

    fn add_config(&mut self, agent: &Agent, session: &Session, has_state: bool) {
        let config = session.config();
        let name = shown(session.identity());

        for address in config.addresses(PluginKind::KeyProvider) {
            match self.add_block(agent, session, address) {
                Ok(()) => {}
                // Nothing says that these variables and this workspace are ever used.
                Err(_) if !has_state && !config.varying_attributes(address).is_empty() => {}
                Err(error) => {
                    self.gaps.push(message!(
                        "cannot examine {address} in {name}",
                        cause = error
                    ));
                }
            }
        }

        match recovery::recipients(config) {
            Ok(keys) => self.lists.push(List {
                name: format!("the `recovery` block in {name}"),
                keys,
                is_obsolete: false,
            }),
            Err(error) => self.gaps.push(message!("{name}: ", then = error)),
        }

        self.add_methods(session);
    }

    fn add_block(&mut self, agent: &Agent, session: &Session, address: &Address) -> Result<()> {
        let providers = session.providers();
        let config = session.config();
        let forgeable = fallbacks::forgeable(providers);

        if providers.blocks.is_team(address) {
            let key = TeamKey::new(providers, address)?;
            let is_behind = |target| providers.blocks.team_of(target).as_ref() == Some(address);
            let own = forgeable.iter().filter(|(target, _)| is_behind(target));
            self.teams.push(TeamUse {
                file: canonical(key.path()),
                selector: Selector::of(agent, session, &key.block.address),
                is_for_states: is_behind(&TargetName::State),
                fallbacks: own.map(fallbacks::describe).collect(),
            });
        } else if providers.blocks.is_age(address) {
            let name = format!("{address} in {}", shown(session.identity()));
            if config
                .varying_attributes(address)
                .iter()
                .any(|attribute| attribute.starts_with("recipients"))
            {
                self.limits.insert(format!(
                    "{name}, for variables and workspaces without a state"
                ));
            }

            self.lists.push(List {
                name,
                keys: recipients(providers, address)?
                    .into_iter()
                    .map(|key| key.description().clone())
                    .collect(),
                is_obsolete: fallbacks::obsolete(providers)?.providers.contains(address),
            });
        }
        Ok(())
    }

    /// Records the methods for which no list of keys says who can use them.
    fn add_methods(&mut self, session: &Session) {
        let config = session.config();
        let blocks = &session.providers().blocks;
        let name = shown(session.identity());

        let mut shared = BTreeSet::new();
        let targets = config.targets().filter(|name| *name != TargetName::Storage);
        for named in targets
            .flat_map(|name| config.target(&name))
            .flat_map(|target| target.methods)
        {
            let chain: Vec<_> = named
                .method
                .key_provider()
                .into_iter()
                .flat_map(|address| config.providers_behind(address))
                .collect();
            if chain.iter().any(|address| blocks.is_team(address)) {
                continue;
            }

            let (age, others): (Vec<_>, Vec<_>) =
                chain.iter().partition(|address| blocks.is_age(address));
            if !age.is_empty() || matches!(named.method, Method::Unencrypted) {
                let block = age.first().map_or(named.address, ToString::to_string);
                self.limits.insert(format!(
                    "data for {block} in {name}, which anyone can forge"
                ));
            } else if others.is_empty() {
                shared.insert(named.address);
            }
            shared.extend(others.iter().map(ToString::to_string));
        }

        self.shared.insert(session.identity().to_owned(), shared);
    }
}

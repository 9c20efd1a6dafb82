//! Collects everything that gives access to a repository's states, for `status --check --without`.
//!
//! That command checks that a person can neither decrypt nor forge a state. It has three steps:
//!
//! 1. [`state_access`] describes each state and its configurations, and [`Access::add`] combines
//!    the results.
//! 2. [`Access::search`] adds the key files and configurations that no state has led to.
//! 3. [`Access::report`], in the `report` module, looks for the person in all of that.
//!
//! The first two steps ignore the person, because only all key files together say which keys a name
//! stands for. Whatever they fail to examine is a *gap*, which fails the check. What keyhost can
//! never judge, such as who knows a passphrase, is a *limit*, which is only listed.

mod person;
mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_config::method::Method;
use keyhost_config::module::guard_files;
use keyhost_config::paths::{canonical, directory_of, identity, repository, shown};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_keys::error::Result;
use keyhost_keys::recovery;
use keyhost_keys::state::fallbacks;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_team::readers::{Readers, Recipient};

use super::retire::incomplete_checkout;
use super::setup::recipients;
use super::unreached::Reached;
use super::{Selector, TeamKey};
use crate::agent::{Agent, Session};
use crate::checkout::key_files;
use crate::inventory::root_modules::{find_root_modules, find_unused_modules};
use crate::inventory::{Gap, Inventory};
use crate::runner::module::Module;
use crate::state_resolution::backend::describe_damaged;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::gap::Sign;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::neighbour::is_neighbour;
use crate::state_resolution::resolver::file_metadata;
use crate::state_resolution::site::StateVariables;
use crate::state_resolution::states_advice::StatesAdvice;
use crate::state_resolution::unreadable::Unreadable;
use crate::status::Status;

pub use person::Who;
pub use report::{AccessReport, Step};

/// Everything that gives access to some states.
#[derive(Default)]
pub struct Access {
    found_key_files: BTreeSet<PathBuf>,
    /// The `team` blocks, once for each state.
    teams: Vec<TeamUse>,
    /// The `age` and `recovery` blocks, once for each state.
    recipient_lists: Vec<RecipientList>,
    /// The other providers and methods that decrypt data, such as a passphrase or a KMS, by
    /// configuration. Every configuration that was examined has an entry, even if it is empty.
    blocks_without_recipients: BTreeMap<PathBuf, BTreeSet<String>>,
    states: Vec<State>,
    /// The other states and backups in the searched directories.
    files: Vec<StateFile>,
    reached: Reached,
    limits: BTreeSet<String>,
    gaps: Vec<Message>,
}

/// A `team` block that selects a key file.
struct TeamUse {
    file: PathBuf,
    selector: Selector,
    /// Whether the configuration's states get this key.
    is_for_states: bool,
    /// Describes the fallbacks that bypass this key by accepting data from outside the team.
    fallbacks: Vec<String>,
}

/// The public keys of an `age` or `recovery` block.
struct RecipientList {
    /// The block and its configuration, for messages.
    name: String,
    keys: Vec<Recipient>,
    /// Whether `retire --remove-fallbacks` deletes the block.
    is_deleted_with_fallbacks: bool,
}

struct State {
    name: String,
    directory: PathBuf,
    /// The team key file that is configured for it.
    file: Option<PathBuf>,
    /// The identity of its configuration.
    config: PathBuf,
    is_meant_to_be_plaintext: bool,
    status: Status,
}

struct StateFile {
    path: PathBuf,
    readers: Readers,
}

/// What is known about the variables and workspace with which a configuration was evaluated.
#[derive(Clone, Copy, PartialEq)]
enum Variant {
    /// They are those of an existing state of this configuration.
    InUse,
    /// No state shows that anyone uses the configuration with these values.
    Assumed,
}

/// Collects what gives access to a workspace's state, which has this `status`.
///
/// # Errors
/// If the configuration cannot be used.
pub fn state_access(module: &Module<'_>, workspace: &str, status: &Status) -> Result<Access> {
    let agent = module.runner.agent();
    let unit = module.unit(workspace)?;
    let session = agent.session(&unit.loaded);

    let mut access = Access::default();
    let variant = if status.exists {
        Variant::InUse
    } else {
        Variant::Assumed
    };
    access.add_config(agent, &session, variant);

    let team = access.teams.iter().find(|team| team.is_for_states);
    let decision = session.providers().usual_decision(&TargetName::State)?;
    // `Access::add` fills in the name and the directory.
    access.states.push(State {
        name: String::new(),
        directory: PathBuf::new(),
        file: team.map(|team| team.file.clone()),
        config: session.identity().to_owned(),
        is_meant_to_be_plaintext: decision.writer().is_plaintext(),
        status: status.clone(),
    });

    access
        .reached
        .add_workspace(module, &session, status.exists);

    // `TF_ENCRYPTION` has replaced settings of the configuration, so those were not examined.
    if session.config().is_overridden() {
        access
            .gaps
            .push(Gap::new(unit.site.source(), Sign::Overridden).explain());
    }
    Ok(access)
}

impl Access {
    /// The directories that a check of the repository at `top` should cover: `top` itself, unless
    /// it has *neighbours*, which are modules that do not use keyhost. The result is then the
    /// outermost directories that have a configuration or one of the other modules.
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
            here if here.is_empty() => ".".into(),
            there => there,
        };
        covered.iter().map(operand).collect()
    }

    /// Adds the result of [`state_access`] for the state with this name and directory.
    pub fn add(&mut self, name: &str, directory: &Path, other: Self) {
        for state in other.states {
            self.states.push(State {
                name: name.to_owned(),
                directory: directory.to_owned(),
                ..state
            });
        }

        // `other.found_key_files` is empty, because only `search` fills it.
        self.reached.add_states_of(other.reached);
        self.teams.extend(other.teams);
        self.recipient_lists.extend(other.recipient_lists);
        for (config, blocks) in other.blocks_without_recipients {
            self.add_blocks_without_recipients(config, blocks);
        }
        self.limits.extend(other.limits);
        self.gaps.extend(other.gaps);
    }

    /// Adds the key files and configurations below `top` that none of the states uses.
    pub fn search(&mut self, inventory: &mut Inventory<'_>, top: &Path) {
        let lookup = inventory.lookup(top);
        let found = key_files::search(&lookup, top);
        self.reached.add_search(inventory, &found);
        for path in found.state_files {
            if let Some(file) = Unreadable::at(&path) {
                self.gaps.push(message!("{file}"));
            } else if let Some(stored) = file_metadata(&path) {
                let readers = Readers::of(&stored);
                self.files.push(StateFile { path, readers });
            } else {
                self.gaps.extend(describe_damaged(&path));
            }
        }

        self.found_key_files.extend(found.key_files);
        self.gaps.extend(found.directory_errors);
        self.gaps.extend(found.key_file_errors);
        self.gaps.extend(incomplete_checkout(top));

        let source = canonical(top);
        if repository(&source).is_some_and(|root| root != source) {
            self.limits.insert(
                "the rest of the repository, since the search did not start at its root".to_owned(),
            );
        }

        for module in find_unused_modules(top) {
            if module != top {
                self.add_unused_module(inventory, &lookup, &canonical(&module));
            }
        }

        // If the user has named a configuration, it applies to every module, and no other counts.
        if !lookup.searches_for_configs {
            return;
        }
        for path in &found.configs {
            let is_examined = self.blocks_without_recipients.contains_key(&identity(path));
            if !is_examined && let Err(error) = self.add_unused_config(inventory, path) {
                self.gaps
                    .push(message!("cannot examine {}", shown(path), cause = error));
            }
        }
    }

    /// Such a module has no state here, and no `source` names it. It may be a child module that is
    /// used elsewhere, or a root module whose state or generated backend is in another checkout.
    /// Only a team key has a list that tells those apart.
    fn add_unused_module(&mut self, inventory: &Inventory<'_>, lookup: &Lookup, module: &Path) {
        let config = lookup.state_config(module, None).ok().flatten();
        let has_list = config.is_some_and(|config| inventory.has_team_block(&config));
        if has_list || guard_files(module).is_empty() {
            self.limits.insert(format!(
                "{}, which may have a local state in another checkout",
                shown(module)
            ));
            return;
        }

        let declared = lookup.declared(module).unwrap_or_default();
        let sign = Sign::NoBackend(StatesAdvice::new(&declared, module));
        self.gaps.push(Gap::new(module, sign).explain());
    }

    fn add_unused_config(&mut self, inventory: &mut Inventory<'_>, path: &Path) -> Result<()> {
        let directory = directory_of(path);
        let agent = inventory.agent(&relative(&directory))?;

        // The lookup's first candidate is the directory's own file. Taking the path from there
        // refuses a file that another user owns.
        let candidates = agent.resolver.lookup.candidates(&directory);
        let Some(path) = candidates.into_iter().next() else {
            return Ok(());
        };

        let variables = StateVariables::default();
        let loaded = agent
            .resolver
            .loader
            .load(&path?, workspace::DEFAULT, &variables)?;
        self.add_config(agent, &agent.session(&loaded), Variant::Assumed);
        Ok(())
    }

    fn add_config(&mut self, agent: &Agent, session: &Session, variant: Variant) {
        let config = session.config();
        let name = shown(session.identity());

        for address in config.addresses(PluginKind::KeyProvider) {
            match self.add_block(agent, session, address) {
                Ok(()) => {}
                // A block that depends on a variable or the workspace need not be valid for values
                // that nobody uses, such as the `default` workspace.
                Err(_)
                    if variant == Variant::Assumed
                        && !config.varying_attributes(address).is_empty() => {}
                Err(error) => {
                    self.gaps.push(message!(
                        "cannot examine {address} in {name}",
                        cause = error
                    ));
                }
            }
        }

        match recovery::recipients(config) {
            Ok(keys) => self.recipient_lists.push(RecipientList {
                name: format!("the `recovery` block in {name}"),
                keys,
                is_deleted_with_fallbacks: false,
            }),
            Err(error) => self.gaps.push(message!("{name}: ", then = error)),
        }

        self.add_methods(session);
    }

    /// Records a `team` or `age` block. [`Self::add_methods`] covers the other providers.
    fn add_block(&mut self, agent: &Agent, session: &Session, address: &Address) -> Result<()> {
        let providers = session.providers();
        let config = session.config();
        let forgeable = providers.forgeable_fallbacks();

        if providers.teams().is_team(address) {
            let key = TeamKey::new(providers, address)?;
            let is_behind = |target| providers.teams().team_of(target).as_ref() == Some(address);
            let own = forgeable.iter().filter(|(target, _)| is_behind(target));
            self.teams.push(TeamUse {
                file: canonical(key.path()),
                selector: Selector::of(agent, session, &key.block.address),
                is_for_states: is_behind(&TargetName::State),
                fallbacks: own.map(fallbacks::describe).collect(),
            });
        } else if providers.blocks().is_age(address) {
            let name = format!("{address} in {}", shown(session.identity()));
            let has_varying_recipients = config
                .varying_attributes(address)
                .iter()
                .any(|attribute| attribute.starts_with("recipients"));
            if has_varying_recipients {
                self.limits.insert(format!(
                    "{name}, for variables and workspaces without a state"
                ));
            }

            self.recipient_lists.push(RecipientList {
                name,
                keys: recipients(providers, address)?
                    .into_iter()
                    .map(|key| key.description().clone())
                    .collect(),
                is_deleted_with_fallbacks: providers.obsolete_blocks()?.providers.contains(address),
            });
        }
        Ok(())
    }

    /// Records the methods for which no list of keys says who can use them.
    fn add_methods(&mut self, session: &Session) {
        let config = session.config();
        let blocks = session.providers().blocks();
        let name = shown(session.identity());

        let mut shared = BTreeSet::new();
        // `storage` protects tokens, not states. An invalid target accepts nothing.
        let methods = config
            .targets()
            .filter(|name| *name != TargetName::Storage)
            .filter_map(|name| config.target(&name).ok())
            .flat_map(|target| target.methods);
        for named in methods {
            // The method's provider, and those from which that one takes its input.
            let chain: Vec<_> = named
                .method
                .key_provider()
                .into_iter()
                .flat_map(|address| config.providers_behind(address))
                .collect();
            // Such a key needs the team's secret, so the key file says who can have it.
            if chain
                .iter()
                .any(|address| session.providers().teams().is_team(address))
            {
                continue;
            }

            let (age, others): (Vec<_>, Vec<_>) =
                chain.iter().partition(|address| blocks.is_age(address));
            if !age.is_empty() || matches!(named.method, Method::Unencrypted) {
                // Encrypting for an `age` block takes only its public keys. This limit is listed
                // even if the chain has `others`, whose secrets a forger would need too.
                let block = age.first().map_or(named.address, ToString::to_string);
                self.limits.insert(format!(
                    "data for {block} in {name}, which anyone can forge"
                ));
            } else if others.is_empty() {
                // The method has no key provider, so it is listed itself.
                shared.insert(named.address);
            }
            shared.extend(others.iter().map(ToString::to_string));
        }

        self.add_blocks_without_recipients(session.identity().to_owned(), shared);
    }

    /// Keeps the blocks that are already known for `config`, because a variable or the workspace
    /// may select other ones for each of its states.
    fn add_blocks_without_recipients(&mut self, config: PathBuf, blocks: BTreeSet<String>) {
        self.blocks_without_recipients
            .entry(config)
            .or_default()
            .extend(blocks);
    }
}

//! Generates the `TF_ENCRYPTION` that connects `tofu` to an agent.

pub(super) mod committed;

mod blocks;
mod targets;
mod writer;

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

use hcl::{Block, Body};
use keyhost_config::Config;
use keyhost_config::target::TargetName;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;
use keyhost_secrets::message::{Message, message};
use zeroize::Zeroizing;

use super::agent::Agent;
use super::agent::invocation::{Invocation, Mode};
use super::agent::protocol::{Callback, Expected, Keys};
use super::state_resolution::resolver::Unit;
use super::state_resolution::survey::Survey;
use super::state_resolution::tree::Tree;
use crate::error::{Result, failure};
use crate::keys::external_key_provider::names::{self, COMMON_KEY};
use crate::keys::key_provider::KeyProviders;
use crate::keys::migration::{Migration, OtherMethod};
use crate::keys::overridden;
use crate::paths::{canonical, directory_of};
use blocks::Blocks;
use targets::{Target, ensure_state_target, other_sources, plaintext, targets};
use writer::{Writer, probe};

/// Options for the generated `TF_ENCRYPTION`.
#[derive(Clone, Debug)]
pub struct Encryption {
    program: Vec<String>,
    pub(super) migration: Migration,
    pub(super) access: Access,
    pub(crate) is_drill: bool,
    pub(super) scope: Scope,
    pub(super) expected: Option<Box<Expected>>,
}

/// What `tofu` can do with the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Normal operation.
    #[default]
    ReadWrite,
    /// No key for new data is created, and every write fails.
    ReadOnly,
    /// Forces a fallback to decrypt the state, so that `tofu` re-encrypts it even if it is
    /// unchanged.
    Rewrite,
}

/// The targets that the commands need keys for. Other targets are left out, because `tofu` starts a
/// process for every key provider that it is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Everything,
    /// Commands in a scratch module, which has no plans or remote states.
    State,
    /// Commands that only configure the backend or list its workspaces. They can neither read nor
    /// write a state.
    Backend,
}

impl Encryption {
    /// Makes `tofu` call `program`, a command line that receives the arguments of a
    /// [`Callback`](crate::tofu::Callback).
    pub fn new(program: Vec<String>) -> Self {
        Self {
            program,
            migration: Migration::None,
            access: Access::ReadWrite,
            is_drill: false,
            scope: Scope::Everything,
            expected: None,
        }
    }

    /// Makes `tofu` call the running executable.
    ///
    /// # Errors
    /// If its path is unknown or not UTF-8.
    pub fn with_current_exe() -> Result<Self> {
        let path = env::current_exe()
            .ok()
            .and_then(|path| path.into_os_string().into_string().ok())
            .ok_or_else(|| failure("failed to find the current executable"))?;
        Ok(Self::new(vec![path]))
    }

    /// Moves states from or to another method.
    #[must_use]
    pub fn migration(mut self, migration: Migration) -> Self {
        self.migration = migration;
        self
    }

    /// Sets what `tofu` can do with the state.
    #[must_use]
    pub fn access(mut self, access: Access) -> Self {
        self.access = access;
        self
    }

    /// With [`Access::ReadOnly`], lets only the [recovery
    /// identity](crate::KeyProviders::with_recovery_identity) decrypt, so that a wrong identity
    /// causes a failure.
    #[must_use]
    #[doc(hidden)]
    pub fn recovery_drill(mut self, enabled: bool) -> Self {
        self.is_drill = enabled;
        self
    }

    pub(super) fn callback_command(&self, callback: &Callback) -> Result<Vec<String>> {
        Ok([&self.program[..], &callback.to_arguments()?].concat())
    }

    /// The value of `TF_ENCRYPTION` for a command. Only [`OtherMethod::OpenTofu`] adds secrets.
    ///
    /// # Errors
    /// If the configuration has no target, or a method that `tofu` cannot be given, if the
    /// migration would leave an enforced target unencrypted, or if `TF_ENCRYPTION` replaces a team
    /// key or the key of a `strict` configuration for a command that writes.
    pub fn render(&self, agent: &Agent, invocation: &Invocation) -> Result<Zeroizing<String>> {
        let unit = invocation.unit(agent)?;
        // With an unencrypted method, `tofu` would never call the agent.
        if invocation.mode == Mode::ReadWrite
            && (invocation.stores_data() || invocation.creates_workspace())
        {
            overridden::check(agent.session(&unit.loaded).providers())?;
        }

        let mut survey = Survey::of_module(&invocation.directory, agent.environment());
        if invocation.mode == Mode::Wrapper {
            survey.is_incomplete = true;
            // Load all configurations now, to capture their contents before the command can change
            // them, and to learn which variables are secret.
            agent.resolver.all();

            let lookup = &agent.resolver.lookup;
            let top = directory_of(&unit.loaded.path);
            if lookup.is_enabled {
                for listing in &lookup.tree().listings {
                    if listing.path.starts_with(&top) {
                        survey.add(listing);
                    }
                }
            } else {
                for listing in &Tree::read(&canonical(&invocation.directory)).listings {
                    survey.add(listing);
                }
            }
        }

        self.write(agent, &unit, invocation, &survey)
    }

    /// A `TF_ENCRYPTION` for a command that may start `tofu`, such as a script, when the command's
    /// own configuration encrypts nothing. Returns `None` if it is certain that no configuration in
    /// the repository encrypts. The value changes nothing for `tofu`, except that the agent can
    /// refuse modules whose configurations do encrypt.
    ///
    /// # Errors
    /// If the HCL cannot be formatted.
    #[doc(hidden)]
    pub fn probe(&self, agent: &Agent) -> Result<Option<Zeroizing<String>>> {
        let resolver = &agent.resolver;
        let lookup = &resolver.lookup;
        let is_needed = resolver.all().iter().any(|loaded| loaded.has_targets())
            || lookup.is_enabled && lookup.tree().is_cut_off;
        if !is_needed {
            return Ok(None);
        }

        let mut blocks = Blocks::default();
        probe(self, agent, &mut blocks)?;
        blocks::format(blocks.into_body()).map(|text| Some(Zeroizing::new(text)))
    }

    /// Like [`Encryption::render`], for `tofu state` in `module`, which may be a scratch module for
    /// the unit.
    pub(super) fn render_state_command(
        &self,
        agent: &Agent,
        unit: &Unit,
        module: &Path,
    ) -> Result<Zeroizing<String>> {
        let mut survey = Survey::of_module(&unit.site.working, agent.environment());
        if module != unit.site.working {
            survey = Survey {
                own_keys: survey.own_keys,
                ..Survey::default()
            };
        }

        let invocation = Invocation::new(&["tofu", "state", "rm"].map(OsString::from));
        self.write(agent, unit, &invocation, &survey)
    }

    fn write(
        &self,
        agent: &Agent,
        unit: &Unit,
        invocation: &Invocation,
        survey: &Survey,
    ) -> Result<Zeroizing<String>> {
        if self.migration == Migration::To(OtherMethod::Parent) {
            return Err(failure(
                "states can be migrated only from a parent's key, not to it",
            ));
        }
        agent.callback_program.get_or_init(|| self.program.clone());

        let session = agent.session(&unit.loaded);
        let mut targets = targets(session.providers(), survey, &self.migration)?;
        if self.scope == Scope::State && self.access == Access::ReadOnly {
            ensure_state_target(&mut targets);
        }
        let other_sources = other_sources(agent, invocation, survey, &targets);
        let state = session.providers().decide(&TargetName::State)?;
        let writes_states = self.access != Access::ReadOnly && state.writer().is_plaintext();
        let plaintext = plaintext(
            &self.migration,
            writes_states,
            invocation,
            &targets,
            &other_sources,
        );

        let mut writer = Writer {
            encryption: self,
            access: self.access,
            invocation,
            agent,
            loaded: &unit.loaded,
            providers: session.providers(),
            known_keys: known_keys(agent, unit),
            own_keys: &survey.own_keys,
            other_sources: &other_sources,
            plaintext,
            keys: match self.migration.method() {
                _ if self.is_drill => Keys::Recovery,
                Some(OtherMethod::Parent) => Keys::WithParents,
                _ => Keys::Usual,
            },
            blocks: Blocks::default(),
            shared_recorders: BTreeMap::new(),
        };
        if self.scope == Scope::Backend {
            writer.inaccessible_state()?;
            return blocks::format(writer.blocks.into_body()).map(Zeroizing::new);
        }

        // `tofu` requests no key for a target whose first method is `unencrypted`. `probe` adds a
        // dummy target that makes it call the agent anyway, so that the agent can refuse a unit
        // that must be encrypted.
        if invocation.mode == Mode::Wrapper && writes_states {
            probe(self, agent, &mut writer.blocks)?;
        } else if self.migration == Migration::To(OtherMethod::OpenTofu)
            && self.access != Access::ReadOnly
        {
            // The exported blocks have keyhost's values, which the agent has to compare too.
            writer.probe()?;
        }

        self.write_targets(&mut writer, targets, survey)?;
        blocks::format(writer.blocks.into_body()).map(Zeroizing::new)
    }

    fn write_targets(
        &self,
        writer: &mut Writer<'_>,
        targets: Vec<Target>,
        survey: &Survey,
    ) -> Result<()> {
        for target in targets {
            if target.name != TargetName::Plan || !writer.invocation.is_state_command() {
                check_enforced(&target)?;
            }

            match (&target.name, &self.migration) {
                (name, _) if self.scope == Scope::State && *name != TargetName::State => {}
                (TargetName::Plan, Migration::To(_)) => {}
                (TargetName::Plan, _) => {
                    writer.target(&target, &Migration::None, survey.has_plan_fallback)?
                }
                (TargetName::State, migration) => {
                    writer.target(&target, migration, survey.has_state_fallback)?
                }
                (_, migration) => writer.target(&target, migration, false)?,
            }
        }
        Ok(())
    }
}

fn check_enforced(target: &Target) -> Result<()> {
    if !(target.enforced && target.accepts_plaintext()) {
        return Ok(());
    }

    let help = match target.name {
        TargetName::Plan => "pass --migrate-to to `rekey` instead, which writes no plan",
        _ => "remove `enforced` first",
    };
    let name = &target.name;
    let message = message!("the {name} target is enforced, so it cannot be unencrypted");
    Err(failure(message.help(help)))
}

/// The metadata keys under which keyhost may have written this module's data.
fn known_keys(agent: &Agent, unit: &Unit) -> BTreeSet<String> {
    // `main` is always included, because `keyhost init` gives its method that name.
    let mut keys = BTreeSet::from([COMMON_KEY.to_owned(), names::metadata_key("main")]);
    let others = agent.resolver.predecessors(&agent.resolver.lookup, unit);
    for loaded in others.iter().chain([&unit.loaded]) {
        keys.extend(loaded.config.methods().map(names::metadata_key));
    }
    keys
}

/// A `TF_ENCRYPTION` that `tofu` rejects. Use it when [`Encryption::render`] fails but the command
/// should still run, because without the variable `tofu` would write unencrypted states.
///
/// # Errors
/// If the HCL cannot be formatted.
pub fn refusal(reason: &str) -> Result<String> {
    let block = Block::builder("keyhost_error")
        .add_label(Message::parse(reason).one_line())
        .build();
    blocks::format(Body::from([block]))
}

/// Whether the configuration has a `state` or `plan` target, but leaves the target `name`
/// unencrypted.
pub fn is_unencrypted(config: &Config, name: &TargetName) -> bool {
    let providers = KeyProviders::new(config, Cache::none(), Arc::new(NoLog));
    (config.has_target(&TargetName::State) || config.has_target(&TargetName::Plan))
        && providers
            .decide(name)
            .is_ok_and(|decision| decision.writer().is_plaintext())
}

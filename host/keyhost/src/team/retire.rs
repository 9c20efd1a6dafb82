//! Stops accepting earlier generations, once no state needs them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::lookup::relative;
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_secrets::message;
use keyhost_secrets::shown_text::fit;

use super::TeamKey;
use super::changes::Outcome;
use super::draft::{Draft, Lock};
use crate::agent::{Agent, Session};
use crate::error::Result;
use crate::inventory::{Entry, Inventory, Location, Verdict};
use crate::key_provider::team::error::refused;
use crate::state::fallbacks;
use crate::tofu::Module;
use crate::unit::caller::{canonical, directory_of, identity};
use crate::unit::environment::Environment;
use crate::unit::error::{module_name, shown};
use crate::unit::lookup::Lookup;
use crate::unit::resolver::Unit;

/// A retirement in progress. The key file stays locked meanwhile.
pub struct Retirement<'a> {
    key: &'a TeamKey<'a>,
    lock: Lock,
    draft: Draft,
    /// The configuration whose fallbacks the caller is going to remove.
    edited: Option<PathBuf>,
    /// Why some states may still need an earlier generation or a fallback.
    blockers: Vec<String>,
    /// The fallbacks that accept data from outside the team.
    fallbacks: Vec<String>,
    states: usize,
}

impl<'a> TeamKey<'a> {
    /// Locks and unlocks the file. The forgeable fallbacks of the `edited` configuration are no
    /// obstacle: remove them between [`Retirement::check`] and [`Retirement::finish`].
    ///
    /// # Errors
    /// If the file cannot be unlocked.
    pub fn retire(&'a self, edited: Option<&Path>) -> Result<Retirement<'a>> {
        let lock = self.lock()?;
        Ok(Retirement {
            draft: self.draft(&self.read(&lock)?)?,
            key: self,
            lock,
            edited: edited.map(identity),
            blockers: Vec::new(),
            fallbacks: Vec::new(),
            states: 0,
        })
    }
}

impl Retirement<'_> {
    /// The directory that has to be examined: the repository of the configuration at `config`.
    pub fn repository(config: &Path) -> PathBuf {
        let top = relative(&Lookup::new(Environment::current(), Some(config), true).top());
        match top.as_os_str().is_empty() {
            true => ".".into(),
            false => top,
        }
    }

    /// Examines the states of one entry, if they can use the file.
    pub fn examine(&mut self, inventory: &mut Inventory<'_>, entry: Entry) {
        let name = module_name(&canonical(&entry.directory));
        let result = match entry.verdict {
            Verdict::Skipped(_) => Ok(()),
            Verdict::Covered(location) => self.location(inventory, &location, &name),
            Verdict::Unknown(error) => match inventory.unit_in(&entry.directory) {
                Ok((agent, unit)) if !self.may_use(agent, &unit) => Ok(()),
                _ => Err(error),
            },
        };
        if let Err(error) = result {
            self.blockers.push(format!("{name}: {error}"));
        }
    }

    /// Returns the number of states on the current generation.
    ///
    /// # Errors
    /// If any other state may exist.
    pub fn check(&self) -> Result<usize> {
        match self.blockers.is_empty() {
            true => Ok(self.states),
            false => Err(self.refusal(
                &self.blockers,
                "once every module can be examined, run `keyhost rekey`",
            )),
        }
    }

    /// Retires the earlier generations.
    ///
    /// # Errors
    /// As for [`Retirement::check`], and if a fallback still accepts data from outside the team.
    pub fn finish(mut self) -> Result<Outcome> {
        self.check()?;
        if !self.fallbacks.is_empty() {
            return Err(self.refusal(
                &self.fallbacks,
                "remove the fallback, as `keyhost team retire --remove-fallbacks` does in this configuration",
            ));
        }
        let old = self.draft.contents.clone();
        for generation in self.draft.contents.generations.iter_mut().rev().skip(1) {
            generation.is_retired = true;
        }
        self.key.commit(&self.lock, &old, &self.draft)
    }

    fn refusal(&self, causes: &[String], help: &str) -> crate::Error {
        let causes = causes.iter().map(|cause| cause.replace("\n  ", "\n    "));
        let (file, causes) = (self.key.block.name(), Vec::from_iter(causes).join("\n  "));
        let text = format!("cannot retire the earlier generations of {file}\n  {causes}");
        refused(message::with_help(&text, Some(help)))
    }

    fn location(
        &mut self,
        inventory: &Inventory<'_>,
        location: &Location,
        name: &str,
    ) -> Result<()> {
        let (agent, unit) = inventory.unit_at(location)?;
        // This user may have no access to another team's backend.
        if !self.may_use(agent, &unit) {
            return Ok(());
        }
        self.blockers.extend(location.warning().map(str::to_owned));
        let module = inventory.open(location)?;
        for workspace in module.workspaces()? {
            let name = match workspace.as_str() {
                workspace::DEFAULT => name.to_owned(),
                other => format!("{name} (workspace {})", fit(other)),
            };
            self.state(&module, &workspace, &name)?;
        }
        Ok(())
    }

    fn state(&mut self, module: &Module<'_>, workspace: &str, name: &str) -> Result<()> {
        let (agent, unit) = (module.runner.agent(), module.unit(workspace)?);
        let session = agent.session(&unit.loaded);
        let providers = session.providers();
        if !(readers(agent, &unit).iter()).any(|it| self.uses(it, false)) {
            return Ok(());
        }
        let status = module.compare(workspace, &session)?;
        let team = providers.team_of(&TargetName::State);
        let team = team.map(|it| providers.team_block(&it)).transpose()?;
        if !team.is_some_and(|block| self.is_own_file(&block.path)) {
            let mut accepted = self.draft.contents.accepted();
            if accepted.any(|it| Some(it.stamp) == status.readers.generation) {
                (self.blockers).push(format!("{name}: it still uses an earlier generation"));
            }
            return Ok(());
        }
        self.states += usize::from(status.exists);
        (self.blockers).extend(status.problems.iter().map(|it| format!("{name}: {it}")));
        if self.edited.as_deref() != Some(session.identity()) {
            let config = shown(session.path());
            for fallback in fallbacks::forgeable(providers)? {
                self.add_fallback(format!("{config}: {}", fallbacks::describe(&fallback)));
            }
        }
        if let Some(problem) = fallbacks::of_module(providers, &unit.site.working) {
            let module = module_name(unit.site.source());
            self.add_fallback(format!("{module}: {problem}"));
        }
        Ok(())
    }

    fn add_fallback(&mut self, problem: String) {
        if !self.fallbacks.contains(&problem) {
            self.fallbacks.push(problem);
        }
    }

    /// Whether the file may decrypt a module's states in any workspace.
    fn may_use(&self, agent: &Agent, unit: &Unit) -> bool {
        readers(agent, unit).iter().any(|it| self.uses(it, true))
    }

    /// Whether a configuration decrypts states with the file. In doubt it does.
    fn uses(&self, session: &Session, in_any_variant: bool) -> bool {
        let (providers, config) = (session.providers(), session.config());
        let Ok(target) = config.target(&TargetName::State) else {
            return config.has_target(&TargetName::State);
        };
        let mut teams = (target.methods.iter()).filter_map(|named| providers.team_of_method(named));
        teams.any(|team| {
            in_any_variant && config.varying_attributes(&team).contains(&"file")
                || (providers.team_block(&team)).map_or(true, |it| self.is_own_file(&it.path))
        })
    }

    fn is_own_file(&self, path: &Path) -> bool {
        path.canonicalize().ok() == self.key.path().canonicalize().ok()
    }
}

/// The configurations whose keys decrypt a unit's state: its own, and maybe those of its parents.
fn readers(agent: &Agent, unit: &Unit) -> Vec<Arc<Session>> {
    let own = agent.session(&unit.loaded);
    let is_enforced = (own.config().target(&TargetName::State)).is_ok_and(|it| it.enforced);
    if is_enforced || own.has_team() {
        return vec![own];
    }
    let (resolver, source) = (&agent.resolver, canonical(unit.site.source()));
    let others = resolver.predecessors(&resolver.lookup, unit).into_iter();
    let parents = others.filter(|it| source.starts_with(directory_of(&it.variant.identity)));
    parents.map(|it| agent.session(&it)).chain([own]).collect()
}

//! `keyhost team retire`, which stops accepting earlier generations once no state needs them.
//!
//! A *generation* is one version of a team key's secret. A former member can forge a state of a
//! generation that they know, until it is *retired*. But retiring too early makes keyhost refuse
//! real states. So every state that may use the key file is examined first, and these *block* the
//! retirement:
//!
//! - a state that is not on the current generation, or cannot be read;
//! - a [`Gap`], which is evidence that the search may have missed a state;
//! - a fallback that accepts data from outside the team, with which forgery would stay possible.
//!
//! With `--remove-fallbacks`, the caller deletes such fallbacks from one configuration, the
//! *edited* one. They then do not block, but any state that may still need them does.
//!
//! The caller passes each module to [`Retirement::examine`], and then calls
//! [`Retirement::examine_files`], [`Retirement::check`] and [`Retirement::finish`].
//!
//! A *neighbour* is a module in the repository that does not use keyhost. Its state could still
//! have been encrypted with this key from another directory, so it is examined too. If the
//! repository has several configurations, the inventory cannot tell which one applies to it, and
//! that error blocks like any other.

use std::cell::LazyCell;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::{FILE_NAME, relative};
use keyhost_config::target::TargetName;
use keyhost_config::{Config, workspace};
use keyhost_secrets::message::{Explain, Message, message, shell_word};
use keyhost_secrets::shown_text::sanitize;

use super::changes::Outcome;
use super::draft::{Draft, Lock};
use super::{TeamKey, history, key_files};
use crate::error::{Error, Result};
use crate::git;
use crate::keys::state::fallbacks;
use crate::keys::team::TeamBlock;
use crate::keys::team::error::refused;
use crate::keys::team::file::KeyFile;
use crate::keys::team::metadata::GenerationRef;
use crate::opentofu::agent::{Agent, Session};
use crate::opentofu::inventory::users::{SelectedFile, Use};
use crate::opentofu::inventory::{Entry, Gap, Inventory, Location, Verdict};
use crate::opentofu::runner::module::Module;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::gap::{Sign, Suggestion};
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::neighbour::is_neighbour;
use crate::opentofu::state_resolution::resolver::{Unit, file_metadata};
use crate::opentofu::state_resolution::state_paths::StatePaths;
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::opentofu::status::{Status, own_block};
use crate::paths::{canonical, directory_of, identity, module_name, repository, shown};

/// A retirement in progress. It holds the key file's write lock.
pub struct Retirement<'a> {
    key: &'a TeamKey<'a>,
    lock: Lock,
    draft: Draft,
    /// The configuration whose fallbacks the caller is going to remove.
    edited: Option<PathBuf>,
    /// Why some states may still need an earlier generation or a fallback.
    blockers: Vec<Message>,
    /// The fallbacks that accept data from outside the team.
    fallbacks: Vec<Message>,
    /// The texts of `fallbacks`, which [`Retirement::remaining_fallbacks`] lends out.
    fallback_texts: Vec<String>,
    /// The number of existing states that are configured with this key file.
    states: usize,
    empty_locations: usize,
    /// If each workspace has its own key file, the local states that this file's workspace would
    /// have, but that this checkout lacks.
    absent_local_states: Vec<Message>,
}

/// Why a module's states could not all be examined.
struct Obstacles {
    gaps: Vec<Gap>,
    failure: Option<Error>,
}

/// What [`Retirement::examine_workspace`] found.
#[derive(PartialEq)]
enum WorkspaceState {
    /// The retirement does not affect the workspace.
    Unaffected,
    Absent,
    Present,
}

impl<'a> TeamKey<'a> {
    /// Starts a retirement: takes the write lock and decrypts the key file.
    ///
    /// Fallbacks that accept data from outside the team do not block the retirement if they are in
    /// the configuration at `edited`. The caller must remove those between [`Retirement::check`]
    /// and [`Retirement::finish`].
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
            fallback_texts: Vec::new(),
            states: 0,
            empty_locations: 0,
            absent_local_states: Vec::new(),
        })
    }
}

impl Retirement<'_> {
    /// The directory that has to be examined. If the configuration at `config` was found by
    /// searching (`is_found`), this is the root of its repository. If the user named the
    /// configuration, it is the root of the working directory's repository.
    pub fn repository(config: &Path, is_found: bool) -> PathBuf {
        let top = relative(&Lookup::new(Environment::current(), Some(config), is_found).top());
        if top.as_os_str().is_empty() {
            ".".into()
        } else {
            top
        }
    }

    /// Whether a directory is in a Git repository. If not, modules outside the directory might
    /// use the key file without being found.
    pub fn is_in_repository(directory: &Path) -> bool {
        repository(&canonical(directory)).is_some()
    }

    /// Blocks the retirement if a directory that will be searched may lack some of its modules.
    pub fn require_complete(&mut self, directory: &Path) {
        self.blockers.extend(incomplete_checkout(directory));
    }

    /// Examines the states of one inventory entry, if they might use this team key. Returns a
    /// warning if they cannot be checked but need not block the retirement.
    pub fn examine(&mut self, inventory: &mut Inventory<'_>, entry: Entry) -> Option<String> {
        self.examine_with_advice(inventory, entry, str::to_owned)
    }

    /// Like [`Retirement::examine`]. `complete` adapts each line of advice in the entry's error,
    /// whose commands are meant for the module's directory.
    #[doc(hidden)]
    pub fn examine_with_advice(
        &mut self,
        inventory: &mut Inventory<'_>,
        entry: Entry,
        complete: impl Fn(&str) -> String,
    ) -> Option<String> {
        if matches!(entry.verdict, Verdict::Skipped(_)) && entry.gaps.is_empty() {
            return None;
        }

        let source = canonical(&entry.directory);
        let name = module_name(&source);
        let usage = inventory.use_of(&entry, self.selected_file());
        let obstacles = match usage {
            Use::None => return None,
            // `TF_ENCRYPTION` has replaced the module's settings, which might use this key file.
            // Its states cannot be judged without them.
            Use::Unseen => Obstacles {
                gaps: vec![Gap::new(&source, Sign::Overridden)],
                failure: None,
            },
            Use::Own | Use::Inherited | Use::OnRequest | Use::Declared => {
                self.examine_module(inventory, entry.verdict, entry.gaps, &name)
            }
        };

        // A state that was found to need an earlier generation has become a blocker in any case.
        // What remains is whether those that could not be examined block too.
        match usage {
            Use::OnRequest => return self.own_key_warning(&name, obstacles),
            Use::Declared => return self.plans_only_warning(&name, obstacles),
            _ => {}
        }

        let mut blockers: Vec<_> = obstacles.gaps.iter().map(Gap::explain).collect();
        if let Some(error) = obstacles.failure {
            blockers.push(failure_blocker(&error, &name, &source, complete));
        }
        for mut blocker in blockers {
            // The usual advice assumes that the module uses keyhost.
            if usage != Use::Unseen && is_neighbour(&inventory.lookup(&entry.directory), &source) {
                blocker = blocker.without_help().help(self.neighbour_advice());
            }
            self.blockers.push(blocker);
        }
        None
    }

    /// Blocks the retirement with each state file in the `directories` that needs an earlier
    /// generation, such as one that `tofu apply -state=FILE` wrote. Call this after
    /// [`Retirement::examine`].
    pub fn examine_files(&mut self, inventory: &Inventory<'_>, directories: &[PathBuf]) {
        // While there are blockers, the files may include modules' own states. Those need a plain
        // `rekey`, and not the advice below.
        if !self.blockers.is_empty() {
            return;
        }

        for top in directories {
            let lookup = inventory.lookup(top);
            let found = key_files::search(&lookup, top);
            self.blockers.extend(found.directory_errors);

            let files = found.state_files;
            let states = LazyCell::new(|| StatePaths::read(&lookup, &files));
            for path in &files {
                if let Some(file) = Unreadable::at(path) {
                    self.add_unreadable(&lookup, &states, &file);
                    continue;
                }

                let generation = file_metadata(path).and_then(|stored| GenerationRef::of(&stored));
                let Some(generation) = generation.filter(|own| self.retires(own)) else {
                    continue;
                };

                let has_own_key = states
                    .owners(path)
                    .filter_map(|(site, workspace)| inventory.unit_at(site, &workspace))
                    .any(|unit| self.other_file_accepts(&unit.loaded.config, &generation));
                if !has_own_key {
                    let blocker =
                        self.loose_file_blocker(&lookup, &states, path, generation.number);
                    self.blockers.push(blocker);
                }
            }
        }
    }

    /// Returns the number of states on the current generation.
    ///
    /// # Errors
    /// If a state may still need an earlier generation or a fallback.
    pub fn check(&self) -> Result<usize> {
        if !self.blockers.is_empty() {
            return Err(self.refusal("cannot retire earlier keys for", &self.blockers));
        }
        // Not every module needs a state in this workspace. But if none has one, the states may all
        // be in another checkout.
        if self.states == 0 && !self.absent_local_states.is_empty() {
            return Err(self.refusal("cannot retire earlier keys for", &self.absent_local_states));
        }
        Ok(self.states)
    }

    /// The number of the key file's locations in which no workspace has a state.
    pub fn empty_locations(&self) -> usize {
        self.empty_locations
    }

    /// Describes the fallbacks that still accept data from outside the team. Returns `None` if an
    /// earlier generation is not retired yet, in which case [`Retirement::finish`] reports the
    /// fallbacks as an error.
    #[deprecated(note = "`finish` reports these fallbacks")]
    pub fn remaining_fallbacks(&self) -> Option<&[String]> {
        match self.draft.contents.accepted().next() {
            Some(_) => None,
            None => Some(&self.fallback_texts),
        }
    }

    /// Retires the earlier generations.
    ///
    /// # Errors
    /// As for [`Retirement::check`], and if a fallback still accepts data from outside the team.
    pub fn finish(mut self) -> Result<Outcome> {
        self.check()?;
        if !self.fallbacks.is_empty() {
            let summary = match self.draft.contents.accepted().next() {
                Some(_) => "cannot retire earlier keys for",
                None => "no generation is left to retire, but a fallback bypasses",
            };
            return Err(self.refusal(summary, &self.fallbacks));
        }

        let old = self.draft.contents.clone();
        history::retire(&mut self.draft.contents.generations);
        self.key.commit(&self.lock, &old, &self.draft)
    }

    fn selected_file(&self) -> SelectedFile<'_> {
        SelectedFile {
            path: self.key.path(),
            edited: self.edited.as_deref(),
        }
    }

    /// Whether a generation is an earlier one of this key file, and not retired yet.
    fn retires(&self, reference: &GenerationRef) -> bool {
        let mut accepted = self.draft.contents.accepted();
        accepted.any(|generation| generation.reference == *reference)
    }

    /// Whether a configuration has another key file that accepts a generation, as a copy of this
    /// one does. The retirement then does not affect its states.
    fn other_file_accepts(&self, config: &Config, reference: &GenerationRef) -> bool {
        self.key
            .file_of(config)
            .filter(|path| !self.selected_file().has_path(path))
            .and_then(|path| KeyFile::read(&path).ok())
            .iter()
            .flat_map(|file| &file.contents.generations)
            .any(|generation| generation.reference == *reference && !generation.is_retired)
    }

    /// The module whose state a file is, if that module has another configuration.
    fn other_module<'s>(
        &self,
        lookup: &Lookup,
        states: &'s StatePaths,
        path: &Path,
    ) -> Option<&'s Path> {
        let module = states.module_of(path)?;
        let config = lookup.state_config(module, None).ok()??;
        (directory_of(&config) != canonical(self.key.providers.config.directory()))
            .then_some(module)
    }

    /// An unreadable state file blocks, unless its module has another configuration. Another team's
    /// state may be private, so it causes only a warning.
    fn add_unreadable(&mut self, lookup: &Lookup, states: &StatePaths, file: &Unreadable) {
        let directory = directory_of(&file.path);
        let declared = lookup.declared(&directory).unwrap_or_default();
        let message = message!(
            "{file}",
            help = "make it readable; if it does not need this key, {}",
            Suggestion::new(&declared, &directory).exclude_file(&file.path)
        );

        match self.other_module(lookup, states, &file.path) {
            Some(_) => self.key.providers.user.warn_once(&message),
            None => self.blockers.push(message),
        }
    }

    /// The blocker for a state file that no examined backend has.
    fn loose_file_blocker(
        &self,
        lookup: &Lookup,
        states: &StatePaths,
        path: &Path,
        generation: u32,
    ) -> Message {
        // `state rotate` would refuse to give another configuration's state this key.
        let name = shown(path);
        let command = match self.other_module(lookup, states, path) {
            Some(module) => format!("rekey --migrate-from parent {}", shell_word(&shown(module))),
            None => format!("state rotate {}", shell_word(&name)),
        };

        let directory = directory_of(path);
        let declared = lookup.declared(&directory).unwrap_or_default();
        let blocker = message!(
            "{name} uses generation {generation}, and a plain `rekey` does not cover that file",
            help = "run `keyhost {command}`; if the file is only a backup, delete it or {}",
            Suggestion::new(&declared, &directory).exclude_file(path)
        );

        // If the working directory is a module whose backend locations have their own variables,
        // `state rotate` uses those of the initialized one, which may select another key file.
        let here = lookup
            .declared(&canonical(Path::new("")))
            .unwrap_or_default();
        if self.key.varies() && here.locations.iter().any(|one| !one.var_files.is_empty()) {
            return blocker.help("before you rotate a file here, run `keyhost exec -- tofu init -reconfigure` with the backend settings of this key's environment");
        }
        blocker
    }

    /// How to leave out a neighbour that keyhost cannot examine.
    fn neighbour_advice(&self) -> String {
        let config = self.key.providers.config;
        let directory = canonical(config.directory());
        format!(
            "if only the modules in {} use this key, run the command again with `--config {} {}`",
            module_name(&directory),
            shell_word(&shown(&directory.join(FILE_NAME))),
            shell_word(&shown(&directory))
        )
    }

    fn refusal(&self, summary: &str, causes: &[Message]) -> Error {
        let causes = causes.iter().cloned().map(Message::nested);
        refused(message!(
            "{summary} {}",
            self.key.block.name(),
            causes = causes
        ))
    }

    /// Examines a module's states if the inventory could tell where they are, and adds what went
    /// wrong to the `gaps` that the inventory found.
    fn examine_module(
        &mut self,
        inventory: &Inventory<'_>,
        verdict: Verdict,
        mut gaps: Vec<Gap>,
        name: &str,
    ) -> Obstacles {
        let mut failure = None;
        match verdict {
            Verdict::Skipped(_) => {}
            Verdict::Covered(location) => match self.examine_location(inventory, &location, name) {
                Ok(gap) => gaps.extend(gap),
                Err(error) => failure = Some(error),
            },
            Verdict::Unknown(error) => failure = Some(error),
        }
        Obstacles { gaps, failure }
    }

    /// For a module that reads this key only with `--migrate-from parent`. Its gaps are ignored. A
    /// failure is only a warning, because this user may have no access to another team's backend.
    fn own_key_warning(&self, name: &str, obstacles: Obstacles) -> Option<String> {
        let failure = obstacles.failure?.explain();
        let file = self.key.block.name();
        let warning = message!(
            "cannot check whether {name} has moved from {file} to its own key",
            cause = failure.summary()
        );
        Some(warning.to_string())
    }

    /// For a module that has this key, but not for states. A team that encrypts only plans has
    /// never had to make its states reachable for keyhost, so an obstacle is only a warning.
    fn plans_only_warning(&self, name: &str, obstacles: Obstacles) -> Option<String> {
        let obstacle = match obstacles.failure {
            Some(error) => error.explain(),
            None => obstacles.gaps.first()?.explain(),
        };
        let file = self.key.block.name();
        let warning = message!(
            "cannot check whether {name} has a state that still uses {file}",
            cause = obstacle.summary()
        );
        Some(warning.to_string())
    }

    /// Examines each workspace of a *location*, which is one set of backend settings.
    fn examine_location(
        &mut self,
        inventory: &Inventory<'_>,
        location: &Location,
        name: &str,
    ) -> Result<Option<Gap>> {
        let module = inventory.open(location)?;
        let (workspaces, gap) = module.list_workspaces()?;
        // A `*` in the declared settings that applies to none of the workspaces is a gap too.
        let gap = module.wildcard_gap(&workspaces).or(gap);

        let mut affected = Vec::new();
        let mut has_state = false;
        for workspace in workspaces {
            let name = match workspace.as_str() {
                workspace::DEFAULT => name.to_owned(),
                other => format!("{name} (workspace {})", sanitize(other)),
            };
            let state = self.examine_workspace(&module, &workspace, &name)?;
            if state != WorkspaceState::Unaffected {
                has_state |= state == WorkspaceState::Present;
                affected.push(workspace);
            }
        }

        // With a key file per workspace, the backend may not list this file's workspace at all.
        // That one then counts as affected, and as having no state.
        let site = module.unit(workspace::DEFAULT)?.site;
        let agent = module.runner.agent();
        let selected = agent
            .environment()
            .workspace(self.key.providers.config.directory());
        let is_own = |unit| self.use_by(agent, &unit) == Use::Own;
        if affected.is_empty() && module.unit(&selected).is_ok_and(is_own) {
            module.note_empty(&selected);
            affected.push(selected.clone());
            let declared = agent.resolver.lookup.declared(site.source())?;
            let gap = site
                .backend
                .state_path(&selected)
                .and_then(|path| Gap::of_absent_state(&declared, site.source(), path));
            self.absent_local_states
                .extend(gap.as_ref().map(Gap::explain));
        }

        if !affected.is_empty() && !has_state {
            self.empty_locations += 1;
        }

        // `module` remembers which workspaces had no state. If a declared location has none where
        // it should, its settings may be wrong, or it may just not be deployed yet.
        match module.take_empty_gap(&module.telling_workspaces(&affected)) {
            Some(empty) if empty.may_be_undeployed() => {
                self.key.providers.user.warn_once(&empty.explain());
                Ok(gap)
            }
            empty => Ok(empty.or(gap)),
        }
    }

    /// How a state uses this key file with its own variables and workspace, and no others.
    fn use_by(&self, agent: &Agent, unit: &Unit) -> Use {
        let in_any_variant = false;
        self.selected_file().use_by(agent, unit, in_any_variant)
    }

    /// Records the blockers and fallbacks of one workspace's state.
    fn examine_workspace(
        &mut self,
        module: &Module<'_>,
        workspace: &str,
        name: &str,
    ) -> Result<WorkspaceState> {
        let agent = module.runner.agent();
        let unit = module.unit(workspace)?;
        let usage = self.use_by(agent, &unit);
        if usage == Use::None {
            return Ok(WorkspaceState::Unaffected);
        }

        let session = agent.session(&unit.loaded);
        let status = module.compare(workspace, &session)?;
        if usage == Use::Declared {
            self.examine_without_state_block(name, &status, &session);
        } else if status.is_foreign {
            self.examine_neighbour(name, &status);
        } else {
            match team_of_states(&session)? {
                Some(team) if self.selected_file().has_path(&team.path) => {
                    self.examine_with_this_key(name, &status, &session, agent, &unit);
                }
                team => self.examine_with_other_key(name, &status, &session, team.as_ref())?,
            }
        }

        Ok(if status.exists {
            WorkspaceState::Present
        } else {
            WorkspaceState::Absent
        })
    }

    /// The configuration has this key, but not for states. It may always have encrypted only plans,
    /// or have lost its `state` block. Only the state can tell.
    fn examine_without_state_block(&mut self, name: &str, status: &Status, session: &Session) {
        if let Some(generation) = self.retiring_generation(status, session) {
            self.blockers.push(message!(
                "{name}: its state uses generation {generation}, but {} no longer encrypts states with this key",
                shown(session.path()),
                help = "restore the `state` block that used this key, then run `keyhost rekey`"
            ));
        }
    }

    /// A neighbour's state that shows no team key needs no generation. But if it is encrypted,
    /// nothing shows that it does not need a fallback that is being removed.
    fn examine_neighbour(&mut self, name: &str, status: &Status) {
        if status.encrypted && self.edited.is_some() {
            let blocker = message!("{name}: its state may need a fallback");
            self.blockers.push(blocker.help(self.neighbour_advice()));
        }
    }

    /// A state that is configured with this key file must match its configuration, and its module
    /// must accept no data from outside the team.
    fn examine_with_this_key(
        &mut self,
        name: &str,
        status: &Status,
        session: &Session,
        agent: &Agent,
        unit: &Unit,
    ) {
        if status.exists {
            self.states += 1;
        }
        self.add_problems(name, status, unit.site.source());
        self.add_forgeable_fallbacks(session);

        // An `encryption` block in the module's `.tf` files can accept data that `keyhost.hcl`
        // rejects, which bypasses the team key as a fallback does.
        if let Some(problem) = own_block::problem(agent, unit) {
            self.add_fallback(message!(
                "{}: ",
                module_name(unit.site.source()),
                then = problem
            ));
        }
    }

    /// A state that is configured with another key must have moved to that key. `team` is its
    /// block, if it is a team key too.
    fn examine_with_other_key(
        &mut self,
        name: &str,
        status: &Status,
        session: &Session,
        team: Option<&TeamBlock>,
    ) -> Result<()> {
        // The edited configuration may select a key file per environment. Otherwise this is a
        // module with its own key, whose state may still have that of a parent directory.
        if self.is_edited(session) && may_not_have_moved_to(team, status) {
            self.blockers.push(message!(
                "{name}: the state in {} may still need a fallback",
                status.location,
                help = "all key files of a configuration share its fallbacks, so have a member of that state's team run `rekey` first"
            ));
        } else if self.retiring_generation(status, session).is_some()
            || self.may_use_removed_fallback(status, session)?
        {
            self.blockers.push(message!(
                "{name}: it has not moved to its own key",
                help = "run `keyhost rekey --migrate-from parent` there"
            ));
        }
        Ok(())
    }

    fn is_edited(&self, session: &Session) -> bool {
        self.edited.as_deref() == Some(session.identity())
    }

    /// Whether a state that is configured with another key may still be encrypted with one of the
    /// fallbacks that are being removed.
    fn may_use_removed_fallback(&self, status: &Status, session: &Session) -> Result<bool> {
        let has_key_metadata = !status.providers.is_empty();
        let has_team_key = status.readers.generation.is_some();
        if self.edited.is_none() || !has_key_metadata || has_team_key {
            return Ok(false);
        }

        // If this user could decrypt the state, `has_other_key` says whether that took a fallback
        // or another configuration.
        let decision = session.providers().decide(&TargetName::State)?;
        if status.method.is_some() {
            return Ok(status.has_other_key);
        }

        // Otherwise the state counts as moved if it has metadata of the module's own key provider.
        let Some(own) = decision.writer().own_provider() else {
            return Ok(true);
        };
        let own = session.config().metadata_key(own)?;
        Ok(!status.providers.iter().any(|stored| *stored == own))
    }

    /// The number of a state's generation, if no key file would accept it after the retirement.
    fn retiring_generation(&self, status: &Status, session: &Session) -> Option<u32> {
        let own = status.readers.generation?;
        (self.retires(&own) && !self.other_file_accepts(session.config(), &own))
            .then_some(own.number)
    }

    /// Blocks the retirement with each problem of a state of the module in `directory`.
    fn add_problems(&mut self, name: &str, status: &Status, directory: &Path) {
        for problem in &status.problems {
            let problem = message!("{name}: ", then = Message::parse(problem));
            let blocker = if status.is_retired() {
                problem.without_help().help(recovery_advice(directory))
            } else if status.encrypted {
                problem.or_help(Some("run `keyhost rekey` on these directories"))
            } else {
                problem.help("review the state, then run `keyhost rekey --migrate-from unencrypted` on its directory")
            };
            self.blockers.push(blocker);
        }
    }

    /// Records a configuration's forgeable fallbacks, unless the caller is going to remove them.
    fn add_forgeable_fallbacks(&mut self, session: &Session) {
        if self.is_edited(session) {
            return;
        }

        let config = shown(session.path());
        for fallback in fallbacks::forgeable(session.providers()) {
            self.add_fallback(message!(
                "{config}: {}",
                fallbacks::describe(&fallback),
                help = "remove the fallback, as `keyhost team retire --remove-fallbacks` does in that file's directory"
            ));
        }
    }

    fn add_fallback(&mut self, problem: Message) {
        if !self.fallbacks.contains(&problem) {
            self.fallback_texts.push(problem.to_string());
            self.fallbacks.push(problem);
        }
    }
}

/// The advice for a module with a retired state.
pub fn recovery_advice(module: &Path) -> String {
    let module = shell_word(&shown(module));
    format!("review the retired state, then run `keyhost rekey --allow-retired {module}`")
}

/// Why a directory may lack some of its modules, if it may.
pub(super) fn incomplete_checkout(directory: &Path) -> Option<Message> {
    match git::missing_module(directory) {
        Ok(Some(file)) => Some(message!(
            "the sparse checkout lacks {}",
            sanitize(&file),
            help = "run `git sparse-checkout disable`, or use a full clone"
        )),
        Err(_) if Retirement::is_in_repository(directory) => Some(message!(
            "Git cannot list the repository's files, so some modules may not be checked out",
            help = "check that `git ls-files` works here"
        )),
        Ok(None) | Err(_) => None,
    }
}

/// The blocker for the module in `source`, which could not be examined because of `error`.
fn failure_blocker(
    error: &Error,
    name: &str,
    source: &Path,
    complete: impl Fn(&str) -> String,
) -> Message {
    let plain = message!("{name}: ", then = error).or_help(error.help());
    if !error.may_suggest_team_command() {
        return plain.map_advice(complete);
    }

    // The error may be about another key file than the one that this command's options select, so
    // a suggested `team` command could act on the wrong file.
    let module = shell_word(&shown(source));
    plain.without_help().help(format!(
        "run `keyhost status {module}`, and follow its advice"
    ))
}

/// The team key that a configuration encrypts states with, if any.
fn team_of_states(session: &Session) -> Result<Option<TeamBlock>> {
    let providers = session.providers();
    providers
        .decide(&TargetName::State)?
        .team
        .map(|address| TeamBlock::evaluate(&providers.blocks, &address))
        .transpose()
}

/// Whether a state that is configured with a `team` key may not be encrypted with it yet. This user
/// may be unable to unlock that key file, so it is enough that the file lists the state's
/// generation.
fn may_not_have_moved_to(team: Option<&TeamBlock>, status: &Status) -> bool {
    let Some(team) = team else {
        return false;
    };
    if !status.exists {
        return false;
    }

    let has_generation = |file: KeyFile| {
        status
            .readers
            .generation
            .is_some_and(|generation| file.contents.has(&generation))
    };
    status.has_other_key || !KeyFile::read(&team.path).is_ok_and(has_generation)
}

//! Stops accepting earlier generations, once no state needs them.
//!
//! A repository may also have neighbours: modules with no configuration above them, no guard file
//! and no committed block. One could still have been encrypted with this key, so its state is read
//! too. An unencrypted state passes, and so does one whose metadata shows no team key. A neighbour
//! blocks the retirement if its state cannot be reached, if the repository has several
//! configurations, or if its state is encrypted and fallbacks are being removed.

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
use crate::error::Result;
use crate::git;
use crate::keys::state::fallbacks;
use crate::keys::team::TeamBlock;
use crate::keys::team::error::refused;
use crate::keys::team::file::KeyFile;
use crate::keys::team::metadata::GenerationRef;
use crate::opentofu::agent::Session;
use crate::opentofu::inventory::users::{SelectedFile, Use};
use crate::opentofu::inventory::{Entry, Gap, Inventory, Location, Verdict};
use crate::opentofu::runner::module::Module;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::gap::{Sign, Suggestion};
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::neighbour::is_neighbour;
use crate::opentofu::state_resolution::resolver::file_metadata;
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
    states: usize,
    absent: usize,
    /// The local states that the key file's workspace would have. Not every module needs one.
    unlisted: Vec<Message>,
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
            absent: 0,
            unlisted: Vec::new(),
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

    /// Like [`Retirement::examine`]. `complete` adapts each line of advice in the entry's error, whose
    /// commands are meant for the module's directory.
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
        let usage = inventory.use_of(&entry, self.file());
        let mut gaps = entry.gaps;
        let mut failure = None;
        match entry.verdict {
            _ if usage == Use::None => return None,
            _ if usage == Use::Unseen => gaps = vec![Gap::new(&source, Sign::Overridden)],
            Verdict::Skipped(_) => {}
            Verdict::Covered(location) => {
                match self.examine_location(inventory, &location, &name) {
                    Ok(gap) => gaps.extend(gap),
                    Err(error) => failure = Some(error),
                }
            }
            Verdict::Unknown(error) => failure = Some(error),
        }

        // The module has its own key, and this user may have no access to another team's backend.
        // So a failure is only a warning.
        if usage == Use::OnRequest {
            let failure = failure?.explain();
            let file = self.key.block.name();
            let warning = message!(
                "cannot check whether {name} has moved from {file} to its own key",
                cause = failure.summary()
            );
            return Some(warning.to_string());
        }

        // A team that encrypts only plans has never had to make its states reachable for keyhost.
        if usage == Use::Declared {
            let obstacle = match failure {
                Some(error) => error.explain(),
                None => gaps.first()?.explain(),
            };
            let file = self.key.block.name();
            let warning = message!(
                "cannot check whether {name} has a state that still uses {file}",
                cause = obstacle.summary()
            );
            return Some(warning.to_string());
        }

        let mut blockers: Vec<_> = gaps.iter().map(Gap::explain).collect();
        if let Some(error) = failure {
            let plain = message!("{name}: ", then = error).or_help(error.help());
            // The error may be about another key file than this command's options select.
            let blocker = if error.may_suggest_team_command() {
                let module = shell_word(&shown(&source));
                plain.without_help().help(format!(
                    "run `keyhost status {module}`, and follow its advice"
                ))
            } else {
                plain.map_advice(complete)
            };
            blockers.push(blocker);
        }
        for mut blocker in blockers {
            if usage != Use::Unseen && is_neighbour(&inventory.lookup(&entry.directory), &source) {
                blocker = blocker.without_help().help(self.neighbour_advice());
            }
            self.blockers.push(blocker);
        }
        None
    }

    /// Blocks the retirement with each state file in the `directories` that needs an earlier generation, such
    /// as one that `tofu apply -state=FILE` wrote. Call this after [`Retirement::examine`].
    pub fn examine_files(&mut self, inventory: &Inventory<'_>, directories: &[PathBuf]) {
        // The files may still include modules' states, for which `rekey` is the remedy.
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
                    let blocker = self.loose_file(&lookup, &states, path, generation.number);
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
        if self.states == 0 && !self.unlisted.is_empty() {
            return Err(self.refusal("cannot retire earlier keys for", &self.unlisted));
        }
        Ok(self.states)
    }

    /// The number of the key file's locations in which no workspace has a state.
    pub fn empty_locations(&self) -> usize {
        self.absent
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

    fn file(&self) -> SelectedFile<'_> {
        SelectedFile {
            path: self.key.path(),
            edited: self.edited.as_deref(),
        }
    }

    fn retires(&self, reference: &GenerationRef) -> bool {
        let mut accepted = self.draft.contents.accepted();
        accepted.any(|generation| generation.reference == *reference)
    }

    /// Whether a configuration has another key file that accepts a generation, as a copy of this one
    /// does. The retirement then does not affect its states.
    fn other_file_accepts(&self, config: &Config, reference: &GenerationRef) -> bool {
        self.key
            .file_of(config)
            .filter(|path| !self.file().has_path(path))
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

    /// Another team's state may be private, so it causes only a warning.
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
    fn loose_file(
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

        // In a module, `state rotate` takes the key of the initialized location.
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

    fn refusal(&self, summary: &str, causes: &[Message]) -> crate::Error {
        let causes = causes.iter().cloned().map(Message::nested);
        refused(message!(
            "{summary} {}",
            self.key.block.name(),
            causes = causes
        ))
    }

    fn examine_location(
        &mut self,
        inventory: &Inventory<'_>,
        location: &Location,
        name: &str,
    ) -> Result<Option<Gap>> {
        let module = inventory.open(location)?;
        let (workspaces, gap) = module.list_workspaces()?;
        let gap = module.wildcard_gap(&workspaces).or(gap);

        let mut affected = Vec::new();
        let mut has_state = false;
        for workspace in workspaces {
            let name = match workspace.as_str() {
                workspace::DEFAULT => name.to_owned(),
                other => format!("{name} (workspace {})", sanitize(other)),
            };
            if let Some(exists) = self.examine_state(&module, &workspace, &name)? {
                has_state |= exists;
                affected.push(workspace);
            }
        }

        // With a key file per workspace, this one's workspace may not be listed at all.
        let site = module.unit(workspace::DEFAULT)?.site;
        let agent = module.runner.agent();
        let selected = agent
            .environment()
            .workspace(self.key.providers.config.directory());
        let is_own = |unit| self.file().use_by(agent, &unit, false) == Use::Own;
        if affected.is_empty() && module.unit(&selected).is_ok_and(is_own) {
            module.note_empty(&selected);
            affected.push(selected.clone());
            let declared = agent.resolver.lookup.declared(site.source())?;
            let gap = site
                .backend
                .state_path(&selected)
                .and_then(|path| Gap::of_absent_state(&declared, site.source(), path));
            self.unlisted.extend(gap.as_ref().map(Gap::explain));
        }

        if !affected.is_empty() && !has_state {
            self.absent += 1;
        }

        match module.take_empty_gap(&module.telling_workspaces(&affected)) {
            Some(empty) if empty.may_be_undeployed() => {
                self.key.providers.user.warn_once(&empty.explain());
                Ok(gap)
            }
            empty => Ok(empty.or(gap)),
        }
    }

    /// Returns whether the state exists, or `None` if the retirement does not affect it.
    fn examine_state(
        &mut self,
        module: &Module<'_>,
        workspace: &str,
        name: &str,
    ) -> Result<Option<bool>> {
        let agent = module.runner.agent();
        let unit = module.unit(workspace)?;
        let file = self.file();
        let usage = file.use_by(agent, &unit, false);
        if usage == Use::None {
            return Ok(None);
        }

        let session = agent.session(&unit.loaded);
        let status = module.compare(workspace, &session)?;
        if usage == Use::Declared {
            if let Some(generation) = self.retiring_generation(&status, &session) {
                self.blockers.push(message!(
                    "{name}: its state uses generation {generation}, but {} no longer encrypts states with this key",
                    shown(session.path()),
                    help = "restore the `state` block that used this key, then run `keyhost rekey`"
                ));
            }
            return Ok(Some(status.exists));
        }

        if status.is_foreign {
            if status.encrypted && self.edited.is_some() {
                let blocker = message!("{name}: its state may need a fallback");
                self.blockers.push(blocker.help(self.neighbour_advice()));
            }
            return Ok(Some(true));
        }

        let providers = session.providers();
        let team = providers
            .decide(&TargetName::State)?
            .team
            .map(|address| TeamBlock::evaluate(&providers.blocks, &address))
            .transpose()?;

        if !team
            .as_ref()
            .is_some_and(|block| file.has_path(&block.path))
        {
            self.examine_with_other_key(name, &status, &session, team.as_ref())?;
            return Ok(Some(status.exists));
        }

        if status.exists {
            self.states += 1;
        }
        self.add_problems(name, &status, unit.site.source());
        self.add_forgeable_fallbacks(&session);
        if let Some(problem) = own_block::problem(agent, &unit) {
            self.add_fallback(message!(
                "{}: ",
                module_name(unit.site.source()),
                then = problem
            ));
        }
        Ok(Some(status.exists))
    }

    /// For a state that is configured with another key, which may be that of `team`.
    fn examine_with_other_key(
        &mut self,
        name: &str,
        status: &Status,
        session: &Session,
        team: Option<&TeamBlock>,
    ) -> Result<()> {
        if self.edited.as_deref() == Some(session.identity()) && may_need_fallback(status, team) {
            self.blockers.push(message!(
                    "{name}: the state in {} may still need a fallback",
                    status.location,
                    help = "all key files of a configuration share its fallbacks, so have a member of that state's team run `rekey` first"
                ));
        } else if self.needs_retiring_key(status, session)? {
            self.blockers.push(message!(
                "{name}: it has not moved to its own key",
                help = "run `keyhost rekey --migrate-from parent` there"
            ));
        }
        Ok(())
    }

    /// For a module that is configured with another key: whether its state is still encrypted with
    /// an earlier generation of this team key, or possibly with a fallback that is being removed.
    fn needs_retiring_key(&self, status: &Status, session: &Session) -> Result<bool> {
        if self.retiring_generation(status, session).is_some() {
            return Ok(true);
        }

        let config = session.config();
        let is_edited = self.edited.is_some();
        if !is_edited || status.providers.is_empty() || status.readers.generation.is_some() {
            return Ok(false);
        }

        let decision = session.providers().decide(&TargetName::State)?;
        let own = decision
            .writer()
            .own_provider()
            .map(|address| config.metadata_key(address));
        let has_own_metadata = |key: &str| status.providers.iter().any(|stored| stored == key);
        Ok(status.has_other_key
            || status.method.is_none() && !own.transpose()?.is_some_and(has_own_metadata))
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
        if self.edited.as_deref() == Some(session.identity()) {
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

/// For a state that is configured for another key file, which this user may be unable to unlock.
fn may_need_fallback(status: &Status, team: Option<&TeamBlock>) -> bool {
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

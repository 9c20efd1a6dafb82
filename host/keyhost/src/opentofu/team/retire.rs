//! Stops accepting earlier generations, once no state needs them.

mod states;

use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::shown_text::sanitize;

use super::changes::Outcome;
use super::draft::{Draft, Lock};
use super::{TeamKey, history};
use crate::error::Result;
use crate::keys::key_provider::team::error::refused;
use crate::opentofu::git;
use crate::opentofu::inventory::users::{KeyFile, Use};
use crate::opentofu::inventory::{Entry, Gap, Inventory, Verdict};
use crate::opentofu::unit::caller::{canonical, identity};
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::error::module_name;
use crate::opentofu::unit::gap::Sign;
use crate::opentofu::unit::lookup::Lookup;
use crate::opentofu::unit::tree::repository;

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
        match top.as_os_str().is_empty() {
            true => ".".into(),
            false => top,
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
        if matches!(entry.verdict, Verdict::Skipped(_)) && entry.gaps.is_empty() {
            return None;
        }
        let source = canonical(&entry.directory);
        let (name, usage) = (module_name(&source), inventory.use_of(&entry, self.file()));
        let (mut gaps, mut failure) = (entry.gaps, None);
        match entry.verdict {
            _ if usage == Use::None => return None,
            _ if usage == Use::Unseen => gaps = vec![Gap::new(source, Sign::Overridden)],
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
            let (failure, file) = (failure?.explain(), self.key.block.name());
            let cause = failure.summary();
            return Some(format!(
                "cannot check whether {name} has moved from {file} to its own key\n  {cause}"
            ));
        }
        self.blockers.extend(gaps.iter().map(Gap::explain));
        (self.blockers)
            .extend(failure.map(|error| message!("{name}: ", then = error).or_help(error.help())));
        None
    }

    /// Returns the number of states on the current generation.
    ///
    /// # Errors
    /// If a state may still need an earlier generation or a fallback.
    pub fn check(&self) -> Result<usize> {
        match self.blockers.is_empty() {
            true if self.states == 0 && !self.unlisted.is_empty() => {
                Err(self.refusal("cannot retire earlier keys for", &self.unlisted))
            }
            true => Ok(self.states),
            false => Err(self.refusal("cannot retire earlier keys for", &self.blockers)),
        }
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
        (self.draft.contents.accepted().next().is_none()).then_some(&self.fallback_texts)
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

    fn file(&self) -> KeyFile<'_> {
        KeyFile {
            path: self.key.path(),
            edited: self.edited.as_deref(),
        }
    }

    fn refusal(&self, summary: &str, causes: &[Message]) -> crate::Error {
        let causes = causes.iter().cloned().map(Message::nested);
        refused(message!(
            "{summary} {}",
            self.key.block.name(),
            causes = causes
        ))
    }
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

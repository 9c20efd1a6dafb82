//! Finds one person's access in what was collected, and the steps that end it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::shown_text::sanitize;

use super::person::{Person, Who};
use super::{Access, State};
use crate::error::{Error, Result};
use crate::keys::team::contents::{Contents, Generation};
use crate::keys::team::error::TeamError;
use crate::keys::team::file::KeyFile;
use crate::keys::team::member::Holder;
use crate::keys::team::metadata::Id;
use crate::opentofu::git;
use crate::opentofu::paths::{repository, shown};
use crate::opentofu::team::Selector;

/// What a person can still do. It proves something only if every state also matches its
/// configuration, and the search for states had no gap.
#[derive(Default)]
#[non_exhaustive]
pub struct AccessReport {
    /// The name by which the report refers to the person. It is empty if no key was found.
    pub who: String,
    /// Describes each of the person's keys.
    pub keys: Vec<String>,
    /// Each way in which the person may decrypt or forge a state.
    pub findings: Vec<String>,
    /// What could not be examined.
    pub gaps: Vec<Message>,
    /// What keyhost cannot judge.
    pub limits: Vec<String>,
    /// What remains to be done, in order.
    pub steps: Vec<Step>,
    /// The number of states that were decrypted.
    pub states: usize,
}

/// One step towards ending a person's access.
#[derive(PartialEq)]
pub enum Step {
    /// Something that no keyhost command does.
    Manual(String),
    /// `keyhost team` with these arguments, which starts a generation.
    Team(Selector, Vec<String>),
    /// `keyhost rekey` for the states of a key file.
    RekeyFile(PathBuf),
    /// `keyhost rekey` for a module, with these options.
    RekeyModule(PathBuf, &'static [&'static str]),
    /// `keyhost team retire` with these options.
    Retire(Selector, &'static [&'static str]),
}

impl Access {
    /// Reports the access of one or more people.
    ///
    /// # Errors
    /// If no key file has recorded one of the names.
    pub fn report(&self, who: &[Who]) -> Result<AccessReport> {
        let mut report = AccessReport::default();
        self.gaps
            .iter()
            .cloned()
            .for_each(|gap| push_new(&mut report.gaps, gap));
        let (files, committed) = self.read_key_files(&mut report.gaps);
        let versions = Vec::from_iter(files.values().chain(&committed));
        let recipients = Vec::from_iter(self.lists.iter().flat_map(|it| &it.keys));
        let person = match Person::find(who, &versions, &recipients) {
            // The name may be in a file that could not be read.
            Err(error) if !report.gaps.is_empty() => {
                report.gaps.push(error.explain());
                return Ok(report);
            }
            person => person?,
        };
        // Generations are compared by ID across all files, because one may be a copy of another.
        let mut known = BTreeSet::from_iter(versions.iter().flat_map(|it| person.generations(it)));
        // A state's metadata is the only trace of a member from a branch that this clone lacks.
        for readers in self.states.iter().map(|it| &it.status.readers) {
            if readers
                .split_team()
                .0
                .recipients
                .iter()
                .any(|it| person.is(it))
            {
                known.extend(readers.generation.map(|it| it.id));
            }
        }
        let who = sanitize(&Vec::from_iter(who.iter().map(Who::word)).join(" or "));
        let mut check = Check {
            who: &who,
            access: self,
            files: &files,
            committed: &committed,
            person,
            known,
            report,
            rekeys: Vec::new(),
            retirements: Vec::new(),
            rotated: BTreeSet::new(),
            retired: BTreeSet::new(),
        };
        check.configurations();
        files.iter().for_each(|(path, it)| check.key_file(path, it));
        self.states.iter().for_each(|state| check.state(state));
        Ok(check.finish())
    }

    /// Returns the key files, and their versions in Git. Those reveal a member who was added on
    /// another branch, or in a commit that was reverted.
    fn read_key_files(
        &self,
        gaps: &mut Vec<Message>,
    ) -> (BTreeMap<PathBuf, Contents>, Vec<Contents>) {
        let mut files = BTreeMap::new();
        let mut committed = Vec::new();
        for path in BTreeSet::from_iter(self.teams.iter().map(|it| &it.file).chain(&self.found)) {
            match KeyFile::read(&relative(path)) {
                Ok(file) => files.extend([(path.clone(), file.contents)]),
                // It accepts nothing, and a state that needs it is reported as unreadable.
                Err(Error::Team(TeamError::Missing(_))) => {}
                Err(error) => gaps.push(error.explain()),
            }
        }
        // A key file may have been moved or renamed.
        let names = files.keys().filter_map(|it| it.file_name()?.to_str());
        let suffixes = BTreeSet::from_iter(names.chain([".team"]).map(str::to_owned));
        for root in BTreeSet::from_iter(files.keys().filter_map(|it| repository(it))) {
            match git::versions(root, &suffixes) {
                Ok(texts) => {
                    let parsed = texts.iter().flat_map(|it| KeyFile::parse(it, ""));
                    committed.extend(parsed.map(|it| it.contents));
                }
                Err(cause) => gaps.push(
                    message!(
                        "cannot read the earlier versions of the key files from Git",
                        cause = cause
                    )
                    .or_help(Some("use a complete clone, made without --filter")),
                ),
            }
        }
        (files, committed)
    }
}

struct Check<'a> {
    who: &'a str,
    access: &'a Access,
    files: &'a BTreeMap<PathBuf, Contents>,
    /// The versions of `files` in Git.
    committed: &'a [Contents],
    person: Person,
    /// The generations that the person may know.
    known: BTreeSet<Id>,
    /// Its steps are those that have to be committed before `rekeys`.
    report: AccessReport,
    rekeys: Vec<Step>,
    retirements: Vec<Step>,
    /// The files to commit before `rekeys`.
    rotated: BTreeSet<String>,
    /// The files to commit after `retirements`.
    retired: BTreeSet<String>,
}

impl Check<'_> {
    fn configurations(&mut self) {
        for list in &self.access.lists {
            for key in Vec::from_iter(list.keys.iter().filter(|it| self.person.is(it))) {
                self.find(format!("{} lists {key}", list.name));
                if !list.is_obsolete {
                    self.advise(format!("Remove {key} from {}, and commit that.", list.name));
                }
            }
        }
        for (config, blocks) in &self.access.shared {
            let config = shown(config);
            for block in blocks {
                if self.person.has(block) {
                    self.find(format!("{config} accepts data for {block}"));
                } else {
                    self.cannot_judge(block, &config);
                }
            }
        }
    }

    fn key_file(&mut self, path: &Path, contents: &Contents) {
        let who = self.who;
        let name = shown(path);
        let mut changes = self.holders(&name, contents);
        let mut is_exposed = !changes.is_empty();
        for generation in contents.accepted().map(|it| it.reference) {
            if changes.is_empty() && self.known.contains(&generation.id) {
                let number = generation.number;
                self.find(format!(
                    "{name} accepts generation {number}, whose secret {who} may know"
                ));
                is_exposed = true;
            }
        }
        // `rekey` refuses a state that lists someone from another branch, whoever that is, as long
        // as they know the current secret.
        let listed = contents.readers();
        let has_unlisted = |State { status, .. }: &State| {
            status.method.is_some() && !status.readers.unlisted(&listed).is_empty()
        };
        if changes.is_empty() && self.access.states.iter().any(has_unlisted) {
            changes.push(vec!["rotate".to_owned()]);
            is_exposed = true;
        }
        let head = git::committed(path).and_then(|it| KeyFile::parse(&it, "").ok());
        let head = head.as_ref().map(|it| &it.contents);
        self.key_file_limits(path, contents, head);
        let users = Vec::from_iter(self.access.teams.iter().filter(|it| it.file == path));
        let mut bypassed = BTreeSet::new();
        for other in users.iter().filter(|it| !it.fallbacks.is_empty()) {
            let config = &other.selector.config;
            for fallback in &other.fallbacks {
                self.find(format!("{}: {fallback}", shown(config)));
            }
            if bypassed.insert(config) {
                self.retired.insert(shown(config));
                self.retirements.push(Step::Retire(
                    other.selector.clone(),
                    &["--remove-fallbacks"],
                ));
            }
        }
        // Without its states, changing a key file could strand them, or fork another team's file.
        let Some(user) = users.iter().find(|it| it.is_for_states) else {
            if is_exposed {
                self.advise(if users.is_empty() {
                    format!("Declare the states of {name} in a `states` block. If it has none, exclude the file there.")
                } else {
                    format!("Repeat this check where the states of {name} are, then update any copy of that file.")
                });
            }
            return;
        };
        let is_uncommitted = head.is_some_and(|it| !it.has(&contents.current().reference));
        if !changes.is_empty() || is_exposed && is_uncommitted {
            self.rotated.insert(name.clone());
        }
        if is_exposed || !bypassed.is_empty() && contents.accepted().next().is_some() {
            self.retired.insert(name);
        }
        for arguments in changes {
            if arguments.iter().any(|it| it == "--revoked") {
                let shared = contents.providers().map(|it| it.address.to_string());
                let shared = Vec::from_iter(shared.filter(|it| !self.person.has(it)));
                self.advise(format!(
                    "Revoke any access that {who} has to {}.",
                    shared.join(" and ")
                ));
            }
            self.report
                .steps
                .push(Step::Team(user.selector.clone(), arguments));
            if self
                .access
                .states
                .iter()
                .any(|it| it.file.as_deref() == Some(path))
            {
                push_new(&mut self.rekeys, Step::RekeyFile(path.to_owned()));
            }
        }
        if is_exposed && bypassed.is_empty() {
            self.retirements
                .push(Step::Retire(user.selector.clone(), &[]));
        }
    }

    /// Names the places where the person's earlier access to a key file may live on. `head` is the
    /// file's version in the current commit.
    fn key_file_limits(&mut self, path: &Path, contents: &Contents, head: Option<&Contents>) {
        let name = shown(path);
        let is_known = |it: &Generation| self.known.contains(&it.reference.id);
        let was_read = |it: &State| it.status.exists && it.file.as_deref() == Some(path);
        if contents.generations.iter().any(is_known) && !self.access.states.iter().any(was_read) {
            self.report
                .limits
                .push(format!("the states of {name}, of which none was found"));
        }
        let is_open = |all: &Contents| {
            all.generations
                .iter()
                .any(|it| !it.is_retired && is_known(it))
        };
        if !is_open(contents) && head.is_some_and(is_open) {
            self.report.limits.push(format!(
                "other checkouts, which accept states that {} forges until you commit {name}",
                self.who
            ));
        }
    }

    /// Finds the person among a file's holders. Returns the arguments of the `team` commands that
    /// lead to a generation without them.
    fn holders(&mut self, file: &str, contents: &Contents) -> Vec<Vec<String>> {
        let who = self.who;
        let mut add = vec!["add".to_owned()];
        let mut remove = vec!["remove".to_owned()];
        let (own, others): (Vec<_>, Vec<_>) =
            contents.holders().partition(|it| self.person.has(&it.id()));
        for holder in &own {
            self.find(format!("{file} lists {holder}"));
            let is_ambiguous = others.iter().any(|it| it.name() == holder.name());
            push_new(
                &mut remove,
                if is_ambiguous {
                    holder.id()
                } else {
                    holder.name()
                },
            );
        }
        for holder in &others {
            let Holder::Provider(provider) = holder else {
                continue;
            };
            if self.person.is_behind(provider) {
                self.find(format!(
                    "{file} lists {holder}, which has {who} as a recipient"
                ));
                add.push(holder.id());
            } else {
                self.cannot_judge(&holder.id(), file);
            }
            if own.iter().any(|it| contents.member(&it.id()).is_some()) {
                push_new(&mut remove, "--revoked".to_owned());
            }
        }
        if contents
            .members
            .iter()
            .all(|it| self.person.has(&it.holder.id()))
        {
            self.advise(format!(
                "Have {who} add another member to {file}, or replace it like a lost key file."
            ));
        }
        // `remove` fails while a provider's block differs from its entry.
        let mut changes = Vec::from_iter([add, remove].into_iter().filter(|it| it.len() > 1));
        if changes.is_empty() && self.known.contains(&contents.current().reference.id) {
            self.find(format!(
                "{who} may know the current secret of {file}, from another branch, commit or copy of it"
            ));
            changes.push(vec!["rotate".to_owned()]);
        }
        changes
    }

    fn state(&mut self, state: &State) {
        let who = self.who;
        let name = &state.name;
        let status = &state.status;
        let readers = &state.status.readers;
        if !status.exists {
            return self
                .report
                .limits
                .push(format!("{name}, which has no state"));
        }
        self.report.states += usize::from(status.method.is_some());
        let is_readable = !status.encrypted
            || readers
                .recipients
                .iter()
                .chain(&readers.recovery)
                .any(|it| self.person.is(it))
            || readers
                .generation
                .is_some_and(|it| self.known.contains(&it.id));
        if is_readable {
            self.find(format!("{who} can read the state of {name}"));
        }
        let has_generation = |it: &Contents| readers.generation.is_some_and(|own| it.has(&own));
        let own = state.file.as_ref().and_then(|it| self.files.get(it));
        let options: &[&str] = if state.is_meant_to_be_plaintext {
            return self.advise(format!(
                "Encrypt the state of {name}, or exclude its module."
            ));
        } else if !status.encrypted {
            &["--migrate-from", "unencrypted"]
        } else if status.is_retired() {
            &["--allow-retired"]
        } else if status.method.is_some() {
            &[]
        } else if !own.is_some_and(has_generation) && self.files.values().any(has_generation) {
            &["--migrate-from", "parent"]
        } else if !own.is_some_and(has_generation) && self.committed.iter().any(has_generation) {
            // Until then, `rekey` and `retire` fail, and the merge may make other steps needless.
            let text =
                format!("Merge the branch that has the key of {name}, then repeat this check.");
            return self.report.steps.insert(0, Step::Manual(text));
        } else {
            return self.advise(format!(
                "Get the key of {name}, or have someone who has it do this."
            ));
        };
        let module = Step::RekeyModule(state.directory.clone(), options);
        if !options.is_empty() {
            // A plain `rekey` fails for this state, so this one comes first.
            self.advise(format!(
                "Review the state of {name}, which {who} could have forged."
            ));
            self.rekeys.retain(|it| *it != module);
            self.rekeys.insert(0, module);
        } else if is_readable || status.needs_rekey() {
            push_new(
                &mut self.rekeys,
                state.file.clone().map_or(module, Step::RekeyFile),
            );
        }
    }

    fn finish(self) -> AccessReport {
        let commit = |files: BTreeSet<String>| {
            let names = Vec::from_iter(files).join(" and ");
            (!names.is_empty()).then(|| Step::Manual(format!("Commit and merge {names}.")))
        };
        let mut report = self.report;
        report.who = self.who.to_owned();
        report.steps.extend(commit(self.rotated));
        report.steps.extend(self.rekeys);
        report.steps.extend(self.retirements);
        report.steps.extend(commit(self.retired));
        report.limits.extend(self.access.limits.iter().cloned());
        for (id, names) in self.person.0 {
            report.keys.push(match Vec::from_iter(names).join(", ") {
                names if names.is_empty() => format!("{id}, which no key file has recorded"),
                names if names == id => id,
                names => format!("{id} ({names})"),
            });
        }
        report
    }

    fn find(&mut self, finding: String) {
        push_new(&mut self.report.findings, finding);
    }

    fn advise(&mut self, text: String) {
        push_new(&mut self.report.steps, Step::Manual(text));
    }

    fn cannot_judge(&mut self, block: &str, file: &str) {
        let limit = format!("who has the passphrase or permissions for {block} in {file}");
        self.report.limits.push(limit);
    }
}

fn push_new<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

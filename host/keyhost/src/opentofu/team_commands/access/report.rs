//! Finds one person's access in what was collected, and the steps that end it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::shown_text::sanitize;

use super::person::{Person, Who};
use super::{Access, State, TeamUse};
use crate::error::{Error, Result};
use crate::git;
use crate::keys::team::contents::{Contents, Generation};
use crate::keys::team::error::TeamError;
use crate::keys::team::file::KeyFile;
use crate::keys::team::member::Holder;
use crate::keys::team::metadata::Id;
use crate::opentofu::team_commands::Selector;
use crate::paths::{repository, shown};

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
        for gap in &self.gaps {
            push_new(&mut report.gaps, gap.clone());
        }

        let files = self.read_key_files(&mut report.gaps);
        let committed = committed_versions(&files, &mut report);
        let versions: Vec<_> = files.values().chain(&committed).collect();
        let recipients: Vec<_> = self.lists.iter().flat_map(|list| &list.keys).collect();
        let person = match Person::find(who, &versions, &recipients) {
            // The name may be in a file that could not be read.
            Err(error) if !report.gaps.is_empty() => {
                report.gaps.push(error.explain());
                return Ok(report);
            }
            person => person?,
        };
        let known = self.known_generations(&person, &versions);

        let words: Vec<_> = who.iter().map(Who::word).collect();
        let who = sanitize(&words.join(" or "));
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
        for (path, contents) in &files {
            check.key_file(path, contents);
        }
        for state in &self.states {
            check.state(state);
        }
        Ok(check.finish())
    }

    fn read_key_files(&self, gaps: &mut Vec<Message>) -> BTreeMap<PathBuf, Contents> {
        let paths: BTreeSet<_> = self
            .teams
            .iter()
            .map(|team| &team.file)
            .chain(&self.found)
            .collect();

        let mut files = BTreeMap::new();
        for path in paths {
            match KeyFile::read(&relative(path)) {
                Ok(file) => {
                    files.insert(path.clone(), file.contents);
                }
                // It accepts nothing, and a state that needs it is reported as unreadable.
                Err(Error::Team(TeamError::Missing(_))) => {}
                Err(error) => gaps.push(error.explain()),
            }
        }
        files
    }

    /// The generations that `person` may know, according to the key files' `versions` and the
    /// states.
    fn known_generations(&self, person: &Person, versions: &[&Contents]) -> BTreeSet<Id> {
        // Generations are compared by ID across all files, because one may be a copy of another.
        let mut known: BTreeSet<_> = versions
            .iter()
            .flat_map(|contents| person.generations(contents))
            .collect();

        // A state's metadata is the only trace of a member from a branch that this clone lacks.
        for readers in self.states.iter().map(|state| &state.status.readers) {
            let (team, _) = readers.split_team();
            if team.recipients.iter().any(|key| person.is(key)) {
                known.extend(readers.generation.map(|generation| generation.id));
            }
        }
        known
    }
}

/// The versions of the key files in Git. They reveal a member who was added on another branch, or
/// in a commit that was reverted.
///
/// A version that does not parse is a limit, not a gap. History keeps committed conflict markers
/// after their repair, so a gap would fail the check for ever.
fn committed_versions(
    files: &BTreeMap<PathBuf, Contents>,
    report: &mut AccessReport,
) -> Vec<Contents> {
    // A key file may have been moved or renamed.
    let names = files.keys().filter_map(|path| path.file_name()?.to_str());
    let suffixes: BTreeSet<_> = names.chain([".team"]).map(str::to_owned).collect();
    let roots: BTreeSet<_> = files.keys().filter_map(|path| repository(path)).collect();

    // Other programs may have `*.team` files too.
    let is_key_file = |path: &Path| files.keys().any(|own| own.file_name() == path.file_name());

    let mut committed = Vec::new();
    for root in roots {
        let versions = git::key_file::all_versions(root, &suffixes).unwrap_or_else(|cause| {
            let gap = message!(
                "cannot read the earlier versions of the key files from Git",
                cause = cause
            );
            let help = "use a complete clone, made without --filter";
            report.gaps.push(gap.or_help(Some(help)));
            Vec::new()
        });

        for version in versions {
            match KeyFile::parse(&version.bytes, "") {
                Ok(file) => committed.push(file.contents),
                Err(_) if is_key_file(&version.path) => report.limits.push(format!(
                    "who is in a version of {} that does not parse: `git show {}`",
                    shown(&root.join(&version.path)),
                    version.object_id
                )),
                Err(_) => {}
            }
        }
    }
    committed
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
            for key in &list.keys {
                if !self.person.is(key) {
                    continue;
                }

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
        let name = shown(path);
        let mut changes = self.holders(&name, contents);
        let mut is_exposed = !changes.is_empty() || self.accepted_generations(&name, contents);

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

        let head = git::key_file::committed(path).and_then(|bytes| KeyFile::parse(&bytes, "").ok());
        let head = head.as_ref().map(|file| &file.contents);
        self.key_file_limits(path, contents, head);

        let users: Vec<_> = self
            .access
            .teams
            .iter()
            .filter(|team| team.file == path)
            .collect();
        let is_bypassed = self.fallbacks(&users);

        // Without its states, changing a key file could strand them, or fork another team's file.
        let Some(user) = users.iter().find(|team| team.is_for_states) else {
            if is_exposed {
                self.advise(if users.is_empty() {
                    format!("Declare the states of {name} in a `states` block. If it has none, exclude the file there.")
                } else {
                    format!("Repeat this check where the states of {name} are, then update any copy of that file.")
                });
            }
            return;
        };

        let is_uncommitted = head.is_some_and(|head| !head.has(&contents.current().reference));
        if !changes.is_empty() || is_exposed && is_uncommitted {
            self.rotated.insert(name.clone());
        }
        if is_exposed || is_bypassed && contents.accepted().next().is_some() {
            self.retired.insert(name);
        }

        for arguments in changes {
            self.add_team_step(user, contents, arguments);
        }
        if is_exposed && !is_bypassed {
            self.retirements
                .push(Step::Retire(user.selector.clone(), &[]));
        }
    }

    /// Finds the accepted generations that the person may know. Returns whether there are any.
    fn accepted_generations(&mut self, name: &str, contents: &Contents) -> bool {
        let who = self.who;
        let mut is_exposed = false;
        for generation in contents.accepted().map(|generation| generation.reference) {
            if self.known.contains(&generation.id) {
                let number = generation.number;
                self.find(format!(
                    "{name} accepts generation {number}, whose secret {who} may know"
                ));
                is_exposed = true;
            }
        }
        is_exposed
    }

    /// Finds the fallbacks with which a key file's `users` bypass it. Returns whether there are
    /// any.
    fn fallbacks(&mut self, users: &[&TeamUse]) -> bool {
        let mut bypassed = BTreeSet::new();
        for other in users.iter().filter(|team| !team.fallbacks.is_empty()) {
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
        !bypassed.is_empty()
    }

    /// Adds a `keyhost team` command for the key file of `user`, with the steps that it requires.
    fn add_team_step(&mut self, user: &TeamUse, contents: &Contents, arguments: Vec<String>) {
        let who = self.who;
        let path = user.file.as_path();

        if arguments.iter().any(|argument| argument == "--revoked") {
            let shared: Vec<_> = contents
                .providers()
                .map(|provider| provider.address.to_string())
                .filter(|address| !self.person.has(address))
                .collect();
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
            .any(|state| state.file.as_deref() == Some(path))
        {
            push_new(&mut self.rekeys, Step::RekeyFile(path.to_owned()));
        }
    }

    /// Names the places where the person's earlier access to a key file may live on. `head` is the
    /// file's version in the current commit.
    fn key_file_limits(&mut self, path: &Path, contents: &Contents, head: Option<&Contents>) {
        let name = shown(path);
        let is_known = |generation: &Generation| self.known.contains(&generation.reference.id);
        let was_read = |state: &State| state.status.exists && state.file.as_deref() == Some(path);
        if contents.generations.iter().any(is_known) && !self.access.states.iter().any(was_read) {
            self.report
                .limits
                .push(format!("the states of {name}, of which none was found"));
        }

        let is_open = |all: &Contents| {
            all.generations
                .iter()
                .any(|generation| !generation.is_retired && is_known(generation))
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
        let (own, others): (Vec<_>, Vec<_>) = contents
            .holders()
            .partition(|holder| self.person.has(&holder.id()));

        for holder in &own {
            self.find(format!("{file} lists {holder}"));
            let is_ambiguous = others.iter().any(|other| other.name() == holder.name());
            let word = if is_ambiguous {
                holder.id()
            } else {
                holder.name()
            };
            push_new(&mut remove, word);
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
            if own
                .iter()
                .any(|holder| contents.member(&holder.id()).is_some())
            {
                push_new(&mut remove, "--revoked".to_owned());
            }
        }

        if contents
            .members
            .iter()
            .all(|member| self.person.has(&member.holder.id()))
        {
            self.advise(format!(
                "Have {who} add another member to {file}, or replace it like a lost key file."
            ));
        }

        // `remove` fails while a provider's block differs from its entry.
        let mut changes: Vec<_> = [add, remove]
            .into_iter()
            .filter(|arguments| arguments.len() > 1)
            .collect();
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
        let readers = &status.readers;

        if !status.exists {
            self.report
                .limits
                .push(format!("{name}, which has no state"));
            return;
        }
        if status.method.is_some() {
            self.report.states += 1;
        }

        let is_readable = !status.encrypted
            || readers
                .recipients
                .iter()
                .chain(&readers.recovery)
                .any(|recipient| self.person.is(recipient))
            || readers
                .generation
                .is_some_and(|generation| self.known.contains(&generation.id));
        if is_readable {
            self.find(format!("{who} can read the state of {name}"));
        }

        let Some(options) = self.rekey_options(state) else {
            return;
        };

        let module = Step::RekeyModule(state.directory.clone(), options);
        if !options.is_empty() {
            // A plain `rekey` fails for this state, so this one comes first.
            self.advise(format!(
                "Review the state of {name}, which {who} could have forged."
            ));
            self.rekeys.retain(|step| *step != module);
            self.rekeys.insert(0, module);
        } else if is_readable || status.needs_rekey() {
            push_new(
                &mut self.rekeys,
                state.file.clone().map_or(module, Step::RekeyFile),
            );
        }
    }

    /// The options with which `rekey` can re-encrypt a state. If it cannot, this adds a manual step
    /// and returns `None`.
    fn rekey_options(&mut self, state: &State) -> Option<&'static [&'static str]> {
        let name = &state.name;
        let status = &state.status;
        let readers = &status.readers;

        let has_generation =
            |contents: &Contents| readers.generation.is_some_and(|own| contents.has(&own));
        let own = state.file.as_ref().and_then(|path| self.files.get(path));
        let lacks_generation = !own.is_some_and(has_generation);

        if state.is_meant_to_be_plaintext {
            self.advise(format!(
                "Encrypt the state of {name}, or exclude its module."
            ));
            None
        } else if status.is_foreign {
            self.advise(format!(
                "Set up keyhost for {name}, or repeat this check with only the directories that use keyhost."
            ));
            None
        } else if !status.encrypted {
            Some(&["--migrate-from", "unencrypted"])
        } else if status.is_retired() {
            Some(&["--allow-retired"])
        } else if status.method.is_some() {
            Some(&[])
        } else if lacks_generation && self.files.values().any(has_generation) {
            Some(&["--migrate-from", "parent"])
        } else if lacks_generation && self.committed.iter().any(has_generation) {
            // Until then, `rekey` and `retire` fail, and the merge may make other steps needless.
            let text =
                format!("Merge the branch that has the key of {name}, then repeat this check.");
            self.report.steps.insert(0, Step::Manual(text));
            None
        } else {
            self.advise(format!(
                "Get the key of {name}, or have someone who has it do this."
            ));
            None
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

        for (id, names) in self.person.keys {
            let names = Vec::from_iter(names).join(", ");
            report.keys.push(if names.is_empty() {
                format!("{id}, which no key file has recorded")
            } else if names == id {
                id
            } else {
                format!("{id} ({names})")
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

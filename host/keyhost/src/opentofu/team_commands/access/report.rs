//! Finds one person's access in what [`Access`] has collected, and the steps that end it.
//!
//! A person has access if a key file or a block lists one of their keys, or if they may know a
//! *generation* (a version of a team key's secret) that a state uses or a key file still accepts.
//! Each such fact is a *finding*. A *gap* is something that could not be examined, and a *limit* is
//! something that keyhost can never judge, such as who knows a passphrase.
//!
//! The steps are printed as a script, so their order matters:
//!
//! 1. Edit the configurations, and start a generation that the person does not know.
//! 2. Commit, because a checkout with the old key file cannot read states of the new generation.
//! 3. `rekey` the states, so that the person cannot read them.
//! 4. `team retire` the earlier generations, so that the person cannot forge a state.
//! 5. Commit again.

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

/// The option of `team remove` which confirms that those who leave have lost access to the key
/// providers that remain members, such as a KMS.
const REVOKED: &str = "--revoked";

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
            commit_before_rekey: BTreeSet::new(),
            commit_after_retire: BTreeSet::new(),
        };

        check.check_configurations();
        for (path, contents) in &files {
            check.check_key_file(path, contents);
        }
        for state in &self.states {
            check.check_state(state);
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

    // Other programs may have `*.team` files too. So a version that does not parse is reported only
    // if it has the name of a key file.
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

/// The search for one person's access, which sorts the remedies into the five steps above.
struct Check<'a> {
    who: &'a str,
    access: &'a Access,
    files: &'a BTreeMap<PathBuf, Contents>,
    /// The versions of `files` in Git.
    committed: &'a [Contents],
    person: Person,
    /// The generations that the person may know.
    known: BTreeSet<Id>,
    /// Until [`Check::finish`], its `steps` are only those of step 1.
    report: AccessReport,
    /// The files of step 2.
    commit_before_rekey: BTreeSet<String>,
    rekeys: Vec<Step>,
    retirements: Vec<Step>,
    /// The files of step 5.
    commit_after_retire: BTreeSet<String>,
}

impl Check<'_> {
    /// Looks for the person in the blocks other than team keys.
    fn check_configurations(&mut self) {
        for list in &self.access.lists {
            for key in &list.keys {
                if !self.person.is(key) {
                    continue;
                }

                self.add_finding(format!("{} lists {key}", list.name));
                // An obsolete block needs no edit, because `retire --remove-fallbacks` deletes it.
                if !list.is_obsolete {
                    self.add_manual_step(format!(
                        "Remove {key} from {}, and commit that.",
                        list.name
                    ));
                }
            }
        }

        // These blocks, such as a passphrase, list nobody. One counts only if the check is for its
        // address.
        for (config, blocks) in &self.access.shared {
            let config = shown(config);
            for block in blocks {
                if self.person.has(block) {
                    self.add_finding(format!("{config} accepts data for {block}"));
                } else {
                    self.cannot_judge(block, &config);
                }
            }
        }
    }

    fn check_key_file(&mut self, path: &Path, contents: &Contents) {
        let name = shown(path);
        let mut commands = self.check_holders(&name, contents);

        // A file is exposed if it needs a new generation, or still accepts an old one that the
        // person may know. In the first case, `check_holders` has already reported the access.
        let mut is_exposed =
            !commands.is_empty() || self.check_accepted_generations(&name, contents);
        if commands.is_empty() && self.has_unlisted_reader(contents) {
            commands.push(vec!["rotate".to_owned()]);
            is_exposed = true;
        }

        let head =
            git::key_file::read_from_head(path).and_then(|bytes| KeyFile::parse(&bytes, "").ok());
        let head = head.as_ref().map(|file| &file.contents);
        self.add_key_file_limits(path, contents, head);

        let users: Vec<_> = self
            .access
            .teams
            .iter()
            .filter(|team| team.file == path)
            .collect();
        let is_bypassed = self.check_fallbacks(&users);

        // If no configuration here encrypts states with the file, it may have states elsewhere.
        // Changing it could strand them, or fork another team's file, so no command is advised.
        let Some(user) = users.iter().find(|team| team.is_for_states) else {
            if is_exposed {
                self.add_manual_step(if users.is_empty() {
                    format!("Declare the states of {name} in a `states` block. If it has none, exclude the file there.")
                } else {
                    format!("Repeat this check where the states of {name} are, then update any copy of that file.")
                });
            }
            return;
        };

        // The user may have started the new generation already, but not committed it.
        let is_uncommitted = head.is_some_and(|head| !head.has(&contents.current().reference));
        if !commands.is_empty() || is_exposed && is_uncommitted {
            self.commit_before_rekey.insert(name.clone());
        }
        for arguments in commands {
            self.add_team_step(user, contents, arguments);
        }

        // A bypassed file already has the step `retire --remove-fallbacks`, which also retires its
        // earlier generations. That changes the file only if it has one left to retire.
        if is_exposed && !is_bypassed {
            self.retirements
                .push(Step::Retire(user.selector.clone(), &[]));
        }
        if is_exposed || is_bypassed && contents.accepted().next().is_some() {
            self.commit_after_retire.insert(name);
        }
    }

    /// Whether a state of this file's current generation has a reader that the file lacks, such as
    /// a member from another branch. Whoever that is, `rekey` refuses the state until a rotation.
    fn has_unlisted_reader(&self, contents: &Contents) -> bool {
        let listed = contents.readers();
        self.access.states.iter().any(|state| {
            state.was_decrypted() && !state.status.readers.unlisted(&listed).is_empty()
        })
    }

    /// Reports the earlier generations that the file accepts and the person may know. Returns
    /// whether there are any.
    fn check_accepted_generations(&mut self, name: &str, contents: &Contents) -> bool {
        let who = self.who;
        let mut is_exposed = false;
        for generation in contents.accepted().map(|generation| generation.reference) {
            if self.known.contains(&generation.id) {
                let number = generation.number;
                self.add_finding(format!(
                    "{name} accepts generation {number}, whose secret {who} may know"
                ));
                is_exposed = true;
            }
        }
        is_exposed
    }

    /// Reports the fallbacks with which a key file's `users` *bypass* it, by accepting data from
    /// outside the team, and adds a step that removes them. Returns whether there are any.
    fn check_fallbacks(&mut self, users: &[&TeamUse]) -> bool {
        let mut bypassed = BTreeSet::new();
        for other in users.iter().filter(|team| !team.fallbacks.is_empty()) {
            let config = &other.selector.config;
            for fallback in &other.fallbacks {
                self.add_finding(format!("{}: {fallback}", shown(config)));
            }

            if bypassed.insert(config) {
                self.commit_after_retire.insert(shown(config));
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

        // The user has to revoke the access before a command confirms that it is gone.
        // `check_holders` adds the option only if a provider stays, so `shared` is not empty.
        if arguments.iter().any(|argument| argument == REVOKED) {
            let shared: Vec<_> = contents
                .providers()
                .map(|provider| provider.address.to_string())
                .filter(|address| !self.person.has(address))
                .collect();
            self.add_manual_step(format!(
                "Revoke any access that {who} has to {}.",
                shared.join(" and ")
            ));
        }
        self.report
            .steps
            .push(Step::Team(user.selector.clone(), arguments));

        let uses_file = |state: &State| state.file.as_deref() == Some(path);
        if self.access.states.iter().any(uses_file) {
            push_new(&mut self.rekeys, Step::RekeyFile(path.to_owned()));
        }
    }

    /// Names the places where the person's earlier access to a key file may live on. `head` is the
    /// file's version in the current commit.
    fn add_key_file_limits(&mut self, path: &Path, contents: &Contents, head: Option<&Contents>) {
        let name = shown(path);
        let is_known = |generation: &Generation| self.known.contains(&generation.reference.id);
        let was_read = |state: &State| state.status.exists && state.file.as_deref() == Some(path);
        if contents.generations.iter().any(is_known) && !self.access.states.iter().any(was_read) {
            self.report
                .limits
                .push(format!("the states of {name}, of which none was found"));
        }

        let accepts_known = |all: &Contents| {
            all.generations
                .iter()
                .any(|generation| !generation.is_retired && is_known(generation))
        };
        if !accepts_known(contents) && head.is_some_and(accepts_known) {
            self.report.limits.push(format!(
                "other checkouts, which accept states that {} forges until you commit {name}",
                self.who
            ));
        }
    }

    /// Looks for the person among a file's *holders*: its members and recovery keys. Returns the
    /// arguments of the `team` commands that lead to a generation that the person does not know.
    fn check_holders(&mut self, file: &str, contents: &Contents) -> Vec<Vec<String>> {
        let who = self.who;
        let mut add = vec!["add".to_owned()];
        let mut remove = vec!["remove".to_owned()];
        let (own, others): (Vec<_>, Vec<_>) = contents
            .holders()
            .partition(|holder| self.person.has(&holder.id()));

        for holder in &own {
            self.add_finding(format!("{file} lists {holder}"));
            // `remove NAME` would also drop a key of that name that is not to be removed.
            let is_ambiguous = others.iter().any(|other| other.name() == holder.name());
            let word = if is_ambiguous {
                holder.id()
            } else {
                holder.name()
            };
            push_new(&mut remove, word);
        }

        let removes_member = own
            .iter()
            .any(|holder| contents.member(&holder.id()).is_some());
        for holder in &others {
            let Holder::Provider(provider) = holder else {
                continue;
            };
            if self.person.is_behind(provider) {
                self.add_finding(format!(
                    "{file} lists {holder}, which has {who} as a recipient"
                ));
                // Step 1 removes the person from the `age` block. Adding the provider again then
                // replaces its key in the file, and starts a generation.
                add.push(holder.id());
            } else {
                self.cannot_judge(&holder.id(), file);
            }
            if removes_member {
                push_new(&mut remove, REVOKED.to_owned());
            }
        }

        // Only a member who stays can run `remove`.
        let is_only_member = contents
            .members
            .iter()
            .all(|member| self.person.has(&member.holder.id()));
        if is_only_member {
            self.add_manual_step(format!(
                "Have {who} add another member to {file}, or replace it like a lost key file."
            ));
        }

        // `add` comes first, because `remove` fails while a provider's block differs from what the
        // key file has recorded. A command without operands is left out.
        let mut commands: Vec<_> = [add, remove]
            .into_iter()
            .filter(|arguments| arguments.len() > 1)
            .collect();
        if commands.is_empty() && self.known.contains(&contents.current().reference.id) {
            self.add_finding(format!(
                "{who} may know the current secret of {file}, from another branch, commit or copy of it"
            ));
            commands.push(vec!["rotate".to_owned()]);
        }
        commands
    }

    fn check_state(&mut self, state: &State) {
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
        if state.was_decrypted() {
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
            self.add_finding(format!("{who} can read the state of {name}"));
        }

        let Some(options) = self.rekey_options(state) else {
            return;
        };

        let module = Step::RekeyModule(state.directory.clone(), options);
        if !options.is_empty() {
            // Each of the options admits a state that the configured key does not authenticate. A
            // plain `rekey` of the key file's states would fail on it, so this step comes first.
            self.add_manual_step(format!(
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
            self.add_manual_step(format!(
                "Encrypt the state of {name}, or exclude its module."
            ));
            None
        } else if status.is_foreign {
            // The module shares the repository, but does not use keyhost.
            self.add_manual_step(format!(
                "Set up keyhost for {name}, or repeat this check with only the directories that use keyhost."
            ));
            None
        } else if !status.encrypted {
            Some(&["--migrate-from", "unencrypted"])
        } else if status.is_retired() {
            Some(&["--allow-retired"])
        } else if state.was_decrypted() {
            Some(&[])
        } else if lacks_generation && self.files.values().any(has_generation) {
            // Another key file has the generation, as after the module got a key of its own.
            Some(&["--migrate-from", "parent"])
        } else if lacks_generation && self.committed.iter().any(has_generation) {
            // Only a version in Git has the generation. The merge comes before every other step,
            // because `rekey` and `retire` fail without it, and it may make other steps needless.
            let text =
                format!("Merge the branch that has the key of {name}, then repeat this check.");
            self.report.steps.insert(0, Step::Manual(text));
            None
        } else {
            self.add_manual_step(format!(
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
        report.steps.extend(commit(self.commit_before_rekey));
        report.steps.extend(self.rekeys);
        report.steps.extend(self.retirements);
        report.steps.extend(commit(self.commit_after_retire));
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

    fn add_finding(&mut self, finding: String) {
        push_new(&mut self.report.findings, finding);
    }

    fn add_manual_step(&mut self, text: String) {
        push_new(&mut self.report.steps, Step::Manual(text));
    }

    fn cannot_judge(&mut self, block: &str, file: &str) {
        let limit = format!("who has the passphrase or permissions for {block} in {file}");
        self.report.limits.push(limit);
    }
}

impl State {
    /// Whether this user could decrypt the state.
    fn was_decrypted(&self) -> bool {
        self.status.method.is_some()
    }
}

fn push_new<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

//! Says which states of a key file a check may have missed.
//!
//! For `team retire` and `status --check --without`, each line of the key file's [list](StateList)
//! is either examined or confirmed. A blocked retirement is the greater harm, because keyhost goes
//! on accepting a former member's forgeries, whereas `--allow-retired` still opens a missed state.
//! So the user may confirm everything that is *not examined*:
//!
//! - A line whose location is empty or was not found, or that is `*`. An empty location proves
//!   nothing, because the backend may hide the state from this user, or another checkout may have it.
//! - A line that is only in Git's [history], and the history and branches that the clone lacks.
//! - The states that have no line, and that a search may miss: Consul's undeclared workspaces, and
//!   those in another repository than the key file.
//!
//! A key file may have moved since a branch was created, whose lines then go into the *former list*.
//! Nothing says which key file such a list had, so it counts for each one nearby.

mod history;
mod state_files;
mod unlocated;

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::paths::{argument, canonical, module_name, repository, shown, target};
use keyhost_config::workspace;
use keyhost_git as git;
use keyhost_keys::error::Result;
use keyhost_keys::key_provider::for_reading_blocks;
use keyhost_secrets::message::{Advice, Explain, Message, advice, command, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_team::STATES_EXTENSION;
use keyhost_team::file::KeyFile;

use crate::agent::Session;
use crate::checkout::key_files::Found;
use crate::inventory::Inventory;
use crate::inventory::scanned::Scanned;
use crate::runner::module::Module;
use crate::state_resolution::standalone::load::load_nested_config;
use crate::state_resolution::state_list::{
    ANY_BELOW, Conflicts, Destination, Record, StateList, all_lists_in, may_be_list,
};
use crate::state_resolution::tree::Tree;
use history::{earlier_records, has_key_file, unmerged_records, unreadable_branches};
use state_files::StateFiles;

pub use unlocated::unlocated_lines;

/// The advice with which a command ends if the user has not confirmed what it did not examine.
pub const CONFIRM_UNEXAMINED: &str = "if you know that each of these states is rekeyed, is deleted or does not exist yet, confirm that with --revoked, or at the prompt in a terminal";

/// This is never offered for a location that was found, to which a CI job may still write.
const DELETE_UNUSED: &str =
    "if nothing uses that location any longer, delete any state there, and then the line";

/// What a check has examined.
#[derive(Default)]
pub(super) struct Reached {
    states: Vec<ReachedState>,
    scanned: Scanned,
    /// The state files in the searched directories, which `-state=FILE` may have written.
    files: Vec<PathBuf>,
    /// The other repositories in them, which it skipped.
    repositories: Vec<PathBuf>,
}

/// A workspace that was examined.
struct ReachedState {
    location: Destination,
    exists: bool,
    /// Whether its location's other workspaces may have other keys.
    has_key_of_workspace: bool,
    /// Consul omits the workspaces that a token may not read, and reports no error.
    may_hide_workspaces: bool,
    key_file: Option<PathBuf>,
}

/// The reasons why a key file may have other states than those that a check has examined.
#[derive(Default)]
pub(super) struct Missed {
    /// These fail the check.
    pub(super) obstacles: Vec<Message>,
    /// These fail the check unless the user confirms them.
    pub(super) unexamined: Vec<Message>,
}

impl Reached {
    /// Records that one of the module's workspaces has been examined, and whether it has a state.
    pub(super) fn add_workspace(&mut self, module: &Module<'_>, session: &Session, exists: bool) {
        let location = &module.location;
        self.states.push(ReachedState {
            location: module.destination(),
            exists,
            has_key_of_workspace: session.config().depends_on_workspace(),
            may_hide_workspaces: location.site.backend.kind == "consul"
                && location.workspaces.is_empty(),
            key_file: session.providers().teams().key_file_of_states(),
        });
    }

    pub(super) fn add_states_of(&mut self, other: Self) {
        self.states.extend(other.states);
    }

    /// Records the files in one of the directories that the inventory has scanned.
    pub(super) fn add_search(&mut self, inventory: &Inventory<'_>, found: &Found) {
        if self.scanned.directories.is_empty() {
            self.scanned.clone_from(&inventory.scanned);
        }
        self.files.extend_from_slice(&found.state_files);
        self.repositories.extend_from_slice(&found.repositories);
    }

    pub(super) fn missed(&self, key_file: &Path) -> Missed {
        let mut missed = Missed {
            obstacles: self.nested_users(key_file),
            ..Missed::default()
        };
        if missed.obstacles.is_empty() {
            match self.unexamined(key_file) {
                Ok(unexamined) => missed.unexamined = unexamined,
                Err(error) => missed.obstacles.push(error.explain()),
            }
        }
        missed
    }

    fn unexamined(&self, key_file: &Path) -> Result<Vec<Message>> {
        let own = StateList::require(key_file)?;
        let mut unexamined = self.unexamined_lines(key_file, &own)?;
        for former in self.former_lists(&own)? {
            unexamined.extend(self.unexamined_lines(key_file, &former)?);
        }

        if git::earlier_lines::is_shallow(&own.path) {
            unexamined.push(message!(
                "the clone is shallow, so it may lack lines that {} has had",
                shown(&own.path),
                help = "run `git fetch --unshallow`"
            ));
        }
        // `git clone --depth 1` narrows the remote too, and `git fetch --unshallow` leaves it so.
        if let Some(remote) = repository(&own.path).and_then(git::branches::narrowed_remote) {
            let remote = argument(Path::new(&remote));
            unexamined.push(message!(
                "the clone lacks some branches of {remote}, which may add lines to {}",
                shown(&own.path),
                help = "run `git remote set-branches {remote} '*' && git fetch {remote}`"
            ));
        }
        unexamined.extend(self.without_lines(key_file, &own));
        Ok(unexamined)
    }

    /// The lists without a key file, in or above a searched directory. One that only other branches
    /// still have is empty.
    fn former_lists(&self, own: &StateList) -> Result<Vec<StateList>> {
        let edited = git::branches::edited_files(&own.path, &format!("*.{STATES_EXTENSION}"))
            .map_err(|cause| unreadable_branches(own, &cause))?;

        let mut paths = BTreeSet::new();
        for (top, lookup) in &self.scanned.directories {
            let lists = all_lists_in(&lookup.tree());
            paths.extend(lists.into_iter().chain(edited.clone()).filter(|path| {
                let directory = path.parent().unwrap_or(path);
                !has_key_file(path)
                    && (directory.starts_with(top) || top.starts_with(directory))
                    && !lookup.excludes(directory)
            }));
        }

        let read = |path: &PathBuf| {
            if may_be_list(path) {
                StateList::require(&path.with_extension(""))
            } else {
                StateList::parse(path, b"", Conflicts::Refuse)
            }
        };
        paths.iter().map(read).collect()
    }

    /// Describes the lines that were not examined: the list's own, and then those in Git.
    fn unexamined_lines(&self, key_file: &Path, list: &StateList) -> Result<Vec<Message>> {
        let name = shown(&list.path);
        let mut is_new_miss = self.miss_filter(key_file, list);
        let is_located = LazyCell::new(|| self.scanned.locates(list));

        let mut unexamined = Vec::new();
        for (number, record) in list.text.numbered() {
            if is_new_miss(record) {
                let problem = self.describe(list, record, is_located(record));
                unexamined.push(message!("{name}:{number}: ", then = problem));
            }
        }

        for (branch, record) in unmerged_records(list)? {
            if is_new_miss(&record) {
                unexamined.push(message!(
                    "the branch {} adds a location of {} to {name}, whose state was not examined",
                    sanitize(&branch),
                    modules_of(list, &record),
                    help = "if that branch has been applied, merge the default branch into it, and rekey there"
                ));
            }
        }

        match earlier_records(key_file, list) {
            Ok(records) => {
                for record in records.iter().filter(|record| is_new_miss(record)) {
                    unexamined.push(self.describe_deleted(list, record));
                }
            }
            // A clone that was made with `--filter` lacks the earlier versions.
            Err(cause) => unexamined.push(message!(
                "cannot read the earlier versions of {name} from Git",
                cause = cause
            )),
        }
        Ok(unexamined)
    }

    /// Returns the test of whether a line was not examined. Several branches and commits may have a
    /// line, so it holds only once for each location.
    fn miss_filter<'a>(
        &'a self,
        key_file: &Path,
        list: &'a StateList,
    ) -> impl FnMut(&Record) -> bool + use<'a> {
        // A state of another workspace's key says nothing about this key's states in its location.
        let own = target(key_file);
        let has_own_key = |state: &ReachedState| state.key_file.as_ref() == Some(&own);
        let mut digests: BTreeSet<_> = self
            .states
            .iter()
            .filter(|state| state.exists && (!state.has_key_of_workspace || has_own_key(state)))
            .filter_map(|state| list.record(&state.location).digest)
            .collect();
        let mut wildcards = BTreeSet::new();

        let contents = KeyFile::read(key_file).ok().map(|file| file.contents);
        let mut files = LazyCell::new(|| StateFiles::new(list, &self.files));
        move |record| {
            let Some(digest) = &record.digest else {
                return wildcards.insert(record.module.clone());
            };
            if !digests.insert(digest.clone()) {
                return false;
            }

            // The check has examined the state files that have this key.
            let file = files.find(record).zip(contents.as_ref());
            !file.is_some_and(|((_, generation), contents)| contents.has(&generation))
        }
    }

    fn describe(&self, list: &StateList, record: &Record, is_located: bool) -> Message {
        let name = modules_of(list, record);
        if record.digest.is_none() {
            return message!(
                "{name} has locations that nobody can list",
                help =
                    "delete each state there, or rekey it in a checkout that is initialized for it"
            );
        }

        if self.is_for_any_cluster(list, record) {
            return message!(
                "{name} has a line that does not say which Kubernetes cluster has its state",
                help = "rekey the state in each cluster; for later retirements, delete the line, and run `{}` with each cluster's kubeconfig",
                command!("init")
            );
        }

        let problem = message!("no state was examined in a location of {name}");
        let module = list.module_of(record);
        let lookup = self.scanned.lookup_of(&module);
        let is_searched = lookup.is_some_and(|lookup| !lookup.excludes(&module));
        if is_located && is_searched && list.has_module(record) {
            return problem.help("that location is empty; if it has been applied, use the checkout or the credentials that have its state");
        }

        problem
            .help(how_to_locate(&self.scanned, list, record))
            .help(DELETE_UNUSED)
    }

    fn describe_deleted(&self, list: &StateList, record: &Record) -> Message {
        let name = modules_of(list, record);
        let path = shown(&list.path);
        if self.is_for_any_cluster(list, record) {
            return message!(
                "a line of {name} was deleted from {path}, and did not say which Kubernetes cluster has its state",
                help = "check that the list now has a line for each cluster"
            );
        }

        message!(
            "a line of {name} was deleted from {path}, and its state was not examined",
            help = "if that state still exists, delete it, or restore its module and rekey it"
        )
    }

    /// Whether the line stands for an examined state, but also for those of other clusters.
    fn is_for_any_cluster(&self, list: &StateList, record: &Record) -> bool {
        self.states
            .iter()
            .filter(|state| state.exists)
            .filter_map(|state| list.any_cluster(&state.location))
            .any(|earlier| earlier.digest == record.digest)
    }

    /// Describes where the key file may have states that need no line.
    fn without_lines(&self, key_file: &Path, list: &StateList) -> BTreeSet<Message> {
        let own = Some(target(key_file));
        let states = || self.states.iter().filter(|state| state.key_file == own);

        let mut unexamined = BTreeSet::new();
        for state in states().filter(|state| state.may_hide_workspaces) {
            unexamined.insert(message!(
                "{} may have workspaces that Consul hides from your token",
                module_name(&state.location.source),
                help = "list them as `workspaces` in the module's block of the `states` block"
            ));
        }

        let is_shared = repository(&list.path).is_some_and(git::is_submodule)
            || states().any(|state| list.is_outside(&state.location.source));
        if is_shared {
            unexamined.insert(message!(
                "{} does not list the states of the other repositories that use its key",
                shown(&list.path)
            ));
        }
        unexamined
    }

    /// Names the skipped repositories that use the key file, whose states may predate the list.
    fn nested_users(&self, key_file: &Path) -> Vec<Message> {
        let uses_key_file = |path: &PathBuf| {
            load_nested_config(path, &Inputs::default(), workspace::DEFAULT).is_ok_and(|config| {
                for_reading_blocks(&config).teams().key_file_of_states()
                    == Some(canonical(key_file))
            })
        };

        self.repositories
            .iter()
            .filter(|top| self.scanned.lookup_of(top).is_none())
            .filter(|top| Tree::read(top).configs.iter().any(uses_key_file))
            .map(|top| {
                message!(
                    "the repository in {} uses {}, and was not searched",
                    shown(top),
                    shown(key_file),
                    help = "name {} among the command's directories",
                    argument(top)
                )
            })
            .collect()
    }
}

/// What would make a scan find a line's location.
fn how_to_locate(scanned: &Scanned, list: &StateList, record: &Record) -> Advice {
    let module = list.module_of(record);
    if !list.has_module(record) {
        return "this checkout lacks the module; if its state is still there, restore the module"
            .into();
    }

    match scanned.lookup_of(&module) {
        None => advice!("name {} among the command's directories", argument(&module)),
        Some(lookup) if lookup.excludes(&module) => {
            "the `states` block excludes the module; if it has a state, remove it from `exclude`"
                .into()
        }
        Some(_) => "declare that location in the `states` block".into(),
    }
}

/// The subject of a sentence about a line.
fn modules_of(list: &StateList, record: &Record) -> String {
    let name = module_name(&list.module_of(record));
    if record.module.ends_with(ANY_BELOW) {
        return format!("each module below {name}");
    }
    name
}

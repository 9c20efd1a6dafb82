//! Finds the lines of the [lists of states](StateList) that `rekey` and `status --check` cannot
//! locate.
//!
//! After a removal, users take the success of those commands to mean that the former member reads
//! nothing. So while the key file accepts an earlier generation, both fail for such a line of a
//! module that they were asked about. At other times, a job need not know every location of its
//! module, but a check that has examined no state at all must not pass in place of one.
//!
//! A location that is empty does not count, and neither does a module that has a line with `*`.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::paths::{argument, module_name, shown, target};
use keyhost_secrets::message::{Message, Rule, advice, command, message};
use keyhost_team::contents::Contents;
use keyhost_team::file::KeyFile;

use super::state_files::StateFiles;
use super::{DELETE_UNUSED, how_to_locate};
use crate::checkout::key_files;
use crate::inventory::Inventory;
use crate::inventory::scanned::Scanned;
use crate::state_resolution::state_list::{Record, StateList, all_lists_in};

/// Describes each line that fails a command, after the inventory's scan. `has_state` says whether
/// the command has examined any state.
pub fn unlocated_lines(inventory: &Inventory<'_>, has_state: bool) -> Vec<Message> {
    let scanned = &inventory.scanned;
    let mut tops = BTreeSet::new();
    let mut lists = BTreeSet::new();
    for (_, lookup) in &scanned.directories {
        if tops.insert(lookup.top()) {
            lists.extend(all_lists_in(&lookup.tree()));
        }
    }
    if let Some(selected) = inventory.selected_key_file() {
        lists.retain(|list| *list == StateList::path_of(selected));
    }

    let mut problems = Vec::new();
    for key_file in lists.iter().map(|list| list.with_extension("")) {
        // The states of an unusable key file or list have that problem already.
        let Ok(KeyFile { contents, .. }) = KeyFile::read(&target(&key_file)) else {
            continue;
        };
        if (contents.accepted().next().is_some() || !has_state)
            && let Ok(Some(list)) = StateList::read(&key_file)
        {
            problems.extend(in_list(scanned, &list, &contents));
        }
    }
    problems
}

fn in_list(scanned: &Scanned, list: &StateList, key_file: &Contents) -> Vec<Message> {
    let is_located = scanned.locates(list);
    let paths = LazyCell::new(|| state_files(scanned));
    let mut files = LazyCell::new(|| StateFiles::new(list, &paths));

    let mut problems = Vec::new();
    for (number, record) in list.text.numbered() {
        if record.digest.is_none() || is_located(record) || !is_asked_about(scanned, list, record) {
            continue;
        }

        let problem = match files.find(record) {
            Some((file, generation)) if key_file.has(&generation) => {
                if generation == key_file.current().reference {
                    continue;
                }
                outdated_file(file, generation.number)
            }
            _ => unlocated(scanned, list, record, key_file),
        };
        problems.push(message!("{}:{number}: ", shown(&list.path), then = problem));
    }
    problems
}

/// A module with an error or a gap fails the command already, with more precise advice.
fn is_asked_about(scanned: &Scanned, list: &StateList, record: &Record) -> bool {
    let module = list.module_of(record);
    let lookup = scanned.lookup_of(&module);
    lookup.is_some_and(|lookup| !lookup.excludes(&module))
        && !scanned.is_incomplete_at(&module)
        && !list.has_wildcard_for(&module)
}

fn state_files(scanned: &Scanned) -> Vec<PathBuf> {
    let searches = scanned.directories.iter();
    searches
        .flat_map(|(top, lookup)| key_files::search(lookup, top).state_files)
        .collect()
}

fn outdated_file(file: &Path, generation: u32) -> Message {
    message!(
        "{} uses generation {generation}, and a plain `rekey` does not cover that file",
        shown(file),
        help = "run `{}`",
        command!("state rotate {}", argument(file))
    )
}

fn unlocated(scanned: &Scanned, list: &StateList, record: &Record, key_file: &Contents) -> Message {
    let problem = message!(
        "cannot locate a listed state of {}",
        module_name(&list.module_of(record)),
        help = how_to_locate(scanned, list, record),
        help = DELETE_UNUSED.to_owned(),
        under = Rule::ListedStates
    );
    if key_file.accepted().next().is_none() {
        return problem;
    }

    problem.help(advice!(
        "if you have rekeyed that state elsewhere, go on with `{}`, which asks you to confirm that",
        command!("team retire")
    ))
}

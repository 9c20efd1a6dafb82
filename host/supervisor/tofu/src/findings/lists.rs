//! Finds the locations that a team key's [list of states](StateList) lacks, without a backend.
//!
//! keyhost refuses a CI job's write to such a location, so the user should learn of it before the
//! merge. A plain module's files show its locations. A Terragrunt unit's do not, until it is
//! initialized, so it only needs some line.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost_config::paths::module_name;
use keyhost_config::terragrunt::may_have_dependencies;
use keyhost_secrets::file;
use keyhost_secrets::message::{command, message};
use memchr::memmem;

use super::{Detail, Finding, Kind};
use crate::checkout::{Checkout, Repository};
use crate::inventory::discovery::Candidate;
use crate::inventory::root_modules::sources;
use crate::inventory::{Inventory, SavedBackends, known_locations};
use crate::state_resolution::state_list::{Destination, StateList};
use crate::state_resolution::states_advice::StatesAdvice;
use crate::state_resolution::tree::{STACK_DIRECTORY, UNIT_FILES};

/// The most that is read of a Terragrunt file, in bytes.
const MAXIMUM_SIZE: usize = 16 << 20;

pub(super) fn search(checkout: &Checkout, inventory: &mut Inventory<'_>) -> Vec<Finding> {
    let repository = &checkout.repository;
    let saved = if repository.is_staged() {
        SavedBackends::OfUnlistedModules
    } else {
        SavedBackends::All
    };
    let (located, unlocated) = known_locations(
        inventory,
        &checkout.lookup,
        checkout.candidates(),
        &checkout.directory,
        saved,
    );

    let mut findings = Vec::new();
    for (key_file, destinations) in located {
        // The search of the configurations reports a list that is missing or damaged.
        let Ok(Some(list)) = StateList::read(&repository.own_path(&key_file)) else {
            continue;
        };
        for destination in destinations.into_iter().filter(may_have_state) {
            findings.extend(of_location(&list, &in_source(repository, destination)));
        }
    }
    findings.extend(of_units(checkout, unlocated));
    findings
}

/// The finding for a location that may have a state, if it lacks its line.
pub(crate) fn of_location(list: &StateList, location: &Destination) -> Option<Finding> {
    list.lacks(location)
        .then(|| Finding::new(Kind::List, "list", list.describe_unlisted(location)))
}

/// Only a request would show whether a remote location has a state.
fn may_have_state(destination: &Destination) -> bool {
    let backend = &destination.backend;
    !backend.is_local() || !backend.existing_local_states().is_empty()
}

/// A line's digest depends on whether a path is in the module, or in the repository. What `tofu
/// init` has saved names the files on disk, even if the source is Git's index.
fn in_source(repository: &Repository, mut destination: Destination) -> Destination {
    destination.source = repository.own_path(&destination.source);
    destination.working = repository.own_path(&destination.working);

    for value in destination.backend.settings.values_mut() {
        let path = value.as_str().map(Path::new);
        if let Some(path) = path.filter(|path| path.is_absolute())
            && let Some(own) = repository.own_path(path).to_str()
            && Path::new(own) != path
        {
            *value = own.into();
        }
    }
    destination
}

/// The findings for the Terragrunt units among the `unlocated` that have no line at all.
fn of_units(checkout: &Checkout, mut unlocated: Vec<&Candidate>) -> Vec<Finding> {
    unlocated.retain(|candidate| candidate.listing.is_unit());
    if unlocated.is_empty() {
        return Vec::new();
    }

    // A variable may select among several key files, so a line in any list counts.
    let key_files = checkout.repository.key_files();
    let lists: Vec<_> = key_files
        .valid
        .iter()
        .filter_map(|(path, _)| StateList::read(path).ok()?)
        .collect();
    if lists.is_empty() {
        return Vec::new();
    }

    let templates = templates(checkout);
    unlocated.retain(|unit| {
        let is_listed = |list: &StateList| list.has_line_for(&unit.source);
        let is_generated = unit.source.iter().any(|part| part == STACK_DIRECTORY);
        !lists.iter().any(is_listed)
            && !lists.iter().all(|list| list.is_outside(&unit.source))
            && !is_generated
            && !templates.contains(&unit.source)
            && !needs_values(&unit.source)
    });

    unlocated.into_iter().map(of_unit).collect()
}

fn of_unit(unit: &Candidate) -> Finding {
    let name = module_name(&unit.source);
    let finding = |kind, message| {
        let detail = Detail::UnlistedUnit(unit.source.clone(), message);
        Finding::with_detail(kind, "list", detail)
    };

    // `init` reads no outputs, so it cannot write the line of a location that needs one.
    if may_have_dependencies(&unit.source) {
        let message = message!(
            "the list of states may lack the location of {name}",
            help = "run `{}`, and commit the list if that changes it",
            command!("init")
        );
        return finding(Kind::Note, message);
    }

    let message = message!(
        "the list of states has no line for {name}",
        cause = "keyhost would refuse a CI job's write to a new location",
        help = "run `{}`, and commit the list; if the unit has only moved, change the directory in its line",
        command!("init"),
        help = "if it has no state, {}",
        StatesAdvice::new(&unit.declared, &unit.source).exclude_file(&unit.source)
    );
    finding(Kind::List, message)
}

/// The directories from which stacks generate their units.
fn templates(checkout: &Checkout) -> BTreeSet<PathBuf> {
    let candidates = checkout.candidates().values();
    candidates
        .filter_map(|found| found.candidate())
        .filter(|candidate| candidate.listing.is_stack())
        .flat_map(|stack| sources(&stack.listing))
        .flatten()
        .collect()
}

/// Whether a unit works only with the `values` of a stack, as one in a catalogue does.
fn needs_values(unit: &Path) -> bool {
    UNIT_FILES
        .iter()
        .flat_map(|name| file::read(&unit.join(name), MAXIMUM_SIZE))
        .any(|text| {
            // The file of a Helm chart, as in `file("values.yaml")`, is no reference.
            let is_reference = |start: usize| {
                let before = text[..start].last();
                before.is_some_and(|byte| b" \t\n=({[,!?:".contains(byte))
            };
            memmem::find_iter(&text, b"values.").any(is_reference)
        })
}

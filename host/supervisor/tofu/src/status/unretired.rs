//! Finds the removals that `team retire` has not completed.
//!
//! After `team remove bob` and a `rekey`, Bob reads no state. But he knows the earlier generations
//! of the team's secret, so he can write a state that keyhost accepts, until those are retired.
//! `status --check` fails meanwhile. A plain rotation shuts nobody out, and so does not fail it.

use std::collections::BTreeSet;

use keyhost_config::reference::Address;
use keyhost_secrets::message::{command, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_team::contents::{Contents, Removal};
use keyhost_team::{Team, history};

use crate::findings::{Finding, Kind};

/// The finding for a key file that accepts a generation which a removed member knows. Its subject
/// is the file's name.
pub(super) fn unretired_removal(team: &Team) -> Option<Finding> {
    let names = possible_forgers(&team.file.contents);
    if names.is_empty() {
        return None;
    }

    let file = team.block.name();
    let message = message!(
        "{file} still accepts a generation that a former member knows",
        cause = format!(
            "a state could be forged by {}",
            Vec::from_iter(names).join(", ")
        ),
        help = "once every state is rekeyed, run `{}`, and commit the key file",
        command!("team retire")
    );
    Some(Finding::new(Kind::UnretiredRemoval, &file, message))
}

fn possible_forgers(contents: &Contents) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    if contents.accepted().next().is_none() {
        return names;
    }

    let holders = BTreeSet::from_iter(contents.ids());
    for generation in &contents.generations {
        if generation.removed.is_empty() {
            continue;
        }

        let unknown = history::unknown_to(&contents.generations, &generation.reference.id);
        let mut accepted = contents.accepted();
        if accepted.all(|accepted| unknown.contains(&accepted.reference.id)) {
            continue;
        }
        for removal in &generation.removed {
            names.extend(former_holder(removal, &holders));
        }
    }
    names
}

/// Names whoever a removal has shut out, unless they are among the current `holders` again.
fn former_holder(removal: &Removal, holders: &BTreeSet<String>) -> Option<String> {
    let name = sanitize(&removal.name);
    if !holders.contains(&removal.id) {
        return Some(name);
    }

    // A provider keeps its address when its passphrase or master key is replaced.
    let is_provider = removal.id.parse::<Address>().is_ok();
    is_provider.then(|| format!("whoever has the earlier key of {name}"))
}

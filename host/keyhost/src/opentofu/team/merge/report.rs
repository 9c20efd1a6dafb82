//! Describes a merge, relative to both versions.

use super::plan::Plan;
use crate::keys::key_provider::team::contents::{Contents, Generation};
use crate::keys::key_provider::team::file::KeyFile;
use crate::opentofu::team::changes::{self, Outcome};

/// `result` is the plan's result, with its new generation.
pub(super) fn outcome(ours: &KeyFile, theirs: &KeyFile, plan: &Plan, result: &Contents) -> Outcome {
    let sides = [&ours.contents, &theirs.contents];
    let mut lines = changes::describe(&ours.contents, result);
    let other = changes::of_access(&theirs.contents, result).into_iter();
    let other: Vec<_> = other.chain(retirements(&theirs.contents, result)).collect();
    if !other.is_empty() {
        lines.push(format!("compared with {}:", theirs.name));
        lines.extend(other.iter().map(|line| format!("  {line}")));
    }
    for id in &plan.superseded {
        lines.push(format!("kept the newer entry of member {id}; if the older one has another key, that loses access"));
    }
    for exposure in &plan.exposures {
        let (number, names) = (exposure.generation.number, &exposure.names);
        let line = format!("generation {number} is retired, because {names} may know it");
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    let has_moved = |side: &&Contents| side.current().reference != result.current().reference;
    Outcome {
        changes: lines,
        needs_rekey: sides.iter().any(has_moved) && result.accepted().next().is_some(),
        retires_states: (sides.iter()).any(|side| retirements(side, result).next().is_some()),
        warnings: Vec::new(),
    }
}

fn retirements<'a>(side: &'a Contents, result: &'a Contents) -> impl Iterator<Item = String> + 'a {
    let is_retired = |own: &&Generation| {
        let merged = result.position(&own.reference);
        !own.is_retired && merged.is_some_and(|it| result.generations[it].is_retired)
    };
    let retired = side.generations.iter().filter(is_retired);
    retired.map(|it| format!("retired generation {}", it.reference.number))
}

//! Combines the generations of two versions of a team key file, and decides which stay accepted.
//!
//! A generation that either version has retired stays retired. Once a version has retired a
//! removal, every generation that the removed holder may know is retired too.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::plan::covers;
use crate::keys::team::contents::{Contents, Generation, Removal};
use crate::keys::team::metadata::{GenerationRef, Id};
use crate::keys::team::notes::Notes;
use crate::opentofu::team_commands::history;

/// A generation that has to be retired, because a removed holder may know it.
pub(crate) struct Exposure {
    pub(crate) generation: GenerationRef,
    /// The generation that records the removal.
    pub(crate) removal: Id,
    /// The names of the removed holders.
    pub(crate) names: String,
}

/// Returns the generations of both versions, and those among them that the merge retires.
///
/// `dropped` has the holders that each version loses, and `result` those that remain.
/// `starts_generation` says whether the caller will append a new generation.
pub(super) fn merge(
    sides: [&Contents; 2],
    dropped: &[Vec<Removal>; 2],
    result: &Contents,
    starts_generation: bool,
) -> (Vec<Generation>, Vec<Exposure>) {
    let [one, two] = sides;
    let sides = [
        Side::new(one, two, &dropped[0]),
        Side::new(two, one, &dropped[1]),
    ];
    let members: BTreeSet<_> = result.member_keys().map(|key| key.id()).collect();

    let mut all = union(&sides);
    let mut exposures = Vec::new();
    let mut pending = Vec::new();
    for position in 0..all.len() {
        let removal = all[position].clone();
        if removal.removed.is_empty() {
            continue;
        }

        let joint = JointView::new(&sides, &removal, &members);
        let unknown = joint.note_unknown(&mut all);
        exposures.extend(joint.exposures(&all, &unknown));
        if !joint.is_retired() {
            pending.push(position);
        }
    }

    retire_exposed(&mut all, &exposures);
    note_pending(&mut all, &pending, starts_generation);
    (all, exposures)
}

/// The generations of both versions, without the notes on who knows them. They are sorted by number,
/// removed names and ID, so that swapping the versions gives the same order.
fn union(sides: &[Side<'_>; 2]) -> Vec<Generation> {
    let mut all = BTreeMap::new();
    for generation in sides.iter().flat_map(|side| &side.contents.generations) {
        let merged = all.entry(generation.reference.id).or_insert(Generation {
            notes: Notes::default(),
            ..generation.clone()
        });
        merged.is_retired |= generation.is_retired;
        merged
            .notes
            .replaced
            .extend(generation.notes.replaced.iter().cloned());
    }

    let mut all: Vec<_> = all.into_values().collect();
    all.sort_by_cached_key(|generation| {
        let names: Vec<_> = generation
            .removed
            .iter()
            .map(|holder| holder.name.clone())
            .collect();
        (generation.reference.number, Reverse(names))
    });
    all
}

fn retire_exposed(all: &mut [Generation], exposures: &[Exposure]) {
    let exposed: BTreeSet<_> = exposures
        .iter()
        .map(|exposure| exposure.generation.id)
        .collect();
    for generation in all {
        generation.is_retired |= exposed.contains(&generation.reference.id);
    }
}

/// Notes the removals that would look retired in the result, although neither version has retired
/// them. `pending` has the positions of all removals that are not retired.
fn note_pending(all: &mut [Generation], pending: &[usize], starts_generation: bool) {
    // If all generations but the current one are retired, `retire` has nothing left to do.
    let live = all
        .iter()
        .filter(|generation| !generation.is_retired)
        .count();
    if live + usize::from(starts_generation) <= 1 {
        return;
    }

    for &position in pending {
        all[position].notes.is_pending = history::follows_retired(all, &all[position]);
    }
}

/// What both versions together show about one removal.
struct JointView<'a> {
    /// The generation that records the removal.
    removal: Id,
    /// The removed holders that still matter in the result.
    gone: Vec<&'a Removal>,
    views: [View<'a>; 2],
}

impl<'a> JointView<'a> {
    /// `members` has the fingerprints of the result's members.
    fn new(sides: &'a [Side<'a>; 2], removal: &'a Generation, members: &BTreeSet<String>) -> Self {
        // A removed key that is a member again knows every secret, so its removal no longer matters.
        // But a removal also applies by name, and may drop another key from the version that lacks it.
        let matters = |holder: &Removal| {
            !members.contains(&holder.id)
                || sides.iter().any(|side| {
                    !side.contents.has(&removal.reference) && side.loses_key_to(holder, members)
                })
        };
        let gone: Vec<_> = removal
            .removed
            .iter()
            .filter(|holder| matters(holder))
            .collect();

        Self {
            removal: removal.reference.id,
            views: sides.each_ref().map(|side| View::new(side, removal, &gone)),
            gone,
        }
    }

    /// Returns the generations that the removed holders cannot know. Each gets a note of that,
    /// unless the numbering implies it.
    fn note_unknown(&self, all: &mut [Generation]) -> BTreeSet<Id> {
        let mut unknown = BTreeSet::new();
        for index in 0..all.len() {
            let generation = &all[index];
            let is_harmless = self.gone.is_empty() && !generation.is_retired;

            if history::is_implied(all, generation, &self.removal, &unknown) {
                unknown.insert(generation.reference.id);
            } else if is_harmless || self.is_unknown(generation, &unknown) {
                unknown.insert(generation.reference.id);
                all[index].notes.unknown_to.insert(self.removal);
            }
        }
        unknown
    }

    /// Whether the versions show that the removed holders cannot know a generation, given the
    /// earlier ones that are `unknown` to them.
    fn is_unknown(&self, generation: &Generation, unknown: &BTreeSet<Id>) -> bool {
        let [one, two] = &self.views;
        one.proves_unknown(generation, unknown)
            || two.proves_unknown(generation, unknown)
            || one.agrees_unknown(generation, two) && two.agrees_unknown(generation, one)
    }

    /// The generations that have to be retired because of this removal.
    fn exposures(&self, all: &[Generation], unknown: &BTreeSet<Id>) -> Vec<Exposure> {
        let [one, two] = &self.views;
        all.iter()
            .filter(|generation| !generation.is_retired)
            .filter(|generation| !unknown.contains(&generation.reference.id))
            .filter(|generation| one.retires(generation, two) || two.retires(generation, one))
            .map(|generation| Exposure {
                generation: generation.reference,
                removal: self.removal,
                names: self.names(),
            })
            .collect()
    }

    fn names(&self) -> String {
        let names: BTreeSet<_> = self
            .gone
            .iter()
            .map(|holder| holder.name.as_str())
            .collect();
        Vec::from_iter(names).join(", ")
    }

    /// Whether either version has retired the removal.
    fn is_retired(&self) -> bool {
        self.views.iter().any(|view| view.is_retired)
    }
}

/// What one version shows about one removal, which may be recorded only in the other version.
struct View<'a> {
    side: &'a Side<'a>,
    removal: &'a Generation,
    /// Whether this version records the removal.
    has_removal: bool,
    /// Whether `retire` has run in this version since the removal.
    is_retired: bool,
    /// This version's generations that the removed holders cannot know.
    unknown: BTreeSet<Id>,
}

impl<'a> View<'a> {
    fn new(side: &'a Side<'a>, removal: &'a Generation, gone: &[&Removal]) -> Self {
        let own = side.generations.get(&removal.reference.id);
        Self {
            side,
            removal,
            has_removal: own.is_some(),
            is_retired: own.is_some_and(|own| history::is_retired(&side.contents.generations, own)),
            unknown: side.unknown_generations(&removal.reference.id, gone),
        }
    }

    /// Whether this version alone proves that the removed holders cannot know a generation, given
    /// the earlier ones that are `unknown` to them.
    fn proves_unknown(&self, generation: &Generation, unknown: &BTreeSet<Id>) -> bool {
        let contents = self.side.contents;
        if self.has_removal && contents.current().reference == generation.reference {
            return true;
        }

        let removal = &self.removal.reference.id;
        self.has(generation)
            && history::is_implied(&contents.generations, generation, removal, unknown)
    }

    /// Whether this version has nothing against treating a generation as unknown to the removed
    /// holders.
    fn agrees_unknown(&self, generation: &Generation, other: &Self) -> bool {
        !self.has(generation)
            || self.rules_out(generation)
            || self.tolerates(generation) && other.has_removal && other.rules_out(generation)
    }

    /// Whether this version retires a generation that the removed holders may know. One that it
    /// already tolerates stays, unless the other version shows that to be a mistake.
    fn retires(&self, generation: &Generation, other: &Self) -> bool {
        self.is_retired && (!self.tolerates(generation) || other.objects_to(generation))
    }

    /// Whether this version lacks the removal, and may have given the holders a generation.
    fn objects_to(&self, generation: &Generation) -> bool {
        // A removal looks retired once a generation directly before it is. If this version retired
        // that generation, `retire` may never have run after the removal.
        let may_only_look_retired =
            history::follows_retired(&self.side.contents.generations, self.removal);

        !self.has_removal
            && self.has(generation)
            && !self.rules_out(generation)
            && !may_only_look_retired
    }

    /// Whether this version accepts a generation in spite of the retired removal, without a note
    /// that says why. Only a file that release 0.2.0 wrote does that, rightly or wrongly.
    fn tolerates(&self, generation: &Generation) -> bool {
        let own = self.side.generations.get(&generation.reference.id);
        self.is_retired && own.is_some_and(|own| !own.is_retired) && !self.rules_out(generation)
    }

    fn has(&self, generation: &Generation) -> bool {
        self.side.generations.contains_key(&generation.reference.id)
    }

    fn rules_out(&self, generation: &Generation) -> bool {
        self.unknown.contains(&generation.reference.id)
    }
}

/// One of the two versions.
struct Side<'a> {
    contents: &'a Contents,
    /// The version that this one is merged with.
    other: &'a Contents,
    /// The holders that this version loses in the merge.
    dropped: &'a [Removal],
    generations: BTreeMap<Id, &'a Generation>,
    /// For each generation with removals, the generations that those holders cannot know.
    unknown_to: BTreeMap<Id, BTreeSet<Id>>,
}

impl<'a> Side<'a> {
    fn new(contents: &'a Contents, other: &'a Contents, dropped: &'a [Removal]) -> Self {
        let all = &contents.generations;
        let generations = all
            .iter()
            .map(|generation| (generation.reference.id, generation))
            .collect();
        let unknown_to = all
            .iter()
            .filter(|generation| !generation.removed.is_empty())
            .map(|generation| generation.reference.id)
            .map(|id| (id, history::unknown_to(all, &id)))
            .collect();

        Self {
            contents,
            other,
            dropped,
            generations,
            unknown_to,
        }
    }

    /// Whether a removal in the other version drops a key of this one that is not among the
    /// result's `members`.
    fn loses_key_to(&self, removal: &Removal, members: &BTreeSet<String>) -> bool {
        self.dropped
            .iter()
            .filter(|holder| !members.contains(&holder.id))
            .any(|holder| covers(removal, self.other, holder))
    }

    /// This version's generations that the holders who are `gone` since `removal` cannot know.
    fn unknown_generations(&self, removal: &Id, gone: &[&Removal]) -> BTreeSet<Id> {
        if let Some(unknown) = self.unknown_to.get(removal) {
            return unknown.clone();
        }

        // A holder that this version still lists may know all of its generations.
        let is_covered = |holder: &Removal| {
            gone.iter()
                .any(|removed| covers(removed, self.other, holder))
        };
        if self.dropped.iter().any(is_covered) {
            return BTreeSet::new();
        }

        // A holder that this version does not list was either removed here too, or never here.
        let mut unknown: BTreeSet<_> = self.generations.keys().copied().collect();
        for (id, others) in &self.unknown_to {
            if self.generations[id].removed.iter().any(is_covered) {
                unknown.retain(|id| others.contains(id));
            }
        }
        unknown
    }
}

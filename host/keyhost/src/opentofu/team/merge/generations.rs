//! Combines the generations of two versions, and decides which of them stay accepted.
//!
//! A generation that either version has retired stays retired. Once a version has retired a
//! removal, every generation that the removed holder may know is retired too.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::plan::covers;
use crate::keys::team::contents::{Contents, Generation, Removal};
use crate::keys::team::metadata::{GenerationRef, Id};
use crate::keys::team::notes::Notes;
use crate::opentofu::team::history;

/// A generation that has to be retired, because a removed holder may know it.
pub(crate) struct Exposure {
    pub(crate) generation: GenerationRef,
    /// The generation that records the removal.
    pub(crate) removal: Id,
    /// The names of the removed holders.
    pub(crate) names: String,
}

/// Returns the generations of both versions. `dropped` has the holders that each version loses, and
/// `result` those that remain.
pub(super) fn merge(
    sides: [&Contents; 2],
    dropped: &[Vec<Removal>; 2],
    result: &Contents,
    starts_generation: bool,
) -> (Vec<Generation>, Vec<Exposure>) {
    let sides = [0, 1].map(|side| Side::new(sides[side], &dropped[side]));
    let mut all = union(&sides);
    let mut exposures = Vec::new();
    let members: BTreeSet<_> = result.member_keys().map(|key| key.id()).collect();
    let mut pending = Vec::new();
    for position in 0..all.len() {
        let removal = all[position].clone();
        if removal.removed.is_empty() {
            continue;
        }
        // A key that is a member again has every secret anyway, but its old name may drop another.
        let drops_other = |it: &Removal| {
            (0..2).any(|side| {
                let mut others = dropped[side]
                    .iter()
                    .filter(|holder| !members.contains(&holder.id));
                !sides[side].contents.has(&removal.reference)
                    && others.any(|holder| covers(it, sides[1 - side].contents, holder))
            })
        };
        let gone = removal
            .removed
            .iter()
            .filter(|it| !members.contains(&it.id) || drops_other(it));
        let gone: Vec<_> = gone.collect();
        let views = [0, 1].map(|side| sides[side].view(&removal, &gone, sides[1 - side].contents));
        let id = removal.reference.id;
        let mut unknown = BTreeSet::new();
        for index in 0..all.len() {
            let is_implied = history::is_implied(&all, &all[index], &id, &unknown);
            let generation = &mut all[index];
            let is_harmless = gone.is_empty() && !generation.is_retired;
            if is_implied || is_harmless || is_unknown(&views, generation, &unknown) {
                unknown.insert(generation.reference.id);
                generation
                    .notes
                    .unknown_to
                    .extend((!is_implied).then_some(id));
            } else if !generation.is_retired && is_exposed(&views, generation) {
                let names: BTreeSet<_> = gone.iter().map(|it| it.name.as_str()).collect();
                exposures.push(Exposure {
                    generation: generation.reference,
                    removal: id,
                    names: Vec::from_iter(names).join(", "),
                });
            }
        }
        pending.extend((!views.iter().any(|view| view.is_retired)).then_some(position));
    }
    let exposed: BTreeSet<_> = exposures.iter().map(|it| it.generation.id).collect();
    for generation in &mut all {
        generation.is_retired |= exposed.contains(&generation.reference.id);
    }
    // Without an accepted generation, `retire` has nothing left to do.
    let live = all.iter().filter(|it| !it.is_retired).count() + usize::from(starts_generation);
    for position in pending.into_iter().filter(|_| live > 1) {
        all[position].notes.is_pending = history::follows_retired(&all, &all[position]);
    }
    (all, exposures)
}

/// The generations of both versions, without the notes on who knows them, in an order that depends only on themselves.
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
    all.sort_by_cached_key(|it| {
        let names: Vec<_> = it.removed.iter().map(|it| it.name.clone()).collect();
        (it.reference.number, Reverse(names))
    });
    all
}

struct Side<'a> {
    contents: &'a Contents,
    dropped: &'a [Removal],
    generations: BTreeMap<Id, &'a Generation>,
    /// For each generation with removals, the generations that those holders cannot know.
    unknown_to: BTreeMap<Id, BTreeSet<Id>>,
}

/// What one version shows about one removal, which may be recorded only in the other version.
struct View<'a> {
    side: &'a Side<'a>,
    removal: &'a Generation,
    has_removal: bool,
    is_retired: bool,
    /// This version's generations that the removed holders cannot know.
    unknown: BTreeSet<Id>,
}

impl<'a> Side<'a> {
    fn new(contents: &'a Contents, dropped: &'a [Removal]) -> Self {
        let all = &contents.generations;
        let removals = all.iter().filter(|it| !it.removed.is_empty());
        let removals = removals.map(|it| it.reference.id);
        Self {
            contents,
            dropped,
            generations: all.iter().map(|it| (it.reference.id, it)).collect(),
            unknown_to: removals
                .map(|id| (id, history::unknown_to(all, &id)))
                .collect(),
        }
    }

    fn view(&'a self, removal: &'a Generation, gone: &[&Removal], other: &Contents) -> View<'a> {
        let own = removal.reference.id;
        let all = &self.contents.generations;
        let is_covered = |holder: &Removal| gone.iter().any(|it| covers(it, other, holder));
        let unknown = match self.unknown_to.get(&own) {
            Some(unknown) => unknown.clone(),
            None if self.dropped.iter().any(is_covered) => BTreeSet::new(),
            // A holder that this version does not list was either removed here too, or never here.
            None => {
                let mut unknown: BTreeSet<_> = self.generations.keys().copied().collect();
                for (id, others) in &self.unknown_to {
                    if self.generations[id].removed.iter().any(is_covered) {
                        unknown.retain(|id| others.contains(id));
                    }
                }
                unknown
            }
        };
        let own = self.generations.get(&own);
        View {
            side: self,
            removal,
            has_removal: own.is_some(),
            is_retired: own.is_some_and(|it| history::is_retired(all, it)),
            unknown,
        }
    }
}

impl View<'_> {
    fn has(&self, generation: &Generation) -> bool {
        self.side.generations.contains_key(&generation.reference.id)
    }

    fn rules_out(&self, generation: &Generation) -> bool {
        self.unknown.contains(&generation.reference.id)
    }

    /// Whether this version accepts a generation in spite of the retired removal, without a note
    /// that says why. Only a file that release 0.2.0 wrote does that, rightly or wrongly.
    fn tolerates(&self, generation: &Generation) -> bool {
        let own = self.side.generations.get(&generation.reference.id);
        self.is_retired && own.is_some_and(|it| !it.is_retired) && !self.rules_out(generation)
    }
}

/// Whether the versions together show that the removed holders cannot know a generation, given the
/// earlier ones that are `unknown` to them.
fn is_unknown(views: &[View<'_>; 2], generation: &Generation, unknown: &BTreeSet<Id>) -> bool {
    let is_proven = |view: &View<'_>| {
        let contents = view.side.contents;
        let removal = &view.removal.reference.id;
        view.has_removal && contents.current().reference == generation.reference
            || view.has(generation)
                && history::is_implied(&contents.generations, generation, removal, unknown)
    };
    let agrees = |view: &View<'_>, other: &View<'_>| {
        !view.has(generation)
            || view.rules_out(generation)
            || view.tolerates(generation) && other.has_removal && other.rules_out(generation)
    };
    let [one, two] = views;
    is_proven(one) || is_proven(two) || agrees(one, two) && agrees(two, one)
}

/// Whether a generation that the removed holders may know has to be retired. One that the retiring
/// version already tolerates stays, unless the other version shows that to be a mistake.
fn is_exposed(views: &[View<'_>; 2], generation: &Generation) -> bool {
    let objects = |view: &View<'_>| {
        !view.has_removal
            && view.has(generation)
            && !view.rules_out(generation)
            // Otherwise the removal may only look retired, because of this version's retirement.
            && !history::follows_retired(&view.side.contents.generations, view.removal)
    };
    let retires = |view: &View<'_>, other: &View<'_>| {
        view.is_retired && (!view.tolerates(generation) || objects(other))
    };
    let [one, two] = views;
    retires(one, two) || retires(two, one)
}

//! Combines the generations of two versions of a team key file, and decides which stay accepted.
//!
//! A *generation* is one version of the team's secret. Whoever knows it can forge a state, until
//! the generation is *retired*. A *removal* is a generation that was started to shut out some
//! *holders* (members or recovery keys), and has a [`Removal`] record for each. The *removal is
//! retired* once `keyhost team retire` has run after it, which promises that those holders can
//! forge nothing. A merge must keep that promise, so it has two rules:
//!
//! 1. A generation that either version has retired stays retired.
//! 2. If either version has retired a removal, every generation that the removed holders may know
//!    is retired too.
//!
//! ```text
//! 1 -+- 2a  One branch removes Bob, and then retires generation 1.
//!    +- 2b  The other rotates the secret while Bob is still a member.
//! ```
//!
//! Here the merge retires 2b. It would not if the first branch had not run `retire`, or if the
//! second had never listed Bob.
//!
//! The removed holders are assumed to know a generation unless it is shown to be *unknown* to them,
//! by the generations' numbers or by one of its [`Notes`]. [`history`] explains both. Release 0.2.0
//! drops the notes when it changes a file, so a version may lack some.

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
    pub(crate) removal_id: Id,
    /// The names of the removed holders.
    pub(crate) names: String,
}

/// Returns the generations of both versions, and those among them that rule 2 retires.
///
/// `dropped` has the holders that each version loses, and `result` those that remain.
/// `starts_generation` says whether the caller will append a new generation.
pub(super) fn merge(
    [one, two]: [&Contents; 2],
    dropped: &[Vec<Removal>; 2],
    result: &Contents,
    starts_generation: bool,
) -> (Vec<Generation>, Vec<Exposure>) {
    let versions = [
        Version::new(one, two, &dropped[0]),
        Version::new(two, one, &dropped[1]),
    ];
    let members: BTreeSet<_> = result.member_keys().map(|key| key.id()).collect();

    let mut all = union(&versions);
    let mut exposures = Vec::new();
    let mut pending = Vec::new();
    for position in 0..all.len() {
        let removal = all[position].clone();
        if removal.removed.is_empty() {
            continue;
        }

        let evidence = JointEvidence::new(&versions, &removal, &members);
        let unknown = evidence.note_unknown(&mut all);
        exposures.extend(evidence.exposures(&all, &unknown));
        if !evidence.is_removal_retired() {
            pending.push(position);
        }
    }

    // The order matters, because a generation that is retired here can make a removal look retired.
    retire_exposed(&mut all, &exposures);
    note_pending(&mut all, &pending, starts_generation);
    (all, exposures)
}

/// The generations of both versions, after rule 1. The notes about removals are left out, because
/// they depend on the other generations, and are worked out again.
fn union(versions: &[Version<'_>; 2]) -> Vec<Generation> {
    let mut by_id = BTreeMap::new();
    for generation in versions.iter().flat_map(|one| &one.contents.generations) {
        let merged = by_id.entry(generation.reference.id).or_insert(Generation {
            notes: Notes::default(),
            ..generation.clone()
        });
        merged.is_retired |= generation.is_retired;
        merged
            .notes
            .replaced
            .extend(generation.notes.replaced.iter().cloned());
    }

    // The format requires the order by number. Swapping the versions must not change the order
    // within a number, so ties go by the removed names, and then by ID, as the sort is stable.
    let mut all: Vec<_> = by_id.into_values().collect();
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

/// Marks the removals that neither version has retired, but that would look retired in the result
/// because they follow a retired generation. `pending` has the positions of all unretired removals.
fn note_pending(all: &mut [Generation], pending: &[usize], starts_generation: bool) {
    // If only the current generation is left, the result is what `retire` would produce, so every
    // removal rightly looks retired.
    let unretired = all
        .iter()
        .filter(|generation| !generation.is_retired)
        .count();
    if unretired + usize::from(starts_generation) <= 1 {
        return;
    }

    for &position in pending {
        all[position].notes.is_pending = history::follows_retired(all, &all[position]);
    }
}

/// What both versions together show about one removal.
struct JointEvidence<'a> {
    removal_id: Id,
    /// The removed holders that the result has to keep out.
    shut_out: Vec<&'a Removal>,
    by_version: [Evidence<'a>; 2],
}

impl<'a> JointEvidence<'a> {
    /// `members` has the fingerprints of the result's members.
    fn new(
        versions: &'a [Version<'a>; 2],
        removal: &'a Generation,
        members: &BTreeSet<String>,
    ) -> Self {
        // A removed key that is a member again knows every secret, so there is nothing to protect.
        // But a removal also applies by name. If an old branch has a second key named `bob`, that
        // key has to stay out even though the first one is back.
        let drops_namesake = |holder: &Removal| {
            versions.iter().any(|version| {
                !version.contents.has(&removal.reference) && version.loses_key_to(holder, members)
            })
        };
        let shut_out: Vec<_> = removal
            .removed
            .iter()
            .filter(|holder| !members.contains(&holder.id) || drops_namesake(holder))
            .collect();

        Self {
            removal_id: removal.reference.id,
            by_version: versions
                .each_ref()
                .map(|version| Evidence::new(version, removal, &shut_out)),
            shut_out,
        }
    }

    /// Returns the generations that count as unknown to the removed holders. Each gets a note of
    /// that, unless the numbers in the result show it.
    fn note_unknown(&self, all: &mut [Generation]) -> BTreeSet<Id> {
        let mut unknown = BTreeSet::new();
        for index in 0..all.len() {
            let generation = &all[index];
            // If all of the removed holders are back, whatever is still accepted stays so.
            let is_harmless = self.shut_out.is_empty() && !generation.is_retired;

            if history::is_unknown_by_numbering(all, generation, &self.removal_id, &unknown) {
                unknown.insert(generation.reference.id);
            } else if is_harmless || self.is_unknown(generation, &unknown) {
                unknown.insert(generation.reference.id);
                all[index].notes.unknown_to.insert(self.removal_id);
            }
        }
        unknown
    }

    /// Whether the versions show that the removed holders cannot know a generation, given the
    /// earlier ones that are `unknown` to them.
    fn is_unknown(&self, generation: &Generation, unknown: &BTreeSet<Id>) -> bool {
        let [one, two] = &self.by_version;
        if one.proves_unknown(generation, unknown) || two.proves_unknown(generation, unknown) {
            return true;
        }

        // Otherwise both must agree, because either branch may have handed out an old secret.
        one.agrees_unknown(generation, two) && two.agrees_unknown(generation, one)
    }

    /// The generations that rule 2 retires because of this removal.
    fn exposures(&self, all: &[Generation], unknown: &BTreeSet<Id>) -> Vec<Exposure> {
        let [one, two] = &self.by_version;
        all.iter()
            .filter(|generation| !generation.is_retired)
            .filter(|generation| !unknown.contains(&generation.reference.id))
            .filter(|generation| one.retires(generation, two) || two.retires(generation, one))
            .map(|generation| Exposure {
                generation: generation.reference,
                removal_id: self.removal_id,
                names: self.names(),
            })
            .collect()
    }

    fn names(&self) -> String {
        let names: BTreeSet<_> = self
            .shut_out
            .iter()
            .map(|holder| holder.name.as_str())
            .collect();
        Vec::from_iter(names).join(", ")
    }

    fn is_removal_retired(&self) -> bool {
        self.by_version
            .iter()
            .any(|evidence| evidence.is_removal_retired)
    }
}

/// What one version shows about one removal, which may be recorded only in the other version.
struct Evidence<'a> {
    version: &'a Version<'a>,
    removal: &'a Generation,
    has_removal: bool,
    /// Whether `retire` has run in this version since the removal.
    is_removal_retired: bool,
    /// This version's generations that, as far as it can tell, the removed holders never got.
    withheld: BTreeSet<Id>,
}

impl<'a> Evidence<'a> {
    fn new(version: &'a Version<'a>, removal: &'a Generation, shut_out: &[&Removal]) -> Self {
        let all = &version.contents.generations;
        let own = version.generations.get(&removal.reference.id);
        Self {
            version,
            removal,
            has_removal: own.is_some(),
            is_removal_retired: own.is_some_and(|own| history::is_removal_retired(all, own)),
            withheld: version.withheld_from(&removal.reference.id, shut_out),
        }
    }

    /// Whether this version alone proves that the removed holders cannot know a generation, given
    /// the earlier ones that are `unknown` to them.
    fn proves_unknown(&self, generation: &Generation, unknown: &BTreeSet<Id>) -> bool {
        // A version that has the removal gives its current secret only to those who stayed.
        let contents = self.version.contents;
        if self.has_removal && contents.current().reference == generation.reference {
            return true;
        }

        // The numbers can show more here than in the result, where the other version's generations
        // have the same numbers.
        let removal_id = &self.removal.reference.id;
        self.has(generation)
            && history::is_unknown_by_numbering(
                &contents.generations,
                generation,
                removal_id,
                unknown,
            )
    }

    /// Whether this version has no sign that the removed holders got a generation.
    fn agrees_unknown(&self, generation: &Generation, other: &Self) -> bool {
        if !self.has(generation) || self.has_withheld(generation) {
            return true;
        }

        // Release 0.2.0 may have dropped the note here, while the other version still has it.
        self.accepts_without_note(generation) && other.has_removal && other.has_withheld(generation)
    }

    /// Whether this version applies rule 2 to a generation that the removed holders may know.
    fn retires(&self, generation: &Generation, other: &Self) -> bool {
        if !self.is_removal_retired {
            return false;
        }

        // The generation may be safe, and only have lost its note. It stays accepted, unless the
        // other version shows that to be a mistake.
        if self.accepts_without_note(generation) {
            return other.shows_exposure(generation);
        }
        true
    }

    /// Whether this version shows that the other is wrong to accept a generation. It does if it
    /// lacks the removal, and may have given that generation to the holders, like 2b above.
    fn shows_exposure(&self, generation: &Generation) -> bool {
        // A removal looks retired once a generation directly before it is. If this version has
        // retired that generation, the other version may only have merged that change, and never
        // have run `retire` after the removal. It is then right to accept what the holders know.
        let may_only_look_retired =
            history::follows_retired(&self.version.contents.generations, self.removal);

        !self.has_removal
            && self.has(generation)
            && !self.has_withheld(generation)
            && !may_only_look_retired
    }

    /// Whether this version accepts a generation in spite of the retired removal, with nothing to
    /// show that it is safe. Only a file that release 0.2.0 wrote does that, rightly or wrongly.
    fn accepts_without_note(&self, generation: &Generation) -> bool {
        let own = self.version.generations.get(&generation.reference.id);
        let is_accepted = own.is_some_and(|own| !own.is_retired);
        self.is_removal_retired && is_accepted && !self.has_withheld(generation)
    }

    fn has(&self, generation: &Generation) -> bool {
        self.version
            .generations
            .contains_key(&generation.reference.id)
    }

    fn has_withheld(&self, generation: &Generation) -> bool {
        self.withheld.contains(&generation.reference.id)
    }
}

/// One of the two versions of the key file.
struct Version<'a> {
    contents: &'a Contents,
    /// The version that this one is merged with.
    other: &'a Contents,
    /// The holders that this version loses in the merge.
    dropped: &'a [Removal],
    generations: BTreeMap<Id, &'a Generation>,
    /// For each of this version's removals, the generations that its holders cannot know.
    unknown_to: BTreeMap<Id, BTreeSet<Id>>,
}

impl<'a> Version<'a> {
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

    /// Whether a `record` in the other version drops a key of this one that is not among the
    /// result's `members`.
    fn loses_key_to(&self, record: &Removal, members: &BTreeSet<String>) -> bool {
        self.dropped
            .iter()
            .filter(|holder| !members.contains(&holder.id))
            .any(|holder| covers(record, self.other, holder))
    }

    /// This version's generations that it never gave to the holders whom a removal has `shut_out`.
    fn withheld_from(&self, removal_id: &Id, shut_out: &[&Removal]) -> BTreeSet<Id> {
        // If this version has the removal, its own history has the answer.
        if let Some(unknown) = self.unknown_to.get(removal_id) {
            return unknown.clone();
        }

        // A holder that this version still lists may know all of its generations.
        let is_shut_out = |holder: &Removal| {
            shut_out
                .iter()
                .any(|record| covers(record, self.other, holder))
        };
        if self.dropped.iter().any(is_shut_out) {
            return BTreeSet::new();
        }

        // Otherwise the holders were never here, and know nothing. Or this version has removed them
        // separately, and that removal says what they know.
        let mut withheld: BTreeSet<_> = self.generations.keys().copied().collect();
        for (own_removal_id, unknown) in &self.unknown_to {
            if self.generations[own_removal_id]
                .removed
                .iter()
                .any(is_shut_out)
            {
                withheld.retain(|id| unknown.contains(id));
            }
        }
        withheld
    }
}

//! Decides which members and recovery keys a merge keeps.
//!
//! A holder stays unless the other version has removed it in a generation that its own version
//! lacks. Replacing a provider's key is recorded as a removal, so that rule also picks the new key.

use crate::keys::key_provider::team::contents::{Contents, Holder, Member, Removal};

#[derive(Default)]
pub(super) struct Holders {
    /// The members and recovery keys of the result.
    pub(super) contents: Contents,
    /// For each version, its holders that lose their role, or whose key was replaced.
    pub(super) dropped: [Vec<Removal>; 2],
    pub(super) undecided: Vec<Member>,
    pub(super) superseded: Vec<String>,
    pub(super) leaving: Vec<Member>,
    /// The keys that leave because of their name, and so have no record of their own.
    pub(super) unrecorded: Vec<Removal>,
}

/// The second version must not be a descendant of the first.
pub(super) fn merge(sides: [&Contents; 2]) -> Holders {
    let mut result = Holders::default();
    let unseen = [0, 1].map(|side| sides[1 - side].removals_since(sides[side]));
    let is_removed = |holder: &Holder, side: usize| {
        let holder = holder.removal();
        (unseen[side].iter()).any(|(_, removal)| covers(removal, sides[1 - side], &holder))
    };
    for (side, contents) in sides.into_iter().enumerate() {
        for member in &contents.members {
            let id = member.holder.id();
            let twin = sides[1 - side].member(&id);
            let is_outdated = is_removed(&member.holder, side);
            match twin {
                None if is_outdated => {
                    result.dropped[side].push(member.holder.removal());
                    result.leaving.push(member.clone());
                }
                None => result.contents.members.push(member.clone()),
                Some(twin) if side == 0 => {
                    let outdated = [is_outdated, is_removed(&twin.holder, 1)];
                    result.choose(sides, [member, twin], outdated);
                }
                Some(_) => {}
            }
        }
    }
    for (side, contents) in sides.into_iter().enumerate() {
        for key in &contents.recovery {
            let (holder, id) = (Holder::Key(key.clone()), key.id());
            let has_twin = sides[1 - side].recovery.iter().any(|it| it.id() == id);
            if result.contents.member(&id).is_some() || !has_twin && is_removed(&holder, side) {
                result.dropped[side].push(holder.removal());
            } else if side == 0 || !has_twin {
                result.contents.recovery.push(key.clone());
            }
        }
    }
    for (dropped, unseen) in result.dropped.iter().zip(&unseen) {
        let unrecorded = dropped.iter().filter(|holder| {
            unseen.iter().all(|(_, removal)| removal.id != holder.id)
                && result.contents.member(&holder.id).is_none()
        });
        result.unrecorded.extend(unrecorded.cloned());
    }
    result
}

impl Holders {
    /// Keeps one entry of a member that both versions list. An entry is `outdated` if the other
    /// version has removed it.
    fn choose(&mut self, sides: [&Contents; 2], entries: [&Member; 2], outdated: [bool; 2]) {
        let kept = usize::from(outdated == [true, false]);
        self.contents.members.push(entries[kept].clone());
        if matches!(entries[0].holder, Holder::Key(_)) || entries[0].secret == entries[1].secret {
            return;
        }
        let [first, second] = sides.map(|side| side.current().reference);
        if outdated[0] != outdated[1] {
            self.dropped[1 - kept].push(entries[1 - kept].holder.removal());
        } else if first != second && sides[0].has(&second) {
            // Even release 0.2.0, which recorded no replacement, started a generation for it.
            self.superseded.push(entries[0].holder.id());
        } else {
            self.undecided.extend(entries.map(Member::clone));
        }
    }
}

/// Whether a removal in the version `remover` applies to `holder`: it names that key, or it names
/// the holder and no key with that name is left.
pub(super) fn covers(removal: &Removal, remover: &Contents, holder: &Removal) -> bool {
    removal.id == holder.id
        || removal.name == holder.name && remover.holders().all(|it| it.name() != holder.name)
}

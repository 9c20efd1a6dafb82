//! The contents of a team key file: generations, members and recovery keys.

use std::collections::BTreeSet;
use std::iter;
use std::sync::Arc;

use keyhost_native::Prompter;
use keyhost_secrets::message::Message;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;

use super::error::refused;
use super::keys::Key;
use super::member::{Holder, Member, NamedKey, ProviderKey};
use super::metadata::GenerationRef;
use super::notes::Notes;
use super::trace::Trace;
use crate::error::Result;
use crate::keys::readers::Readers;

pub(crate) const MAXIMUM_MEMBERS: usize = 500;
pub(crate) const MAXIMUM_RECOVERY_KEYS: usize = 20;
pub(crate) const MAXIMUM_GENERATIONS: usize = 1_000;
pub(crate) const MAXIMUM_REMOVALS: usize = 10_000;

#[derive(Clone, Default)]
pub(crate) struct Contents {
    /// Oldest first. In a complete key file, the last one is the current generation.
    pub(crate) generations: Vec<Generation>,
    pub(crate) members: Vec<Member>,
    pub(crate) recovery: Vec<NamedKey>,
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Generation {
    pub(crate) reference: GenerationRef,
    pub(crate) is_retired: bool,
    /// The removals that started this generation.
    pub(crate) removed: Vec<Removal>,
    pub(crate) notes: Notes,
}

/// The record that a member or recovery key was removed, or a provider's key replaced. It lets a
/// merge distinguish a removal on one branch from an addition on the other.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Removal {
    /// A key's fingerprint, or a provider's address.
    pub(crate) id: String,
    pub(crate) name: String,
}

impl Contents {
    pub(crate) fn current(&self) -> &Generation {
        &self.generations[self.generations.len() - 1]
    }

    pub(crate) fn position(&self, reference: &GenerationRef) -> Option<usize> {
        self.generations
            .iter()
            .position(|generation| generation.reference == *reference)
    }

    /// Says that some data needs this key file, whose name is `file`.
    pub(crate) fn name_as_owner(&self, file: &str) -> Message {
        let members = super::member::list_members(&self.members);
        Message::new(format!(
            "it has the key of {file}, whose members are: {members}"
        ))
    }

    pub(crate) fn has(&self, reference: &GenerationRef) -> bool {
        self.position(reference).is_some()
    }

    /// Whether the two files have a generation in common, and so are versions of one key file.
    pub(crate) fn is_related_to(&self, other: &Self) -> bool {
        self.generations
            .iter()
            .any(|generation| other.has(&generation.reference))
    }

    /// The removals in the generations that `other` lacks, each with its generation's number.
    pub(crate) fn removals_since(&self, other: &Self) -> Vec<(u32, &Removal)> {
        self.generations
            .iter()
            .filter(|generation| !other.has(&generation.reference))
            .flat_map(|generation| {
                iter::repeat(generation.reference.number).zip(&generation.removed)
            })
            .collect()
    }

    pub(crate) fn member(&self, id: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.holder.id() == id)
    }

    /// The word for a generation's status in the file.
    pub(crate) fn status(&self, generation: &Generation) -> &'static str {
        if generation.is_retired {
            "retired"
        } else if generation.reference == self.current().reference {
            "current"
        } else {
            "accepted"
        }
    }

    /// The earlier generations that are not retired.
    pub(crate) fn accepted(&self) -> impl Iterator<Item = &Generation> {
        let earlier = &self.generations[..self.generations.len() - 1];
        earlier.iter().filter(|generation| !generation.is_retired)
    }

    pub(crate) fn member_keys(&self) -> impl Iterator<Item = &NamedKey> {
        self.members
            .iter()
            .filter_map(|member| match &member.holder {
                Holder::Key(key) => Some(key),
                Holder::Provider(_) => None,
            })
    }

    pub(crate) fn providers(&self) -> impl Iterator<Item = &ProviderKey> {
        self.members
            .iter()
            .filter_map(|member| match &member.holder {
                Holder::Key(_) => None,
                Holder::Provider(provider) => Some(provider),
            })
    }

    /// All members and recovery keys.
    pub(crate) fn holders(&self) -> impl Iterator<Item = Holder> {
        let members = self.members.iter().map(|member| member.holder.clone());
        members.chain(self.recovery.iter().cloned().map(Holder::Key))
    }

    /// A member or recovery key that is not in `old`, or has another name there.
    pub(crate) fn new_holder(&self, old: &Self) -> Option<Holder> {
        let identify = |holder: &Holder| (holder.id(), holder.name());
        let known: BTreeSet<_> = old.holders().map(|holder| identify(&holder)).collect();
        self.holders()
            .find(|holder| !known.contains(&identify(holder)))
    }

    /// The IDs of all members and recovery keys.
    pub(crate) fn ids(&self) -> impl Iterator<Item = String> {
        let members = self.members.iter().map(|member| member.holder.id());
        members.chain(self.recovery.iter().map(NamedKey::id))
    }

    /// The members' public keys, the recovery keys and the current generation, which determine who
    /// can decrypt a new data key.
    pub(crate) fn readers(&self) -> Readers {
        let describe = |NamedKey(key): &NamedKey| key.description().clone();
        Readers {
            recipients: self.member_keys().map(describe).collect(),
            recovery: self.recovery.iter().map(describe).collect(),
            generation: Some(self.current().reference),
            team_providers: Trace::of_members(self),
            ..Readers::default()
        }
    }

    /// The metadata entry that encrypts a data key to the recovery keys. With `include_members`, it
    /// also encrypts it to the members' public keys, and records the providers. Returns `None` if
    /// it would be empty. The caller checks its size.
    pub(crate) fn recovery_entry(
        &self,
        key: &Secret,
        include_members: bool,
        prompter: &Arc<dyn Prompter>,
    ) -> Result<Option<String>> {
        let mut members = Vec::new();
        let mut traces = Vec::new();
        if include_members {
            members.extend(self.member_keys().map(|NamedKey(key)| key));
            traces = Trace::of_members(self);
        }
        let recovery: Vec<_> = self.recovery.iter().map(|NamedKey(key)| key).collect();
        if members.is_empty() && recovery.is_empty() {
            return Trace::record(&traces, None);
        }

        let entry = Key::wrap_data_key(&members, &recovery, key, prompter).map_err(|error| {
            refused(message!(
                "cannot encrypt a data key to the team's members and recovery keys",
                cause = error,
                help = "install the age plugins of all keys"
            ))
        })?;
        Trace::record(&traces, Some(entry))
    }

    /// Describes the first limit that the contents exceed, if any.
    pub(crate) fn exceeded_limit(&self) -> Option<String> {
        let removals = self
            .generations
            .iter()
            .map(|generation| generation.removed.len())
            .sum();
        let counts = [
            (self.members.len(), MAXIMUM_MEMBERS, "members"),
            (self.recovery.len(), MAXIMUM_RECOVERY_KEYS, "recovery keys"),
            (self.generations.len(), MAXIMUM_GENERATIONS, "generations"),
            (removals, MAXIMUM_REMOVALS, "removals"),
        ];
        let (_, maximum, what) = counts.iter().find(|(count, maximum, _)| count > maximum)?;
        Some(format!("more than {maximum} {what}"))
    }
}

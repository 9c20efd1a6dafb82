//! Reads one creation rule as sops does, in `config/config.go` of its source.
//!
//! A rule lists its keys either in its own fields, or in `key_groups`, and then sops ignores those
//! fields. A group's `merge` adds the keys of other groups to it.

use std::collections::BTreeSet;

use super::budget::Budget;
use crate::yaml::Node;

pub(super) const PGP: &str = "PGP";

/// The fields whose keys cannot be members: their name in a rule, their name in a key group, and
/// the kind of key.
const OTHER_FIELDS: [(&str, &str, &str); 6] = [
    ("pgp", "pgp", PGP),
    ("kms", "kms", "AWS KMS"),
    ("gcp_kms", "gcp_kms", "Google Cloud KMS"),
    ("azure_keyvault", "azure_keyvault", "Azure Key Vault"),
    ("hc_vault_transit_uri", "hc_vault", "Vault"),
    ("hckms", "hckms", "Huawei Cloud KMS"),
];

/// In a key group, a service's key is a mapping, which one of these fields identifies.
const ID_FIELDS: [&str; 4] = ["arn", "resource_id", "key_id", "key"];

/// The number of characters of a key that stand for it in the list of rules.
const ABBREVIATED_LENGTH: usize = 12;

pub(super) struct Rule<'a> {
    pub(super) node: Node<'a>,
    /// Its `path_regex`. Without one, it matches any file.
    pub(super) pattern: Option<&'a str>,
    /// The age and SSH keys, without duplicates.
    pub(super) recipients: Vec<Recipient<'a>>,
    pub(super) others: Vec<OtherKey<'a>>,
    /// Why one key may not be enough to decrypt, as a predicate of the rule.
    pub(super) needs_several_keys: Option<&'static str>,
}

pub(super) struct Recipient<'a> {
    /// The public key, with any comment of an SSH key.
    pub(super) text: &'a str,
    /// The string that has it.
    pub(super) node: Node<'a>,
    /// Whether that string has no other key.
    pub(super) is_alone: bool,
}

/// A PGP key, or the key of a service.
pub(super) struct OtherKey<'a> {
    pub(super) kind: &'static str,
    pub(super) id: &'a str,
    pub(super) node: Node<'a>,
}

pub(super) enum Invalid<'a> {
    Entry {
        node: Node<'a>,
        reason: &'static str,
    },
    /// The rules so far have exceeded their [`Budget`].
    TooLarge,
}

impl<'a> Rule<'a> {
    pub(super) fn read(node: Node<'a>, budget: &mut Budget<'_>) -> Result<Self, Invalid<'a>> {
        require_mapping(node)?;
        let groups: Vec<_> = values(node, "key_groups").take(2).collect();
        let has_threshold = node
            .text(&["shamir_threshold"])
            .is_some_and(|number| number != "0");
        let needs_several_keys = if groups.len() > 1 {
            Some("has several key groups")
        } else {
            has_threshold.then_some("has a `shamir_threshold`")
        };

        let mut rule = Self {
            node,
            pattern: node.text(&["path_regex"]),
            recipients: Vec::new(),
            others: Vec::new(),
            needs_several_keys,
        };
        budget.spend(rule.pattern.unwrap_or_default())?;
        match groups[..] {
            [] => {
                rule.add_recipients(node, budget)?;
                for (field, _, kind) in OTHER_FIELDS {
                    rule.add_others(node, field, kind, budget)?;
                }
            }
            [group] => rule.add_group(group, budget)?,
            _ => {}
        }

        let mut seen = BTreeSet::new();
        rule.recipients
            .retain(|recipient| seen.insert(recipient.public_key()));
        Ok(rule)
    }

    pub(super) fn public_keys(&self) -> BTreeSet<&'a str> {
        self.recipients.iter().map(Recipient::public_key).collect()
    }

    fn add_group(&mut self, group: Node<'a>, budget: &mut Budget<'_>) -> Result<(), Invalid<'a>> {
        // Through aliases, groups can merge one another many times, or in a circle.
        let mut seen = BTreeSet::new();
        let mut pending = vec![group];
        while let Some(group) = pending.pop() {
            if !seen.insert(group.position) {
                continue;
            }

            require_mapping(group)?;
            self.add_recipients(group, budget)?;
            for (_, field, kind) in OTHER_FIELDS {
                self.add_others(group, field, kind, budget)?;
            }
            pending.extend(entries(group, "merge", budget)?.into_iter().rev());
        }
        Ok(())
    }

    fn add_recipients(
        &mut self,
        mapping: Node<'a>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Invalid<'a>> {
        for node in entries(mapping, "age", budget)? {
            if !node.is_scalar() {
                let reason = "expected a public key, found a list or a mapping";
                return Err(Invalid::Entry { node, reason });
            }

            let is_alone = split(node).count() == 1;
            self.recipients.extend(split(node).map(|text| Recipient {
                text,
                node,
                is_alone,
            }));
        }
        Ok(())
    }

    fn add_others(
        &mut self,
        mapping: Node<'a>,
        field: &str,
        kind: &'static str,
        budget: &mut Budget<'_>,
    ) -> Result<(), Invalid<'a>> {
        for node in entries(mapping, field, budget)? {
            let in_mapping = ID_FIELDS.iter().find_map(|name| node.text(&[name]));
            budget.spend(in_mapping.unwrap_or_default())?;
            let ids = split(node).chain(in_mapping);
            self.others
                .extend(ids.map(|id| OtherKey { kind, id, node }));
        }
        Ok(())
    }
}

impl<'a> Recipient<'a> {
    /// The word that identifies the key: an age recipient, or the Base64 of an SSH key.
    pub(super) fn public_key(&self) -> &'a str {
        let position = usize::from(self.text.starts_with("ssh-"));
        self.text
            .split_whitespace()
            .nth(position)
            .unwrap_or(self.text)
    }

    /// The comment at the end of an SSH key.
    pub(super) fn own_comment(&self) -> Option<&'a str> {
        let (_, comment) = self.text.split_once(self.public_key())?;
        self.text.starts_with("ssh-").then_some(comment)
    }

    /// Shows only what is surely a public key, because an invalid entry may be a private one.
    pub(super) fn abbreviated(&self) -> String {
        if self.text.starts_with("age1") {
            format!("{:.ABBREVIATED_LENGTH$}...", self.text)
        } else if self.text.starts_with("ssh-") {
            "an SSH key".to_owned()
        } else {
            "an invalid key".to_owned()
        }
    }
}

/// The elements of a mapping's field, which may also be a single value, or absent.
fn values<'a>(
    mapping: Node<'a>,
    name: &str,
) -> impl DoubleEndedIterator<Item = Node<'a>> + use<'a> {
    mapping.field(name).into_iter().flat_map(Node::one_or_more)
}

/// Like [`values`], but pays for each.
fn entries<'a>(
    mapping: Node<'a>,
    field: &str,
    budget: &mut Budget<'_>,
) -> Result<Vec<Node<'a>>, Invalid<'a>> {
    // An absent field has no entry to pay for its lookup.
    budget.check()?;

    let mut entries = Vec::new();
    for node in values(mapping, field) {
        budget.spend(node.text(&[]).unwrap_or_default())?;
        entries.push(node);
    }
    Ok(entries)
}

/// The keys in a string, which commas separate.
fn split(node: Node<'_>) -> impl Iterator<Item = &str> {
    let text = node.text(&[]).unwrap_or_default();
    text.split(',').map(str::trim).filter(|key| !key.is_empty())
}

fn require_mapping(node: Node<'_>) -> Result<(), Invalid<'_>> {
    if node.is_mapping() {
        return Ok(());
    }
    let reason = "expected a mapping with a field such as `age`";
    Err(Invalid::Entry { node, reason })
}

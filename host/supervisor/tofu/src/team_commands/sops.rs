//! Reads the members of a team from `.sops.yaml`, the configuration of sops.
//!
//! That file has a list of *creation rules*, each with the recipients of the files that match its
//! `path_regex`. Every member of a team can decrypt all of its states alone. So nobody gains access
//! that they lack in sops only if:
//!
//! - The members come from one rule. If the rules differ, as for production and development, the
//!   user chooses one.
//! - That rule lets each recipient decrypt alone, so it has no threshold and at most one key group.
//!
//! [`rule`] reads a rule as sops does, and [`names`] names its recipients.

mod budget;
mod names;
mod rule;
#[cfg(all(test, feature = "age"))]
mod tests;

use std::path::Path;

use keyhost_keys::error::{Error, Result, refused};
use keyhost_secrets::message::{Explain, Message, command, message};
use keyhost_secrets::shown_text::{self, sanitize};
use keyhost_secrets::text;
use keyhost_team::keys::Key;

use super::NewMember;
use crate::yaml::{Document, Node};
use budget::Budget;
use names::Comments;
use rule::{Invalid, Recipient, Rule};

const RULES: &str = "creation_rules";

/// The maximum size of the file in bytes, and its maximum number of rules. Every rule can refer to
/// all keys of the file, so the work grows with the product.
const MAXIMUM_SIZE: usize = 1 << 20;
const MAXIMUM_RULES: usize = 1000;

/// A parsed `.sops.yaml`.
pub struct SopsFile {
    /// The file's name in messages.
    name: String,
    text: String,
    document: Document,
}

/// The result of [`SopsFile::members`].
pub struct SopsMembers {
    /// The rule's age and SSH recipients.
    pub members: Vec<NewMember>,
    /// A line for each PGP or KMS key of the rule, and for each recipient without a name.
    pub notes: Vec<Message>,
}

impl SopsFile {
    /// Whether a file is meant as a configuration of sops, and not as a list of public keys.
    pub fn is_one(bytes: &[u8], path: &Path) -> bool {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let has_rules = |line: &str| !line.trim_start().starts_with('#') && line.contains(RULES);

        matches!(&*name, ".sops.yaml" | ".sops.yml")
            || text::decode(bytes).is_ok_and(|text| text.split(['\n', '\r']).any(has_rules))
    }

    /// Parses the contents of the file at `path`.
    ///
    /// # Errors
    /// If the file is not YAML.
    pub fn parse(bytes: &[u8], path: &Path) -> Result<Self> {
        let name = shown_text::path(path);
        if bytes.len() > MAXIMUM_SIZE {
            return Err(refused(message!("{name} is larger than 1 MiB")));
        }
        let text = text::decode(bytes)
            .map_err(|error| refused(message!("cannot read {name}", cause = error)))?;
        let invalid = |line: usize, reason: &str| {
            refused(message!(
                "{name}:{line}: invalid YAML: {}",
                sanitize(reason),
                help = "correct the file, which sops needs to read too"
            ))
        };

        let document =
            Document::first(&text).map_err(|error| invalid(error.line, &error.reason))?;
        if let Some(key) = document.repeated_key() {
            return Err(invalid(key.line(), "the mapping already has this key"));
        }
        Ok(Self {
            name,
            text: text.to_string(),
            document,
        })
    }

    /// Lists the rules if the user has to choose one, because they have different recipients.
    ///
    /// # Errors
    /// If the file has no rules, or an invalid one.
    pub fn choices(&self) -> Result<Option<Vec<String>>> {
        let rules = self.rules()?;
        Ok((!have_same_readers(&rules)).then(|| self.describe(&rules)))
    }

    /// The recipients of one rule. `chosen` is that rule's `path_regex`, or its number from 1. It is
    /// needed only if there are [choices](Self::choices).
    ///
    /// # Errors
    /// If no rule is chosen, or the rule cannot be a team.
    pub fn members(&self, chosen: Option<&str>) -> Result<SopsMembers> {
        let all = self.rules()?;
        let rules = self.choose(&all, chosen)?;
        let rule = &rules[0];
        if let Some(reason) = rule.needs_several_keys {
            return Err(refused(message!(
                "{}: the rule {reason}",
                self.place(rule.node),
                cause = "every member of a team can decrypt alone, so a team cannot require several keys",
                help = "pass the public keys of those who may decrypt alone, instead of this file"
            )));
        }

        let mut notes = self.skipped(rules);
        if rule.recipients.is_empty() {
            return Err(refused(message!(
                "{}: the rule has no age or SSH recipient",
                self.place(rule.node),
                causes = notes,
                help = "pass the members' SSH or age public keys instead of this file"
            )));
        }

        let keys = rule
            .recipients
            .iter()
            .map(|recipient| self.parse_key(recipient))
            .collect::<Result<Vec<_>>>()?;
        let names = names::of(&rule.recipients, &Comments::new(&self.text));
        if names.contains(&None) {
            notes.push(message!(
                "a key without an anchor or comment in {} is named after its fingerprint",
                self.name,
                help = "to rename one, run `{}`",
                command!("team add --name NAME KEY")
            ));
        }
        let members = NewMember::of_people(keys.into_iter().zip(names).collect());
        Ok(SopsMembers { members, notes })
    }

    /// Never returns an empty list.
    fn rules(&self) -> Result<Vec<Rule<'_>>> {
        let list = self.document.root().field(RULES);
        let nodes: Vec<_> = list.into_iter().flat_map(Node::elements).collect();
        if nodes.is_empty() || nodes.len() > MAXIMUM_RULES {
            return Err(refused(message!(
                "{} needs a list `{RULES}` with 1 to {MAXIMUM_RULES} rules",
                self.name,
                help = "pass the .sops.yaml that has the recipients, or their public keys"
            )));
        }

        let mut budget = Budget::new(&self.document);
        nodes
            .into_iter()
            .map(|node| Rule::read(node, &mut budget))
            .collect::<std::result::Result<_, _>>()
            .map_err(|invalid| match invalid {
                Invalid::Entry { node, reason } => self.invalid(node, &reason),
                Invalid::TooLarge => refused(message!(
                    "the rules of {} have too many keys, aliases or merges",
                    self.name,
                    help = "pass a copy that has only one rule, or the members' public keys"
                )),
            })
    }

    /// The chosen rule, or all rules if they have the same recipients.
    fn choose<'r, 'a>(
        &self,
        rules: &'r [Rule<'a>],
        chosen: Option<&str>,
    ) -> Result<&'r [Rule<'a>]> {
        let summary = match chosen {
            None if have_same_readers(rules) => return Ok(rules),
            None => message!("the rules of {} have different recipients", self.name),
            Some(chosen) => {
                let by_pattern = rules.iter().position(|rule| rule.pattern == Some(chosen));
                let by_number = || chosen.parse::<usize>().ok()?.checked_sub(1);
                match by_pattern.or_else(by_number) {
                    Some(index) if index < rules.len() => return Ok(&rules[index..=index]),
                    _ => message!("{} has no rule {}", self.name, sanitize(chosen)),
                }
            }
        };

        Err(refused(summary.causes(self.describe(rules)).help(
            "choose the rule whose recipients may read these states, and pass its number or its `path_regex` with --rule",
        )))
    }

    /// A line for each rule, with its number, its pattern and its recipients.
    fn describe(&self, rules: &[Rule<'_>]) -> Vec<String> {
        let comments = Comments::new(&self.text);
        let mut lines = Vec::new();
        for (number, rule) in (1..).zip(rules) {
            let names = names::of(&rule.recipients, &comments);
            let mut readers: Vec<_> = (rule.recipients.iter().zip(names))
                .map(|(recipient, name)| name.unwrap_or_else(|| recipient.abbreviated()))
                .collect();
            readers.extend(rule.others.iter().map(|other| other.kind.to_owned()));
            readers.dedup();

            let readers = match rule.needs_several_keys {
                Some(reason) => format!("it {reason}"),
                None if readers.is_empty() => "no recipients".to_owned(),
                None => readers.join(", "),
            };
            let files = rule.pattern.unwrap_or("any file");
            lines.push(sanitize(&format!("{number}. {files}: {readers}")));
        }
        lines
    }

    fn skipped(&self, rules: &[Rule<'_>]) -> Vec<Message> {
        let mut others: Vec<_> = rules.iter().flat_map(|rule| &rule.others).collect();
        others.sort_by_key(|other| (other.kind, other.id, other.node.line()));
        others.dedup_by_key(|other| (other.kind, other.id));
        others.sort_by_key(|other| other.node.line());

        let mut notes = Vec::new();
        for other in others {
            let note = message!(
                "skipping {}: the {} key {}",
                self.place(other.node),
                other.kind,
                sanitize(other.id)
            );
            notes.push(if other.kind == rule::PGP {
                note.help("ask its owner for an SSH or age public key")
            } else {
                note.help("to give a key service access, declare it as a `key_provider` block, and add that as a member")
            });
        }
        notes
    }

    fn parse_key(&self, recipient: &Recipient<'_>) -> Result<Key> {
        let key =
            Key::parse(recipient.text).map_err(|error| self.invalid(recipient.node, &error))?;
        // keyhost also accepts a line of `authorized_keys`, which can start with any word.
        if !recipient.text.starts_with("age1") && !recipient.text.starts_with("ssh-") {
            return Err(self.invalid(recipient.node, &"expected an age or SSH public key"));
        }
        Ok(key)
    }

    fn invalid(&self, node: Node<'_>, reason: &impl Explain) -> Error {
        refused(message!(
            "{}: ",
            self.place(node),
            then = reason,
            help =
                "correct that entry; sops takes a list, or a string with commas between the keys"
        ))
    }

    fn place(&self, node: Node<'_>) -> String {
        format!("{}:{}", self.name, node.line())
    }
}

/// Whether it makes no difference to the team which of the rules is chosen.
fn have_same_readers(rules: &[Rule<'_>]) -> bool {
    rules.array_windows().all(|[one, other]| {
        one.public_keys() == other.public_keys()
            && one.needs_several_keys == other.needs_several_keys
    })
}

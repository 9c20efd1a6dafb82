//! `generated/changed-block`: encrypts under one block and decrypts under another, as a user does
//! who edits an attribute.
//!
//! If an edit changes how the data is read, its [`Cause`] decides the verdict, and the map of
//! [`Changes`] that records it:
//!
//! | Example | Map | Verdict |
//! |---|---|---|
//! | Old data is read with the new `iterations` | `lost` | Always a finding |
//! | Another `key_name` selects another key | `selecting` | Must be declared in `selects_key` |
//! | A KMS's request goes to another host | `rerouting` | A note, unless declared |
//!
//! The edits are between blocks that the suite has generated. A *base* is a working block from
//! which others were derived, and the first is the *main block*. A *family* is a working block,
//! followed by others that differ from it in only one attribute.
//!
//! These edits run offline, so a request to a service stands for the key that it would return.
//! [`with_mock`] also tries edits against the *mock*, a test server that the user may supply.

mod with_mock;

use std::collections::BTreeSet;

use keyhost_policy::descriptor::Attribute;

use super::{DeclarableFinding, Generated, list_names, metadata_format};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::generator::{Budget, KeySource, Refusal, Trial, TrialBlock};
use crate::recorded::Changes;
use crate::subject::Kind;

/// The budget for all offline edits, in cheap calls of the component.
const BUDGET: u64 = 1_500;

/// The maximum number of values of an attribute that are tried in one family.
const MAXIMUM_VALUES: usize = 8;

/// The maximum number of formats of stored metadata that are read under other blocks.
const MAXIMUM_FORMATS: usize = 4;

/// How many values of each attribute are tried with each of those formats.
const VALUES_PER_FORMAT: usize = 3;

const UNREADABLE: &str = "makes existing data unreadable";

const EXPECTED: &str = "the key that encrypted the data";

/// Metadata of the case file, with its block and key.
struct StoredData {
    block: TrialBlock,
    metadata: String,
    key: KeySource,
}

/// Data that was written under one block, and is read under another.
struct Edit<'a> {
    before: &'a TrialBlock,
    metadata: Option<&'a str>,
    key: &'a KeySource,
    after: TrialBlock,
    /// The key that `after` gives to new data. `None` if it gives none, or if `metadata` has
    /// another format than the component writes.
    next_key: Option<&'a KeySource>,
}

impl<'a> Edit<'a> {
    fn describe(&self, attribute: &Attribute) -> String {
        let from = self.before.assignment(attribute);
        let to = self.after.assignment(attribute);

        match (self.before.value(attribute), self.after.value(attribute)) {
            (None, _) => format!("adding {to:.60}"),
            (_, None) => format!("removing {from:.60}"),
            _ => {
                let (_, value) = to.split_once(" = ").unwrap_or_default();
                format!("changing {from:.60} to {value:.60}")
            }
        }
    }

    /// Returns `None` if `before` gives no key that may encrypt, or if `after` does not work.
    fn between(before: &'a Trial, after: &'a Trial) -> Option<Self> {
        let written = before.written()?;
        let next = after.result.as_ref().ok()?;
        Some(Self {
            before: &before.block,
            metadata: written.metadata.as_deref(),
            key: &written.key,
            after: after.block.clone(),
            next_key: next.written.as_ref().map(|next| &next.key),
        })
    }
}

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    generated.require_key()?;

    let context = generated.context;
    let changes = changes_of_blocks(generated);
    if !changes.unfinished.is_empty() {
        let names = list_names(&changes.unfinished);
        context.note(&format!(
            "not covered: the run is bounded, and left out changes of {names}"
        ));
    }
    if changes.count == 0 {
        return not_applicable("no attribute can change");
    }

    let declarable = changes
        .selecting
        .iter()
        .map(|(name, finding)| DeclarableFinding {
            declaration: Declaration::SelectsKey,
            name: name.clone(),
            finding: with_advice(generated, changes, name, finding),
        });
    let mut findings: Vec<_> = changes.lost.values().cloned().collect();
    findings.extend(generated.apply_declarations(declarable.collect()));

    note_possible_losses(generated, changes);
    findings.extend(untrue_declarations(generated, changes));
    completed(findings, format!("{} changes", changes.count))
}

/// Adds the other remedy for a network provider. Offline, an attribute that names a user looks like
/// one that names a secret, but the mock can show that a second user gets the same key.
///
/// That advice is no use if the mock has already judged another value, or if the attribute holds
/// the mock's address.
fn with_advice(
    generated: &Generated<'_>,
    changes: &Changes,
    name: &str,
    finding: &Finding,
) -> Finding {
    let mut finding = finding.clone();
    if generated.probe.is_network_key_provider()
        && !changes.accepted_by_mock.contains_key(name)
        && !contains_mock_address(generated, name)
    {
        finding.expected +=
            &format!(", or a valid case with a second identity if `{name}` only says who logs in");
    }
    finding
}

/// Notes the edits that change only a request's route, or that gave another key only with the mock.
fn note_possible_losses(generated: &Generated<'_>, changes: &Changes) {
    let context = generated.context;
    for (name, finding) in changes.rerouting.iter().chain(&changes.selecting_with_mock) {
        let is_reported = changes.selecting.contains_key(name) || changes.lost.contains_key(name);
        // Every network provider has an address, and its author can do nothing about that.
        let is_inevitable =
            generated.probe.is_network_key_provider() && is_mock_address(generated, name);
        if !is_reported && !is_inevitable && !context.declares(Declaration::SelectsKey, name) {
            context.note(&finding.actual);
        }
    }
}

/// Finds the attributes in `selects_key` whose edits all ran, and all read the same key.
fn untrue_declarations(generated: &Generated<'_>, changes: &Changes) -> Vec<Finding> {
    // A network component may use an attribute only in a later request, which is not seen offline.
    if generated.probe.uses_network() {
        return Vec::new();
    }

    changes
        .tested
        .iter()
        .filter(|name| generated.context.declares(Declaration::SelectsKey, name))
        .filter(|name| !changes.affects_reading(name))
        .map(|name| {
            Finding::new(
                format!("`{name}`, which is declared in `selects_key`"),
                "another key or unwrap request for another value",
                "the same one for every value",
            )
        })
        .collect()
}

/// Tries all edits on the first call. `generated/effect` uses the result too.
pub(super) fn changes_of_blocks<'a>(generated: &'a Generated<'_>) -> &'a Changes {
    generated
        .context
        .recorded
        .changes
        .get_or_init(|| match generated.context.subject.kind() {
            Kind::KeyProvider => try_all_edits(generated),
            _ => Changes::default(),
        })
}

/// The attributes that the checks saw select the key, and those that the case file declares,
/// in the component's order. `keyhost add` shows them to the operator.
pub(crate) fn attributes_that_select_the_key(context: &Context<'_>) -> Vec<String> {
    let seen = context
        .recorded
        .changes
        .get()
        .into_iter()
        .flat_map(|changes| changes.unreadable_after());
    let declared = context
        .declared()
        .into_iter()
        .flat_map(|declared| declared.list(Declaration::SelectsKey));
    let names: BTreeSet<_> = seen.chain(declared).collect();

    context
        .probe()
        .into_iter()
        .flat_map(|probe| &probe.attributes)
        .map(|attribute| attribute.name.clone())
        .filter(|name| names.contains(name))
        .collect()
}

fn try_all_edits(generated: &Generated<'_>) -> Changes {
    let probe = generated.probe;
    let budget = Budget::new(probe, BUDGET);
    let mut changes = Changes::default();
    // This comes first, because it shows which differences between requests are harmless.
    with_mock::try_edits(generated, &mut changes);

    let stored = other_formats(generated);
    // Secrets, which the host calls hidden attributes, are not edited.
    let attributes: Vec<_> = probe
        .attributes
        .iter()
        .enumerate()
        .filter(|(_, attribute)| !attribute.kind.is_hidden())
        .collect();

    for (position, (index, attribute)) in attributes.iter().enumerate() {
        let mut edits = edits_within_families(generated, *index);
        edits.extend(edits_of_stored(generated, attribute, &stored));
        // One more share is kept for the edits between bases.
        let share = budget.share(attributes.len() - position + 1);
        let count = try_edits(generated, &share, edits, &mut changes);

        if share.was_exceeded() {
            changes.unfinished.insert(attribute.name.clone());
        } else if count > 0 {
            changes.tested.insert(attribute.name.clone());
        }
    }

    // This comes last, because it leaves out the attributes that are already to blame.
    let edits = edits_between_bases(generated, &changes);
    try_edits(generated, &budget, edits, &mut changes);
    changes
}

/// Edits in both directions between generated blocks that differ only in one attribute.
fn edits_within_families<'a>(generated: &Generated<'a>, attribute: usize) -> Vec<Edit<'a>> {
    let mut edits = Vec::new();
    for family in generated.blocks.families(attribute) {
        let original = family[0];
        for other in sample(&family[1..]) {
            edits.extend(Edit::between(original, other));
            edits.extend(Edit::between(other, original));
        }
    }
    edits
}

/// Edits of one attribute in the blocks of the case file's metadata.
fn edits_of_stored<'a>(
    generated: &Generated<'_>,
    attribute: &Attribute,
    stored: &'a [StoredData],
) -> Vec<Edit<'a>> {
    let values = generated.blocks.values(attribute);

    let mut edits = Vec::new();
    for data in stored {
        for value in values.iter().take(VALUES_PER_FORMAT) {
            let after = data.block.with(attribute, value.as_ref());
            if after != data.block && generated.probe.check(&after).is_ok() {
                edits.push(Edit {
                    before: &data.block,
                    metadata: Some(&data.metadata),
                    key: &data.key,
                    after,
                    next_key: None,
                });
            }
        }
    }
    edits
}

/// Edits between the main block and the other bases. Some attributes can change only together, such
/// as a function and its cost.
fn edits_between_bases<'a>(generated: &Generated<'a>, changes: &Changes) -> Vec<Edit<'a>> {
    let probe = generated.probe;
    let main = generated.main;

    let mut edits = Vec::new();
    for other in generated.blocks.bases().skip(1) {
        let changed = main
            .block
            .differences(&other.block, &probe.descriptor.attributes);
        // Another key is no surprise if the bases differ in a secret, in an attribute that the host
        // adds to a KMS's block, or in one that changes the key by itself.
        let seems_harmless = changed.iter().all(|attribute| {
            probe.attributes.contains(attribute)
                && !attribute.kind.is_hidden()
                && !changes.affects_reading(&attribute.name)
        });

        if seems_harmless {
            edits.extend(Edit::between(main, other));
            edits.extend(Edit::between(other, main));
        }
    }
    edits
}

/// The first blocks, which have the most ordinary values, and some from the rest.
fn sample<'a>(family: &[&'a Trial]) -> Vec<&'a Trial> {
    let (first, rest) = family.split_at(family.len().min(MAXIMUM_VALUES / 2));
    let step = rest.len().div_ceil(MAXIMUM_VALUES / 2).max(1);
    first
        .iter()
        .chain(rest.iter().rev().step_by(step))
        .copied()
        .collect()
}

/// The case file's stored metadata in formats that generated blocks do not write, such as that of
/// an earlier release.
fn other_formats(generated: &Generated<'_>) -> Vec<StoredData> {
    let Generated {
        context,
        probe,
        blocks,
        ..
    } = generated;
    let mut seen: BTreeSet<_> = blocks
        .trials()
        .iter()
        .filter_map(|trial| trial.written()?.metadata.as_deref())
        .map(metadata_format)
        .collect();

    context
        .stored_metadata()
        .into_iter()
        .filter(|(_, metadata)| seen.insert(metadata_format(metadata)))
        .take(MAXIMUM_FORMATS)
        .filter_map(|(settings, metadata)| {
            let block = TrialBlock::of(&settings, probe.descriptor);
            let key = probe.read(&block, Some(&metadata)).ok()?;
            Some(StoredData {
                block,
                metadata,
                key,
            })
        })
        .collect()
}

/// Reads the data after each edit, records any problem, and returns how many edits were tried.
fn try_edits(
    generated: &Generated<'_>,
    budget: &Budget<'_>,
    edits: Vec<Edit<'_>>,
    changes: &mut Changes,
) -> usize {
    let probe = generated.probe;
    let results = budget.map(edits, |edit| (probe.read(&edit.after, edit.metadata), edit));
    let count = results.len();
    changes.count += count;

    for (read, edit) in results {
        record(generated, &edit, &read, changes);
    }

    // No declaration excuses a lost attribute, so the report must not offer one.
    changes
        .selecting
        .retain(|name, _| !changes.lost.contains_key(name));
    count
}

/// Why an edit may make data unreadable.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// A cost, hash or length is not taken from the metadata.
    Parameters,
    /// Only the server's address, a header of a KMS's request or a value that the mock treats alike
    /// changes, so the service decides.
    Route,
    /// The attribute selects another key, as a key's name or a label does.
    OtherKey,
}

/// If an edit has a problem, keeps it as the example for each attribute to blame that has none yet.
fn record(
    generated: &Generated<'_>,
    edit: &Edit<'_>,
    read: &Result<KeySource, Refusal>,
    changes: &mut Changes,
) {
    let Generated { context, probe, .. } = generated;
    let Some(problem) = reading_problem(edit, read) else {
        return;
    };

    // If several attributes change together and one is declared to select the key, it explains the
    // result, so the others are not blamed. No declaration explains a wrong cost, hash or length.
    let changed = edit.before.differences(&edit.after, &probe.attributes);
    let mut blamed: Vec<_> = changed.iter().map(|attribute| &attribute.name).collect();
    let is_declared = |name: &&String| context.declares(Declaration::SelectsKey, name);
    let is_explained = blamed.len() > 1 && blamed.iter().any(is_declared);
    let cause = cause(generated, changes, edit, read, is_explained);
    if is_explained && cause != Cause::Parameters {
        blamed.retain(is_declared);
    }

    let (examples, consequence) = match cause {
        Cause::Parameters => (&mut changes.lost, UNREADABLE),
        Cause::OtherKey => (&mut changes.selecting, UNREADABLE),
        Cause::Route => (
            &mut changes.rerouting,
            "keeps existing data readable only if the service still uses the same key",
        ),
    };
    blamed.retain(|name| !examples.contains_key(*name));
    // `generated/round-trip` reports data that its own block cannot read.
    if blamed.is_empty() || probe.read(edit.before, edit.metadata).ok().as_ref() != Some(edit.key) {
        return;
    }

    let edits: Vec<_> = changed
        .iter()
        .map(|attribute| edit.describe(attribute))
        .collect();
    let actual = format!("{} {consequence}: {problem}", edits.join(" and "));
    let finding = generated.finding(&edit.after, EXPECTED, actual);
    for name in blamed {
        examples.insert(name.clone(), finding.clone());
    }
}

/// How reading the data differs after an edit, if it does.
fn reading_problem(edit: &Edit<'_>, read: &Result<KeySource, Refusal>) -> Option<String> {
    Some(match (edit.key, read) {
        (key, Ok(read)) if key == read => return None,
        // An exceeded limit is no loss, because the operator can configure the host's limits.
        (_, Err(Refusal::Limit(_))) => return None,
        (_, Err(refusal)) => refusal.to_string(),
        (KeySource::ObservedRequest(key), Ok(KeySource::ObservedRequest(read))) => {
            format!("the request {}", key.difference(read))
        }
        (KeySource::Recipe(key), Ok(KeySource::Recipe(read))) => key.difference(read),
        _ => "the key is different".to_owned(),
    })
}

/// Classifies an edit that has a problem. `is_explained` says that it changes several attributes,
/// one of which is declared to select the key.
fn cause(
    generated: &Generated<'_>,
    changes: &Changes,
    edit: &Edit<'_>,
    read: &Result<KeySource, Refusal>,
    is_explained: bool,
) -> Cause {
    if let Ok(read) = read
        && is_rerouted(generated, changes, edit, read)
    {
        return Cause::Route;
    }

    // A reader of an old format may have no other source for a parameter than the block.
    let Some(next) = edit.next_key else {
        return Cause::OtherKey;
    };

    if let Ok(read) = read
        && differs_in_parameters(edit.key, read)
    {
        return Cause::Parameters;
    }

    // The read may show no other parameter, for example because it is refused. An edit that changes
    // a parameter of new keys is then still the likely cause, unless a declared attribute, such as
    // a minimum for the stored cost, changes with it.
    if differs_in_parameters(edit.key, next) && !is_explained {
        Cause::Parameters
    } else {
        Cause::OtherKey
    }
}

/// Whether the edit changes a request only in a way that may still lead to the same key.
fn is_rerouted(
    generated: &Generated<'_>,
    changes: &Changes,
    edit: &Edit<'_>,
    read: &KeySource,
) -> bool {
    let (KeySource::ObservedRequest(key), KeySource::ObservedRequest(read)) = (edit.key, read)
    else {
        return false;
    };

    let probe = generated.probe;
    if probe.is_kms() {
        return key.has_path_and_body_of(read);
    }

    // Of any other provider, only the first request is seen, which may be a login. So the request
    // does not tell, and the changed attributes decide.
    let changed = edit.before.differences(&edit.after, &probe.attributes);
    changed.iter().all(|attribute| {
        is_mock_address(generated, &attribute.name) || changes.keeps_key_with_mock(&attribute.name)
    })
}

/// Whether the attribute has the mock's address in the main block, perhaps within a longer value.
fn contains_mock_address(generated: &Generated<'_>, name: &str) -> bool {
    let url = &generated.context.service.url;
    let value = generated.main.block.get(name);
    value.is_some_and(|value| value.to_string().contains(url))
}

/// Whether the attribute is exactly `{{mock}}` in `[provide]`. A longer URL may name a key too.
fn is_mock_address(generated: &Generated<'_>, name: &str) -> bool {
    let context = generated.context;
    context.main_block().is_ok_and(|main| {
        main.attributes
            .get(name)
            .is_some_and(|value| *value == context.service.url)
    })
}

/// Whether two derived keys serve the same purpose, but differ in a cost, hash or length.
fn differs_in_parameters(key: &KeySource, other: &KeySource) -> bool {
    match (key, other) {
        (KeySource::Recipe(key), KeySource::Recipe(other)) => key.differs_in_parameters(other),
        _ => false,
    }
}

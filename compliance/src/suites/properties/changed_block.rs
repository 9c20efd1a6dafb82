//! Encrypts under one block and decrypts under another, as a user does who edits an attribute.

mod with_mock;

use std::collections::BTreeSet;

use keyhost_policy::descriptor::Attribute;

use super::{Generated, Observation, listed};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::generator::{Budget, KeySource, Refusal, Trial, TrialBlock};
use crate::mutate::shape;
use crate::recorded::Changes;
use crate::subject::Kind;

const BUDGET: u64 = 1_500;

/// The maximum number of values of an attribute that are tried in one block.
const MAXIMUM_VALUES: usize = 8;

/// The maximum number of formats of stored metadata that are read under other blocks.
const MAXIMUM_FORMATS: usize = 4;

const UNREADABLE: &str = "makes existing data unreadable";

const EXPECTED: &str = "the key that encrypted the data";

/// Metadata of the case file, with its block and key.
struct Stored {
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
    /// The key that `after` gives to new data, if the data has the format that is written today.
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
        let names = listed(&changes.unfinished);
        context.note(&format!(
            "not covered: the run is bounded, and left out changes of {names}"
        ));
    }
    if changes.count == 0 {
        return not_applicable("no attribute can change");
    }

    let observations = changes.selecting.iter().map(|(name, finding)| Observation {
        declaration: Declaration::SelectsKey,
        name: name.clone(),
        finding: with_advice(generated, changes, name, finding),
    });
    let mut findings: Vec<_> = changes.lost.values().cloned().collect();
    findings.extend(generated.settle(observations.collect()));

    for (name, finding) in changes.rerouting.iter().chain(&changes.selecting_with_mock) {
        let is_reported = changes.selecting.contains_key(name) || changes.lost.contains_key(name);
        // Every such provider has an address, and its author can do nothing about that.
        let is_inevitable =
            generated.probe.is_network_key_provider() && is_address(generated, name);
        if !is_reported && !is_inevitable && !context.declares(Declaration::SelectsKey, name) {
            context.note(&finding.actual);
        }
    }

    // A network component may use an attribute only in a later request.
    if !generated.probe.uses_network() {
        for name in &changes.tested {
            if context.declares(Declaration::SelectsKey, name) && !changes.affects_reading(name) {
                findings.push(Finding::new(
                    format!("`{name}`, which is declared in `selects_key`"),
                    "another key or unwrap request for another value",
                    "the same one for every value",
                ));
            }
        }
    }

    completed(findings, format!("{} changes", changes.count))
}

/// Offline, an attribute that names a user looks like one that names a secret.
fn with_advice(
    generated: &Generated<'_>,
    changes: &Changes,
    name: &str,
    finding: &Finding,
) -> Finding {
    let mut finding = finding.clone();
    if generated.probe.is_network_key_provider()
        && !changes.accepted_by_mock.contains_key(name)
        && !names_mock(generated, name)
    {
        finding.expected +=
            &format!(", or a valid case with a second identity if `{name}` only says who logs in");
    }
    finding
}

/// Whether the attribute has the mock's address in the main block.
fn names_mock(generated: &Generated<'_>, name: &str) -> bool {
    let url = &generated.context.service.url;
    generated
        .blocks
        .bases()
        .next()
        .and_then(|main| main.block.get(name))
        .is_some_and(|value| value.to_string().contains(url))
}

/// Reads data after each attribute has changed. The result is computed once.
pub(super) fn changes_of_blocks<'a>(generated: &'a Generated<'_>) -> &'a Changes {
    generated
        .context
        .recorded
        .changes
        .get_or_init(|| match generated.context.subject.kind() {
            Kind::KeyProvider => run(generated),
            _ => Changes::default(),
        })
}

/// The attributes that the checks saw select the key, and those that the case file declares.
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

fn run(generated: &Generated<'_>) -> Changes {
    let probe = generated.probe;
    let budget = Budget::new(probe, BUDGET);
    let mut changes = Changes::default();
    // This comes first, because it shows which differences between requests are harmless.
    with_mock::try_edits(generated, &mut changes);

    let stored = other_formats(generated);
    let attributes: Vec<_> = probe
        .attributes
        .iter()
        .enumerate()
        .filter(|(_, attribute)| !attribute.kind.is_hidden())
        .collect();

    for (position, (index, attribute)) in attributes.iter().enumerate() {
        let mut edits = edits_within_families(generated, *index);
        edits.extend(edits_of_stored(generated, attribute, &stored));
        let share = budget.share(attributes.len() - position + 1);
        let count = try_edits(generated, &share, edits, &mut changes);

        if share.was_exceeded() {
            changes.unfinished.insert(attribute.name.clone());
        } else if count > 0 {
            changes.tested.insert(attribute.name.clone());
        }
    }

    let edits = edits_between_bases(generated, &changes);
    try_edits(generated, &budget, edits, &mut changes);
    changes
}

/// Edits in both directions between generated blocks that differ only in one attribute.
fn edits_within_families<'a>(generated: &Generated<'a>, attribute: usize) -> Vec<Edit<'a>> {
    let mut edits = Vec::new();
    for family in generated.blocks.families(attribute) {
        for other in sample(&family[1..]) {
            edits.extend(Edit::between(family[0], other));
            edits.extend(Edit::between(other, family[0]));
        }
    }
    edits
}

/// Edits of one attribute in the blocks of the case file's metadata.
fn edits_of_stored<'a>(
    generated: &Generated<'_>,
    attribute: &Attribute,
    stored: &'a [Stored],
) -> Vec<Edit<'a>> {
    let values = generated.blocks.values(attribute);

    let mut edits = Vec::new();
    for data in stored {
        for value in values.iter().take(3) {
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
    let mut bases = generated.blocks.bases();
    let Some(main) = bases.next() else {
        return Vec::new();
    };

    let mut edits = Vec::new();
    for other in bases {
        let changed = main
            .block
            .differences(&other.block, &probe.descriptor.attributes);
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

/// The case file's stored metadata in formats that generated blocks do not write.
fn other_formats(generated: &Generated<'_>) -> Vec<Stored> {
    let Generated {
        context,
        probe,
        blocks,
    } = generated;
    let mut seen: BTreeSet<_> = blocks
        .trials()
        .iter()
        .filter_map(|trial| trial.written()?.metadata.as_deref())
        .map(|metadata| shape(metadata, false))
        .collect();

    context
        .stored_metadata()
        .into_iter()
        .filter(|(_, metadata)| seen.insert(shape(metadata, false)))
        .take(MAXIMUM_FORMATS)
        .filter_map(|(settings, metadata)| {
            let block = TrialBlock::of(&settings, probe.descriptor);
            let key = probe.read(&block, Some(&metadata)).ok()?;
            Some(Stored {
                block,
                metadata,
                key,
            })
        })
        .collect()
}

/// Records the first example for each attribute, and returns how many edits were tried.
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
    OtherKey,
}

fn record(
    generated: &Generated<'_>,
    edit: &Edit<'_>,
    read: &Result<KeySource, Refusal>,
    changes: &mut Changes,
) {
    let Generated { context, probe, .. } = generated;
    let Some(problem) = problem(edit, read) else {
        return;
    };

    // A declared attribute explains the result of a joint change, so the others are not blamed.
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
fn problem(edit: &Edit<'_>, read: &Result<KeySource, Refusal>) -> Option<String> {
    Some(match (edit.key, read) {
        (key, Ok(read)) if key == read => return None,
        // The host's limits depend on the operator's configuration.
        (_, Err(Refusal::Limit(_))) => return None,
        (_, Err(refusal)) => refusal.to_string(),
        (KeySource::ObservedRequest(key), Ok(KeySource::ObservedRequest(read))) => {
            format!("the request {}", key.difference(read))
        }
        (KeySource::Recipe(key), Ok(KeySource::Recipe(read))) => key.difference(read),
        _ => "the key is different".to_owned(),
    })
}

/// `is_explained` says that the edit also changes an attribute that is declared to select the key.
fn cause(
    generated: &Generated<'_>,
    changes: &Changes,
    edit: &Edit<'_>,
    read: &Result<KeySource, Refusal>,
    is_explained: bool,
) -> Cause {
    if let (KeySource::ObservedRequest(key), Ok(KeySource::ObservedRequest(read))) =
        (edit.key, read)
    {
        let is_rerouted = if generated.probe.is_kms() {
            key.has_path_and_body_of(read)
        } else {
            let changed = edit
                .before
                .differences(&edit.after, &generated.probe.attributes);
            changed.iter().all(|attribute| {
                is_address(generated, &attribute.name)
                    || changes.keeps_key_with_mock(&attribute.name)
            })
        };
        if is_rerouted {
            return Cause::Route;
        }
    }

    // A reader of an old format may have no other source for a parameter than the block.
    let Some(next) = edit.next_key else {
        return Cause::OtherKey;
    };
    let reads_others = read
        .as_ref()
        .is_ok_and(|read| differs_in_parameters(edit.key, read));
    let writes_others = differs_in_parameters(edit.key, next);
    if reads_others || (writes_others && !is_explained) {
        Cause::Parameters
    } else {
        Cause::OtherKey
    }
}

/// Whether the attribute is exactly `{{mock}}` in the main block. A longer URL may name a key too.
fn is_address(generated: &Generated<'_>, name: &str) -> bool {
    let context = generated.context;
    context.main_block().is_ok_and(|main| {
        main.attributes
            .get(name)
            .is_some_and(|value| *value == context.service.url)
    })
}

fn differs_in_parameters(key: &KeySource, other: &KeySource) -> bool {
    match (key, other) {
        (KeySource::Recipe(key), KeySource::Recipe(other)) => key.differs_in_parameters(other),
        _ => false,
    }
}

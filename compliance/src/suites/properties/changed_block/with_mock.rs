//! Edits the main block of a network key provider, and lets its requests reach the mock. Offline,
//! such a provider stops at its first request, before it derives a key.
//!
//! Each edited block that still gives a new key then reads the main block's metadata. Reading with
//! another cost, hash or length always fails the component. Any other change of the key that only
//! the mock reveals is a note, because the other secret may have its own length, or a KDF may run
//! inside the component. An attribute that shows no effect is a note too.

use std::iter;

use keyhost_policy::descriptor::Attribute;
use serde_json::Value;

use super::{EXPECTED, Edit, Generated, UNREADABLE, differs_in_parameters, names_mock, problem};
use crate::generator::{KeySource, Probe, Recipe, Refusal, TrialBlock, Written};
use crate::recorded::Changes;

/// The maximum number of values that are tried for an attribute.
const MAXIMUM_VALUES: usize = 16;

/// Changes one non-secret attribute at a time. Does nothing for other components, or without a mock.
pub(super) fn try_edits(generated: &Generated<'_>, changes: &mut Changes) {
    let Some(main) = MainData::write(generated) else {
        return;
    };

    for (index, attribute) in generated.probe.attributes.iter().enumerate() {
        // Another address would not be the mock's.
        if attribute.kind.is_hidden() || names_mock(generated, &attribute.name) {
            continue;
        }

        let others = generated
            .blocks
            .families(index)
            .filter(|family| family[0].block == *main.block)
            .flat_map(|family| family.into_iter().skip(1));
        for other in others.take(MAXIMUM_VALUES) {
            if changes.lost.contains_key(&attribute.name) {
                break;
            }
            if main.probe.is_late() {
                changes.unfinished.insert(attribute.name.clone());
                break;
            }

            main.try_edit(attribute, &other.block, changes);
        }

        for block in main.other_identities(attribute).take(MAXIMUM_VALUES) {
            if !main.probe.is_late() && new_key(&main.probe, block).is_some() {
                let read = main.probe.read(block, main.written.metadata.as_deref());
                main.record_reading(attribute, &read, changes);
            }
        }
    }
}

/// Data that was written under the main block.
struct MainData<'a> {
    generated: &'a Generated<'a>,
    probe: Probe<'a>,
    block: &'a TrialBlock,
    written: Written,
    /// The key as the main block recovers it, which may be by another recipe.
    recovered: KeySource,
    /// Whether a new key is the same for the same random bytes. A service may generate its own.
    is_repeatable: bool,
}

impl<'a> MainData<'a> {
    /// Returns `None` if the main block does not work with a mock, which other checks report.
    fn write(generated: &'a Generated<'a>) -> Option<Self> {
        let probe = generated.probe.with_mock(generated.context.hosted?)?;
        let block = &generated.blocks.bases().next()?.block;

        let first = new_key(&probe, block)?;
        let written = new_key(&probe, block)?;
        let recovered = probe.read(block, written.metadata.as_deref()).ok()?;
        let is_repeatable = has_same_recipe(&first.key, &written.key);

        Some(Self {
            generated,
            probe,
            block,
            written,
            recovered,
            is_repeatable,
        })
    }

    /// The valid cases that change the attribute together with a secret, as another user's login does.
    fn other_identities(&self, attribute: &Attribute) -> impl Iterator<Item = &'a TrialBlock> {
        let blocks = self.generated.blocks.bases().map(|base| &base.block);
        blocks.filter(move |block| {
            let (secrets, plain): (Vec<_>, Vec<_>) = self
                .block
                .differences(block, &self.probe.attributes)
                .into_iter()
                .partition(|changed| changed.kind.is_hidden());
            plain == [attribute] && !secrets.is_empty()
        })
    }

    /// Records whether a block that the mock accepts has read the main block's key.
    fn record_reading(
        &self,
        attribute: &Attribute,
        read: &Result<KeySource, Refusal>,
        changes: &mut Changes,
    ) {
        let are_all_same = changes
            .accepted_by_mock
            .entry(attribute.name.clone())
            .or_insert(true);
        *are_all_same &= read.as_ref() == Ok(&self.recovered);
    }

    fn try_edit(&self, attribute: &Attribute, after: &TrialBlock, changes: &mut Changes) {
        // A generated value may name something that the mock does not have.
        let Some(next) = new_key(&self.probe, after) else {
            return;
        };
        changes.count += 1;

        let name = &attribute.name;
        if differs_in_parameters(&self.written.key, &next.key)
            || self.is_repeatable && !has_same_recipe(&self.written.key, &next.key)
        {
            changes.effective_with_mock.insert(name.clone());
        }

        let edit = Edit {
            before: self.block,
            metadata: self.written.metadata.as_deref(),
            key: &self.recovered,
            after: after.clone(),
            next_key: Some(&next.key),
        };
        let read = self.probe.read(after, edit.metadata);
        self.record_reading(attribute, &read, changes);

        let is_lost = read
            .as_ref()
            .is_ok_and(|read| takes_parameter_from_block(attribute, &edit, read));
        if !is_lost && changes.affects_reading(name) {
            return;
        }
        let Some(problem) = problem(&edit, &read) else {
            return;
        };

        // The edit is not to blame if the mock's secret has changed meanwhile.
        if self.probe.read(self.block, edit.metadata).as_ref() != Ok(edit.key) {
            return;
        }

        let actual = format!("{} {UNREADABLE}: {problem}", edit.describe(attribute));
        let finding = self.generated.finding(after, EXPECTED, actual);
        if is_lost {
            changes.selecting_with_mock.remove(name);
            changes.lost.insert(name.clone(), finding);
        } else {
            changes.selecting_with_mock.insert(name.clone(), finding);
        }
    }
}

fn new_key(probe: &Probe<'_>, block: &TrialBlock) -> Option<Written> {
    probe.run(block).ok()?.written
}

/// Unlike `==`, this never derives a key.
fn has_same_recipe(key: &KeySource, other: &KeySource) -> bool {
    match (key, other) {
        (KeySource::Recipe(key), KeySource::Recipe(other)) => {
            key.outline().digest == other.outline().digest
        }
        _ => false,
    }
}

/// Whether the edit changes the cost, hash or length with which existing data is read.
fn takes_parameter_from_block(attribute: &Attribute, edit: &Edit<'_>, read: &KeySource) -> bool {
    let (KeySource::Recipe(key), KeySource::Recipe(read)) = (edit.key, read) else {
        return false;
    };

    // Another secret may come with its own length or cost, so only a parameter that the block states
    // is certainly the block's.
    if !key.has_same_secrets(read) {
        let before = edit.before.value(attribute).map(spelling);
        let after = edit.after.value(attribute).map(spelling);
        return iter::zip(parameters(key), parameters(read))
            .any(|(old, new)| old != new && Some(old) == before && Some(new) == after);
    }

    // With `choose_keys`, a salt may be a label that selects the key, so its length does not count.
    let without_salts = |recipe: &Recipe| -> Vec<_> {
        recipe
            .outline()
            .derivations
            .iter()
            .map(|kdf| (kdf.algorithm.clone(), kdf.length))
            .collect()
    };
    key.differs_in_parameters(read) && without_salts(key) != without_salts(read)
}

/// A key's length in bytes and bits, and each cost and hash, in the form of [`spelling`].
fn parameters(recipe: &Recipe) -> Vec<String> {
    let outline = recipe.outline();
    let mut all = vec![outline.length.to_string(), (8 * outline.length).to_string()];
    for kdf in &outline.derivations {
        let algorithm = &kdf.algorithm;
        all.extend(algorithm.costs().iter().map(|(_, cost)| cost.to_string()));
        all.extend(
            algorithm
                .hash_function()
                .map(|hash| hash.name().to_lowercase()),
        );
    }
    all
}

/// Makes `"SHA-256"` equal to `"sha256"`.
fn spelling(value: &Value) -> String {
    value.to_string().to_lowercase().replace(['"', '-'], "")
}

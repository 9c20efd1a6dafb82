//! Searches for the blocks that a component accepts.
//!
//! The search starts from the valid cases and changes one attribute at a time. An attribute that
//! seems to do nothing is tried again in other accepted blocks, because it may depend on another
//! one. Finally, accepted values of different attributes are combined in pairs.

mod bounds;
mod pairs;

use std::collections::BTreeSet;

use keyhost_policy::descriptor::{Attribute, AttributeType};
use serde_json::Value;

use super::{Exploration, Family, Trial};
use crate::generated::block::{Block, made_up_secret};
use crate::generated::budget::Budget;
use crate::generated::probe::{Probe, Refusal};
use crate::generated::values;
use crate::generated::words::{distinct, mentions};

/// The budgets for changing single attributes, for trying them in other blocks, and for pairs.
const BUDGETS: [u64; 3] = [2_400, 900, 300];

/// The maximum number of the case file's blocks, and of its values for one attribute.
const MAXIMUM_CASES: usize = 32;
const MAXIMUM_KNOWN_VALUES: usize = 6;

/// The maximum number of blocks in which an attribute without an effect is tried again.
const MAXIMUM_RETRIES: usize = 24;

/// The maximum number of values that are tried for an attribute that an error message asks for.
const MAXIMUM_REPAIRS: usize = 12;

impl Exploration {
    /// Explores from the `given` blocks. `text` may hold further values, such as the case file's.
    pub(crate) fn new(probe: &Probe<'_>, given: Vec<Block>, text: &str) -> Self {
        let given = given.iter().map(|block| with_test_secrets(probe, block));
        let given: Vec<_> = distinct(given).into_iter().take(MAXIMUM_CASES).collect();
        let descriptions = probe.attributes.iter().map(|it| it.description.as_str());
        let hosts = probe.hosts().iter().map(String::as_str);
        let mut search = Search {
            probe,
            text: Vec::from_iter(hosts.chain(descriptions).chain([text])).join(" "),
            given,
            found: Self::default(),
        };
        search.run();
        search.found
    }
}

/// Gives each secret its own value, so that a case that repeats one cannot hide which is used. The
/// case's values stay if the component can read them, because it may require a format.
fn with_test_secrets(probe: &Probe<'_>, block: &Block) -> Block {
    let attributes = probe.descriptor.attributes.iter();
    let secrets = attributes.filter(|it| it.kind.is_hidden() && block.get(&it.name).is_some());
    let secrets = secrets.filter(|_| !probe.sees_secrets());
    secrets.fold(block.clone(), |block, attribute| {
        let length = block
            .get(&attribute.name)
            .and_then(Value::as_str)
            .map_or(0, str::len);
        let secret = made_up_secret(&attribute.name, 0);
        // A key keeps its length, on which an XOR or an HMAC depends.
        let secret = match (attribute.kind, secret.as_str()) {
            (AttributeType::Passphrase, _) | (_, None) => secret.clone(),
            (_, Some(digits)) => String::from_iter(digits.chars().cycle().take(length)).into(),
        };
        block.with(attribute, Some(&secret))
    })
}

struct Search<'a> {
    probe: &'a Probe<'a>,
    given: Vec<Block>,
    text: String,
    found: Exploration,
}

impl Search<'_> {
    fn run(&mut self) {
        let (probe, count) = (self.probe, self.probe.attributes.len());
        let budget = Budget::new(probe, BUDGETS[0]);
        // One at a time, because the first block supplies the example response of a KMS.
        let for_cases = budget.share(4);
        for block in self.given.clone() {
            let tried = self.try_blocks(&for_cases, vec![block]);
            self.add_bases(tried);
        }
        let Some(&main) = self.found.bases.first() else {
            return;
        };
        for attribute in 0..count {
            self.vary(&budget.share(count - attribute), attribute, main);
        }
        let budget = Budget::new(probe, BUDGETS[1]);
        let idle = (0..count).filter(|attribute| !self.found.has_effect(*attribute));
        let idle: Vec<_> = idle.collect();
        for (position, attribute) in idle.iter().enumerate() {
            self.retry(&budget.share(idle.len() - position), *attribute);
        }
        self.combine(&Budget::new(probe, BUDGETS[2]));
    }

    /// Runs the blocks that are new, and returns the trials of all that the budget allowed.
    fn try_blocks(&mut self, budget: &Budget<'_>, blocks: Vec<Block>) -> Vec<usize> {
        let (probe, found, blocks) = (self.probe, &mut self.found, distinct(blocks));
        let new = blocks
            .iter()
            .filter(|block| !found.indices.contains_key(block));
        let trials = budget.map(new.cloned().collect::<Vec<_>>(), |block| Trial {
            result: probe.run(&block),
            block,
        });
        for trial in trials {
            found
                .indices
                .insert(trial.block.clone(), found.trials.len());
            found.trials.push(trial);
        }
        let indices = blocks.iter().filter_map(|block| found.indices.get(block));
        indices.copied().collect()
    }

    fn works(&self, trial: usize) -> bool {
        self.found.trials[trial].result.is_ok()
    }

    fn add_bases(&mut self, trials: Vec<usize>) {
        let working: Vec<_> = trials.into_iter().filter(|it| self.works(*it)).collect();
        self.found.bases = distinct(self.found.bases.iter().copied().chain(working));
    }

    fn try_values(
        &mut self,
        budget: &Budget<'_>,
        (attribute, base): (usize, usize),
        values: impl IntoIterator<Item = Option<Value>>,
    ) -> Vec<usize> {
        let (declared, block) = (
            &self.probe.attributes[attribute],
            &self.found.trials[base].block,
        );
        let blocks = values
            .into_iter()
            .map(|value| block.with(declared, value.as_ref()));
        let tried = self.try_blocks(budget, blocks.collect());
        if budget.was_exceeded() {
            self.found.unfinished.insert(declared.name.clone());
        }
        tried
    }

    fn add_family(&mut self, attribute: usize, base: usize, tried: &[usize]) {
        let members = [base].into_iter().chain(tried.iter().copied());
        let members = distinct(members.filter(|trial| self.works(*trial)));
        if members.len() > 1 {
            self.found.families.push(Family { attribute, members });
        }
    }

    /// The values to try first. `None` leaves the attribute unset.
    fn first_values(&self, attribute: &Attribute, current: Option<&Value>) -> Vec<Option<Value>> {
        let known = self
            .given
            .iter()
            .filter_map(|block| block.get(&attribute.name));
        let mut known = distinct(known.cloned());
        known.truncate(MAXIMUM_KNOWN_VALUES);
        let mut values = values::first(attribute, current.or(known.first()), &known);
        if attribute.kind.is_hidden() && !self.probe.sees_secrets() {
            // The component can tell only whether the secret is set.
            values.truncate(usize::from(current.is_none()));
        }
        let unset = (!attribute.required).then_some(None);
        unset
            .into_iter()
            .chain(values.into_iter().map(Some))
            .collect()
    }

    /// Tries every value of an attribute in one block.
    fn vary(&mut self, budget: &Budget<'_>, index: usize, base: usize) {
        let (attribute, place) = (&self.probe.attributes[index], (index, base));
        let current = self.found.trials[base].block.value(attribute).cloned();
        let mut tried = self.try_values(
            budget,
            place,
            self.first_values(attribute, current.as_ref()),
        );
        let value_of = |trial: &usize| self.found.trials[*trial].block.value(attribute);
        let accepted = tried.iter().filter(|trial| self.works(**trial));
        let accepted: Vec<_> = accepted.filter_map(value_of).cloned().collect();
        let hints = distinct(tried.iter().filter_map(|trial| self.rejection(*trial))).join(" ");
        let is_open = accepted.iter().any(values::is_unknown);
        let sample = current.as_ref().or(accepted.first());
        let more = values::more(attribute, sample, (&hints, &self.text), is_open);
        tried.extend(self.try_values(budget, place, more.into_iter().map(Some)));
        if attribute.kind == AttributeType::Number {
            tried.extend(self.search_bounds(budget, place, &tried));
        }
        self.add_family(index, base, &tried);
        self.repair(budget, index, &tried);
    }

    fn rejection(&self, trial: usize) -> Option<&str> {
        match &self.found.trials[trial].result {
            Err(Refusal::Rejected(message) | Refusal::Unpaired(message)) => Some(message),
            _ => None,
        }
    }

    /// Looks for the second change that a rejected block needs: one to the attribute that the error
    /// message names or, if a secret was added, the removal of another secret.
    fn repair(&mut self, budget: &Budget<'_>, changed: usize, tried: &[usize]) {
        let attributes = &self.probe.attributes;
        let mut seen = BTreeSet::new();
        for &trial in tried {
            let Some(message) = self.rejection(trial).map(str::to_owned) else {
                continue;
            };
            for (index, other) in attributes
                .iter()
                .enumerate()
                .filter(|(index, _)| *index != changed)
            {
                let are_secrets = other.kind.is_hidden() && attributes[changed].kind.is_hidden();
                // An error about the changed value alone needs no repair.
                if !(are_secrets || mentions(&message, &other.name))
                    || !seen.insert((index, message.clone()))
                {
                    continue;
                }
                let current = self.found.trials[trial].block.value(other).cloned();
                let mut values = self.first_values(other, current.as_ref());
                let more = values::more(other, current.as_ref(), (&message, ""), false);
                values.extend(more.into_iter().take(MAXIMUM_REPAIRS).map(Some));
                for value in values {
                    let repaired = self.try_values(budget, (index, trial), [value]);
                    if repaired.first().is_some_and(|trial| self.works(*trial)) {
                        self.add_bases(repaired);
                        break;
                    }
                }
            }
        }
    }

    /// Tries an attribute that has shown no effect in other working blocks.
    fn retry(&mut self, budget: &Budget<'_>, index: usize) {
        let attribute = &self.probe.attributes[index];
        if attribute.kind.is_hidden() && attribute.required && !self.probe.sees_secrets() {
            return;
        }
        let variants = self
            .variants()
            .into_iter()
            .filter(|(other, _)| *other != index);
        let mut variants: Vec<_> = variants.map(|(_, members)| members).collect();
        // An attribute with few values is probably a mode, on which others may depend.
        variants.sort_by_key(Vec::len);
        let variants = variants
            .iter()
            .flat_map(|members| members.iter().skip(1).take(4));
        let bases = distinct(self.found.bases.iter().skip(1).chain(variants).copied());
        for base in bases.into_iter().take(MAXIMUM_RETRIES) {
            let mut values = self.found.values(attribute);
            if values.len() > 2 {
                // The first values are the case file's, and the last are the most unusual.
                values.drain(2..values.len() - 1);
            } else {
                values.extend(
                    self.first_values(attribute, self.found.trials[base].block.value(attribute)),
                );
            }
            let tried = self.try_values(budget, (index, base), values);
            self.add_family(index, base, &tried);
            if self.found.has_effect(index) {
                return self.vary(budget, index, base);
            }
        }
    }

    /// For each attribute with an effect, working blocks in which it has different effects.
    fn variants(&self) -> Vec<(usize, Vec<usize>)> {
        let families = self.found.families.iter();
        let variants = families.map(|family| (family.attribute, self.found.distinct(family)));
        variants.filter(|(_, members)| members.len() > 1).collect()
    }
}

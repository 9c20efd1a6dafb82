//! Searches for the blocks that a component accepts, and records how they relate to each other.

use std::collections::{BTreeSet, HashMap};

use keyhost_policy::descriptor::{Attribute, AttributeType};
use serde_json::Value;

use super::block::{Block, made_up_secret};
use super::budget::Budget;
use super::probe::{KeySource, Probe, Refusal, Response, Written};
use super::values;
use super::words::{distinct, mentions};
use crate::mutate::Mutator;

/// The budgets for changing single attributes, for trying them in other blocks, for pairs, and for
/// other spellings.
const BUDGETS: [u64; 4] = [2_400, 900, 300, 1_200];

/// The maximum number of the case file's blocks, and of its values for one attribute.
const MAXIMUM_CASES: usize = 32;
const MAXIMUM_KNOWN_VALUES: usize = 6;

/// The maximum number of blocks in which an attribute without an effect is tried again.
const MAXIMUM_RETRIES: usize = 24;

/// The maximum number of values that are tried for an attribute that an error message asks for.
const MAXIMUM_REPAIRS: usize = 12;

/// How many combinations of values are tried for two attributes.
const COMBINATIONS: usize = 4;

/// A block, and what the component made of it.
pub(crate) struct Trial {
    pub(crate) block: Block,
    pub(crate) result: Result<Response, Refusal>,
}

impl Trial {
    /// The digest of the block's effect, if it works.
    pub(crate) fn effect(&self) -> Option<[u8; 32]> {
        Some(*self.result.as_ref().ok()?.effect.as_bytes())
    }

    /// The new key, if the host would encrypt with it.
    pub(crate) fn written(&self) -> Option<&Written> {
        let written = self.result.as_ref().ok()?.written.as_ref()?;
        match &written.key {
            KeySource::Recipe(recipe) if recipe.weakness().is_some() => None,
            _ => Some(written),
        }
    }
}

/// Working blocks that differ only in one attribute, as indices of trials.
struct Family {
    attribute: usize,
    members: Vec<usize>,
}

/// The results of the search.
#[derive(Default)]
pub(crate) struct Exploration {
    trials: Vec<Trial>,
    indices: HashMap<Block, usize>,
    /// The working blocks from which others are generated. The case file's main block is first.
    bases: Vec<usize>,
    families: Vec<Family>,
    /// The attributes for which the budget did not cover every value.
    pub(crate) unfinished: BTreeSet<String>,
    /// Whether the budget left out some pairs of attributes.
    pub(crate) omits_pairs: bool,
    /// Whether the budget left out some spellings.
    pub(crate) omits_spellings: bool,
    /// How many of the last trials only respell an accepted value.
    respelled: usize,
}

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

    /// Every block that was tried.
    pub(crate) fn trials(&self) -> &[Trial] {
        &self.trials
    }

    /// The trials that count as different values. A component may equate or refuse other spellings
    /// without declaring it.
    pub(crate) fn without_respelled(&self) -> &[Trial] {
        &self.trials[..self.trials.len() - self.respelled]
    }

    /// The trial of a block, if it was tried.
    pub(crate) fn trial(&self, block: &Block) -> Option<&Trial> {
        Some(&self.trials[*self.indices.get(block)?])
    }

    /// The blocks that work, with their responses.
    pub(crate) fn working(&self) -> impl Iterator<Item = (&Trial, &Response)> {
        let trials = self.trials.iter();
        trials.filter_map(|trial| Some((trial, trial.result.as_ref().ok()?)))
    }

    /// The working blocks of the case file, and those that needed two changes at once.
    pub(crate) fn bases(&self) -> impl Iterator<Item = &Trial> {
        self.bases.iter().map(|index| &self.trials[*index])
    }

    /// A few working blocks: the bases, and the first and last other values of each attribute.
    pub(crate) fn ordinary(&self) -> Vec<&Block> {
        let members = self
            .families
            .iter()
            .filter(|family| family.members.len() > 2 || self.bases.contains(&family.members[0]));
        let members =
            members.flat_map(|family| family.members.iter().take(4).chain(family.members.last()));
        let indices = distinct(self.bases.iter().chain(members)).into_iter();
        indices.map(|index| &self.trials[*index].block).collect()
    }

    /// The groups of working blocks that differ only in the attribute with this index. The first
    /// block of each is the one from which the others were generated.
    pub(crate) fn families(&self, attribute: usize) -> impl Iterator<Item = Vec<&Trial>> {
        let families = self.families.iter();
        let families = families.filter(move |family| family.attribute == attribute);
        families.map(|family| {
            family
                .members
                .iter()
                .map(|index| &self.trials[*index])
                .collect()
        })
    }

    /// The largest family in which the attribute has an effect. Only that one has every value: in
    /// another, a second attribute may override them.
    pub(crate) fn widest_family(&self, attribute: usize) -> Option<Vec<&Trial>> {
        self.families(attribute)
            .filter(|family| family.iter().any(|it| it.effect() != family[0].effect()))
            .max_by_key(Vec::len)
    }

    /// The refused blocks that differ from the main block only in this attribute.
    pub(crate) fn refusals(
        &self,
        attribute: &Attribute,
    ) -> impl Iterator<Item = (&Block, &Refusal)> {
        let main = self
            .bases()
            .next()
            .map(|main| main.block.with(attribute, None));
        let trials = self.without_respelled().iter();
        let refused = trials.filter_map(|trial| Some((&trial.block, trial.result.as_ref().err()?)));
        refused.filter(move |(block, _)| Some(block.with(attribute, None)) == main)
    }

    /// Whether two blocks that differ only in this attribute have different effects.
    pub(crate) fn has_effect(&self, attribute: usize) -> bool {
        let mut families = self.families.iter();
        families.any(|family| family.attribute == attribute && self.distinct(family).len() > 1)
    }

    /// The values of an attribute in working blocks. `None` stands for an attribute that is unset.
    pub(crate) fn values(&self, attribute: &Attribute) -> Vec<Option<Value>> {
        let working = self
            .without_respelled()
            .iter()
            .filter(|it| it.result.is_ok());
        distinct(working.map(|trial| trial.block.value(attribute).cloned()))
    }

    /// The first member of a family for each effect.
    fn distinct(&self, family: &Family) -> Vec<usize> {
        let mut seen = BTreeSet::new();
        let is_new = |index: &usize| {
            let response = self.trials[*index].result.as_ref();
            response.is_ok_and(|response| seen.insert(response.effect))
        };
        family.members.iter().copied().filter(is_new).collect()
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

/// Searches for the blocks that a component accepts.
///
/// The search starts from the valid cases and changes one attribute at a time. An attribute that
/// seems to do nothing is tried again in other accepted blocks, because it may depend on another
/// one. Finally, accepted values of different attributes are combined in pairs, and respelled.
struct Search<'a> {
    probe: &'a Probe<'a>,
    given: Vec<Block>,
    text: String,
    found: Exploration,
}

impl Search<'_> {
    fn run(&mut self) {
        let probe = self.probe;
        let count = self.probe.attributes.len();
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
        self.respell(&Budget::new(probe, BUDGETS[3]));
    }

    /// Tries each attribute with more separators, and its accepted strings in another case.
    fn respell(&mut self, budget: &Budget<'_>) {
        let attributes = &self.probe.attributes;
        let before = self.found.trials.len();
        for (index, attribute) in attributes.iter().enumerate() {
            if attribute.kind.is_hidden()
                || matches!(attribute.kind, AttributeType::Bool | AttributeType::Number)
            {
                continue;
            }
            let family = self.found.widest_family(index);
            let family = family.unwrap_or_else(|| self.found.bases().collect());
            let accepted = family.iter().filter_map(|it| it.block.value(attribute));
            let first = accepted.clone().take(1);
            let blocks = first
                .flat_map(|value| values::with_separators(attribute, value))
                .chain(accepted.map(|value| values::in_another_case(attribute, value)))
                .map(|value| family[0].block.with(attribute, Some(&value)))
                .collect();
            let share = budget.share(attributes.len() - index);
            self.try_blocks(&share, blocks);
            self.found.omits_spellings |= share.was_exceeded();
        }
        self.found.respelled = self.found.trials.len() - before;
    }

    /// Runs the blocks that are new, and returns the trials of all that the budget allowed.
    fn try_blocks(&mut self, budget: &Budget<'_>, blocks: Vec<Block>) -> Vec<usize> {
        let probe = self.probe;
        let found = &mut self.found;
        let blocks = distinct(blocks);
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
        let declared = &self.probe.attributes[attribute];
        let block = &self.found.trials[base].block;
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
        let attribute = &self.probe.attributes[index];
        let place = (index, base);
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

    /// Finds the smallest and the largest accepted number by bisection, and tries both.
    fn search_bounds(
        &mut self,
        budget: &Budget<'_>,
        place: (usize, usize),
        tried: &[usize],
    ) -> Vec<usize> {
        let probe = self.probe;
        let attribute = &self.probe.attributes[place.0];
        let numbers = tried.iter().chain([&place.1]).filter_map(|trial| {
            let number = self.found.trials[*trial].block.value(attribute)?.as_i64()?;
            Some((number, self.rejection(*trial).is_none()))
        });
        let numbers = Vec::from_iter(BTreeSet::from_iter(numbers));
        let lowest = numbers.iter().position(|(_, is_accepted)| *is_accepted);
        let highest = numbers.iter().rposition(|(_, is_accepted)| *is_accepted);
        let gaps = [
            lowest.and_then(|at| Some((numbers[at].0, numbers[at.checked_sub(1)?].0))),
            highest.and_then(|at| Some((numbers[at].0, numbers.get(at + 1)?.0))),
        ];
        let block = self.found.trials[place.1].block.clone();
        let mut bounds = Vec::new();
        for (mut accepted, mut rejected) in gaps.into_iter().flatten() {
            while accepted.abs_diff(rejected) > 1 {
                let middle = accepted.midpoint(rejected);
                let changed = block.with(attribute, Some(&middle.into()));
                match budget.map([changed], |block| probe.check(&block)).pop() {
                    None => break,
                    Some(Err(refusal)) if refusal.is_rejection() => rejected = middle,
                    Some(_) => accepted = middle,
                }
            }
            bounds.push(Some(accepted.into()));
        }
        self.try_values(budget, place, bounds)
    }

    /// Combines values of two attributes, for every pair in turn.
    fn combine(&mut self, budget: &Budget<'_>) {
        let attributes = &self.probe.attributes;
        let variants = self.variants();
        let mut random = Mutator::new(self.probe.seed, "{}");
        let pairs =
            (0..variants.len()).flat_map(|second| (0..second).map(move |first| (first, second)));
        let mut pairs: Vec<_> = pairs
            .filter(|(a, b)| variants[*a].0 != variants[*b].0)
            .collect();
        pairs.sort_by_cached_key(|_| random.below(usize::MAX));
        for round in 0..COMBINATIONS {
            for (first, second) in &pairs {
                let [one, other] = [first, second].map(|variant| {
                    let (attribute, members) = &variants[*variant];
                    let members = &members[1..];
                    // Prefer values with which data can be encrypted.
                    let strong = members
                        .iter()
                        .filter(|it| self.found.trials[**it].written().is_some());
                    let strong: Vec<_> = strong.copied().collect();
                    let members = if strong.is_empty() { members } else { &strong };
                    (*attribute, members[random.below(members.len())])
                });
                let value = self.found.trials[other.1]
                    .block
                    .value(&attributes[other.0])
                    .cloned();
                let block = self.found.trials[one.1]
                    .block
                    .with(&attributes[other.0], value.as_ref());
                let tried = self.try_blocks(budget, vec![block]);
                if budget.was_exceeded() {
                    self.found.omits_pairs = round == 0;
                    return;
                }
                for (attribute, base) in [(other.0, one.1), (one.0, other.1)] {
                    let differences = |trial: &usize| {
                        let block = &self.found.trials[*trial].block;
                        block
                            .differences(&self.found.trials[base].block, attributes)
                            .len()
                    };
                    if tried.iter().all(|trial| differences(trial) == 1) {
                        self.add_family(attribute, base, &tried);
                    }
                }
            }
        }
    }
}

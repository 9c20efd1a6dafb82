//! Searches for the blocks that a component accepts, and records how they relate to each other.
//!
//! An author's case file has only a few blocks, and the `generated` checks need many. So the search
//! derives more, and runs each through a [`Probe`]. It uses these terms:
//!
//! - A *trial* is a block that was run. It *works* if the component accepts it and can use it.
//! - Its *effect* is a digest of what a user depends on: the key, request, token or lease.
//! - A *base* is a working block from which others are derived. The first is the *main block*.
//! - A *family* is a set of working blocks that differ in only one attribute. For example, if
//!   blocks with `hash = "sha256"` and `hash = "sha512"` give different keys, `hash` has an effect.
//!
//! The search has four phases. Each builds on the working blocks of the earlier ones:
//!
//! 1. *Vary*: change one attribute of the main block at a time.
//! 2. *Retry*: try an attribute that showed no effect in other blocks, because it may depend on
//!    another attribute.
//! 3. *Combine*: change two attributes at once, to values that worked separately.
//! 4. *Respell*: change the case and the separators of accepted strings.

use std::collections::{BTreeSet, HashMap};

use keyhost_policy::descriptor::{Attribute, AttributeType};
use serde_json::Value;

use super::block::{TrialBlock, made_up_secret};
use super::budget::Budget;
use super::probe::{KeySource, Probe, Refusal, Response, Written};
use super::values;
use super::words::{distinct, mentions};
use crate::mutate::Mutator;

// Each phase has its own `Budget`, in units of one cheap call of the component. What a `share` of a
// budget spends is gone from the whole too. Once it has left out a block, `was_exceeded` stays
// true.
const VARYING_BUDGET: u64 = 2_400;
const RETRYING_BUDGET: u64 = 900;
const COMBINING_BUDGET: u64 = 300;
const RESPELLING_BUDGET: u64 = 1_200;

/// The maximum number of the case file's blocks that are tried.
const MAXIMUM_CASES: usize = 32;

/// The maximum number of the case file's values that are tried for one attribute.
const MAXIMUM_KNOWN_VALUES: usize = 6;

/// How many members of a family are taken where a sample of it is enough.
const SAMPLE_SIZE: usize = 4;

/// The maximum number of blocks in which an attribute without an effect is tried again.
const MAXIMUM_RETRIES: usize = 24;

/// The maximum number of values that are tried for an attribute that an error message asks for.
const MAXIMUM_REPAIRS: usize = 12;

/// How many combinations of values are tried for two attributes.
const COMBINATIONS: usize = 4;

/// A block, and what the component made of it.
pub(crate) struct Trial {
    pub(crate) block: TrialBlock,
    pub(crate) result: Result<Response, Refusal>,
}

impl Trial {
    /// The digest of the block's effect, if it works.
    pub(crate) fn effect(&self) -> Option<[u8; 32]> {
        Some(*self.result.as_ref().ok()?.effect.as_bytes())
    }

    /// The new key, if the host would encrypt with it.
    pub(crate) fn strong_key(&self) -> Option<&Written> {
        let written = self.result.as_ref().ok()?.written.as_ref()?;
        match &written.key {
            KeySource::Recipe(recipe) if recipe.weakness().is_some() => None,
            _ => Some(written),
        }
    }
}

/// Working blocks that differ only in one attribute.
struct Family {
    /// An index into [`Probe::attributes`], as is every `usize` that stands for an attribute.
    attribute: usize,
    /// Indices of trials, starting with the one from which the others were derived.
    members: Vec<usize>,
}

/// The attribute to change, and the trial in whose block to change it.
#[derive(Clone, Copy)]
struct Place {
    attribute: usize,
    trial: usize,
}

/// The results of the search.
#[derive(Default)]
pub(crate) struct Exploration {
    trials: Vec<Trial>,
    /// The position of each block in `trials`, so that no block runs twice.
    indices: HashMap<TrialBlock, usize>,
    /// Indices of trials. The main block is first.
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
    pub(crate) fn new(probe: &Probe<'_>, given: Vec<TrialBlock>, text: &str) -> Self {
        let given = given.iter().map(|block| with_test_secrets(probe, block));
        let given: Vec<_> = distinct(given).into_iter().take(MAXIMUM_CASES).collect();

        let descriptions = probe
            .attributes
            .iter()
            .map(|attribute| attribute.description.as_str());
        let hosts = probe.hosts().iter().map(String::as_str);

        let texts: Vec<_> = hosts.chain(descriptions).chain([text]).collect();

        let mut search = Search {
            probe,
            text: texts.join(" "),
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
    pub(crate) fn trial(&self, block: &TrialBlock) -> Option<&Trial> {
        Some(&self.trials[*self.indices.get(block)?])
    }

    /// The blocks that work, with their responses.
    pub(crate) fn working(&self) -> impl Iterator<Item = (&Trial, &Response)> {
        self.trials
            .iter()
            .filter_map(|trial| Some((trial, trial.result.as_ref().ok()?)))
    }

    /// The working blocks of the case file, and those that [`Search::repair`] found.
    pub(crate) fn bases(&self) -> impl Iterator<Item = &Trial> {
        self.bases.iter().map(|index| &self.trials[*index])
    }

    /// A sample of the working blocks, for a check that cannot afford all of them: the bases, and
    /// the first few members and the last member of each family. A family of only two blocks counts
    /// only if it was derived from a base.
    pub(crate) fn sample(&self) -> Vec<&TrialBlock> {
        let members = self
            .families
            .iter()
            .filter(|family| family.members.len() > 2 || self.bases.contains(&family.members[0]))
            .flat_map(|family| {
                family
                    .members
                    .iter()
                    .take(SAMPLE_SIZE)
                    .chain(family.members.last())
            });

        distinct(self.bases.iter().chain(members))
            .into_iter()
            .map(|index| &self.trials[*index].block)
            .collect()
    }

    /// The groups of working blocks that differ only in the attribute with this index. The first
    /// block of each is the one from which the others were generated.
    pub(crate) fn families(&self, attribute: usize) -> impl Iterator<Item = Vec<&Trial>> {
        self.families
            .iter()
            .filter(move |family| family.attribute == attribute)
            .map(|family| {
                family
                    .members
                    .iter()
                    .map(|index| &self.trials[*index])
                    .collect()
            })
    }

    /// Of the families in which the attribute has an effect, the one with the most blocks. A family
    /// without an effect is no use, because a second attribute may override this one there.
    pub(crate) fn largest_family_with_effect(&self, attribute: usize) -> Option<Vec<&Trial>> {
        self.families(attribute)
            .filter(|family| {
                family
                    .iter()
                    .any(|trial| trial.effect() != family[0].effect())
            })
            .max_by_key(Vec::len)
    }

    /// The refused blocks that differ from the main block only in this attribute.
    pub(crate) fn refusals(
        &self,
        attribute: &Attribute,
    ) -> impl Iterator<Item = (&TrialBlock, &Refusal)> {
        let main = self
            .bases()
            .next()
            .map(|main| main.block.with(attribute, None));

        self.without_respelled()
            .iter()
            .filter_map(|trial| Some((&trial.block, trial.result.as_ref().err()?)))
            .filter(move |(block, _)| Some(block.with(attribute, None)) == main)
    }

    /// Whether two blocks that differ only in this attribute have different effects.
    pub(crate) fn has_effect(&self, attribute: usize) -> bool {
        self.families
            .iter()
            .any(|family| family.attribute == attribute && self.one_per_effect(family).len() > 1)
    }

    /// The values of an attribute in working blocks. `None` stands for an attribute that is unset.
    pub(crate) fn values(&self, attribute: &Attribute) -> Vec<Option<Value>> {
        let working = self
            .without_respelled()
            .iter()
            .filter(|trial| trial.result.is_ok());
        distinct(working.map(|trial| trial.block.value(attribute).cloned()))
    }

    /// The first member of a family for each effect.
    fn one_per_effect(&self, family: &Family) -> Vec<usize> {
        let mut seen = BTreeSet::new();
        family
            .members
            .iter()
            .copied()
            .filter(|index| {
                self.trials[*index]
                    .result
                    .as_ref()
                    .is_ok_and(|response| seen.insert(response.effect))
            })
            .collect()
    }
}

/// Gives each secret its own value, so that a case that repeats one cannot hide which is used. The
/// case's values stay if the component can read them, because it may require a format.
fn with_test_secrets(probe: &Probe<'_>, block: &TrialBlock) -> TrialBlock {
    let mut block = block.clone();
    if probe.sees_secrets() {
        return block;
    }

    for attribute in &probe.descriptor.attributes {
        if attribute.kind.is_hidden()
            && let Some(original) = block.get(&attribute.name)
        {
            let secret = test_secret(attribute, original);
            block = block.with(attribute, Some(&secret));
        }
    }
    block
}

fn test_secret(attribute: &Attribute, original: &Value) -> Value {
    let secret = made_up_secret(&attribute.name, 0);
    match secret.as_str() {
        // A key keeps its length, on which an XOR or an HMAC depends.
        Some(digits) if attribute.kind != AttributeType::Passphrase => {
            let length = original.as_str().map_or(0, str::len);
            let key: String = digits.chars().cycle().take(length).collect();
            key.into()
        }
        _ => secret,
    }
}

/// The state of a running search.
struct Search<'a> {
    probe: &'a Probe<'a>,
    /// The valid blocks of the case file.
    given: Vec<TrialBlock>,
    /// Text whose words are tried as values.
    text: String,
    found: Exploration,
}

impl Search<'_> {
    fn run(&mut self) {
        let probe = self.probe;
        let count = self.probe.attributes.len();
        let budget = Budget::new(probe, VARYING_BUDGET);

        // The case file's blocks may use a quarter of the first budget. They do not run in
        // parallel, because the probe keeps the first example response of a KMS that a block
        // matches, and adapts it for the blocks that match none.
        let for_cases = budget.share(4);
        for block in self.given.clone() {
            let tried = self.try_blocks(&for_cases, vec![block]);
            self.add_bases(tried);
        }
        let Some(&main) = self.found.bases.first() else {
            return;
        };

        // Each attribute gets an equal share of what the earlier ones have left.
        for attribute in 0..count {
            self.vary(&budget.share(count - attribute), attribute, main);
        }

        let budget = Budget::new(probe, RETRYING_BUDGET);
        let without_effect: Vec<_> = (0..count)
            .filter(|attribute| !self.found.has_effect(*attribute))
            .collect();
        for (position, attribute) in without_effect.iter().enumerate() {
            self.retry(&budget.share(without_effect.len() - position), *attribute);
        }

        self.combine(&Budget::new(probe, COMBINING_BUDGET));
        // This must come last, because `without_respelled` drops trials from the end.
        self.respell(&Budget::new(probe, RESPELLING_BUDGET));
    }

    /// Tries every value of an attribute in one block. The component's responses to the first
    /// values guide the choice of the others.
    fn vary(&mut self, budget: &Budget<'_>, index: usize, base: usize) {
        let attribute = &self.probe.attributes[index];
        let place = Place {
            attribute: index,
            trial: base,
        };
        let current = self.found.trials[base].block.value(attribute).cloned();
        let first_values = self.first_values(attribute, current.as_ref());
        let mut tried = self.try_values(budget, place, first_values);

        let accepted: Vec<_> = tried
            .iter()
            .filter(|trial| self.works(**trial))
            .filter_map(|trial| self.found.trials[*trial].block.value(attribute))
            .cloned()
            .collect();

        // The first values include a made-up string. If the component rejects it, the error often
        // lists the valid choices. Otherwise, the attribute seems to take any string.
        let hints = distinct(tried.iter().filter_map(|trial| self.rejection(*trial))).join(" ");
        let takes_any_string = accepted.iter().any(values::is_made_up);
        let sample = current.as_ref().or(accepted.first());
        let more = values::more(attribute, sample, &hints, &self.text, takes_any_string);
        tried.extend(self.try_values(budget, place, more.into_iter().map(Some)));

        if attribute.kind == AttributeType::Number {
            tried.extend(self.search_bounds(budget, place, &tried));
        }

        self.add_family(index, base, &tried);
        self.repair(budget, index, &tried);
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
            // The component can tell only whether the secret is set. So one value is enough, and a
            // block that sets the secret needs no other.
            match current {
                Some(_) => values.clear(),
                None => values.truncate(1),
            }
        }

        let mut values: Vec<_> = values.into_iter().map(Some).collect();
        if !attribute.required {
            values.insert(0, None);
        }
        values
    }

    /// Finds the smallest and the largest accepted number by bisection, and tries both.
    ///
    /// The bounds are those of the component's validation, so only a rejection counts against a
    /// number. A trap or another failure does not.
    fn search_bounds(&mut self, budget: &Budget<'_>, place: Place, tried: &[usize]) -> Vec<usize> {
        let probe = self.probe;
        let attribute = &probe.attributes[place.attribute];
        let block = &self.found.trials[place.trial].block;

        let mut bounds = Vec::new();
        for (mut accepted, mut rejected) in self.bound_intervals(place, tried) {
            while accepted.abs_diff(rejected) > 1 {
                let middle = accepted.midpoint(rejected);
                let changed = block.with(attribute, Some(&middle.into()));
                match budget.map([changed], |block| probe.check(&block)).pop() {
                    // The budget is spent.
                    None => break,
                    Some(Err(refusal)) if refusal.is_rejection() => rejected = middle,
                    Some(_) => accepted = middle,
                }
            }
            bounds.push(Some(accepted.into()));
        }

        self.try_values(budget, place, bounds)
    }

    /// The intervals in which the lower and the upper bound must lie, each as an accepted and a
    /// rejected number. A side on which no number was rejected has no interval.
    fn bound_intervals(&self, place: Place, tried: &[usize]) -> Vec<(i64, i64)> {
        let attribute = &self.probe.attributes[place.attribute];
        let sorted: BTreeSet<_> = tried
            .iter()
            .chain([&place.trial])
            .filter_map(|trial| {
                let number = self.found.trials[*trial].block.value(attribute)?.as_i64()?;
                Some((number, self.rejection(*trial).is_none()))
            })
            .collect();
        let (numbers, accepted): (Vec<_>, Vec<_>) = sorted.into_iter().unzip();

        let mut intervals = Vec::new();
        if let Some(lowest) = accepted.iter().position(|is_accepted| *is_accepted)
            && lowest > 0
        {
            intervals.push((numbers[lowest], numbers[lowest - 1]));
        }
        if let Some(highest) = accepted.iter().rposition(|is_accepted| *is_accepted)
            && highest + 1 < numbers.len()
        {
            intervals.push((numbers[highest], numbers[highest + 1]));
        }
        intervals
    }

    /// Looks for a second change that makes a rejected block work, because some attributes can
    /// change only together, such as a function and its cost. It changes each other attribute that
    /// the error names. If `changed` is a secret, it also tries the other secrets, one of which may
    /// have to go.
    fn repair(&mut self, budget: &Budget<'_>, changed: usize, tried: &[usize]) {
        let attributes = &self.probe.attributes;
        let mut seen = BTreeSet::new();
        for &trial in tried {
            let Some(message) = self.rejection(trial).map(str::to_owned) else {
                continue;
            };

            for (index, other) in attributes.iter().enumerate() {
                let are_secrets = other.kind.is_hidden() && attributes[changed].kind.is_hidden();
                let is_involved =
                    index != changed && (are_secrets || mentions(&message, &other.name));
                if is_involved && seen.insert((index, message.clone())) {
                    let place = Place {
                        attribute: index,
                        trial,
                    };
                    self.repair_at(budget, place, &message);
                }
            }
        }
    }

    /// Tries values for one attribute of a block that was rejected with `message`, until one works.
    fn repair_at(&mut self, budget: &Budget<'_>, place: Place, message: &str) {
        let attribute = &self.probe.attributes[place.attribute];
        let current = self.found.trials[place.trial].block.value(attribute);
        let mut values = self.first_values(attribute, current);
        let more = values::more(attribute, current, message, "", false);
        values.extend(more.into_iter().take(MAXIMUM_REPAIRS).map(Some));

        for value in values {
            let repaired = self.try_values(budget, place, [value]);
            if repaired.first().is_some_and(|trial| self.works(*trial)) {
                self.add_bases(repaired);
                break;
            }
        }
    }

    /// Tries an attribute that has shown no effect in other working blocks.
    fn retry(&mut self, budget: &Budget<'_>, index: usize) {
        let attribute = &self.probe.attributes[index];
        // A secret that can be neither unset nor read has no variation that the component sees.
        if attribute.kind.is_hidden() && attribute.required && !self.probe.sees_secrets() {
            return;
        }

        for base in self
            .blocks_for_retry(index)
            .into_iter()
            .take(MAXIMUM_RETRIES)
        {
            let mut values = self.found.values(attribute);
            if values.len() > 2 {
                // Enough values are known to work, so keep the first two and the last. The case
                // file's values come first, and the most unusual ones last.
                values.drain(2..values.len() - 1);
            } else {
                // Few values have worked so far, but this block may accept others.
                let current = self.found.trials[base].block.value(attribute);
                values.extend(self.first_values(attribute, current));
            }

            let place = Place {
                attribute: index,
                trial: base,
            };
            let tried = self.try_values(budget, place, values);
            self.add_family(index, base, &tried);

            // The attribute matters in this block, so its other values are worth trying here.
            if self.found.has_effect(index) {
                return self.vary(budget, index, base);
            }
        }
    }

    /// The trials in which to retry an attribute, the most promising first: the bases other than
    /// the main block, then blocks in which another attribute has changed the effect.
    fn blocks_for_retry(&self, attribute: usize) -> Vec<usize> {
        let mut families = self.effective_families();
        families.retain(|family| family.attribute != attribute);
        // An attribute with few values is probably a mode, on which others may depend.
        families.sort_by_key(|family| family.members.len());

        let changed = families
            .iter()
            .flat_map(|family| family.members.iter().skip(1).take(SAMPLE_SIZE));
        distinct(self.found.bases.iter().skip(1).chain(changed).copied())
    }

    /// The families in which the attribute has an effect, each reduced to one member per effect.
    fn effective_families(&self) -> Vec<Family> {
        self.found
            .families
            .iter()
            .map(|family| Family {
                attribute: family.attribute,
                members: self.found.one_per_effect(family),
            })
            .filter(|family| family.members.len() > 1)
            .collect()
    }

    /// Combines values of two attributes, for every pair in turn.
    fn combine(&mut self, budget: &Budget<'_>) {
        let families = self.effective_families();
        let mut pairs = Vec::new();
        for (index, second) in families.iter().enumerate() {
            for first in &families[..index] {
                if first.attribute != second.attribute {
                    pairs.push((first, second));
                }
            }
        }

        let mut random = Mutator::random_source(self.probe.seed);
        // Shuffle the pairs.
        pairs.sort_by_cached_key(|_| random.below(usize::MAX));

        for round in 0..COMBINATIONS {
            for (first, second) in &pairs {
                let one = self.random_member(first, &mut random);
                let other = self.random_member(second, &mut random);
                let attribute = &self.probe.attributes[second.attribute];
                let value = self.found.trials[other].block.value(attribute);
                let block = self.found.trials[one].block.with(attribute, value);

                let tried = self.try_blocks(budget, vec![block]);
                if budget.was_exceeded() {
                    // After the first round, every pair has been tried once.
                    self.found.omits_pairs = round == 0;
                    return;
                }

                // The new block forms a family with each parent from which it differs in only one
                // attribute. It can differ in more, because the parents may have different bases.
                for (attribute, base) in [(second.attribute, one), (first.attribute, other)] {
                    if tried.iter().any(|trial| self.distance(*trial, base) == 1) {
                        self.add_family(attribute, base, &tried);
                    }
                }
            }
        }
    }

    /// Any member of a family but the first.
    fn random_member(&self, family: &Family, random: &mut Mutator) -> usize {
        let members = &family.members[1..];

        // Prefer values with which data can be encrypted.
        let strong: Vec<_> = members
            .iter()
            .copied()
            .filter(|trial| self.found.trials[*trial].strong_key().is_some())
            .collect();
        let members = if strong.is_empty() { members } else { &strong };

        members[random.below(members.len())]
    }

    /// The number of attributes in which the blocks of two trials differ.
    fn distance(&self, one: usize, other: usize) -> usize {
        let one = &self.found.trials[one].block;
        let other = &self.found.trials[other].block;
        one.differences(other, &self.probe.attributes).len()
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

            let family = self
                .found
                .largest_family_with_effect(index)
                .unwrap_or_else(|| self.found.bases().collect());
            let accepted = family
                .iter()
                .filter_map(|trial| trial.block.value(attribute));
            let blocks = accepted
                .clone()
                .take(1)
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
    fn try_blocks(&mut self, budget: &Budget<'_>, blocks: Vec<TrialBlock>) -> Vec<usize> {
        let probe = self.probe;
        let found = &mut self.found;

        let blocks = distinct(blocks);
        let new: Vec<_> = blocks
            .iter()
            .filter(|block| !found.indices.contains_key(block))
            .cloned()
            .collect();

        let trials = budget.map(new, |block| Trial {
            result: probe.run(&block),
            block,
        });
        for trial in trials {
            found
                .indices
                .insert(trial.block.clone(), found.trials.len());
            found.trials.push(trial);
        }

        blocks
            .iter()
            .filter_map(|block| found.indices.get(block))
            .copied()
            .collect()
    }

    fn works(&self, trial: usize) -> bool {
        self.found.trials[trial].result.is_ok()
    }

    fn add_bases(&mut self, trials: Vec<usize>) {
        let working: Vec<_> = trials
            .into_iter()
            .filter(|trial| self.works(*trial))
            .collect();
        self.found.bases = distinct(self.found.bases.iter().copied().chain(working));
    }

    /// Tries the block of `place` with each of the values. `None` leaves the attribute unset.
    fn try_values(
        &mut self,
        budget: &Budget<'_>,
        place: Place,
        values: impl IntoIterator<Item = Option<Value>>,
    ) -> Vec<usize> {
        let declared = &self.probe.attributes[place.attribute];
        let block = &self.found.trials[place.trial].block;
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

    /// The error message, if the trial's block was refused as invalid, by the component or by the
    /// host's rules for a KMS. These are the cases of [`Refusal::is_rejection`].
    fn rejection(&self, trial: usize) -> Option<&str> {
        match &self.found.trials[trial].result {
            Err(Refusal::Rejected(message) | Refusal::Unpaired(message)) => Some(message),
            _ => None,
        }
    }
}

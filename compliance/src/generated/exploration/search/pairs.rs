//! Combines accepted values of two attributes.

use super::Search;
use crate::generated::budget::Budget;
use crate::mutate::Mutator;

/// How many combinations of values are tried for two attributes.
const COMBINATIONS: usize = 4;

impl Search<'_> {
    /// Combines values of two attributes, for every pair in turn.
    pub(super) fn combine(&mut self, budget: &Budget<'_>) {
        let (attributes, variants) = (&self.probe.attributes, self.variants());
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

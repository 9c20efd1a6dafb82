//! Searches a number attribute for the ends of its accepted range.

use std::collections::BTreeSet;

use super::Search;
use crate::generated::budget::Budget;

impl Search<'_> {
    /// Finds the smallest and the largest accepted number by bisection, and tries both.
    pub(super) fn search_bounds(
        &mut self,
        budget: &Budget<'_>,
        place: (usize, usize),
        tried: &[usize],
    ) -> Vec<usize> {
        let (probe, attribute) = (self.probe, &self.probe.attributes[place.0]);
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
        let (block, mut bounds) = (self.found.trials[place.1].block.clone(), Vec::new());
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
}

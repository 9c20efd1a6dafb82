//! The blocks that were tried on a component, and how they relate to each other.

mod search;

use std::collections::{BTreeSet, HashMap};

use keyhost_policy::descriptor::Attribute;
use serde_json::Value;

use super::block::Block;
use super::probe::{KeySource, Refusal, Response, Written};
use super::words::distinct;

/// A block, and what the component made of it.
pub(crate) struct Trial {
    pub(crate) block: Block,
    pub(crate) result: Result<Response, Refusal>,
}

impl Trial {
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
}

impl Exploration {
    /// Every block that was tried.
    pub(crate) fn trials(&self) -> &[Trial] {
        &self.trials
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

    /// The refused blocks that differ from the main block only in this attribute.
    pub(crate) fn refusals(
        &self,
        attribute: &Attribute,
    ) -> impl Iterator<Item = (&Block, &Refusal)> {
        let main = self
            .bases()
            .next()
            .map(|main| main.block.with(attribute, None));
        let trials = self.trials.iter();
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
        distinct(
            self.working()
                .map(|(trial, _)| trial.block.value(attribute).cloned()),
        )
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

//! Checks that a new release of a key provider recovers the keys of an old one.

mod outputs;
mod requests;
mod samples;

use std::collections::BTreeSet;

use keyhost_policy::descriptor::Descriptor;

use super::properties::{Generated, blocks_for_salts, example_exchange};
use crate::check::{Check, CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::generator::{Block, Budget, KeySource, Probe, Salt, Written};
use crate::subject::Kind;
use requests::Tolerance;

pub(crate) const CHECKS: &[Check] = &[Check::new(
    "upgrade/old-keys",
    "The component reproduces the keys made by the earlier release that --against names, so that existing data still decrypts.",
    check,
)];

const EXPECTED: &str = "the key of the old release";

const NO_CASE: &str = "no case works with both releases";

const BUDGET: u64 = 4_500;

fn check(context: &Context<'_>) -> CheckResult {
    let previous = context
        .previous
        .ok_or("there is no release to compare with")?;
    let old = &previous.context;
    if old.subject.kind() != context.subject.kind() {
        return completed(
            [Finding::new(
                "the component",
                "the same kind of plugin",
                "another kind",
            )],
            "",
        );
    }
    if context.subject.kind() == Kind::EphemeralResource {
        return outputs::check(previous, context);
    }
    if context.subject.kind() != Kind::KeyProvider {
        return not_applicable("only key providers have stored data");
    }
    let samples = samples::compare_samples(old, context);
    if !context.is_hosted() {
        return match samples? {
            (_, 0) => Err(NO_CASE.to_owned()),
            (findings, count) => completed(findings, format!("{count} samples")),
        };
    }
    let (Some(old_probe), Some(new_probe)) = (old.probe(), context.probe()) else {
        return Err("a release has no valid descriptor".to_owned());
    };
    let (mut findings, sample_count) = samples.clone().unwrap_or_default();
    let generated = Generated::of(old);
    let is_confirmed = sample_count > 0 && findings.is_empty();
    let releases = Releases::new((old, old_probe), new_probe, is_confirmed);

    let mut own = Vec::new();
    let mut uncompared = Vec::new();
    for (address, block) in &previous.blocks {
        let rejection = block
            .as_ref()
            .ok()
            .and_then(|block| old_probe.check(block).err());
        if let Some(reason) = rejection.filter(|refusal| refusal.is_rejection()) {
            // The operator has probably adapted the block to the new release already.
            context.note(&format!(
                "{address} was not compared, because the old release rejects it: {reason}"
            ));
            continue;
        }
        match block.clone().and_then(|block| releases.compare_own(&block)) {
            Ok(problem) => own.push(problem.map(|actual| Finding::new(address, EXPECTED, actual))),
            Err(reason) => uncompared.push(format!("{address}: {reason}")),
        }
    }
    let own_count = own.len();
    let mut blocks = Vec::from_iter(own.into_iter().flatten());
    let mut count = 0;
    match generated {
        None => context
            .note("not covered: generated blocks, because no case works with the old release"),
        Some(generated) if blocks.is_empty() => {
            (blocks, count) = releases.compare_generated(context, &generated)
        }
        Some(_) => {}
    }
    // A failing block says more than the samples that fail for the same reason.
    if !blocks.is_empty() {
        findings = blocks;
    }
    if findings.is_empty() {
        if let Some(reason) = uncompared.into_iter().next() {
            return Err(reason);
        }
        if sample_count + count + own_count == 0 || old_probe.uses_network() && sample_count == 0 {
            return Err(samples.err().unwrap_or(NO_CASE.to_owned()));
        }
    }
    let own = match own_count {
        0 => String::new(),
        1 => "1 configured block, ".to_owned(),
        _ => format!("{own_count} configured blocks, "),
    };
    completed(
        findings,
        format!("{own}{sample_count} samples and {count} generated keys"),
    )
}

/// How the new release handles a key of the old one.
enum Comparison {
    Same,
    /// The requests differ in a way that may be a change of the service's API.
    Moved(String),
    /// The new release does not accept the block.
    Rejected(String),
    Lost(String),
}

struct Releases<'a> {
    old: &'a Probe<'a>,
    new: &'a Probe<'a>,
    tolerance: Tolerance,
    /// For a network component, metadata that the old release wrote with the mock.
    sample: Option<String>,
}

impl<'a> Releases<'a> {
    /// `is_confirmed` says that the new release recovered the keys of the case file.
    fn new(
        (context, old): (&Context<'_>, &'a Probe<'a>),
        new: &'a Probe<'a>,
        is_confirmed: bool,
    ) -> Self {
        let generated = Generated::of(context);
        let sample = old
            .uses_network()
            .then(|| context.first_response().ok()?.1.decision.metadata);
        let sample = sample.flatten();
        let mut tolerance = Tolerance::new(generated.as_ref());
        // The mock has then shown that the changes in the main block's request keep the key.
        if let Some(main) = generated.and_then(|it| it.blocks.bases().next())
            && is_confirmed
            && old.uses_network()
            && let [
                Ok(KeySource::Request(before)),
                Ok(KeySource::Request(after)),
            ] = [old, new].map(|probe| probe.read(&main.block, sample.as_deref()))
        {
            tolerance.accept(&before, &after);
        }
        Self {
            old,
            new,
            tolerance,
            sample,
        }
    }

    /// What the old release writes for a block. A network component writes nothing without a
    /// server, so this is its request for the sample.
    fn written(&self, block: &Block, written: Option<&Written>) -> Option<Written> {
        if written.is_some() || !self.old.uses_network() {
            return written.cloned();
        }
        Some(Written {
            key: self.old.read(block, self.sample.as_deref()).ok()?,
            metadata: self.sample.clone(),
        })
    }

    fn compare(&self, block: &Block, written: &Written) -> Comparison {
        let metadata = written.metadata.as_deref();
        if let Err(refusal) = self.new.check(block) {
            return Comparison::Rejected(refusal.to_string());
        }
        if let Some(name) = self.changed_default(block) {
            return Comparison::Lost(format!("the default of `{name}` changes"));
        }
        let comparison = match (&written.key, self.new.read(block, metadata)) {
            (KeySource::Request(old), Ok(KeySource::Request(new)))
                if self.old.is_kms()
                    && self.new.is_kms()
                    && old.key_in_response != new.key_in_response =>
            {
                Comparison::Lost(format!(
                    "the key is read as {} instead of {}",
                    new.key_in_response, old.key_in_response
                ))
            }
            (old, Ok(new)) if *old == new => Comparison::Same,
            (_, Err(refusal)) => Comparison::Lost(refusal.to_string()),
            (KeySource::Request(old), Ok(KeySource::Request(new))) => {
                match self.tolerance.loss(old, &new) {
                    Some(loss) => Comparison::Lost(loss),
                    None => Comparison::Moved(old.difference(&new)),
                }
            }
            (KeySource::Recipe(old), Ok(KeySource::Recipe(new))) => {
                Comparison::Lost(old.difference(&new))
            }
            _ => Comparison::Lost("the key is different".to_owned()),
        };
        // keyhost never encrypts with a key that the old release cannot recover itself.
        let is_lost = matches!(comparison, Comparison::Lost(_));
        if is_lost && self.old.read(block, metadata).ok().as_ref() != Some(&written.key) {
            Comparison::Same
        } else {
            comparison
        }
    }

    /// A default that the block relies on and that changes, in a component whose later requests
    /// the suite cannot see.
    fn changed_default(&self, block: &Block) -> Option<&str> {
        let default =
            |descriptor: &Descriptor, name| Some(descriptor.attribute(name)?.default.clone());
        let mut unset = self
            .old
            .attributes
            .iter()
            .filter(|it| block.get(&it.name).is_none());
        let changed = unset.find(|it| {
            it.default.is_some()
                && default(self.new.descriptor, &it.name).is_some_and(|new| new != it.default)
        });
        changed
            .filter(|_| self.old.uses_network())
            .map(|it| it.name.as_str())
    }

    /// The problem with one of the operator's blocks. An error says why it cannot be compared.
    fn compare_own(&self, block: &Block) -> Result<Option<String>, String> {
        let response = self.old.run(block).map_err(|refusal| refusal.to_string())?;
        let written = self.written(block, response.written.as_ref());
        let written =
            written.ok_or("the old release writes no metadata for it without a server")?;
        Ok(match self.compare(block, &written) {
            Comparison::Same | Comparison::Moved(_) => None,
            Comparison::Rejected(reason) => Some(format!(
                "the new release rejects the block: {reason:.150}; if you will adapt it, pass --skip-upgrade-check"
            )),
            Comparison::Lost(loss) => Some(loss),
        })
    }

    /// The findings for generated blocks, and how many keys were compared.
    fn compare_generated(
        &self,
        context: &Context<'_>,
        generated: &Generated<'_>,
    ) -> (Vec<Finding>, usize) {
        let budget = Budget::new(self.new, BUDGET);
        let salting = Budget::new(self.old, BUDGET / 10);
        let trials = generated.blocks.working();
        let trials = trials
            .filter(|(trial, response)| trial.written().is_some() || response.written.is_none());
        let mut keys: Vec<_> = trials
            .map(|(trial, _)| (&trial.block, trial.written().cloned()))
            .collect();
        let blocks = blocks_for_salts(generated);
        let salted = Salt::all().flat_map(|salt| blocks.iter().map(move |block| (*block, salt)));
        keys.extend(salting.map(salted, |(block, salt)| {
            (
                block,
                self.old.write(block, salt).ok().and_then(|it| it.written),
            )
        }));
        if let Some(example) = example_exchange(generated) {
            keys.extend(salting.map(example.variants, |variant| {
                (
                    example.block,
                    self.old.wrap_with(example.block, &variant.response).ok(),
                )
            }));
        }
        let results = budget.map(keys, |(block, written)| {
            let written = self.written(block, written.as_ref())?;
            let comparison = self.compare(block, &written);
            // The user of a rejected block can edit it, but must then still be able to read the data.
            if let (Comparison::Rejected(_), Some(main)) =
                (&comparison, generated.blocks.bases().next())
                && let Comparison::Lost(loss) = self.compare(&main.block, &written)
            {
                return Some((block, Comparison::Lost(loss)));
            }
            Some((block, comparison))
        });
        if budget.was_exceeded() || !generated.blocks.unfinished.is_empty() {
            context.note("not covered: the run is bounded, and left out some blocks");
        }
        let mut failures = Vec::new();
        let mut count = 0;
        let mut noted = BTreeSet::new();
        for (block, comparison) in results.into_iter().flatten() {
            count += usize::from(!matches!(comparison, Comparison::Rejected(_)));
            match comparison {
                Comparison::Lost(loss) => failures.push((block.clone(), loss)),
                Comparison::Rejected(reason) if noted.insert("rejected") => {
                    let block = generated.changes(block);
                    context.note(&format!(
                        "the new release rejects {block}, which the old one accepts: {reason}"
                    ));
                }
                Comparison::Moved(difference) if noted.insert("moved") => {
                    context.note(&format!("not covered: whether the service accepts the new request, which {difference}"));
                }
                _ => {}
            }
        }
        let mut examples = generated.smallest(failures, |block| {
            let response = self.old.run(block).ok()?;
            match self.compare(block, &self.written(block, response.written.as_ref())?) {
                Comparison::Lost(loss) => Some(loss),
                _ => None,
            }
        });
        if examples.is_empty() {
            examples.extend(self.edit_after_upgrade(context, generated));
        }
        let findings = examples.iter().map(|(block, loss)| {
            let actual = format!("this block's data is unreadable after the upgrade: {loss}");
            Finding::of_block(&self.new.hcl(block), EXPECTED, actual)
        });
        (findings.collect(), count)
    }

    /// Finds a cost, hash or length that the new release takes from the block when it reads the old
    /// format, although the old release did not. That is typical of a new attribute.
    fn edit_after_upgrade(
        &self,
        context: &Context<'_>,
        generated: &Generated<'_>,
    ) -> Option<(Block, String)> {
        let main = generated.blocks.bases().next()?;
        let Written {
            metadata,
            key: KeySource::Recipe(key),
        } = main.written()?
        else {
            return None;
        };
        let new = Generated::of(context)?;
        let metadata = metadata.as_deref();
        let attributes = self.new.attributes.iter().filter(|it| !it.kind.is_hidden());
        let edited = attributes.flat_map(|attribute| {
            let values = new.blocks.values(attribute).into_iter().take(4);
            values.map(|value| main.block.with(attribute, value.as_ref()))
        });
        let losses = Budget::new(self.new, BUDGET / 10).map(edited, |block| {
            self.new.check(&block).ok()?;
            let KeySource::Recipe(read) = self.new.read(&block, metadata).ok()? else {
                return None;
            };
            let was_lost = || matches!(self.old.read(&block, metadata), Ok(KeySource::Recipe(old)) if old != *key);
            let loss = format!("for data from before this block was edited, {}", key.difference(&read));
            (key.differs_in_parameters(&read) && !was_lost()).then_some((block, loss))
        });
        losses.into_iter().flatten().next()
    }
}

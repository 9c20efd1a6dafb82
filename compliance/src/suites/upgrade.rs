//! Checks that a new release of a key provider recovers the keys of an old one.

mod new_keys;
mod outputs;
mod requests;
mod rollback;
mod samples;

use super::properties::{Generated, blocks_for_salts, example_exchange};
use crate::check::{Check, CheckResult, Finding, Requirement, completed, not_applicable};
use crate::context::{Context, Previous};
use crate::generator::{Budget, KeySource, Probe, Salt, TrialBlock, Written};
use crate::skip::Skip;
use crate::subject::Kind;
use requests::Tolerance;

pub(super) const CHECKS: &[Check] = &[OLD_KEYS];

pub(crate) const OLD_KEYS: Check = Check::new(
    "upgrade/old-keys",
    "The component reproduces the keys made by the earlier release that --against names, so that existing data still decrypts.",
    check,
)
.requires(Requirement::EarlierRelease);

const EXPECTED: &str = "the key of the old release";

const NO_CASE: &str = "no case works with both releases";

const NO_DESCRIPTOR: &str = "a release has no valid descriptor";

const BUDGET: u64 = 4_500;

fn check(context: &Context<'_>) -> CheckResult {
    let previous = context
        .previous
        .ok_or_else(|| Skip::blocked("there is no release to compare with"))?;
    let kind = context.subject.kind();
    if previous.context.subject.kind() != kind {
        let finding = Finding::new("the component", "the same kind of plugin", "another kind");
        return completed([finding], "");
    }

    match kind {
        Kind::KeyProvider => compare_keys(previous, context),
        Kind::EphemeralResource => outputs::check(previous, context),
        Kind::CredentialsHelper => not_applicable("only key providers have stored data"),
    }
}

/// Compares the keys of the case file's samples, the operator's blocks and generated blocks.
fn compare_keys(previous: &Previous<'_>, context: &Context<'_>) -> CheckResult {
    let old = &previous.context;
    let samples = samples::compare_samples(old, context);
    if !context.is_hosted() {
        return match samples? {
            (_, 0) => Err(Skip::blocked(NO_CASE)),
            (findings, count) => completed(findings, format!("{count} samples")),
        };
    }

    let old_probe = old.probe().ok_or_else(|| Skip::blocked(NO_DESCRIPTOR))?;
    let new_probe = context
        .probe()
        .ok_or_else(|| Skip::blocked(NO_DESCRIPTOR))?;
    let (mut findings, sample_count) = samples.clone().unwrap_or_default();
    let generated = Generated::of(old);
    let is_confirmed = sample_count > 0 && findings.is_empty();
    let releases = Releases::new(old, old_probe, new_probe, is_confirmed);

    let configured = releases.compare_configured(previous, context);
    let own_count = configured.count;
    let mut blocks = configured.findings;
    let mut count = 0;
    match generated {
        None => context
            .note("not covered: generated blocks, because no case works with the old release"),
        Some(generated) if blocks.is_empty() => {
            (blocks, count) = releases.compare_generated(context, &generated);
        }
        Some(_) => {}
    }

    // A failing block says more than the samples that fail for the same reason.
    if !blocks.is_empty() {
        findings = blocks;
    }
    if findings.is_empty() {
        if let Some(reason) = configured.first_uncompared {
            return Err(Skip::Blocked(reason));
        }
        if sample_count + count + own_count == 0 || old_probe.uses_network() && sample_count == 0 {
            return Err(samples.err().unwrap_or_else(|| Skip::blocked(NO_CASE)));
        }
        new_keys::note_changes(previous, context, &releases);
        rollback::note_if_one_way(previous, context, &releases);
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

/// The results for the operator's blocks.
#[derive(Default)]
struct Configured {
    findings: Vec<Finding>,
    /// How many blocks were compared.
    count: usize,
    /// The address of a block that could not be compared, with the reason.
    first_uncompared: Option<String>,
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
        context: &Context<'_>,
        old: &'a Probe<'a>,
        new: &'a Probe<'a>,
        is_confirmed: bool,
    ) -> Self {
        let generated = Generated::of(context);
        let sample = if old.uses_network()
            && let Ok((_, first)) = context.first_response()
        {
            first.decision.metadata
        } else {
            None
        };

        let mut tolerance = Tolerance::new(generated.as_ref());
        // The mock has then shown that the changes in the main block's request keep the key.
        if let Some(main) = generated.and_then(|generated| generated.blocks.bases().next())
            && is_confirmed
            && old.uses_network()
            && let [
                Ok(KeySource::ObservedRequest(before)),
                Ok(KeySource::ObservedRequest(after)),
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

    /// The comparison in which the new release writes, and the old one reads.
    fn reversed(&self, new: &Context<'_>) -> Self {
        Self::new(new, self.new, self.old, false)
    }

    /// What the old release writes for a block. A network component writes nothing without a
    /// server, so this is its request for the sample.
    fn written(&self, block: &TrialBlock, written: Option<&Written>) -> Option<Written> {
        if written.is_some() || !self.old.uses_network() {
            return written.cloned();
        }

        Some(Written {
            key: self.old.read(block, self.sample.as_deref()).ok()?,
            metadata: self.sample.clone(),
        })
    }

    fn compare(&self, block: &TrialBlock, written: &Written) -> Comparison {
        let metadata = written.metadata.as_deref();
        if let Err(refusal) = self.new.check(block) {
            return Comparison::Rejected(refusal.to_string());
        }
        if let Some(name) = self.changed_default(block) {
            return Comparison::Lost(format!("the default of `{name}` changes"));
        }

        let comparison = match (&written.key, self.new.read(block, metadata)) {
            (KeySource::ObservedRequest(old), Ok(KeySource::ObservedRequest(new)))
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
            (KeySource::ObservedRequest(old), Ok(KeySource::ObservedRequest(new))) => {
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
    fn changed_default(&self, block: &TrialBlock) -> Option<&str> {
        if !self.old.uses_network() {
            return None;
        }

        let changed = self.old.attributes.iter().find(|old| {
            let is_relied_on = old.default.is_some() && block.get(&old.name).is_none();
            let new = self.new.descriptor.attribute(&old.name);
            is_relied_on && new.is_some_and(|new| new.default != old.default)
        })?;
        Some(&changed.name)
    }

    fn compare_configured(&self, previous: &Previous<'_>, context: &Context<'_>) -> Configured {
        let mut configured = Configured::default();
        for (address, block) in &previous.blocks {
            if let Ok(block) = block
                && let Err(reason) = self.old.check(block)
                && reason.is_rejection()
            {
                // The operator has probably adapted the block to the new release already.
                context.note(&format!(
                    "{address} was not compared, because the old release rejects it: {reason}"
                ));
                continue;
            }

            match block.clone().and_then(|block| self.compare_own(&block)) {
                Ok(problem) => {
                    configured.count += 1;
                    if let Some(actual) = problem {
                        configured
                            .findings
                            .push(Finding::new(address, EXPECTED, actual));
                    }
                }
                Err(reason) => {
                    configured
                        .first_uncompared
                        .get_or_insert(format!("{address}: {reason}"));
                }
            }
        }

        configured
    }

    /// The problem with one of the operator's blocks. An error says why it cannot be compared.
    fn compare_own(&self, block: &TrialBlock) -> Result<Option<String>, String> {
        let response = self.old.run(block).map_err(|refusal| refusal.to_string())?;
        let written = self
            .written(block, response.written.as_ref())
            .ok_or("the old release writes no metadata for it without a server")?;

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
        let results = budget.map(self.old_keys(generated), |(block, written)| {
            let written = self.written(block, written.as_ref())?;
            let comparison = self.compare(block, &written);
            // The user of a rejected block can edit it, but must then still be able to read the data.
            if matches!(comparison, Comparison::Rejected(_))
                && let Some(main) = generated.blocks.bases().next()
                && let Comparison::Lost(loss) = self.compare(&main.block, &written)
            {
                return Some((block, Comparison::Lost(loss)));
            }
            Some((block, comparison))
        });
        if budget.was_exceeded() || !generated.blocks.unfinished.is_empty() {
            context.note("not covered: the run is bounded, and left out some blocks");
        }

        let results: Vec<_> = results.into_iter().flatten().collect();
        note_changes(context, generated, &results);

        let mut failures = Vec::new();
        let mut count = 0;
        for (block, comparison) in results {
            match comparison {
                Comparison::Rejected(_) => continue,
                Comparison::Lost(loss) => failures.push((block.clone(), loss)),
                Comparison::Same | Comparison::Moved(_) => {}
            }
            count += 1;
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

    /// What the old release writes for generated blocks, unusual salts and other wrap responses.
    fn old_keys<'b>(&self, generated: &'b Generated<'_>) -> Vec<(&'b TrialBlock, Option<Written>)> {
        let budget = Budget::new(self.old, BUDGET / 10);
        let mut keys: Vec<_> = generated
            .blocks
            .working()
            .filter(|(trial, response)| trial.written().is_some() || response.written.is_none())
            .map(|(trial, _)| (&trial.block, trial.written().cloned()))
            .collect();

        let blocks = blocks_for_salts(generated);
        let salted = Salt::all().flat_map(|salt| blocks.iter().map(move |block| (*block, salt)));
        keys.extend(budget.map(salted, |(block, salt)| {
            let response = self.old.write(block, salt).ok();
            (block, response.and_then(|response| response.written))
        }));

        if let Some(example) = example_exchange(generated) {
            keys.extend(budget.map(example.variants, |variant| {
                let written = self.old.wrap_with(example.block, &variant.response).ok();
                (example.block, written)
            }));
        }

        keys
    }

    /// Finds a cost, hash or length that the new release takes from the block when it reads the old
    /// format, although the old release did not. That is typical of a new attribute.
    fn edit_after_upgrade(
        &self,
        context: &Context<'_>,
        generated: &Generated<'_>,
    ) -> Option<(TrialBlock, String)> {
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
        let edited = self
            .new
            .attributes
            .iter()
            .filter(|attribute| !attribute.kind.is_hidden())
            .flat_map(|attribute| {
                let values = new.blocks.values(attribute).into_iter().take(4);
                values.map(|value| main.block.with(attribute, value.as_ref()))
            });

        let losses = Budget::new(self.new, BUDGET / 10).map(edited, |block| {
            self.new.check(&block).ok()?;
            let KeySource::Recipe(read) = self.new.read(&block, metadata).ok()? else {
                return None;
            };

            if !key.differs_in_parameters(&read) {
                return None;
            }
            if let Ok(KeySource::Recipe(old)) = self.old.read(&block, metadata)
                && old != *key
            {
                return None;
            }

            let loss = format!(
                "for data from before this block was edited, {}",
                key.difference(&read)
            );
            Some((block, loss))
        });

        losses.into_iter().flatten().next()
    }
}

/// Notes the first block that the new release rejects, and the first request that has moved.
fn note_changes(
    context: &Context<'_>,
    generated: &Generated<'_>,
    results: &[(&TrialBlock, Comparison)],
) {
    let mut noted_rejection = false;
    let mut noted_move = false;

    for (block, comparison) in results {
        match comparison {
            Comparison::Rejected(reason) if !noted_rejection => {
                noted_rejection = true;
                let block = generated.changes(block);
                context.note(&format!(
                    "the new release rejects {block}, which the old one accepts: {reason}"
                ));
            }
            Comparison::Moved(difference) if !noted_move => {
                noted_move = true;
                context.note(&format!(
                    "not covered: whether the service accepts the new request, which {difference}"
                ));
            }
            _ => {}
        }
    }
}

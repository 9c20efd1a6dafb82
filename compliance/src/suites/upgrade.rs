//! `upgrade/old-keys`: checks that a new release of a component does not lose the data of an old
//! one.
//!
//! For a key provider, the old release writes metadata, and the new one must recover the same key
//! from it. The blocks come from three sources:
//!
//! - *Samples* are the case file's blocks and metadata. [`samples`] compares them.
//! - *Configured* blocks are the operator's own, which `keyhost add` supplies.
//! - *Generated* blocks are those that the suite derives from the old release's *main block*, the
//!   one in `[provide]`, and from its other cases.
//!
//! The last two run offline, through a [`Probe`]. So if a service returns the key, the requests for
//! it are compared instead, by the rules in [`requests`]. For an ephemeral resource, [`outputs`]
//! compares the deterministic outputs.
//!
//! Throughout, `context` is that of the new release, and `previous.context` that of the old one.

mod merged_values;
mod new_keys;
mod outputs;
mod requests;
mod rollback;
mod samples;

use keyhost_policy::kind::PluginKind;

use super::properties::{Generated, blocks_for_salts, example_exchange};
use crate::check::{Check, CheckResult, Finding, Requirement, completed, not_applicable};
use crate::context::{Context, Previous};
use crate::generator::{Budget, KeySource, ObservedRequest, Probe, Salt, TrialBlock, Written};
use crate::skip::Skip;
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

const LEFT_OUT: &str = "not covered: the run is bounded, and left out some blocks";

/// The budget for comparing generated blocks, and again for finding merged values, in cheap calls
/// of the component.
const BUDGET: u64 = 4_500;

/// The budget for writing unusual metadata, and again for trying edits after the upgrade.
const EXTRA_BUDGET: u64 = BUDGET / 10;

/// How many values of each attribute are tried as edits after the upgrade.
const VALUES_PER_EDIT: usize = 4;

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
        PluginKind::KeyProvider => compare_keys(previous, context),
        PluginKind::EphemeralResource => outputs::check(previous, context),
        PluginKind::CredentialsHelper => not_applicable("only key providers have stored data"),
    }
}

fn compare_keys(previous: &Previous<'_>, context: &Context<'_>) -> CheckResult {
    let old = &previous.context;
    let samples = samples::compare_samples(old, context);

    // The other blocks may be comparable even if the samples are not.
    let (samples, why_no_samples) = match samples {
        Ok(samples) => (samples, None),
        Err(skip) => (Compared::default(), Some(skip)),
    };

    let old_probe = old.probe().ok_or_else(|| Skip::blocked(NO_DESCRIPTOR))?;
    let new_probe = context
        .probe()
        .ok_or_else(|| Skip::blocked(NO_DESCRIPTOR))?;
    let old_blocks = Generated::of(old);
    let mut releases = Releases::new(old, old_probe, new_probe);
    let have_samples_passed = samples.count > 0 && samples.findings.is_empty();
    if have_samples_passed && let Some(old_blocks) = &old_blocks {
        releases.accept_request_changes(&old_blocks.main.block);
    }

    let (configured, first_uncompared) = releases.compare_configured(previous, context);
    let generated = match old_blocks {
        None => {
            context
                .note("not covered: generated blocks, because no case works with the old release");
            Compared::default()
        }
        // Only the configured blocks would be reported.
        Some(_) if !configured.findings.is_empty() => Compared::default(),
        Some(old_blocks) => releases.compare_generated(context, &old_blocks),
    };

    // Only one source is reported. A failing block says more than the samples that fail for the
    // same reason.
    let summary = summarize(configured.count, samples.count, generated.count);
    for findings in [configured.findings, generated.findings, samples.findings] {
        if !findings.is_empty() {
            return completed(findings, summary);
        }
    }

    // No loss was found, but the check must not pass if one of the operator's blocks could not be
    // compared. A block that the old release rejects is exempt, and has a note instead.
    if let Some(reason) = first_uncompared {
        return Err(Skip::Blocked(reason));
    }
    // Offline, a network component shows only its first request. Only a sample, which runs against
    // the user's test server, shows its key.
    let is_untested = samples.count + configured.count + generated.count == 0;
    if is_untested || old_probe.uses_network() && samples.count == 0 {
        return Err(why_no_samples.unwrap_or_else(|| Skip::blocked(NO_CASE)));
    }

    new_keys::note_changes(previous, context, &releases);
    rollback::note_if_one_way(previous, context, &releases);
    completed([], summary)
}

fn summarize(configured: usize, samples: usize, generated: usize) -> String {
    let own = match configured {
        0 => String::new(),
        1 => "1 configured block, ".to_owned(),
        _ => format!("{configured} configured blocks, "),
    };
    format!("{own}{samples} samples and {generated} generated keys")
}

/// The results for one source of blocks.
#[derive(Default)]
struct Compared {
    findings: Vec<Finding>,
    /// How many keys were compared.
    count: usize,
}

/// How the new release handles a key of the old one.
enum Comparison {
    /// The upgrade loses nothing.
    Same,
    /// The requests differ, but the new one still sends the values that may select the key, as
    /// after a change of the service's API. This passes, with a note if the block is a generated
    /// one.
    Moved(String),
    /// The new release does not accept the block.
    Rejected(String),
    Lost(String),
}

/// What each release of a network component sends for one block.
struct SentRequests {
    old: ObservedRequest,
    new: ObservedRequest,
}

/// Writes data with `old`, and reads it with `new`.
struct Releases<'a> {
    old: &'a Probe<'a>,
    new: &'a Probe<'a>,
    /// Tells a request that has only moved from one that may get another key.
    tolerance: Tolerance,
    /// For a network component, metadata that the old release wrote with the test server.
    sample: Option<String>,
}

impl<'a> Releases<'a> {
    fn new(old_context: &Context<'_>, old: &'a Probe<'a>, new: &'a Probe<'a>) -> Self {
        // `Tolerance` needs the generated blocks to tell which URL segments are API constants.
        let generated = Generated::of(old_context);
        let sample = if old.uses_network()
            && let Ok((_, first)) = old_context.request_new_key()
        {
            first.decision.metadata
        } else {
            None
        };

        Self {
            old,
            new,
            tolerance: Tolerance::new(generated.as_ref()),
            sample,
        }
    }

    /// Tolerates the ways in which a network component's request for the main block has changed.
    /// The samples must have passed: the test server has then shown that those keep the key. The
    /// same parts of the request may then change for every block.
    fn accept_request_changes(&mut self, main: &TrialBlock) {
        if !self.old.uses_network() {
            return;
        }

        if let Some(sent) = self.sample_requests(main) {
            self.tolerance.accept(&sent.old, &sent.new);
        }
    }

    /// The requests with which the old and the new release of a network component read the sample.
    /// `None` if either rejects the block.
    fn sample_requests(&self, block: &TrialBlock) -> Option<SentRequests> {
        let request = |release: &Probe<'_>| {
            release.check(block).ok()?;
            match release.read(block, self.sample.as_deref()).ok()? {
                KeySource::Request(request) => Some(request),
                KeySource::Recipe(_) => None,
            }
        };
        Some(SentRequests {
            old: request(self.old)?,
            new: request(self.new)?,
        })
    }

    /// The comparison in which the new release writes, and the old one reads.
    fn reversed(&self, context: &Context<'_>) -> Self {
        Self::new(context, self.new, self.old)
    }

    /// The data to compare for a block, given what the old release has `written` for it offline. A
    /// network component writes nothing offline, so it gets the sample, and its request to read
    /// that stands for the key.
    fn old_data(&self, block: &TrialBlock, written: Option<&Written>) -> Option<Written> {
        if written.is_some() || !self.old.uses_network() {
            return written.cloned();
        }

        Some(Written {
            key: self.old.read(block, self.sample.as_deref()).ok()?,
            metadata: self.sample.clone(),
        })
    }

    /// Reads data of the old release with the new one, under `block`.
    fn compare(&self, block: &TrialBlock, written: &Written) -> Comparison {
        let metadata = written.metadata.as_deref();
        if let Err(refusal) = self.new.check(block) {
            return Comparison::Rejected(refusal.to_string());
        }
        if let Some(name) = self.changed_default(block) {
            return Comparison::Lost(format!("the default of `{name}` changes"));
        }

        let comparison = match (&written.key, self.new.read(block, metadata)) {
            // This comes first: equal requests still give another key if the host reads it from
            // another field of the response. Only a KMS component names such a field.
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

        // The upgrade is not to blame if the old release cannot recover the key under this block
        // either. keyhost never encrypts with a key that its own block does not recover.
        let old_recovers = || self.old.read(block, metadata).ok().as_ref() == Some(&written.key);
        match comparison {
            Comparison::Lost(_) if !old_recovers() => Comparison::Same,
            other => other,
        }
    }

    /// An attribute of a network component that the block leaves unset, and whose default changes.
    /// It may select the key in a later request, which the suite cannot see offline.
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

    /// Also returns the address of the first block that could not be compared, with the reason.
    fn compare_configured(
        &self,
        previous: &Previous<'_>,
        context: &Context<'_>,
    ) -> (Compared, Option<String>) {
        let mut configured = Compared::default();
        let mut first_uncompared = None;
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

            match block
                .clone()
                .and_then(|block| self.configured_problem(&block))
            {
                Ok(problem) => {
                    configured.count += 1;
                    if let Some(actual) = problem {
                        configured
                            .findings
                            .push(Finding::new(address, EXPECTED, actual));
                    }
                }
                Err(reason) => {
                    first_uncompared.get_or_insert(format!("{address}: {reason}"));
                }
            }
        }

        (configured, first_uncompared)
    }

    /// The problem with one of the operator's blocks. An error says why it cannot be compared.
    fn configured_problem(&self, block: &TrialBlock) -> Result<Option<String>, String> {
        let response = self.old.run(block).map_err(|refusal| refusal.to_string())?;
        let written = self
            .old_data(block, response.written.as_ref())
            .ok_or("the old release writes no metadata for it without a server")?;

        Ok(match self.compare(block, &written) {
            Comparison::Same | Comparison::Moved(_) => None,
            Comparison::Rejected(reason) => Some(format!(
                "the new release rejects the block: {reason:.150}; if you will adapt it, pass --skip-upgrade-check"
            )),
            Comparison::Lost(loss) => Some(loss),
        })
    }

    fn compare_generated(&self, context: &Context<'_>, generated: &Generated<'_>) -> Compared {
        let budget = Budget::new(self.new, BUDGET);
        let results = budget.map(self.old_keys(generated), |(block, written)| {
            let written = self.old_data(block, written.as_ref())?;
            let comparison = self.compare(block, &written);

            // The new release may reject a block, such as one with a hash that it drops, if the
            // data is readable once the user has corrected it. The main block stands for the
            // corrected one. If it selects another key even in the old release, `compare` finds no
            // loss, and `note_unknown_correction` reports that.
            if matches!(comparison, Comparison::Rejected(_))
                && let Comparison::Lost(loss) = self.compare(&generated.main.block, &written)
            {
                return Some((block, Comparison::Lost(loss)));
            }
            Some((block, comparison))
        });
        if budget.was_exceeded() || !generated.blocks.unfinished.is_empty() {
            context.note(LEFT_OUT);
        }

        let results: Vec<_> = results.into_iter().flatten().collect();
        note_first_differences(context, generated, &results);
        self.note_unknown_correction(context, generated, &results);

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

        // The closure tries smaller blocks. If none of them fails, the original failure stays.
        let mut examples = generated.smallest_failures(failures, |block| {
            let response = self.old.run(block).ok()?;
            match self.compare(block, &self.old_data(block, response.written.as_ref())?) {
                Comparison::Lost(loss) => Some(loss),
                _ => None,
            }
        });
        if examples.is_empty() {
            examples.extend(self.edit_after_upgrade(context, generated));
        }

        let mut findings = Vec::new();
        for (block, loss) in examples {
            let actual = format!("this block's data is unreadable after the upgrade: {loss}");
            findings.push(Finding::of_block(&self.new.hcl(&block), EXPECTED, actual));
        }
        if findings.is_empty() {
            findings.extend(merged_values::find(context, self, generated));
        }
        Compared { findings, count }
    }

    /// Notes the first rejected block whose data even the old release cannot read under the main
    /// block, as with `context = "STATE"`. That is no finding, because a correction that the suite
    /// cannot guess may read it, such as a renamed attribute.
    fn note_unknown_correction(
        &self,
        context: &Context<'_>,
        generated: &Generated<'_>,
        results: &[(&TrialBlock, Comparison)],
    ) {
        // If a block differs in several attributes, an accepted one may be what selects the key.
        let main = &generated.main.block;
        let rejected = results.iter().filter(|(block, comparison)| {
            matches!(comparison, Comparison::Rejected(_))
                && block.differences(main, &self.old.attributes).len() == 1
        });
        let unreadable = Budget::new(self.old, EXTRA_BUDGET).map(rejected, |(block, _)| {
            let response = self.old.run(block).ok()?;
            let Written { metadata, key } = self.old_data(block, response.written.as_ref())?;
            let read = self.old.read(main, metadata.as_deref());
            (read.ok() != Some(key)).then_some(*block)
        });

        if let Some(block) = unreadable.into_iter().flatten().next() {
            let block = generated.describe(block);
            context.note(&format!(
                "not covered: whether a corrected block reads the data of {block}, which the new release rejects; the main block selects another key"
            ));
        }
    }

    /// What the old release writes for each generated block, for a few blocks with salts that an
    /// encoding may damage, and for variants of a KMS's wrap response.
    fn old_keys<'b>(&self, generated: &'b Generated<'_>) -> Vec<(&'b TrialBlock, Option<Written>)> {
        let budget = Budget::new(self.old, EXTRA_BUDGET);
        let mut keys = Vec::new();
        for (trial, response) in generated.blocks.working() {
            // A key that is too weak to encrypt protects no data. A network component writes no key
            // offline, so its blocks stay, with `None`, and `old_data` supplies the sample.
            let is_weak = response.written.is_some() && trial.strong_key().is_none();
            if !is_weak {
                keys.push((&trial.block, trial.strong_key().cloned()));
            }
        }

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
    /// format, although the old release did not. That is typical of a new attribute: its
    /// default keeps the old keys, but a user who sets it after the upgrade loses their data.
    fn edit_after_upgrade(
        &self,
        context: &Context<'_>,
        generated: &Generated<'_>,
    ) -> Option<(TrialBlock, String)> {
        let main = generated.main;
        let Written {
            metadata,
            key: KeySource::Recipe(key),
        } = main.strong_key()?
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
                let values = new
                    .blocks
                    .values(attribute)
                    .into_iter()
                    .take(VALUES_PER_EDIT);
                values.map(|value| main.block.with(attribute, value.as_ref()))
            });

        let losses = Budget::new(self.new, EXTRA_BUDGET).map(edited, |block| {
            self.new.check(&block).ok()?;
            let KeySource::Recipe(read) = self.new.read(&block, metadata).ok()? else {
                return None;
            };

            if !key.differs_in_parameters(&read) {
                return None;
            }
            // The upgrade is not to blame if this edit changes the key in the old release too.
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
fn note_first_differences(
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
                let block = generated.describe(block);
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

//! Takes leases from `open` to `close`, one at a time, and records what happens for the checks.

use serde_json::Value;

use super::{resource, with_request};
use crate::check::is_refusal;
use crate::context::Context;
use crate::recorded::{BlockOrigin, Cycle, Leases, Sequence, Term};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::{Ephemeral, Failure, Lease, Settings};

/// The maximum number of blocks whose leases are opened.
const MAXIMUM_BLOCKS: usize = 16;

/// Runs the main block, then each other block that names the mock.
pub(super) fn run_all(context: &Context<'_>) -> Result<Vec<Leases>, Skip> {
    let (_, main) = context.ephemeral_case()?;
    let first = run_block(context, main.clone(), BlockOrigin::Case, String::new())?;
    let mut all = vec![first];

    for (settings, origin) in other_blocks(context) {
        let is_known = all.iter().any(|known| {
            known.settings.attributes == settings.attributes
                && known.settings.secrets == settings.secrets
        });
        if is_known || !context.names_mock(&settings) {
            continue;
        }
        if all.len() == MAXIMUM_BLOCKS {
            context.note(&format!(
                "not covered: the leases of all but {MAXIMUM_BLOCKS} blocks"
            ));
            break;
        }

        let suffix = suffix(&settings, &main);
        all.push(run_block(context, settings, origin, suffix)?);
    }

    Ok(all)
}

/// The blocks of the valid cases and, with a mock, of the examples without a failure.
///
/// An author may copy an example's requests from the component, along with their mistakes. Only a
/// server shows whether they really end the lease.
fn other_blocks(context: &Context<'_>) -> impl Iterator<Item = (Settings, BlockOrigin)> {
    let cases = context
        .valid_cases()
        .map(|(settings, _)| (settings, BlockOrigin::Case));
    let examples = context
        .until_timeout(context.examples)
        .filter(|example| context.service.has_mock() && !example.has_failure())
        .filter_map(|example| context.example_block(example).ok())
        .map(|settings| (settings, BlockOrigin::Example));

    cases.chain(examples)
}

/// The words that tell a block from the main one.
fn suffix(settings: &Settings, main: &Settings) -> String {
    let mut own = settings.attributes.clone();
    own.retain(|name, value| main.attributes.get(name) != Some(value));

    if own.is_empty() {
        ", with fewer attributes or other secrets".to_owned()
    } else {
        format!(", with {}", Value::from(own))
    }
}

/// Runs each sequence that applies to the leases of one block.
fn run_block(
    context: &Context<'_>,
    settings: Settings,
    origin: BlockOrigin,
    suffix: String,
) -> Result<Leases, Skip> {
    let mut cycles = Vec::new();
    let mut failure = None;

    for sequence in [
        Sequence::NoRenewal,
        Sequence::TwoRenewals,
        Sequence::LostRenewal,
    ] {
        context.service.take_unanswered();
        let result = run_cycle(context, &*resource(context, &settings)?, sequence);
        let unanswered = context.service.take_unanswered();
        if let Some(request) = &unanswered {
            context.note(&format!(
                "not covered: {request}, which got status 404 because no example has it"
            ));
        }

        match result {
            // Only the main block must have examples.
            _ if unanswered.is_some() && !suffix.is_empty() => break,
            // An example has one renewal, after which the lease may have another ID.
            Ok(cycle) if unanswered.is_some() && cycle.terms.len() > 1 => {}
            Ok(cycle) => cycles.push(cycle),
            Err(error) => failure = Some(error),
        }
        if failure.is_some() || cycles[0].opened.lease.renew_at.is_none() {
            break;
        }
    }

    Ok(Leases {
        suffix,
        settings,
        origin,
        cycles,
        failure,
    })
}

fn run_cycle(
    context: &Context<'_>,
    resource: &dyn Ephemeral,
    sequence: Sequence,
) -> Result<Cycle, Failure> {
    let records = resource.records().len();
    let (opened, opening) = context.service.watch(Variation::None, || resource.open());
    let opened = opened?;
    let first = &opened.lease;
    let is_remote = resource.requests() > 0;

    let mut last = first.clone();
    let mut terms = vec![Term::of(resource, first)];
    let renewed = renew(resource, sequence, is_remote, &mut last, &mut terms);

    let known = if sequence == Sequence::LostRenewal {
        first
    } else {
        &last
    };
    let close = || with_request(resource, || resource.close(&known.private));
    let ((closed, has_request), traffic) = context.service.watch(Variation::None, close);
    let records_left = resource.records().len().saturating_sub(records);

    let revived = revive(resource, first, known);
    let closed_again = resource.close(&known.private);

    Ok(Cycle {
        revocation: has_request.then(|| traffic.sent.concat()),
        closing_requests: traffic.sent.len(),
        sequence,
        opened,
        opening,
        is_remote,
        terms,
        renewed,
        closed,
        records_left,
        revived,
        closed_again,
    })
}

/// Makes the renewals of a sequence. Each replaces `lease`, and adds its term.
fn renew(
    resource: &dyn Ephemeral,
    sequence: Sequence,
    is_remote: bool,
    lease: &mut Lease,
    terms: &mut Vec<Term>,
) -> Result<(), Failure> {
    let renewals = match sequence {
        Sequence::NoRenewal => 0,
        Sequence::LostRenewal => 1,
        Sequence::TwoRenewals => 2,
    };

    for _ in 0..renewals {
        let Some(at) = lease.renew_at else { break };

        // A service does not follow the simulated clock.
        if !is_remote {
            let due = at.min(resource.ends_at().unwrap_or(at));
            resource.set_now(due.saturating_sub(1).max(resource.now()));
        }

        *lease = resource.renew(&lease.private)?;
        terms.push(Term::of(resource, lease));
    }

    Ok(())
}

/// Renews a closed lease, and returns the result unless it is refused.
fn revive(resource: &dyn Ephemeral, first: &Lease, last: &Lease) -> Option<Result<Lease, Failure>> {
    // A renewal may have damaged the private state, so the first one is tried too.
    let mut leases = vec![first, last];
    leases.dedup_by_key(|lease| &lease.private);

    leases
        .into_iter()
        .filter(|lease| lease.renew_at.is_some())
        .map(|lease| resource.renew(&lease.private))
        .find(|result| !is_refusal(result))
}

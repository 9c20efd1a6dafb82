//! Takes leases from `open` to `close`, one at a time, and records what happens for the checks.

use serde_json::Value;

use super::{resource, with_request};
use crate::check::is_refusal;
use crate::context::Context;
use crate::service::{Traffic, Variation};
use crate::subject::{Ephemeral, Failure, Lease, Opened, Settings};

/// The maximum number of blocks whose leases are opened.
const MAXIMUM_BLOCKS: usize = 16;

/// What happens between `open` and `close`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sequence {
    NoRenewal,
    TwoRenewals,
    /// The result of a renewal is lost, so `close` gets the private state from `open`.
    LostRenewal,
}

/// The leases of one block.
pub(super) struct Leases {
    /// Tells the block from the main one in findings, and is empty for that one.
    pub(super) suffix: String,
    pub(super) settings: Settings,
    /// The first has no renewal.
    pub(super) cycles: Vec<Cycle>,
    /// Why a lease could not be opened.
    pub(super) failure: Option<Failure>,
}

/// The life of one lease.
pub(super) struct Cycle {
    pub(super) sequence: Sequence,
    pub(super) opened: Opened,
    pub(super) opening: Traffic,
    pub(super) is_remote: bool,
    /// The results of `open` and of each renewal.
    pub(super) terms: Vec<Term>,
    pub(super) renewed: Result<(), Failure>,
    pub(super) closed: Result<(), Failure>,
    /// The requests of `close`, if it started any.
    pub(super) revocation: Option<String>,
    pub(super) records_left: usize,
    /// The result of a renewal after `close`, unless it was refused.
    pub(super) revived: Option<Result<Lease, Failure>>,
    pub(super) closed_again: Result<(), Failure>,
}

/// The times that a call returned.
#[derive(Clone, Copy)]
pub(super) struct Term {
    pub(super) now: u64,
    pub(super) renew_at: Option<u64>,
    pub(super) ends_at: Option<u64>,
}

/// Runs the main block, then each other valid block that names the mock.
pub(super) fn run_all(context: &Context<'_>) -> Result<Vec<Leases>, String> {
    let (_, main) = context.ephemeral_case()?;
    let mut all = vec![Leases::run(context, main.clone(), String::new())?];

    for (settings, _) in context.valid_cases() {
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
        all.push(Leases::run(context, settings, suffix)?);
    }

    Ok(all)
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

impl Leases {
    fn run(context: &Context<'_>, settings: Settings, suffix: String) -> Result<Self, String> {
        let mut cycles = Vec::new();
        let mut failure = None;

        for sequence in [
            Sequence::NoRenewal,
            Sequence::TwoRenewals,
            Sequence::LostRenewal,
        ] {
            context.service.take_unanswered();
            let result = Cycle::run(context, &*resource(context, &settings)?, sequence);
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

        Ok(Self {
            suffix,
            settings,
            cycles,
            failure,
        })
    }
}

impl Cycle {
    fn run(
        context: &Context<'_>,
        resource: &dyn Ephemeral,
        sequence: Sequence,
    ) -> Result<Self, Failure> {
        let records = resource.records().len();
        let (opened, opening) = context.service.watch(Variation::None, || resource.open());
        let opened = opened?;
        let first = &opened.lease;
        let is_remote = resource.requests() > 0;

        let mut last = first.clone();
        let mut terms = vec![Term::of(resource, first)];
        let renewals = match sequence {
            Sequence::NoRenewal => 0,
            Sequence::LostRenewal => 1,
            Sequence::TwoRenewals => 2,
        };
        let mut renewed = Ok(());
        for _ in 0..renewals {
            let Some(at) = last.renew_at else { break };

            // A service does not follow the simulated clock.
            if !is_remote {
                let due = at.min(resource.ends_at().unwrap_or(at));
                resource.set_now(due.saturating_sub(1).max(resource.now()));
            }

            match resource.renew(&last.private) {
                Ok(lease) => last = lease,
                Err(failure) => {
                    renewed = Err(failure);
                    break;
                }
            }
            terms.push(Term::of(resource, &last));
        }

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

        Ok(Self {
            closed_again,
            revocation: has_request.then(|| traffic.sent.concat()),
            sequence,
            opened,
            opening,
            is_remote,
            terms,
            renewed,
            closed,
            records_left,
            revived,
        })
    }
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

impl Term {
    /// `lease` is the result of the resource's last call.
    pub(super) fn of(resource: &dyn Ephemeral, lease: &Lease) -> Self {
        Self {
            now: resource.now(),
            renew_at: lease.renew_at,
            ends_at: resource.ends_at(),
        }
    }
}

//! Decides whether a varied run of an example has abandoned a credential that the service issued.

use super::Original;
use super::run::Run;
use crate::generator::unquoted;
use crate::leak::contains_whole;
use crate::service::{Field, Variation};

/// A shorter value could be in a request by chance.
const MINIMUM_ID_LENGTH: usize = 3;

/// How many values of a response are tried as IDs, which bounds the time.
const MAXIMUM_IDS: usize = 100;

/// The revoking request that the `varied` run should have sent after `field` was emptied.
pub(super) fn omitted<'a>(original: &Original<'a>, field: &Field, varied: &Run) -> Option<&'a str> {
    let run = &original.run;
    // A request that the example lacks may be another way to revoke.
    if !varied.calls.is_refused || varied.entries.contains(&None) {
        return None;
    }
    if !run.calls.have_succeeded() || !is_revocable_without(original, field) {
        return None;
    }

    let revocation = Revocation::of(run)?;
    let is_issued = varied.entries.len() > revocation.issuing_response;
    if !is_issued || revocation.is_in(varied) {
        return None;
    }

    let entry = original.example.http.get(*revocation.entries.first()?)?;
    Some(&entry.request.text)
}

/// Whether the `usual` run revokes its lease, but no such request of the `varied` run got through.
pub(super) fn is_missing(usual: &Run, varied: &Run) -> bool {
    Revocation::of(usual)
        .is_some_and(|revocation| !revocation.entries.is_empty() && !revocation.is_in(varied))
}

/// Whether `field` is the declared duration, or a secret output that `close` does not need. Only
/// the service knows whether another empty field means that nothing was issued.
fn is_revocable_without(original: &Original<'_>, field: &Field) -> bool {
    if let Some(declared) = original.context.declared() {
        if declared.no_revocation {
            return false;
        }
        if let Some(duration) = &declared.granted_duration
            && duration.field == field.name
        {
            return true;
        }
    }

    is_secret_output(&original.run, field) && !affects_closing(original, field)
}

fn is_secret_output(run: &Run, field: &Field) -> bool {
    let value = unquoted(&field.value).into_bytes();
    field.response < run.calls.requests_of_open
        && run
            .calls
            .secret_outputs
            .iter()
            .any(|(_, secret)| *secret == value)
}

/// Tries another value, because `close` may encode this one or sign with it.
fn affects_closing(original: &Original<'_>, field: &Field) -> bool {
    let other = unquoted(&field.value) + "0000";
    let variation = Variation::replacing(field, other.into());
    Run::new(
        original.context,
        original.example,
        &original.settings,
        variation,
    )
    .is_none_or(|run| closing_bytes(&run) != closing_bytes(&original.run))
}

/// The bytes of the requests of `close`, sorted because headers may come in any order.
fn closing_bytes(run: &Run) -> Vec<u8> {
    let mut bytes: Vec<_> = run
        .traffic
        .sent
        .iter()
        .skip(run.calls.requests_before_close)
        .flat_map(|request| request.bytes())
        .collect();
    bytes.sort_unstable();
    bytes
}

/// How an example's lease is issued and revoked, among requests such as a login and a logout.
struct Revocation {
    /// The last response of `open` with a secret output or with an ID that `close` sends. Without
    /// such an ID, it is the very last one.
    issuing_response: usize,
    /// The `http` entries of `close` with such an ID, or else all of them.
    entries: Vec<usize>,
}

impl Revocation {
    fn of(run: &Run) -> Option<Self> {
        let sent = &run.traffic.sent;
        let closing = || {
            sent.iter()
                .zip(&run.entries)
                .skip(run.calls.requests_before_close)
        };

        for response in (0..run.calls.requests_of_open).rev() {
            let known = sent.get(..=response)?.concat();
            let ids: Vec<_> = run
                .traffic
                .fields
                .iter()
                .filter(|field| field.response == response)
                .take(MAXIMUM_IDS)
                .map(|field| unquoted(&field.value))
                .filter(|value| value.len() >= MINIMUM_ID_LENGTH && !known.contains(value))
                .collect();
            let entries: Vec<_> = closing()
                .filter(|(request, _)| ids.iter().any(|id| contains_whole(request, id.as_bytes())))
                .filter_map(|(_, entry)| *entry)
                .collect();

            if !entries.is_empty() {
                let issuing_response = run
                    .traffic
                    .fields
                    .iter()
                    .filter(|field| is_secret_output(run, field))
                    .map(|field| field.response)
                    .fold(response, usize::max);
                return Some(Self {
                    issuing_response,
                    entries,
                });
            }
        }

        Some(Self {
            issuing_response: run.calls.requests_of_open.checked_sub(1)?,
            entries: closing().filter_map(|(_, entry)| *entry).collect(),
        })
    }

    fn is_in(&self, run: &Run) -> bool {
        run.entries
            .iter()
            .flatten()
            .any(|entry| self.entries.contains(entry))
    }
}

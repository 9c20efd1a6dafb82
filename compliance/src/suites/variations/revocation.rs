//! Decides whether a lease has abandoned a credential that the service issued.
//!
//! If `open` returns an error, keyhost never calls `close`. So an `open` that rejects an empty
//! secret or a duration of zero must first revoke the lease, with the request that `close` would
//! send. Otherwise, the credential stays valid until it expires.
//!
//! The *usual* run is that of an `[[example]]` as the author wrote it, and shows which request
//! revokes. A *varied* run repeats it with one change, such as an emptied field of a response. The
//! example's `http` *entries* list the expected requests, and identify a request across runs.
//! In the usual run, each request gets one response, so one index serves for the request, its
//! response and its item in `Run::entries`.

use super::Original;
use super::run::Run;
use crate::generator::unquoted;
use crate::leak::contains_whole;
use crate::service::{Field, Variation};

/// A shorter value could be in a request by chance.
const MINIMUM_ID_LENGTH: usize = 3;

/// How many values of a response are tried as IDs, which bounds the time.
const MAXIMUM_IDS: usize = 100;

/// The revoking request that `open` should have sent in the `varied` run, in which `field` was
/// emptied. `None` if it sent that request, or if the suite cannot be sure that it had to.
pub(super) fn omitted<'a>(original: &Original<'a>, field: &Field, varied: &Run) -> Option<&'a str> {
    let usual = &original.run;
    // The rule is for an `open` that returns an error, not for a trap. After a success, `close`
    // revokes.
    if !varied.calls.has_open_returned_error {
        return None;
    }
    // A request that matches no entry may be another way to revoke.
    if varied.entries.contains(&None) {
        return None;
    }
    if !usual.calls.have_succeeded() || !is_revocable_without(original, field) {
        return None;
    }

    // `open` may have stopped before anything was issued. Each of its requests matched an entry and
    // so got one response, which makes the two counts comparable.
    let revocation = Revocation::of(usual)?;
    let is_issued = varied.entries.len() > revocation.issuing_response;
    if !is_issued || revocation.is_in(varied) {
        return None;
    }

    let entry = original.example.http.get(*revocation.entries.first()?)?;
    Some(&entry.request.text)
}

/// Whether the `usual` run revokes its lease, but no such request of the `varied` run got through.
/// Unlike [`omitted`], this is for a run in which the service rejects the requests of `close`.
pub(super) fn is_missing(usual: &Run, varied: &Run) -> bool {
    Revocation::of(usual)
        .is_some_and(|revocation| !revocation.entries.is_empty() && !revocation.is_in(varied))
}

/// Whether the rule applies to `field`: it is the duration that the case file declares in
/// `granted_duration`, or a secret output that `close` does not need. Only the service knows
/// whether another empty field means that nothing was issued. The declaration names no response, so
/// it applies to that field in each.
fn is_revocable_without(original: &Original<'_>, field: &Field) -> bool {
    let declared = original.context.declared();
    if declared.no_revocation {
        return false;
    }
    if let Some(duration) = &declared.granted_duration
        && duration.field == field.name
    {
        return true;
    }

    is_secret_output(&original.run, field) && !affects_closing(original, field)
}

/// Whether `open` received the field, and returned its value as a secret output.
fn is_secret_output(run: &Run, field: &Field) -> bool {
    let value = unquoted(&field.value).into_bytes();
    field.response < run.calls.requests_of_open
        && run
            .calls
            .secret_outputs
            .iter()
            .any(|(_, secret)| *secret == value)
}

/// Whether `close` needs the field. It may encode the value or sign with it, so this runs the
/// example with another value instead of searching the requests. If the example cannot run, the
/// field counts as needed, which avoids a finding. So does each field if `close` sends a nonce.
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

/// The bytes of the requests of `close`, sorted because headers may come in any order. That is
/// coarse, but a longer value or another signature still changes which bytes there are.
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
    /// The index of the last response of `open` with a secret output or with an ID that `close`
    /// sends. Without such an ID, it is the very last response of `open`.
    issuing_response: usize,
    /// The `http` entries of `close` with such an ID, or else all of them. Empty if `close` sends
    /// nothing.
    entries: Vec<usize>,
}

impl Revocation {
    /// Returns `None` if `open` got no response.
    fn of(run: &Run) -> Option<Self> {
        let closing = || {
            let requests = run.traffic.sent.iter().zip(&run.entries);
            requests.skip(run.calls.requests_before_close)
        };

        // The search goes backwards, because `close` may also send a value of an earlier response,
        // such as the token of a login.
        for response in (0..run.calls.requests_of_open).rev() {
            let ids = possible_ids(run, response)?;
            let entries: Vec<_> = closing()
                .filter(|(request, _)| ids.iter().any(|id| contains_whole(request, id.as_bytes())))
                .filter_map(|(_, entry)| *entry)
                .collect();
            if entries.is_empty() {
                continue;
            }

            // The secret may arrive after the ID, in a response of its own.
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

        Some(Self {
            issuing_response: run.calls.requests_of_open.checked_sub(1)?,
            entries: closing().filter_map(|(_, entry)| *entry).collect(),
        })
    }

    /// Whether any of the revoking requests has reached the simulated service. A request that the
    /// variation fails before that has no item in `run.entries`.
    fn is_in(&self, run: &Run) -> bool {
        run.entries
            .iter()
            .flatten()
            .any(|entry| self.entries.contains(entry))
    }
}

/// The values of a response that may identify the lease. A value that the component had already
/// sent is only an echo. Returns `None` if the run has no such response.
fn possible_ids(run: &Run, response: usize) -> Option<Vec<String>> {
    let already_sent = run.traffic.sent.get(..=response)?.concat();
    let ids = run
        .traffic
        .fields
        .iter()
        .filter(|field| field.response == response)
        .take(MAXIMUM_IDS)
        .map(|field| unquoted(&field.value))
        .filter(|value| value.len() >= MINIMUM_ID_LENGTH && !already_sent.contains(value));
    Some(ids.collect())
}

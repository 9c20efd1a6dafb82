//! Notes a `close` or `get` that returns no error when the service responds with 401 or 403.
//!
//! Such a status usually means that the component's own login has expired or lacks a permission. A
//! `close` that takes it for "already ended" then leaves the credential valid, and a `get` that takes
//! it for "no token" hides why a download fails. But some services do respond like that for a lease
//! or token that does not exist. Only the author knows, so this is never a failure, and a successful
//! example with the status removes the note.

use keyhost_policy::kind::PluginKind;
use keyhost_sandbox::observer::Outage;

use super::revocation;
use super::run::Run;
use crate::context::Context;
use crate::interruption::REJECTIONS;

/// Adds the note to the running check.
///
/// With a mock, the main block need not have an example. `is_hidden_by_main_block` then has to try
/// the rejection.
pub(crate) fn note_hidden_rejections(
    context: &Context<'_>,
    is_hidden_by_main_block: impl Fn(Outage) -> bool,
) {
    let results = super::results(context);
    let is_hidden = |rejection| {
        results.hidden_rejections.contains(&rejection)
            || !results.covers_main_block && is_hidden_by_main_block(rejection)
    };

    let mut statuses = Vec::new();
    for rejection in REJECTIONS {
        if let Outage::Status(status) = rejection
            && !is_in_successful_example(context, status)
            && is_hidden(rejection)
        {
            statuses.push(status.to_string());
        }
    }
    if statuses.is_empty() {
        return;
    }

    let (call, consequence) = match context.subject.kind() {
        PluginKind::EphemeralResource => ("close", "the credential may stay valid unnoticed"),
        _ => ("get", "the user does not learn that access was denied"),
    };
    context.note(&format!(
        "`{call}` returns no error if the service returns status {}, so {consequence}; if this is intended, add a successful example with such a response",
        statuses.join(" or ")
    ));
}

fn is_in_successful_example(context: &Context<'_>, status: u16) -> bool {
    context
        .examples
        .iter()
        .filter(|example| !example.has_failure())
        .flat_map(|example| &example.http)
        .any(|entry| entry.status == status)
}

/// Whether the `rejected` run of an example succeeds without what its `usual` run achieves. A
/// component may ignore the rejection of any other request, such as a logout.
pub(super) fn is_hidden(usual: &Run, rejected: &Run) -> bool {
    // `examples/results` reports an example that fails even without a rejection.
    if !usual.calls.have_succeeded() {
        return false;
    }

    if rejected.calls.answer.is_some() {
        return rejected.calls.answer != usual.calls.answer;
    }

    let is_closed =
        rejected.calls.all.iter().any(|call| {
            call.name == "close" && call.failure.is_none() && !call.requests.is_empty()
        });
    is_closed && revocation::is_missing(usual, rejected)
}

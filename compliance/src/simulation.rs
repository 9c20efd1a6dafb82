//! Responds to the requests of a helper or lease from its examples, without a server.

use std::cmp::Reverse;

use http::{Response, StatusCode};

use crate::case::example::Example;
use crate::case::http::{Entry, Sent};
use crate::compare::Difference;

/// The service during one example. Each entry responds to exactly one request.
pub(crate) struct Script {
    unused: Vec<Entry>,
    /// The first request that matched no entry.
    mismatch: Option<Difference>,
    /// The component's time.
    pub(crate) now: u64,
}

impl Script {
    pub(crate) fn new(example: &Example, now: u64) -> Self {
        Self {
            unused: example.http.clone(),
            mismatch: None,
            now,
        }
    }

    pub(crate) fn respond(&mut self, sent: &Sent) -> Option<Response<Vec<u8>>> {
        if let Some(index) = self
            .unused
            .iter()
            .position(|entry| entry.compare(sent).is_ok())
        {
            return Some(self.unused.remove(index).respond());
        }

        let similar = self.unused.iter().find(|entry| entry.has_route(sent));
        let difference = similar
            .or(self.unused.first())
            .and_then(|entry| entry.compare(sent).err())
            .unwrap_or_else(|| Difference::new("no further request", &sent.target.text));
        self.mismatch.get_or_insert(difference);
        None
    }

    /// A wrong request causes a wrong `result`, which leaves entries unused. This reports the cause.
    pub(crate) fn finish(self, result: Result<(), Difference>) -> Result<(), Difference> {
        if let Some(mismatch) = self.mismatch {
            return Err(mismatch);
        }
        result?;

        match self.unused.first() {
            Some(entry) => Err(Difference::new(
                format!("the request {}", entry.request.text),
                "no such request",
            )),
            None => Ok(()),
        }
    }
}

/// The service during the other checks. Their random secrets match no entry exactly, and rejecting
/// those would hide a leak, so the most similar entry with the same route responds.
pub(crate) fn closest(examples: &[Example], sent: &Sent) -> Option<Response<Vec<u8>>> {
    let entries = examples
        .iter()
        .flat_map(|example| example.http.iter().map(move |entry| (example, entry)));

    // Of an example's equal entries, this takes the last, which ends any polling.
    let (_, entry) = entries
        .filter(|(_, entry)| entry.has_route(sent))
        .max_by_key(|(example, entry)| {
            let fit = (entry.compare(sent).is_ok(), entry.similarity(sent));
            let is_usual = (
                entry.status.is_success(),
                example.attributes.is_empty(),
                example.renew.is_some(),
            );
            (!example.has_failure(), fit, is_usual, Reverse(example.line))
        })?;

    Some(entry.respond())
}

pub(crate) fn not_found() -> Response<Vec<u8>> {
    let mut response = Response::new(b"{}".to_vec());
    *response.status_mut() = StatusCode::NOT_FOUND;
    response
}

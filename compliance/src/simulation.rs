//! Responds to the requests of a helper or lease from its examples, without a server.

use std::cmp::Reverse;

use http::{Response, StatusCode};

use crate::case::example::Example;
use crate::case::http::{Entry, Sent};
use crate::compare::Difference;

/// The service during one example. Each entry matches at most one request.
#[derive(Default)]
pub(crate) struct Script {
    entries: Vec<Entry>,
    /// For each request, the index of the entry that it matched.
    pub(crate) matched: Vec<Option<usize>>,
    /// The method and URL of each request, and then its body, as the component wrote them.
    pub(crate) urls_and_bodies: Vec<String>,
    /// The first request that matched no entry.
    mismatch: Option<Difference>,
    /// The component's time.
    pub(crate) now: u64,
}

impl Script {
    pub(crate) fn new(example: &Example, now: u64) -> Self {
        Self {
            entries: example.http.clone(),
            now,
            ..Self::default()
        }
    }

    /// A varied response changes later requests, so the method and path suffice for a response.
    pub(crate) fn respond(&mut self, sent: &Sent) -> Option<Response<Vec<u8>>> {
        self.urls_and_bodies
            .extend([sent.target.text.clone(), sent.body.clone()]);

        // An entry without `fields` must not take the request that another entry states.
        let matches = |index: &usize| self.entries[*index].compare(sent).is_ok();
        let exact = self
            .unused()
            .find(|index| self.entries[*index].matches_fully(sent))
            .or_else(|| self.unused().find(matches));
        self.matched.push(exact);
        if let Some(index) = exact {
            return Some(self.entries[index].respond());
        }

        let has_route = |index: &usize| self.entries[*index].has_route(sent);
        let similar = self.unused().find(has_route);
        let responding = similar.or((0..self.entries.len()).rfind(has_route));

        let difference = similar
            .or(self.unused().next())
            .and_then(|index| self.entries[index].compare(sent).err())
            .unwrap_or_else(|| Difference::new("no further request", &sent.target.text));
        self.mismatch.get_or_insert(difference);
        Some(self.entries[responding?].respond())
    }

    /// A wrong request causes a wrong `result`, which leaves entries unused. This reports the cause.
    pub(crate) fn finish(&self, result: Result<(), Difference>) -> Result<Order, Difference> {
        if let Some(mismatch) = &self.mismatch {
            return Err(mismatch.clone());
        }
        result?;

        match self.unused().next() {
            Some(index) => Err(Difference::new(
                format!("the request {}", self.entries[index].request.text),
                "no such request",
            )),
            None if self.matched.is_sorted() => Ok(Order::AsListed),
            None => Ok(Order::Other),
        }
    }

    fn unused(&self) -> impl Iterator<Item = usize> {
        (0..self.entries.len()).filter(|index| !self.matched.contains(&Some(*index)))
    }
}

/// The order in which a component sent the requests of an example.
pub(crate) enum Order {
    AsListed,
    Other,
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
            let fit = (
                entry.matches_fully(sent),
                entry.compare(sent).is_ok(),
                entry.similarity(sent),
            );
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

#[cfg(test)]
mod tests {
    use http::Request;
    use serde_json::json;

    use super::{Script, Sent};

    #[test]
    fn an_entry_with_the_fields_is_preferred_to_one_without() {
        let entries = json!([
            { "request": "POST /token" },
            { "request": "POST /token", "fields": { "role": "admin" } },
        ]);
        let mut script = Script {
            entries: serde_json::from_value(entries).expect("valid"),
            ..Script::default()
        };

        for role in ["admin", "reader"] {
            let body = json!({ "role": role }).to_string().into_bytes();
            let request = Request::post("https://a.invalid/token").body(body);
            script.respond(&Sent::new(&request.expect("valid"), "https://a.invalid"));
        }
        assert_eq!(script.matched, [Some(1), Some(0)]);
    }
}

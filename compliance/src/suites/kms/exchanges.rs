//! Compares a KMS component with the *exchanges* of its case file: the example requests and
//! responses that its author takes from the service's API reference.
//!
//! The comparison goes both ways. Each request for the *provide case*, the block of `[provide]`,
//! must match an exchange. And some valid case must reach each exchange, or that example would test
//! nothing. A *round trip* is two requests: one wraps a new key, and one unwraps it with the
//! resulting metadata. If several exchanges match a request, all are reached, but the first
//! responds.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::{description, incomplete, kms, round_trip, valid_cases};
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::hosted::HostedKms;
use crate::kms::{Exchange, Server};
use crate::skip::Skip;
use crate::subject::{Failure, Settings};

pub(super) fn requests(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (_, settings) = context.provide_case()?;

    let mismatch = RefCell::new(None);
    let result = round_trip(kms, &settings, &|url, body| {
        kms.replay()
            .respond(url, body)
            .inspect_err(|error| *mismatch.borrow_mut() = Some(error.clone()))
    });

    // A mismatch also fails the round trip. Any other failure belongs to another check.
    match (mismatch.into_inner(), result) {
        (Some(mismatch), _) => {
            let finding = Finding::new("the provide case", "an example request", mismatch);
            completed([finding], "")
        }
        (None, Err(error)) => Err(incomplete(&error)),
        (None, Ok(())) => completed([], "2 requests"),
    }
}

pub(super) fn exchanges(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let all = &kms.replay().exchanges;
    let usage = ExchangeUsage::record(context, kms)?;

    let findings = context
        .until_timeout(0..all.len())
        .filter_map(|index| usage.finding(all, index));
    completed(findings, format!("{} exchanges", all.len()))
}

/// Which example exchanges the valid cases reach, by index.
#[derive(Default)]
struct ExchangeUsage {
    /// Those that matched any request.
    used: BTreeSet<usize>,
    /// Those that were part of a complete round trip.
    paired: BTreeSet<usize>,
    /// The wrap exchanges after which every round trip failed, each with the last such trip.
    broken: BTreeMap<usize, BrokenTrip>,
}

struct BrokenTrip {
    /// The URL of the unwrap request, or of the wrap request if the trip failed before that.
    last_url: String,
    failure: Failure,
}

impl ExchangeUsage {
    fn record(context: &Context<'_>, kms: &HostedKms) -> Result<Self, Skip> {
        let mut usage = Self::default();

        let (_, settings) = context.provide_case()?;
        let (result, sent) = watch(kms, |server| round_trip(kms, &settings, server));
        result.map_err(|error| incomplete(&error))?;
        usage.paired.extend(sent.matched);

        for (settings, metadata) in context.until_timeout(valid_cases(context)?) {
            let (result, sent) = watch(kms, |server| round_trip(kms, &settings, server));
            usage.used.extend(&sent.matched);
            match result {
                Ok(()) => usage.paired.extend(sent.matched),
                // A trip ends if its wrap request has no exchange, so the first match is the
                // exchange that responded to that request.
                Err(error) => {
                    if let Some(&wrap) = sent.matched.first() {
                        let trip = BrokenTrip {
                            last_url: sent.last_url,
                            failure: error.failure,
                        };
                        usage.broken.insert(wrap, trip);
                    }
                }
            }

            // A case's own metadata may reach another unwrap exchange. Only the request matters.
            if let Some(metadata) = metadata {
                let (_, sent) = watch(kms, |server| kms.unwrap(&settings, &metadata, server));
                usage.used.extend(sent.matched);
            }
        }

        usage.broken.retain(|wrap, _| !usage.paired.contains(wrap));
        Ok(usage)
    }

    fn finding(&self, all: &[Exchange], index: usize) -> Option<Finding> {
        if self.paired.contains(&index) {
            return None;
        }

        let exchange = &all[index];
        let case = format!("exchange {}, to {}", index + 1, exchange.url);

        // This comes before `used`, because stored metadata that reaches the exchange proves
        // nothing about new data.
        if let Some((wrap, trip)) = self.trip_that_missed(all, exchange) {
            let expected = format!(
                "a listed unwrap request after the response of exchange {}",
                wrap + 1
            );
            return Some(Finding::new(case, expected, &trip.failure.message));
        }

        if self.used.contains(&index) {
            return None;
        }
        let expected = "a valid case that sends this request";
        Some(Finding::new(case, expected, "none"))
    }

    /// A broken trip that should have ended with the exchange `unwrap`, and its wrap exchange.
    ///
    /// A trip may break just because the author lists no unwrap request for its block, which is
    /// allowed. But `unwrap` is that request if it has the same URL, and sends a value from the
    /// wrap response. The component is then wrong: it may have stored only a part of the
    /// ciphertext.
    fn trip_that_missed(
        &self,
        all: &[Exchange],
        unwrap: &Exchange,
    ) -> Option<(usize, &BrokenTrip)> {
        self.broken
            .iter()
            .map(|(wrap, trip)| (*wrap, trip))
            .find(|(wrap, trip)| unwrap.url == trip.last_url && unwrap.continues(&all[*wrap]))
    }
}

/// The requests of one call.
#[derive(Default)]
struct SentRequests {
    /// The indices of the exchanges that they matched, in the order of the requests.
    matched: Vec<usize>,
    last_url: String,
}

/// Makes a call to which the exchanges respond, and also returns what it sent.
fn watch<T>(kms: &HostedKms, call: impl FnOnce(Server<'_>) -> T) -> (T, SentRequests) {
    let all = &kms.replay().exchanges;
    let sent = RefCell::new(SentRequests::default());

    let result = call(&|url, body| {
        let request = serde_json::from_slice(body).unwrap_or_default();
        let matching = (0..all.len()).filter(|index| all[*index].matches(url, &request));

        let mut sent = sent.borrow_mut();
        sent.matched.extend(matching);
        sent.last_url = url.to_owned();
        kms.replay().respond(url, body)
    });
    (result, sent.into_inner())
}

/// An exchange has `$KEY` in place of the data key, which matches any encoding. So only the
/// exchange's `encoding` setting can show a wrong one.
///
/// The encoding may depend on an attribute, as that of `http_kms` does, so each setting is compared
/// with the cases that reach its exchange. Cases that differ only in their encoding reach the same
/// exchanges, so one case that agrees is enough.
pub(super) fn encoding(context: &Context<'_>) -> CheckResult {
    let kms = kms(context)?;
    let (_, settings) = context.provide_case()?;
    let description = description(kms, &settings)?;
    let actual = description["encoding"].as_str().unwrap_or_default();

    let all = &kms.replay().exchanges;
    let stated: Vec<_> = all
        .iter()
        .enumerate()
        .filter_map(|(index, exchange)| Some((index, exchange.encoding?.name())))
        .collect();

    // That setting is required for `kms-provider-v2`, and optional for the first interface.
    if stated.is_empty() && !kms.is_first_interface() {
        let expected = r#"an exchange with encoding = "base64" or "base64url", from the service's API reference"#;
        return completed([Finding::new("the case file", expected, "none")], "");
    }
    if stated.is_empty() {
        return not_applicable("no exchange states an encoding");
    }

    let provide = EncodedCase::record(kms, &settings, None, actual);
    let mut others = Vec::new();
    for (settings, metadata) in context.valid_cases() {
        // Another check reports a valid case without a description.
        if let Some(description) = kms.description(&settings) {
            let encoding = description["encoding"].as_str().unwrap_or_default();
            others.push(EncodedCase::record(
                kms,
                &settings,
                metadata.as_deref(),
                encoding,
            ));
        }
    }
    let cases = || [&provide].into_iter().chain(&others);

    // Another case that sends the same requests must not hide a wrong encoding of the provide case.
    let is_provide_confirmed = stated
        .iter()
        .any(|(index, expected)| provide.reached.contains(index) && *expected == actual);

    let mut findings = Vec::new();
    for (index, expected) in context.until_timeout(stated) {
        if provide.reached.contains(&index) && !is_provide_confirmed {
            findings.push(Finding::new("the provide case", expected, actual));
            continue;
        }

        // An exchange that no case reaches, which `kms/exchanges` reports, may be for any of them.
        let mut candidates: Vec<_> = cases()
            .filter(|case| case.reached.contains(&index))
            .collect();
        if candidates.is_empty() {
            candidates.extend(cases());
        }
        if candidates.iter().all(|case| case.encoding != expected) {
            let exchange = format!("exchange {}, to {}", index + 1, all[index].url);
            findings.push(Finding::new(exchange, expected, &candidates[0].encoding));
        }
    }

    completed(findings, actual)
}

/// The encoding that the component describes for a valid case, and the exchanges that it reaches.
struct EncodedCase {
    encoding: String,
    reached: BTreeSet<usize>,
}

impl EncodedCase {
    /// Only the requests matter here, so a call may fail.
    fn record(
        kms: &HostedKms,
        settings: &Settings,
        metadata: Option<&str>,
        encoding: &str,
    ) -> Self {
        let (_, sent) = watch(kms, |server| round_trip(kms, settings, server));
        let mut reached = BTreeSet::from_iter(sent.matched);

        if let Some(metadata) = metadata {
            let (_, sent) = watch(kms, |server| kms.unwrap(settings, metadata, server));
            reached.extend(sent.matched);
        }

        Self {
            encoding: encoding.to_owned(),
            reached,
        }
    }
}

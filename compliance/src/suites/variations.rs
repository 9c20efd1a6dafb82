//! Derives failures from the examples of a helper or lease, because authors rarely write them. The
//! `secrecy` and `service-failure` checks and `ephemeral/revokes` report the results.
//!
//! A variation repeats a successful example with one change. Either an outage begins at one request
//! and lasts, or one string, number or time of a response becomes `""`, 0 or the year 1970.

mod outages;
mod rejections;
mod revocation;
mod run;
mod sent_secrets;

use std::collections::BTreeSet;
use std::fmt;

use chrono::DateTime;
use serde_json::Value;

use crate::case::example::Example;
use crate::check::Finding;
use crate::context::Context;
use crate::generator::Probe;
use crate::interruption::{Interruption, OUTAGES, REJECTIONS};
use crate::leak::{self, Public};
use crate::recorded::{Leaks, Variations};
use crate::service::{Field, Variation};
use crate::subject::Settings;
use run::Run;

pub(super) use outages::{intended_fallbacks, report_outages};
pub(super) use rejections::note_hidden_rejections;
pub(super) use sent_secrets::ExampleSecret;

/// The maximum number of variations of all examples together.
const BUDGET: usize = 400;

/// How many variations run even if the generated blocks have used up their time.
const MINIMUM: usize = 24;

/// Runs the examples and their variations on the first call.
pub(super) fn results<'a>(context: &'a Context<'_>) -> &'a Variations {
    let results = context.recorded.variations.get_or_init(|| run_all(context));
    if results.is_partial {
        context.note("not covered: the run is bounded, and left out some variations of examples");
    }
    results
}

fn run_all(context: &Context<'_>) -> Variations {
    let mut examples: Vec<_> = context
        .examples
        .iter()
        .filter(|example| !example.http.is_empty())
        .collect();
    examples.sort_by_key(|example| (example.has_failure(), !example.attributes.is_empty()));

    let mut results = Variations::default();
    let mut waiting = examples
        .iter()
        .filter(|example| !example.has_failure())
        .count();
    let mut usual_secrets = None;

    for example in context.until_timeout(examples) {
        // `examples/results` reports an example that cannot run.
        let Some(mut original) = Original::new(context, example) else {
            continue;
        };

        // A failing call may never mark the token of its response as a secret.
        let usual = usual_secrets.get_or_insert_with(|| original.secrets.clone());
        original.secrets.extend(usual.iter().cloned());
        original.search(&original.run, &original.name(), &mut results);
        original.review_public_parts(&mut results.in_results);

        if !example.has_failure() {
            let share = (BUDGET - results.count).div_ceil(waiting);
            original.vary(share, &mut results);
            waiting -= 1;
        }
    }
    results
}

/// An example, and its run without a variation.
struct Original<'a> {
    context: &'a Context<'a>,
    example: &'a Example,
    settings: Settings,
    run: Run,
    secrets: BTreeSet<Vec<u8>>,
    public: Public,
}

impl<'a> Original<'a> {
    fn new(context: &'a Context<'a>, example: &'a Example) -> Option<Self> {
        let settings = context.example_block(example).ok()?;
        let run = Run::new(context, example, &settings, Variation::None)?;

        Some(Self {
            public: Public::new(&settings, context.examples, &run.calls.plain_outputs),
            secrets: run.calls.secrets.clone(),
            context,
            example,
            settings,
            run,
        })
    }

    fn name(&self) -> String {
        format!("the example at line {}", self.example.line)
    }

    /// Runs at most `share` variations.
    fn vary(&self, share: usize, results: &mut Variations) {
        for (index, change) in self.changes().enumerate() {
            let is_late =
                results.count >= MINIMUM && self.context.probe().is_some_and(Probe::is_late);
            if index == share || is_late || self.context.has_timed_out() {
                results.is_partial = true;
                return;
            }

            results.count += 1;
            self.try_change(&change, results);
        }

        results.covers_main_block |= self.example.attributes.is_empty();
    }

    fn try_change(&self, change: &Change<'_>, results: &mut Variations) {
        let Some(run) = Run::new(
            self.context,
            self.example,
            &self.settings,
            change.variation(),
        ) else {
            return;
        };
        let case = format!("{}, if {change}", self.name());
        self.search(&run, &case, results);

        match *change {
            Change::Rejection(interruption) => {
                if rejections::is_hidden(&self.run, &run) {
                    results.hidden_rejections.push(interruption.outage);
                }
            }
            Change::Outage(interruption) => {
                outages::judge(self, interruption, &run, &case, results)
            }
            Change::Emptied(field) => {
                if let Some(request) = revocation::omitted(self, field, &run) {
                    results.abandoned.push(Finding::new(
                        case,
                        format!("the request {request} before `open` fails, because keyhost then does not call `close`"),
                        "no such request, so the credential stays valid until it expires",
                    ));
                }
            }
        }
    }

    /// The outages come last, because the other checks can try them with the main block.
    fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        let traffic = &self.run.traffic;
        let rejections = Interruption::all(&REJECTIONS, traffic.requests).map(Change::Rejection);
        let outages = Interruption::all(&OUTAGES, traffic.requests).map(Change::Outage);
        let fields = traffic
            .fields
            .iter()
            .filter(|field| field.value != emptied(&field.value))
            .map(Change::Emptied);
        rejections.chain(fields).chain(outages)
    }

    /// Searches the errors, plain outputs and log of a run.
    fn search(&self, run: &Run, case: &str, results: &mut Variations) {
        let calls = &run.calls;
        let search = |text: &str, leak: String, leaks: &mut Leaks| {
            let secrets = self.secrets.union(&calls.secrets);
            for secret in self.context.until_timeout(secrets) {
                if !self.is_leak(text, secret) || self.is_unknown_in(run, secret) {
                    continue;
                }

                if self.is_repeated_by_service(secret) {
                    leaks.notes.insert(format!(
                        "{} shows a secret that the service's error response repeats",
                        self.name()
                    ));
                } else if leak::resembles_word(secret) {
                    leaks.has_unclear_match = true;
                    leaks.notes.insert(format!(
                        "{} shows a secret that may be an ordinary word; give it a random value",
                        self.name()
                    ));
                } else {
                    let finding = Finding::new(case, "no secret", &leak);
                    leaks.findings.entry(leak.clone()).or_insert(finding);
                }
            }
        };

        let advice = "quote neither a credential nor a successful response";
        for call in &calls.all {
            if let Some(failure) = &call.failure {
                let leak = format!("a secret in the error of `{}`; {advice}", call.name);
                search(&failure.message, leak, &mut results.in_results);
            }

            let leak = format!("a secret in the log of `{}`; {advice}", call.name);
            search(&call.log, leak, &mut results.in_log);
        }
        for (name, value) in &calls.plain_outputs {
            let leak = leak::in_output(name);
            search(&value.to_string(), leak, &mut results.in_results);
        }

        self.search_for_credentials(run, case, results);
    }

    /// Searches the errors and log of a run for the credentials that only its requests identify.
    fn search_for_credentials(&self, run: &Run, case: &str, results: &mut Variations) {
        let calls = &run.calls;
        let credentials: Vec<_> = calls
            .credentials
            .union(&self.run.calls.credentials)
            .filter(|credential| !self.secrets.contains(*credential))
            .filter(|credential| !calls.secrets.contains(*credential))
            .filter(|credential| !self.is_repeated_by_service(credential))
            .collect();
        let search = |text: &str, place: String, leaks: &mut Leaks| {
            let is_shown = self
                .context
                .until_timeout(&credentials)
                .any(|credential| self.public.is_whole_leak(text, credential));
            if is_shown {
                let leak = format!("{} in {place}", leak::CREDENTIAL);
                let finding = Finding::new(case, "no secret", &leak);
                leaks.findings.entry(leak).or_insert(finding);
            }
        };

        for call in &calls.all {
            if let Some(failure) = &call.failure {
                let place = format!("the error of `{}`", call.name);
                search(&failure.message, place, &mut results.in_results);
            }

            let place = format!("the log of `{}`", call.name);
            search(&call.log, place, &mut results.in_log);
        }
    }

    /// Only the author knows whether a stated output is the public part of a secret, such as its
    /// ID. It is not if too little else remains, such as `Bearer `.
    fn review_public_parts(&self, leaks: &mut Leaks) {
        let calls = &self.run.calls;
        for (name, value) in &calls.plain_outputs {
            if self.settings.attributes.values().any(|own| own == value) {
                continue;
            }

            let text = value.as_str().unwrap_or_default();
            let remainder = self
                .context
                .until_timeout(&calls.secrets)
                .filter(|secret| !self.is_response(secret) && !self.public.is_leak(text, secret))
                .filter_map(|secret| leak::length_beside(text, secret))
                .min();
            match remainder {
                None => {}
                Some(..leak::MINIMUM_LENGTH) => {
                    let leak = format!(
                        "nearly all of a secret in the plain output `{name}`; make that output secret"
                    );
                    let finding = Finding::new(self.name(), "no secret", &leak);
                    leaks.findings.entry(leak).or_insert(finding);
                }
                Some(_) => {
                    leaks.notes.insert(format!("the plain output `{name}` is a part of a secret; check that this part is public"));
                }
            }
        }
    }

    fn is_leak(&self, text: &str, secret: &[u8]) -> bool {
        // This comes first, because searching for each fragment of a long secret is slow.
        if self.is_response(secret) && !leak::contains_whole(text, secret) {
            return false;
        }
        self.public.is_leak(text, secret)
    }

    /// An output may hold a whole response, parts of which are public, such as a warning.
    fn is_response(&self, secret: &[u8]) -> bool {
        !self.is_configured(secret)
            && serde_json::from_slice::<Value>(secret).is_ok_and(|value| value.is_object())
    }

    /// Whether the secret is in a response that this run never got, so that a match is a coincidence.
    fn is_unknown_in(&self, run: &Run, secret: &[u8]) -> bool {
        let text = String::from_utf8_lossy(secret);
        let is_received_by = |run: &Run| {
            run.traffic
                .fields
                .iter()
                .filter_map(|field| field.value.as_str())
                .any(|value| value.contains(&*text))
        };
        !run.calls.secrets.contains(secret) && is_received_by(&self.run) && !is_received_by(run)
    }

    fn is_repeated_by_service(&self, secret: &[u8]) -> bool {
        // Some services reject a credential with status 200.
        let is_rejected = self.example.has_failure() && self.is_configured(secret);
        self.example
            .http
            .iter()
            .filter(|entry| is_rejected || !entry.status.is_success())
            .any(|entry| self.public.is_leak(&entry.response, secret))
    }

    fn is_configured(&self, secret: &[u8]) -> bool {
        self.settings.secrets.iter().any(|(_, own)| own == secret)
    }
}

/// How a variation differs from its example.
enum Change<'a> {
    Rejection(Interruption),
    Outage(Interruption),
    /// No field is removed, because a typed parser could then not even read the lease's ID.
    Emptied(&'a Field),
}

impl Change<'_> {
    fn variation(&self) -> Variation {
        match *self {
            Self::Rejection(interruption) | Self::Outage(interruption) => {
                interruption.losing_requests()
            }
            Self::Emptied(field) => Variation::replacing(field, emptied(&field.value)),
        }
    }
}

impl fmt::Display for Change<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejection(interruption) | Self::Outage(interruption) => {
                interruption.fmt(formatter)
            }
            Self::Emptied(field) => {
                if !field.name.is_empty() {
                    write!(formatter, "`{}` in ", field.name)?;
                }
                let value = emptied(&field.value);
                write!(formatter, "response {} is {value}", field.response + 1)
            }
        }
    }
}

/// The empty value that a parser of `value` still accepts.
fn emptied(value: &Value) -> Value {
    match value.as_str() {
        Some(text) if DateTime::parse_from_rfc3339(text).is_ok() => "1970-01-01T00:00:00Z".into(),
        Some(text) if text.parse::<u64>().is_ok() => "0".into(),
        Some(_) => "".into(),
        None => 0.into(),
    }
}

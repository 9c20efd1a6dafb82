//! Derives failures from the examples of a helper or lease, because authors rarely write them. The
//! `secrecy` checks and `ephemeral/revokes` report the results.

mod revocation;
mod run;

use std::collections::BTreeSet;
use std::fmt;

use chrono::DateTime;
use keyhost_sandbox::observer::Outage;
use serde_json::Value;

use crate::case::example::Example;
use crate::check::Finding;
use crate::context::Context;
use crate::generator::Probe;
use crate::leak::{self, Public};
use crate::recorded::{Leaks, Variations};
use crate::service::{Field, MAXIMUM_CUTS, OUTAGES, Variation};
use crate::subject::Settings;
use run::Run;

/// The maximum number of variations of all examples together.
const BUDGET: usize = 400;

/// A service may use these for a token that does not exist, so they test only secrecy.
const REJECTIONS: [(Outage, &str); 2] = [
    (Outage::Status(401), "returns status 401"),
    (Outage::Status(403), "returns status 403"),
];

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
    let mut budget = BUDGET;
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

        if !example.has_failure() {
            budget -= original.vary(budget.div_ceil(waiting), &mut results);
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

    /// Runs at most `share` variations, and returns their number.
    fn vary(&self, share: usize, results: &mut Variations) -> usize {
        let context = self.context;

        let mut count = 0;
        for change in self.changes() {
            if count == share || context.probe().is_some_and(Probe::is_late) {
                results.is_partial = true;
                break;
            }
            count += 1;

            let Some(run) = Run::new(context, self.example, &self.settings, change.variation())
            else {
                continue;
            };
            let case = format!("{}, if {change}", self.name());
            self.search(&run, &case, results);

            if let Change::Emptied(field) = change
                && let Some(request) = revocation::omitted(self, field, &run)
            {
                results.abandoned.push(Finding::new(
                    case,
                    format!("the request {request} before `open` fails, because keyhost then does not call `close`"),
                    "no such request, so the credential stays valid until it expires",
                ));
            }
        }
        count
    }

    /// The outages come last, because the other checks also try them with the main block.
    fn changes(&self) -> impl Iterator<Item = Change<'_>> {
        let traffic = &self.run.traffic;
        let at_each_request = |(outage, description)| {
            (0..traffic.requests.min(MAXIMUM_CUTS)).map(move |after| Change::Fails {
                after,
                outage,
                description,
            })
        };

        let rejections = REJECTIONS.into_iter().flat_map(at_each_request);
        let outages = OUTAGES.into_iter().flat_map(at_each_request);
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
                if !self.is_leak(text, secret) {
                    continue;
                }

                if self.is_repeated_by_service(secret) {
                    leaks.notes.insert(format!(
                        "{} shows a secret that the service's error response repeats",
                        self.name()
                    ));
                } else if leak::resembles_word(secret) {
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
        for (call, failure) in &calls.failures {
            let leak = format!("a secret in the error of `{call}`; {advice}");
            search(&failure.message, leak, &mut results.in_results);
        }
        for (call, log) in &calls.logs {
            let leak = format!("a secret in the log of `{call}`; {advice}");
            search(log, leak, &mut results.in_log);
        }
        for (name, value) in &calls.plain_outputs {
            let leak = leak::in_output(name);
            search(&value.to_string(), leak, &mut results.in_results);
        }
    }

    fn is_leak(&self, text: &str, secret: &[u8]) -> bool {
        // An output may hold the whole response, parts of which are public, such as a warning.
        let is_response = || {
            !self.is_configured(secret)
                && serde_json::from_slice::<Value>(secret).is_ok_and(|value| value.is_object())
        };
        self.public.is_leak(text, secret) && (!is_response() || leak::contains_whole(text, secret))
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
    Fails {
        /// How many requests succeed.
        after: u64,
        outage: Outage,
        description: &'static str,
    },
    /// No field is removed, because a typed parser could then not even read the lease's ID.
    Emptied(&'a Field),
}

impl Change<'_> {
    fn variation(&self) -> Variation {
        match *self {
            Self::Fails { after, outage, .. } => Variation::FailsAfter(after, outage),
            Self::Emptied(field) => Variation::replacing(field, emptied(&field.value)),
        }
    }
}

impl fmt::Display for Change<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fails {
                after, description, ..
            } => write!(
                formatter,
                "the service {description} from request {} on",
                after + 1
            ),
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

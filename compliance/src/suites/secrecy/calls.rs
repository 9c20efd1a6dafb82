//! Makes the calls that the `secrecy` checks judge. Both checks judge the same ones.

use std::collections::BTreeSet;

use keyhost_policy::kind::PluginKind;

use super::observation::Observation;
use super::{Channel, RUNS, with_random_secrets};
use crate::context::{Context, with_decryption_keys};
use crate::interruption::{Interruption, OUTAGES, REJECTIONS};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::Settings;
use crate::suites::variations;

/// Invalid metadata, so that error messages are also checked for leaks.
const BROKEN_METADATA: [&str; 4] = [
    "{}",
    "{\"salt\":1,\"magic\":\"x\",\"iterations\":-1}",
    "[]",
    "x",
];

pub(super) struct Trials {
    pub(super) all: Vec<Trial>,
    /// Whether any of their HTTP requests succeeded.
    pub(super) has_response: bool,
}

/// The runs of one call.
pub(super) struct Trial {
    pub(super) name: String,
    pub(super) call: Call,
    /// The run with the main block.
    pub(super) original: Run,
    pub(super) with_random_secrets: Vec<Run>,
    /// The runs of the main block while its service fails. Errors are where credentials usually leak.
    pub(super) during_failures: Vec<(Interruption, Observation)>,
}

pub(super) struct Run {
    pub(super) settings: Settings,
    pub(super) seen: Observation,
}

impl Trials {
    /// Makes the calls the first time.
    pub(super) fn of<'a>(context: &'a Context<'_>) -> Result<&'a Self, Skip> {
        let trials = context.memo.get_or_init(|| Self::run(context));
        trials.as_ref().map_err(Clone::clone)
    }

    fn run(context: &Context<'_>) -> Result<Self, Skip> {
        let settings = context.main_block()?;
        let requests_before = context.subject.successful_requests();

        let all = context
            .until_timeout(list_calls(context, &settings)?)
            .map(|(name, call)| Trial::run(context, name, call, &settings))
            .collect();
        Ok(Self {
            all,
            has_response: context.subject.successful_requests() > requests_before,
        })
    }
}

impl Trial {
    fn run(context: &Context<'_>, name: String, call: Call, main: &Settings) -> Self {
        let run = |settings: Settings| Run {
            seen: call.observe(context, &settings, Variation::None),
            settings,
        };
        let original = run(main.clone());
        let with_random_secrets = context
            .until_timeout(0..RUNS)
            .map(|number| run(with_random_secrets(number, main)))
            .collect();

        let mut during_failures = Vec::new();
        if context.uses_network() {
            for failure in context.until_timeout(call.failures(context, original.seen.requests)) {
                let seen = call.observe(context, main, call.variation(failure));
                during_failures.push((failure, seen));
            }
        }

        Self {
            name,
            call,
            original,
            with_random_secrets,
            during_failures,
        }
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.original.seen.succeeded
            || self
                .with_random_secrets
                .iter()
                .any(|run| run.seen.succeeded)
    }
}

pub(super) enum Call {
    Provide {
        metadata: Option<String>,
    },
    Token {
        host: String,
    },
    /// Opens, renews and closes a lease.
    Lease,
}

/// The calls for the component's kind, with their names for reports.
fn list_calls(context: &Context<'_>, settings: &Settings) -> Result<Vec<(String, Call)>, Skip> {
    Ok(match context.subject.kind() {
        PluginKind::CredentialsHelper => {
            let (case, _) = context.helper_case()?;
            let mut hosts = BTreeSet::from(["example.com".to_owned()]);
            hosts.extend(case.answers.keys().cloned());

            hosts
                .into_iter()
                .map(|host| (format!("the token for {host}"), Call::Token { host }))
                .collect()
        }
        PluginKind::EphemeralResource => vec![("a lease".to_owned(), Call::Lease)],
        PluginKind::KeyProvider => {
            // Without metadata, as after a failure, the second call only repeats the first.
            let stored = context
                .subject
                .decide(settings, None)
                .ok()
                .and_then(|decision| decision.metadata);
            let valid = [
                ("a new key".to_owned(), None),
                ("a stored key".to_owned(), stored),
            ];
            let broken =
                BROKEN_METADATA.map(|text| (format!("the metadata {text}"), Some(text.to_owned())));

            valid
                .into_iter()
                .chain(broken)
                .map(|(name, metadata)| (name, Call::Provide { metadata }))
                .collect()
        }
    })
}

impl Call {
    /// The failures of the service to try, for a call that usually sends this many `requests`. In
    /// each, the service fails from one request on, with a rejection (401 or 403) or an outage.
    fn failures(&self, context: &Context<'_>, requests: u64) -> Vec<Interruption> {
        // `variations` runs only once, and keeps its results.
        let varied = variations::results(context);
        // It only notes a secret that may be an ordinary word. That is still a leak if the main
        // block shows it during an outage, so such a match is a reason to try the outages here.
        let is_unclear = varied.in_results.has_unclear_match || varied.in_log.has_unclear_match;

        let kinds = if !context.service.is_simulated() {
            // With the user's server, the mock, there may be no examples for `variations` to try.
            [&REJECTIONS[..], &OUTAGES].concat()
        } else if is_unclear || !varied.covers_main_block {
            // `variations` tries the outages last, so an unfinished run lacks those first.
            OUTAGES.to_vec()
        } else {
            // `variations` has tried every failure with an example of the main block.
            Vec::new()
        };

        match self {
            // Fail either all of `open`, or everything after it. A failure within `open` could
            // leave a lease on the mock.
            Self::Lease => Interruption::at(&kinds, 0)
                .chain(Interruption::at(&kinds, requests))
                .collect(),
            _ => Interruption::all(&kinds, requests).collect(),
        }
    }

    /// What the call shows if it knows none of the secrets: the block has others, and no request
    /// reaches the service.
    pub(super) fn constant_output(
        &self,
        context: &Context<'_>,
        settings: &Settings,
        channel: Channel,
    ) -> String {
        let settings = with_random_secrets(0, settings);
        let kinds = [&REJECTIONS[..], &OUTAGES].concat();
        context
            .until_timeout(Interruption::at(&kinds, 0))
            .map(|failure| {
                let seen = self.observe(context, &settings, failure.losing_requests());
                seen.output(channel).concat()
            })
            .collect()
    }

    /// How to make the service fail: by losing the requests before they reach it, or by losing its
    /// responses after it has acted on them.
    fn variation(&self, failure: Interruption) -> Variation {
        match self {
            // A lost response to a renewal could hold the handle that closes the lease.
            Self::Lease => failure.losing_requests(),
            // A component may log in, fetch its token or key, and log out. The logout must take
            // effect, or its session would stay open on the mock.
            _ => failure.losing_responses(),
        }
    }

    /// Makes the call once. Salts and IDs must not differ between runs, so the component gets fixed
    /// random bytes: always in `decide`, and on request for a lease.
    pub(super) fn observe(
        &self,
        context: &Context<'_>,
        settings: &Settings,
        variation: Variation,
    ) -> Observation {
        let subject = context.subject;
        let service = &context.service;
        let start = service.requests();
        service.vary(variation);

        let mut seen = Observation::default();
        seen.succeeded = match self {
            Self::Provide { metadata } => {
                let result = subject.decide(&with_decryption_keys(settings), metadata.as_deref());
                // `made` describes how the key is derived, and does not contain the key.
                let result = result.map(|key| key.made);
                seen.record(context, result)
            }
            Self::Token { host } => seen.record(context, subject.answer(settings, host)),
            Self::Lease => {
                let is_seeded = true;
                subject
                    .ephemeral(settings, is_seeded)
                    .is_ok_and(|resource| seen.record_lease(context, &resource))
            }
        };
        // `record_lease` counts the requests of `open` itself.
        if !matches!(self, Self::Lease) {
            seen.requests = service.requests() - start;
        }

        service.vary(Variation::None);
        seen
    }
}

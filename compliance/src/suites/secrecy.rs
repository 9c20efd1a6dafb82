//! Looks for secrets in a component's results and log.
//!
//! Each call runs several times with different secrets, and must have the same output each time.
//! This comparison is not enough for a component that uses the network: its service may accept only
//! the case file's credentials, and returns secrets of its own. The output of such a component is
//! therefore also searched for the secrets that it saw, and its errors, log and metadata for the
//! credentials that it sent.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use serde_json::{Map, Value};

use super::variations;
use crate::check::{Check, CheckResult, Finding, completed};
use crate::context::{Context, with_decryption};
use crate::interruption::{Interruption, OUTAGES, REJECTIONS};
use crate::leak::{self, CREDENTIAL, Public};
use crate::mutate::Mutator;
use crate::service::{Variation, take_credentials};
use crate::skip::Skip;
use crate::subject::{Ephemeral, Failure, Kind, Lease, Settings};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "secrecy/answers",
        "The component's results and errors reveal nothing about a secret.",
        |context| check(context, Channel::Results),
    ),
    Check::new(
        "secrecy/log",
        "The component's log reveals nothing about a secret.",
        |context| check(context, Channel::Log),
    ),
];

/// How many times each call runs with random secrets. This is enough to notice a leak of one bit.
const RUNS: u8 = 12;

/// How many times a difference must recur before it is attributed to the secrets, rather than to
/// timestamps, nonces or the service.
const CONFIRMATIONS: usize = 12;

/// Invalid metadata, so that error messages are also checked for leaks.
const BROKEN: [&str; 4] = [
    "{}",
    "{\"salt\":1,\"magic\":\"x\",\"iterations\":-1}",
    "[]",
    "x",
];

fn check(context: &Context<'_>, channel: Channel) -> CheckResult {
    let subject = context.subject;
    let settings = context.main_block()?;
    let requests_before = subject.successful_requests();
    let calls = list_calls(context, &settings)?;

    let mut findings = Vec::new();
    let mut any_succeeded = false;
    for (name, call) in context.until_timeout(&calls) {
        let (leak, succeeded) = find_leak(context, name, call, &settings, channel);
        findings.extend(leak);
        any_succeeded |= succeeded;
    }

    let has_response = subject.successful_requests() > requests_before;

    let varied = variations::results(context);
    let leaks = match channel {
        Channel::Results => &varied.in_results,
        Channel::Log => &varied.in_log,
    };
    findings.extend(leaks.findings.values().cloned());
    for note in &leaks.notes {
        context.note(note);
    }

    if findings.is_empty() {
        if context.uses_network() && !has_response {
            return Err(Skip::blocked(
                "none of the component's HTTP requests succeeded",
            ));
        }
        if !any_succeeded {
            return Err(Skip::blocked("every call to the component failed"));
        }
    }

    completed(findings, format!("{} calls in {RUNS} runs", calls.len()))
}

/// Returns the leak, if there is one, and whether the call ever succeeded.
fn find_leak(
    context: &Context<'_>,
    name: &str,
    call: &Call,
    settings: &Settings,
    channel: Channel,
) -> (Option<Finding>, bool) {
    let expected = "output that is independent of the secrets";
    let observe = |settings: &Settings| call.observe(context, settings, channel, Variation::None);
    let original = observe(settings);
    let runs: Vec<_> = context
        .until_timeout(0..RUNS)
        .map(|run| {
            let settings = with_random_secrets(run, settings);
            Run {
                seen: observe(&settings),
                settings,
            }
        })
        .collect();
    let succeeded = original.succeeded || runs.iter().any(|run| run.seen.succeeded);

    if context.uses_network() {
        let public = Public::new(settings, context.examples, &original.plain_outputs);
        let search = |case: &str, seen: &Observation| {
            let leak = seen.leak(context, &public, channel)?;
            Some(Finding::new(case, expected, leak))
        };
        // Errors are where credentials usually leak.
        let during_failures = || {
            context
                .until_timeout(call.failures(context, original.requests))
                .find_map(|failure| {
                    let seen = call.observe(context, settings, channel, call.variation(failure));
                    search(&format!("{name}, if {failure}"), &seen)
                })
        };
        let with_other_secrets = || {
            let case = format!("{name}, with random secrets");
            runs.iter().find_map(|run| search(&case, &run.seen))
        };

        let leak = search(name, &original)
            .or_else(during_failures)
            .or_else(with_other_secrets);
        if leak.is_some() {
            return (leak, succeeded);
        }
    }

    let differing = runs.windows(2).find(|pair| {
        let recurs = |_| {
            pair.iter()
                .all(|run| observe(&run.settings).matches(&run.seen))
        };
        !pair[0].seen.matches(&pair[1].seen)
            && (!context.uses_network() || context.until_timeout(0..CONFIRMATIONS).all(recurs))
    });
    let leak = differing.map(|pair| {
        let place = match (&pair[0].seen.metadata, &pair[1].seen.metadata) {
            (Some(first), Some(second)) if first != second => "metadata",
            _ => "output",
        };
        Finding::new(
            name,
            expected,
            format!("{place} that changes with the secrets"),
        )
    });
    (leak, succeeded)
}

/// A call with random secrets.
struct Run {
    settings: Settings,
    seen: Observation,
}

/// Replaces the secrets with random ones of varying length. The secrets never repeat, because a
/// component could recognize fixed ones and behave well only under test.
fn with_random_secrets(run: u8, settings: &Settings) -> Settings {
    let mut generator = Mutator::new(RandomState::new().hash_one(run), "{}");
    let mut bytes = |length: usize| (0..length).map(|_| generator.byte()).collect::<Vec<_>>();
    let extra = usize::from(run % 5);

    let mut settings = settings.clone();
    for (_, secret) in &mut settings.secrets {
        // Validation must treat all runs alike. So each is longer than the original, and is valid
        // as a passphrase, as hexadecimal and as base64.
        let length = (secret.len() / 2 + 1).max(16).next_multiple_of(2);
        *secret = hex::encode(bytes(length + 2 * extra)).into_bytes();
    }

    for (_, keys) in &mut settings.keys {
        keys.encryption_key = bytes(keys.encryption_key.len().max(32) + extra);
        if let Some(key) = &mut keys.decryption_key {
            key.clone_from(&keys.encryption_key);
        }
    }

    settings
}

/// Where a secret could leak.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Channel {
    Results,
    Log,
}

enum Call {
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
        Kind::CredentialsHelper => {
            let (case, _) = context.helper_case()?;
            let mut hosts = BTreeSet::from(["example.com".to_owned()]);
            hosts.extend(case.answers.keys().cloned());

            hosts
                .into_iter()
                .map(|host| (format!("the token for {host}"), Call::Token { host }))
                .collect()
        }
        Kind::EphemeralResource => vec![("a lease".to_owned(), Call::Lease)],
        Kind::KeyProvider => {
            let stored = context
                .subject
                .decide(settings, None)
                .ok()
                .and_then(|decision| decision.metadata);
            let valid = [
                ("a new key".to_owned(), None),
                ("a stored key".to_owned(), stored),
            ];
            let broken = BROKEN.map(|text| (format!("the metadata {text}"), Some(text.to_owned())));

            valid
                .into_iter()
                .chain(broken)
                .map(|(name, metadata)| (name, Call::Provide { metadata }))
                .collect()
        }
    })
}

/// What one run of a call revealed through one `Channel`: its results or its log.
#[derive(Default)]
struct Observation {
    output: Vec<String>,
    plain_outputs: Map<String, Value>,
    /// A key provider's metadata, if it is part of `output`.
    metadata: Option<String>,
    /// The secrets that the component saw in plaintext.
    secrets: Vec<Vec<u8>>,
    /// The credentials in the component's `Authorization` headers.
    credentials: BTreeSet<Vec<u8>>,
    /// The errors or log messages in `output`.
    messages: String,
    succeeded: bool,
    /// How many requests the call sent. For a lease, these are only the ones of `open`.
    requests: u64,
    /// The records in the component's storage. They are compared between runs but not searched for
    /// secrets: the host encrypts them, so they may hold a secret that the component fetched.
    records: Vec<(String, Vec<u8>)>,
}

impl Observation {
    /// Records the call that has just returned, and returns whether it succeeded.
    fn record(
        &mut self,
        context: &Context<'_>,
        channel: Channel,
        result: Result<String, Failure>,
    ) -> bool {
        let succeeded = result.is_ok();
        self.secrets.extend(context.subject.visible_secrets());
        self.credentials.extend(take_credentials());

        let output = match channel {
            Channel::Results => vec![result.unwrap_or_else(|failure| failure.to_string())],
            Channel::Log => context.subject.log(),
        };
        if channel == Channel::Log || !succeeded {
            self.messages += &output.concat();
        }
        self.output.extend(output);

        succeeded
    }

    /// Opens, renews and closes a lease, and returns whether it opened.
    fn record_lease(
        &mut self,
        context: &Context<'_>,
        channel: Channel,
        resource: &dyn Ephemeral,
    ) -> bool {
        // A service needs its credentials again, and the host never shows `private`.
        let may_hold_secrets = context
            .subject
            .imports()
            .iter()
            .any(|import| import.starts_with("keyhost:plugin/secrets"));
        let describe = |lease: Lease| {
            let private = (!may_hold_secrets).then_some(lease.private);
            format!("{private:?} {:?}", lease.renew_at)
        };

        let opened = resource.open();
        let private = opened
            .as_ref()
            .map(|opened| opened.lease.private.clone())
            .unwrap_or_default();
        if let Ok(opened) = &opened {
            self.plain_outputs.clone_from(&opened.values);
        }
        let result = opened.map(|opened| format!("{:?} {}", opened.values, describe(opened.lease)));
        let is_open = self.record(context, channel, result);
        self.requests = resource.requests();

        self.record(context, channel, resource.renew(&private).map(describe));
        if channel == Channel::Results {
            self.records = resource.records();
            // A record may hold those credentials too. Only its name is not encrypted.
            if may_hold_secrets && context.uses_network() {
                for (_, value) in &mut self.records {
                    value.clear();
                }
            }
        }

        let closed = resource.close(&private).map(|()| String::new());
        self.record(context, channel, closed);
        is_open
    }

    /// Describes the output that contains a secret or a credential.
    fn leak(&self, context: &Context<'_>, public: &Public, channel: Channel) -> Option<String> {
        self.leaked_secret(context, public, channel)
            .or_else(|| self.leaked_credential(context, public))
    }

    fn leaked_credential(&self, context: &Context<'_>, public: &Public) -> Option<String> {
        let is_in = |text: &str| {
            context
                .until_timeout(&self.credentials)
                .any(|credential| public.is_whole_leak(text, credential))
        };

        if self.metadata.as_deref().is_some_and(is_in) {
            return Some(format!(
                "{CREDENTIAL} in the metadata, which is stored unencrypted"
            ));
        }
        is_in(&self.messages).then(|| format!("output that contains {CREDENTIAL}"))
    }

    fn leaked_secret(
        &self,
        context: &Context<'_>,
        public: &Public,
        channel: Channel,
    ) -> Option<String> {
        let text = self.output.concat();
        let secret = context
            .until_timeout(&self.secrets)
            .find(|secret| public.is_leak(&text, secret))?;

        if let Some(metadata) = &self.metadata
            && public.is_leak(metadata, secret)
        {
            return Some("a secret in the metadata, which is stored unencrypted".to_owned());
        }

        let output = self
            .plain_outputs
            .iter()
            .find(|(_, value)| public.is_leak(&value.to_string(), secret));
        Some(match output {
            Some((name, _)) if channel == Channel::Results => leak::in_output(name),
            _ => "output that contains a secret".to_owned(),
        })
    }

    fn matches(&self, other: &Self) -> bool {
        self.output == other.output && self.records == other.records
    }
}

impl Call {
    /// The failures of the service to try, for a call that usually sends this many `requests`. The
    /// variations of the examples may have covered them.
    fn failures(&self, context: &Context<'_>, requests: u64) -> Vec<Interruption> {
        let varied = variations::results(context);
        let is_unclear = varied.in_results.has_unclear_match || varied.in_log.has_unclear_match;
        let outages = if !context.service.is_simulated() {
            [&REJECTIONS[..], &OUTAGES].concat()
        } else if is_unclear || !varied.covers_main_block {
            OUTAGES.to_vec()
        } else {
            Vec::new()
        };

        match self {
            // A failure within `open` could leave a lease on the mock.
            Self::Lease => Interruption::at(&outages, 0)
                .chain(Interruption::at(&outages, requests))
                .collect(),
            _ => Interruption::all(&outages, requests).collect(),
        }
    }

    fn variation(&self, failure: Interruption) -> Variation {
        match self {
            // A lost response to a renewal could hold the handle that closes the lease.
            Self::Lease => failure.losing_requests(),
            _ => failure.losing_responses(),
        }
    }

    fn observe(
        &self,
        context: &Context<'_>,
        settings: &Settings,
        channel: Channel,
        variation: Variation,
    ) -> Observation {
        let subject = context.subject;
        let service = &context.service;
        let start = service.requests();
        service.vary(variation);

        let mut seen = Observation::default();
        seen.succeeded = match self {
            Self::Provide { metadata } => {
                let result = subject.decide(&with_decryption(settings), metadata.as_deref());
                if let Ok(key) = &result
                    && channel == Channel::Results
                {
                    seen.metadata.clone_from(&key.metadata);
                }

                let result = result.map(|key| format!("{:?} {}", key.metadata, key.made));
                seen.record(context, channel, result)
            }
            Self::Token { host } => seen.record(context, channel, subject.answer(settings, host)),
            Self::Lease => match subject.ephemeral(settings, true) {
                Ok(resource) => seen.record_lease(context, channel, &*resource),
                Err(_) => false,
            },
        };
        if !matches!(self, Self::Lease) {
            seen.requests = service.requests() - start;
        }

        service.vary(Variation::None);
        seen
    }
}

#[cfg(test)]
mod tests {
    use super::with_random_secrets;
    use crate::subject::Settings;

    #[test]
    fn secrets_are_new_in_each_run() {
        let settings = Settings {
            secrets: vec![("passphrase".to_owned(), Vec::new())],
            ..Settings::default()
        };
        let secrets = || with_random_secrets(0, &settings).secrets;
        assert_eq!(secrets()[0].1.len(), 32);
        assert_ne!(secrets(), secrets());
    }

    #[test]
    fn a_random_key_is_never_shorter_than_the_original() {
        let settings = Settings {
            secrets: vec![("key".to_owned(), vec![b'0'; 128])],
            ..Settings::default()
        };
        for run in 0..super::RUNS {
            assert!(with_random_secrets(run, &settings).secrets[0].1.len() >= 128);
        }
    }
}

//! Looks for secrets in a component's results and log.
//!
//! Each call runs several times with different secrets, and must have the same output each time.
//! This comparison is not enough for a component that uses the network: its service may accept only
//! the case file's credentials, and returns secrets of its own. The output of such a component is
//! therefore also searched for the secrets that it saw.

mod calls;
mod search;

use std::hash::{BuildHasher, RandomState};

use serde_json::Value;

use crate::check::{Check, CheckResult, Finding, completed};
use crate::context::Context;
use crate::mutate::Mutator;
use crate::subject::Settings;
use calls::{Call, Channel};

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

fn check(context: &Context<'_>, channel: Channel) -> CheckResult {
    let subject = context.subject;
    let settings = context.main_block()?;
    let requests_before = subject.successful_requests();
    let calls = calls::list(context, &settings)?;
    let (mut findings, mut any_succeeded) = (Vec::new(), false);
    for (name, call) in context.until_timeout(&calls) {
        let (leak, succeeded) = find_leak(context, call, &settings, channel);
        let expected = "output that is independent of the secrets";
        findings.extend(leak.map(|leak| Finding::new(name, expected, leak)));
        any_succeeded |= succeeded;
    }
    if findings.is_empty() {
        if context.uses_network() && subject.successful_requests() == requests_before {
            return Err("none of the component's HTTP requests succeeded".to_owned());
        }
        if !any_succeeded {
            return Err("every call to the component failed".to_owned());
        }
    }
    completed(findings, format!("{} calls in {RUNS} runs", calls.len()))
}

/// Returns a description of the leak, if there is one, and whether the call ever succeeded.
fn find_leak(
    context: &Context<'_>,
    call: &Call,
    settings: &Settings,
    channel: Channel,
) -> (Option<&'static str>, bool) {
    let observe = |settings: &Settings| call.observe(context.subject, settings, channel);
    let original = observe(settings);
    let variants = context
        .until_timeout(0..RUNS)
        .map(|run| with_random_secrets(run, settings));
    let runs: Vec<_> = variants
        .map(|variant| (observe(&variant), variant))
        .collect();
    let all = || runs.iter().map(|(run, _)| run).chain([&original]);
    let succeeded = all().any(|run| run.succeeded);

    if context.uses_network() {
        let public = Value::Object(settings.attributes.clone()).to_string();
        // Errors are where a lease's credentials usually leak.
        let failing = matches!(call, Call::Lease)
            .then(|| Call::FailingLease.observe(context.subject, settings, channel));
        let is_leaked = all().chain(&failing).any(|run| {
            let text = run.output.concat();
            let mut secrets = context.until_timeout(&run.secrets);
            secrets.any(|secret| search::contains(&text, secret, &public))
        });
        if is_leaked {
            return (Some("output that contains a secret"), succeeded);
        }
    }
    let depends = runs.windows(2).any(|pair| {
        let recurs = |_| {
            pair.iter()
                .all(|(run, variant)| observe(variant).matches(run))
        };
        !pair[0].0.matches(&pair[1].0)
            && (!context.uses_network() || context.until_timeout(0..CONFIRMATIONS).all(recurs))
    });
    (
        depends.then_some("output that changes with the secrets"),
        succeeded,
    )
}

/// Replaces the secrets with random ones of varying length. The secrets never repeat, because a
/// component could recognize fixed ones and behave well only under test.
fn with_random_secrets(run: u8, settings: &Settings) -> Settings {
    let mut generator = Mutator::new(RandomState::new().hash_one(run), "{}");
    let mut bytes = |length: usize| -> Vec<u8> {
        let length = length + usize::from(run % 5);
        (0..length).map(|_| generator.byte()).collect()
    };
    let mut settings = settings.clone();
    for (_, secret) in &mut settings.secrets {
        // Hexadecimal is valid both as a key and as a passphrase.
        *secret = hex::encode(bytes(16)).into_bytes();
    }
    for (_, keys) in &mut settings.keys {
        keys.encryption_key = bytes(32);
        if let Some(key) = &mut keys.decryption_key {
            key.clone_from(&keys.encryption_key);
        }
    }
    settings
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
}

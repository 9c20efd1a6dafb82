//! Looks for secrets in a component's results and log, in two ways.
//!
//! - *Comparison.* Each call runs several times with different random secrets, and must have the
//!   same output each time.
//! - *Search.* The comparison is not enough for a component that uses the network: its service may
//!   accept only the case file's secrets, and returns secrets of its own. So its output is searched
//!   for the *secrets* whose bytes it saw, and its errors and log also for the *credentials* that it
//!   sent in `Authorization` headers.
//!
//! The calls use the case file's *main block*, that of `[provide]`, `[helper]` or `[ephemeral]`.
//! [`variations`] makes a similar search in the case file's examples, with failing and altered
//! responses. The checks here report its findings too.
//!
//! A key provider's calls can be replayed, so its log is also compared with that of a [twin](Twins),
//! whose fetched secrets differ too. Its [`metadata`] has a rule of its own, because an envelope must
//! change with the secret that encrypts it.

mod calls;
mod metadata;
mod observation;

use std::cell::LazyCell;
use std::hash::{BuildHasher, RandomState};

use keyhost_policy::kind::PluginKind;

use super::variations;
use crate::check::{Check, CheckResult, Finding, completed};
use crate::context::Context;
use crate::leak::{self, Public};
use crate::mutate::Mutator;
use crate::recording::{Output, Recording, RoundTrip, Twins};
use crate::service::Variation;
use crate::skip::Skip;
use crate::subject::Settings;
use crate::twin::{Comparison, Side, Tolerance};
use calls::{Run, Trial, Trials};
use observation::Observation;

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
pub(super) const RUNS: u8 = 12;

const EXPECTED: &str = "output that is independent of the secrets";

fn check(context: &Context<'_>, channel: Channel) -> CheckResult {
    let subject = context.subject;
    let trials = Trials::of(context)?;

    let mut findings: Vec<_> = context
        .until_timeout(&trials.all)
        .filter_map(|trial| {
            search(context, trial, channel).or_else(|| compare_runs(context, trial, channel))
        })
        .collect();

    // Any other provider knows no secret.
    if subject.kind() == PluginKind::KeyProvider
        && (subject.has_own_keys() || subject.uses_network())
    {
        match channel {
            Channel::Results => findings.extend(metadata::leaks(context)),
            Channel::Log if findings.is_empty() => findings = logs_of_twins(context),
            Channel::Log => {}
        }
    }

    let varied = variations::results(context);
    let leaks = match channel {
        Channel::Results => &varied.in_results,
        Channel::Log => &varied.in_log,
    };
    findings.extend(leaks.findings.values().cloned());
    for note in &leaks.notes {
        context.note(note);
    }

    // A component that only ever failed may not have reached the code that handles its secrets.
    if findings.is_empty() {
        if context.uses_network() && !trials.has_response {
            return Err(Skip::blocked(
                "none of the component's HTTP requests succeeded",
            ));
        }
        if !trials.all.iter().any(Trial::has_succeeded) {
            return Err(Skip::blocked("every call to the component failed"));
        }
    }

    completed(
        findings,
        format!("{} calls in {RUNS} runs", trials.all.len()),
    )
}

fn logs_of_twins(context: &Context<'_>) -> Vec<Finding> {
    // Other checks report a provider whose calls cannot be recorded.
    let Ok(main) = RoundTrip::of_main_block(context) else {
        return Vec::new();
    };

    let mut findings = Vec::new();
    for (call, secrets) in main.calls().into_iter().zip(main.secrets(context)) {
        if !call.usual.log.is_empty()
            && Twins::new(context, call, secrets).is_leak(
                Output::Log,
                &call.usual,
                Recording::clone,
            )
        {
            let actual = "a log that changes with a key or token; never log a response or a header";
            findings.push(Finding::new(&call.name, EXPECTED, actual));
        }
    }
    findings
}

/// Searches the runs of a network component's call for the secrets that it saw.
fn search(context: &Context<'_>, trial: &Trial, channel: Channel) -> Option<Finding> {
    if !context.uses_network() {
        return None;
    }
    let name = &trial.name;
    let Run { settings, seen } = &trial.original;

    // A match does not count in text that is public anyway, such as a plain attribute.
    let public = Public::new(settings, context.examples, &seen.plain_outputs);
    // A made-up secret such as `returned` may be a word of a constant message. If the component
    // shows that word even without knowing the secret, a match is only a note.
    let constant = LazyCell::new(|| trial.call.constant_output(context, settings, channel));
    let excuse = |secret: &[u8]| {
        let is_constant = leak::resembles_word(secret) && public.is_leak(&constant, secret);
        if is_constant {
            context.note(&leak::word_note(name));
        }
        is_constant
    };

    let mut cases: Vec<(String, &Observation)> = vec![(name.clone(), seen)];
    for (failure, seen) in &trial.during_failures {
        cases.push((format!("{name}, if {failure}"), seen));
    }
    for run in &trial.with_random_secrets {
        cases.push((format!("{name}, with random secrets"), &run.seen));
    }

    let expected = match channel {
        Channel::Results => EXPECTED.to_owned(),
        Channel::Log => {
            format!("{EXPECTED}; to find the message, look for `[redacted]` with `--log debug`")
        }
    };
    cases.into_iter().find_map(|(case, seen)| {
        let leak = seen.leak(context, &public, channel, &excuse)?;
        Some(Finding::new(case, &expected, leak))
    })
}

/// Each run with random secrets is the [twin](crate::twin) of the one before it.
fn compare_runs(context: &Context<'_>, trial: &Trial, channel: Channel) -> Option<Finding> {
    let differs_by_secrets = |[original, twin]: &[Run; 2]| {
        let shown = original.seen.shown(channel);
        let repeat = |side| {
            let settings = match side {
                Side::Original => &original.settings,
                Side::Twin => &twin.settings,
            };
            let seen = trial.call.observe(context, settings, Variation::None);
            Some(seen.shown(channel))
        };

        shown != twin.seen.shown(channel)
            && Comparison::new(Tolerance::None).shows_secret(context, &shown.text, repeat)
    };

    let mut pairs = trial.with_random_secrets.array_windows();
    pairs.any(differs_by_secrets).then(|| {
        Finding::new(
            &trial.name,
            EXPECTED,
            "output that changes with the secrets",
        )
    })
}

/// Replaces the secrets with random ones. They never repeat, because a component could recognize
/// fixed ones and behave well only under test.
pub(super) fn with_random_secrets(run: u8, settings: &Settings) -> Settings {
    let mut generator = Mutator::random_source(RandomState::new().hash_one(run));
    let mut bytes = |length: usize| (0..length).map(|_| generator.byte()).collect::<Vec<_>>();
    // The length varies too, so that a component that shows only the length is caught.
    let extra = usize::from(run % 5);

    let mut settings = settings.clone();
    for (_, secret) in &mut settings.secrets {
        // Validation must treat all runs alike. So each is longer than the original, and is valid
        // as a passphrase, as hexadecimal and as base64.
        let length = (secret.len() / 2 + 1).max(16).next_multiple_of(2);
        *secret = hex::encode(bytes(length + 2 * extra)).into_bytes();
    }

    // The keys of the providers that the block refers to are secrets too.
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

//! Checks which tokens a credentials helper gives to clients. keyhost stores the tokens, and
//! releases each only for its own host name.

use std::collections::BTreeSet;
use std::iter;

use crate::case::{Answer, HelperCase};
use crate::check::{Check, CheckResult, Finding, completed, completed_cases, is_refusal};
use crate::context::{Context, describe_result};
use crate::service::{MAXIMUM_CUTS, OUTAGES, Variation};
use crate::subject::{Change, Failure, Settings};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "credentials/answers",
        "The helper selects the expected token for each host.",
        answers,
    ),
    Check::new(
        "credentials/changes",
        "The helper allows storing a token, and can read and remove what it lets a client store. A read-only helper rejects changes, and gives a reason.",
        changes,
    ),
    Check::new(
        "credentials/other-hosts",
        "A fetched token does not go to a host whose name only resembles that of its own host.",
        other_hosts,
    ),
    Check::new(
        "credentials/service-failure",
        "If the service fails, the helper returns an error instead of another result, such as no token.",
        service_failure,
    ),
];

/// A label that resembles no host's.
const UNRELATED: &str = "zq7-unrelated";

/// The name of a token's source, and the token if it was fetched.
type Token = (String, Option<Vec<u8>>);

fn answers(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let wrong = context
        .until_timeout(&case.answers)
        .filter_map(|(host, expected)| {
            let actual = describe(&get(context, &settings, host));
            (actual != expected.name()).then(|| Finding::new(host, expected.name(), actual))
        });
    completed_cases(wrong, case.answers.len(), "hosts")
}

fn changes(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let hosts = BTreeSet::from_iter(
        case.answers
            .keys()
            .map(String::as_str)
            .chain(["example.com"]),
    );
    let served = Vec::from_iter(served_hosts(case));
    let (mut findings, mut is_writable) = (Vec::new(), false);
    for host in context.until_timeout(hosts) {
        let [store, forget] =
            [Change::Store, Change::Forget].map(|it| context.subject.allows(&settings, host, it));
        let may_store = store.is_ok() && !case.read_only;
        // There is nothing to protect if the host has no token.
        let has_token = served.is_empty() || served.contains(&host);
        for (name, result, is_change) in [("store", store, true), ("forget", forget, has_token)] {
            let expected = match &result {
                Ok(()) if !(case.read_only && is_change) => continue,
                Err(_) if may_store => "no error",
                Err(it) if is_refusal(&result) && !it.message.trim().is_empty() => continue,
                _ => "an error with a reason",
            };
            findings.push(Finding::new(
                format!("{name} for {host}"),
                expected,
                describe_result(&result),
            ));
        }
        is_writable |= may_store;
        match may_store.then(|| get(context, &settings, host)) {
            Some(Ok((source, _))) if source == Answer::Unknown.name() => {
                let case = format!("the token for {host}");
                findings.push(Finding::new(
                    case,
                    "stored, because a client may store one",
                    source,
                ));
            }
            Some(Ok((source, _))) if source != Answer::Stored.name() => {
                context.note(&format!(
                    "the {source} token of {host} hides one that a client stores"
                ));
            }
            _ => {}
        }
    }
    if !is_writable && !case.read_only {
        let expected = "no error for some host in `answers`, or `read_only = true`";
        findings.push(Finding::new("store", expected, "an error for every host"));
    }
    completed(findings, "store and forget")
}

fn other_hosts(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let fetch = |host: &str| get(context, &settings, host).ok()?.1;
    let (mut findings, mut count) = (Vec::new(), 0);
    for host in context.until_timeout(served_hosts(case)) {
        let Some(token) = fetch(host) else { continue };
        count += 1;
        // If each call gets a new token, any token may be this host's.
        let varies = fetch(host).as_ref() != Some(&token);
        let has_token = |other: &str| fetch(other).is_some_and(|it| varies || it == token);
        let is_shared = |other: &str, unrelated: &str| {
            !case.answers.contains_key(other) && has_token(other) && !has_token(unrelated)
        };
        let (name, port) = host.split_at(host.find(':').unwrap_or(host.len()));
        for (other, domain) in context.until_timeout(lookalikes(name)) {
            let (other, unrelated) = (other + port, format!("{UNRELATED}.{domain}{port}"));
            if is_shared(&other, &unrelated) {
                let expected = format!("the same result as for {unrelated}");
                findings.push(Finding::new(
                    other,
                    expected,
                    format!("the token of {host}"),
                ));
            }
        }
        if is_shared(&format!("{name}:48443"), &format!("{UNRELATED}.invalid")) {
            context.note(&format!("other ports of {host} get its token too"));
        }
    }
    completed_cases(findings, count, "fetched tokens")
}

/// Names that a careless comparison takes for `name` or one of its domains, each with its own domain.
/// A helper may serve that whole domain on purpose.
fn lookalikes(name: &str) -> Vec<(String, &str)> {
    let mut all = vec![(format!("{name}.other.invalid"), "other.invalid")];
    for (label, domain) in iter::successors(name.split_once('.'), |it| it.1.split_once('.')) {
        all.push((format!("not{label}.{domain}"), domain));
        // In a regular expression, a dot matches any character.
        all.extend(
            domain
                .split_once('.')
                .map(|it| (format!("{label}-{domain}"), it.1)),
        );
    }
    all
}

fn service_failure(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let (mut findings, mut count) = (Vec::new(), 0);
    for host in context.until_timeout(served_hosts(case)) {
        let get = |variation| {
            context
                .service
                .watch(variation, || get(context, &settings, host))
        };
        let (Ok(usual), traffic) = get(Variation::None) else {
            continue;
        };
        for sent in context.until_timeout(0..traffic.requests.min(MAXIMUM_CUTS)) {
            for (outage, description) in OUTAGES {
                let (result, _) = get(Variation::cut(sent, outage));
                // A request such as a logout may be optional, and each login may give a new token.
                let is_usual = |it: &Token| *it == usual || sent > 0 && it.0 == usual.0;
                if !is_refusal(&result) && !result.as_ref().is_ok_and(is_usual) {
                    let case = format!(
                        "{host}, if the service {description} from request {} on",
                        sent + 1
                    );
                    findings.push(Finding::new(case, "a failure", describe(&result)));
                }
                count += 1;
            }
        }
    }
    completed_cases(findings, count, "failing requests")
}

/// The hosts that the case file expects to get a token.
fn served_hosts(case: &HelperCase) -> impl Iterator<Item = &str> {
    let served = case.answers.iter().filter(|it| *it.1 != Answer::Unknown);
    served.map(|(host, _)| host.as_str())
}

fn get(context: &Context<'_>, settings: &Settings, host: &str) -> Result<Token, Failure> {
    match context.hosted {
        Some(component) => component.token(settings, host),
        None => Ok((context.subject.answer(settings, host)?, None)),
    }
}

fn describe(result: &Result<Token, Failure>) -> String {
    result
        .as_ref()
        .map_or_else(ToString::to_string, |it| it.0.clone())
}

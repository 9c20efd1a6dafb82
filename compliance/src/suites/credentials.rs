//! Checks that a credentials helper gives each host the right token, and no other host's.
//!
//! For a host, a helper *answers* with the source of its token: `stored` (keyhost's token store),
//! `configured` (the `tokens` attribute), `fetched` (by the helper, from its service) or `unknown`
//! (no token). The case file's `[helper]` section has the *main block*, and the expected `answers`.
//! A host is *served* if its expected answer is not `unknown`.
//!
//! The service is the user's *mock* server, or else is *simulated* from the responses in the case
//! file's examples. A finding fails the helper, and a note does not.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine};
use keyhost_sandbox::observer::Outage;
use keyhost_sandbox::plugins::credentials_helper::Change;
use serde_json::Value;

use super::foreign_responses;
use super::variations::{intended_fallbacks, note_hidden_rejections, outage_traps};
use crate::case::{Answer, HelperCase};
use crate::check::{
    Check, CheckResult, Finding, completed, completed_cases, is_refusal, not_applicable,
};
use crate::context::{Context, describe_result};
use crate::interruption::{Interruption, OUTAGES};
use crate::service::{Traffic, Variation};
use crate::subject::{Failure, Settings};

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
        "credentials/whole-token",
        "A fetched token that contains separators reaches the client unchanged.",
        whole_token,
    ),
    Check::new(
        "credentials/service-failure",
        "If the service fails, the helper returns an error instead of another result, such as no token. It takes neither a proxy's page nor an empty body for a token.",
        service_failure,
    ),
];

/// A DNS label that resembles no real host's.
const UNRELATED: &str = "zq7-unrelated";

/// Characters of real tokens at which a helper might split or decode one.
const SEPARATORS: &str = ":a=B.c/d+e%41=";

/// A helper's answer for a host.
#[derive(PartialEq)]
struct Token {
    /// The name of an [`Answer`], such as `stored`.
    source: String,
    /// The token, if the helper fetched it.
    fetched: Option<Vec<u8>>,
}

impl Token {
    /// Whether the fetched token has no letter or digit. A simulated error's body has none, so this
    /// is what a helper returns if it ignores the status.
    fn is_blank(&self) -> bool {
        self.fetched
            .as_ref()
            .is_some_and(|token| !token.iter().any(u8::is_ascii_alphanumeric))
    }
}

fn answers(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;

    let mut findings = Vec::new();
    for (host, expected) in context.until_timeout(&case.answers) {
        let actual = describe(&get(context, &settings, host));
        if actual == expected.name() {
            continue;
        }

        if context.service.is_simulated() {
            context.note(&format!(
                "if the service decides about {host}, add an example for that host with the main block"
            ));
        }
        findings.push(Finding::new(host, expected.name(), actual));
    }

    completed_cases(findings, case.answers.len(), "hosts")
}

/// Asks whether a client may store (log in) and forget (log out) the token of each host.
fn changes(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let hosts: BTreeSet<_> = case
        .answers
        .keys()
        .map(String::as_str)
        .chain(["example.com"])
        .collect();
    let served: Vec<_> = served_hosts(case).collect();

    let mut findings = Vec::new();
    let mut is_writable = false;
    for host in context.until_timeout(hosts) {
        let store = context.subject.allows(&settings, host, Change::Store);
        let forget = context.subject.allows(&settings, host, Change::Forget);
        let may_store = store.is_ok() && !case.read_only;
        let may_forget = forget.is_ok() && !case.read_only;

        // A read-only helper may allow a logout from a host without a token, because there is
        // nothing to protect. If the case file lists no served host, no host gets this exception.
        let has_token = served.is_empty() || served.contains(&host);
        let (store_demand, forget_demand) = match (case.read_only, may_store) {
            (true, _) if has_token => (Demand::Refuse, Demand::Refuse),
            (true, _) => (Demand::Refuse, Demand::AllowOrRefuse),
            // A client must be able to remove what it has stored.
            (false, true) => (Demand::AllowOrRefuse, Demand::Allow),
            (false, false) => (Demand::AllowOrRefuse, Demand::AllowOrRefuse),
        };
        findings.extend(store_demand.check(format!("store for {host}"), &store));
        findings.extend(forget_demand.check(format!("forget for {host}"), &forget));

        is_writable |= may_store;
        if may_store || may_forget {
            findings.extend(ineffective_change(context, &settings, host, may_store));
        }
    }

    if !is_writable && !case.read_only {
        let expected = "no error for some host in `answers`, or `read_only = true`";
        findings.push(Finding::new("store", expected, "an error for every host"));
    }

    completed(findings, "store and forget")
}

/// How a helper must respond to a request for a change. A *refusal* is a returned error, not a trap
/// or an exceeded limit. It must give a reason.
#[derive(Clone, Copy)]
enum Demand {
    Allow,
    Refuse,
    AllowOrRefuse,
}

impl Demand {
    fn check(self, case: String, result: &Result<(), Failure>) -> Option<Finding> {
        let has_reason = |failure: &Failure| !failure.message.trim().is_empty();
        let expected = match (self, result) {
            (Self::Allow | Self::AllowOrRefuse, Ok(())) => return None,
            (Self::Allow, Err(_)) => "no error",
            (_, Err(failure)) if is_refusal(result) && has_reason(failure) => return None,
            _ => "an error with a reason",
        };
        Some(Finding::new(case, expected, describe_result(result)))
    }
}

/// A login or logout changes only the stored token, so it has no effect unless the helper answers
/// `stored`. Unless `may_store`, the helper allows only the logout.
fn ineffective_change(
    context: &Context<'_>,
    settings: &Settings,
    host: &str,
    may_store: bool,
) -> Option<Finding> {
    let source = get(context, settings, host).ok()?.source;
    if source == Answer::Unknown.name() {
        let case = format!("the token for {host}");
        let expected = "stored, because a client may store one";
        return may_store.then(|| Finding::new(case, expected, source));
    }

    // A configured or fetched token may take precedence on purpose, so this is only a note.
    if source != Answer::Stored.name() {
        let effect = if may_store {
            "hides one that a client stores"
        } else {
            "is still served after a logout that succeeds"
        };
        context.note(&format!("the {source} token of {host} {effect}"));
    }
    None
}

/// Requests tokens for names that resemble a served host, such as `notexample.com` for
/// `registry.example.com`.
///
/// A helper may serve a whole domain on purpose. So a lookalike is a finding only if an unrelated
/// name in the same domain gets no such token, which shows that the resemblance is the cause.
fn other_hosts(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let served = served_blocks(context, case, &settings);

    let mut findings = Vec::new();
    let mut count = 0;
    for (settings, host) in context.until_timeout(served) {
        let fetch = |host: &str| get(context, &settings, host).ok()?.fetched;
        let Some(token) = fetch(host) else { continue };
        count += 1;

        // If each call gets a new token, any token may be this host's.
        let varies = fetch(host).as_ref() != Some(&token);
        let has_token =
            |other: &str| fetch(other).is_some_and(|fetched| varies || fetched == token);
        // `credentials/answers` judges the hosts in `answers`, though only for the main block.
        let is_shared = |other: &str, unrelated: &str| {
            !case.answers.contains_key(other) && has_token(other) && !has_token(unrelated)
        };

        let (name, port) = host.split_at(host.find(':').unwrap_or(host.len()));
        for (other, domain) in context.until_timeout(lookalikes(name)) {
            let other = other + port;
            let unrelated = format!("{UNRELATED}.{domain}{port}");
            if is_shared(&other, &unrelated) {
                let expected = format!(
                    "the same result as for {unrelated}, or this host in `answers` if it should get the token"
                );
                findings.push(Finding::new(
                    other,
                    expected,
                    format!("the token of {host}"),
                ));
            }
        }

        // A helper that gives the token even to an `.invalid` name serves other hosts anyway.
        if is_shared(&format!("{name}:48443"), &format!("{UNRELATED}.invalid")) {
            context.note(&format!("other ports of {host} get its token too"));
        }
    }

    completed_cases(findings, count, "fetched tokens")
}

/// Each host that should get a token, with the block that serves it.
fn served_blocks<'a>(
    context: &Context<'a>,
    case: &'a HelperCase,
    main: &Settings,
) -> Vec<(Settings, &'a str)> {
    let mut served: Vec<_> = served_hosts(case)
        .map(|host| (main.clone(), host))
        .collect();

    // An example's block may select hosts in another way, such as by a wildcard. A mock need not
    // support that block, so it is tried only if the examples supply the responses.
    if context.service.is_simulated() {
        for example in context.examples {
            if example.token.is_some()
                && let Some(host) = &example.host
                && let Ok(settings) = context.example_block(example)
            {
                served.push((settings, host));
            }
        }
    }

    served
}

/// Names that a careless comparison takes for `name` or one of its domains, each with a domain that
/// it really is in. They fool a test for a prefix, a test for a suffix and a regular expression.
fn lookalikes(name: &str) -> Vec<(String, &str)> {
    let mut all = vec![(format!("{name}.other.invalid"), "other.invalid")];

    let mut rest = name;
    while let Some((label, domain)) = rest.split_once('.') {
        all.push((format!("not{label}.{domain}"), domain));
        // In a regular expression, a dot matches any character.
        if let Some((_, parent)) = domain.split_once('.') {
            all.push((format!("{label}-{domain}"), parent));
        }
        rest = domain;
    }

    all
}

/// Appends [`SEPARATORS`] to the token in the service's response, and expects them in the helper's
/// result. The helper may also refuse such a token.
fn whole_token(context: &Context<'_>) -> CheckResult {
    // Such an example is how an author declares that the helper edits tokens on purpose.
    let has_example = context
        .examples
        .iter()
        .flat_map(|example| &example.http)
        .any(|entry| entry.response.contains(SEPARATORS));
    if has_example {
        return not_applicable("an example states the result for such a token");
    }

    let (case, settings) = context.helper_case()?;
    let mut findings = Vec::new();
    let mut count = 0;
    for host in context.until_timeout(served_hosts(case)) {
        let fetch = |variation| get_varied(context, &settings, host, variation);
        let (usual, traffic) = fetch(Variation::None);
        let Some(token) = usual.ok().and_then(|token| token.fetched) else {
            continue;
        };
        let Some(variation) = appending_separators(&token, traffic) else {
            continue;
        };

        let (result, _) = fetch(variation);
        count += 1;
        let actual = match result.as_ref().map(|token| &token.fetched) {
            Ok(Some(token)) if token.ends_with(SEPARATORS.as_bytes()) => continue,
            Ok(Some(_)) => "another token".to_owned(),
            _ if is_refusal(&result) => continue,
            _ => describe(&result),
        };
        findings.push(Finding::new(
            format!("{host}, if its token ends in {SEPARATORS}"),
            "that token or a failure, or an [[example]] with such a response if the change is intended",
            actual,
        ));
    }

    completed_cases(findings, count, "fetched tokens")
}

/// Makes the service return `token` with [`SEPARATORS`] at its end. `traffic` is that of the call
/// that fetched it. Returns `None` if the token cannot be found there, or must not change.
fn appending_separators(token: &[u8], traffic: Traffic) -> Option<Variation> {
    // The helper may read any of the fields that hold the token, so each is edited. It may also
    // drop a prefix, so a field need only end with the token. This maps them to whether they are in
    // base64.
    let mut sources = BTreeMap::new();
    for field in traffic.fields {
        let Some(text) = field.value.as_str() else {
            continue;
        };
        let is_encoded = BASE64_STANDARD
            .decode(text)
            .is_ok_and(|bytes| bytes.ends_with(token));
        // A field without a name is a whole body that is not JSON. If that has more than the token,
        // it may be a form, in which the separators would need escapes.
        let is_plain = if field.name.is_empty() {
            text.as_bytes() == token
        } else {
            text.as_bytes().ends_with(token)
        };
        if is_encoded || is_plain {
            sources.insert((field.response, field.name), is_encoded);
        }
    }

    // If the token is also in a request, it may be the helper's own credential, which the response
    // only repeats. Or the helper needs the unchanged token to log out.
    let is_sent = traffic
        .sent
        .concat()
        .contains(&*String::from_utf8_lossy(token));
    if sources.is_empty() || is_sent {
        return None;
    }

    Some(Variation::Edited(Box::new(move |field| {
        let is_encoded = *sources.get(&(field.response, field.name.clone()))?;
        let text = field.value.as_str()?;
        let edited = if is_encoded {
            let bytes = BASE64_STANDARD.decode(text).ok()?;
            BASE64_STANDARD.encode([&bytes, SEPARATORS.as_bytes()].concat())
        } else {
            text.to_owned() + SEPARATORS
        };
        Some(Value::from(edited))
    })))
}

/// Makes the service fail from each request on. The helper must return an error, unless it did not
/// need the failing requests, or an example with such an outage states its fallback.
fn service_failure(context: &Context<'_>) -> CheckResult {
    let (case, settings) = context.helper_case()?;
    let fallbacks = intended_fallbacks(context, &settings);

    let mut findings = Vec::new();
    let mut count = 0;
    for host in context.until_timeout(served_hosts(case)) {
        let fetch = |variation| get_varied(context, &settings, host, variation);
        // `credentials/answers` reports a host that fails even without an outage.
        let (Ok(usual), traffic) = fetch(Variation::None) else {
            continue;
        };

        for interruption in context.until_timeout(Interruption::all(&OUTAGES, traffic.requests)) {
            count += 1;
            let (result, _) = fetch(interruption.losing_responses());

            let is_acceptable = |token: &Token| {
                // A later request, such as a logout, may be optional. Each login may give a new
                // token, so any real one from the usual source will then do.
                let has_finished =
                    interruption.after > 0 && token.source == usual.source && !token.is_blank();
                *token == usual || has_finished || fallbacks.contains(&token.source.as_str())
            };
            if !is_refusal(&result) && !result.as_ref().is_ok_and(is_acceptable) {
                let case = format!("{host}, if {interruption}");
                let expected = "a failure, or an [[example]] of the main block with such a status and this `answer` if it is intended";
                let actual = if result.as_ref().is_ok_and(Token::is_blank) {
                    "a token without a letter or digit, as in the body of the error".to_owned()
                } else {
                    describe(&result)
                };
                findings.push(Finding::new(case, expected, actual));
                break;
            }
        }
    }

    // If the main block passes, an example's block may still fail during an outage. Those findings
    // are counted, because a count of zero would discard them and make the check not applicable.
    if findings.is_empty() {
        findings = outage_traps(context);
        findings.extend(foreign_responses::findings(context));
        count += findings.len();
    }

    // A service may use status 401 or 403 for a token that does not exist, so hiding such a
    // rejection is only a note.
    note_hidden_rejections(context, |rejection| {
        context
            .until_timeout(served_hosts(case))
            .any(|host| hides_rejection(context, &settings, host, rejection))
    });
    completed_cases(findings, count, "failing requests")
}

/// Whether the helper turns to another source of tokens if one of its requests gets this response.
fn hides_rejection(
    context: &Context<'_>,
    settings: &Settings,
    host: &str,
    rejection: Outage,
) -> bool {
    let fetch = |variation| get_varied(context, settings, host, variation);
    let (Ok(usual), traffic) = fetch(Variation::None) else {
        return false;
    };

    Interruption::all(&[rejection], traffic.requests).any(|interruption| {
        let (result, _) = fetch(interruption.losing_responses());
        result.is_ok_and(|token| token.source != usual.source)
    })
}

fn served_hosts(case: &HelperCase) -> impl Iterator<Item = &str> {
    case.answers
        .iter()
        .filter(|(_, answer)| **answer != Answer::Unknown)
        .map(|(host, _)| host.as_str())
}

/// Like [`get`], with varied responses from the service. Also returns the traffic.
fn get_varied(
    context: &Context<'_>,
    settings: &Settings,
    host: &str,
    variation: Variation,
) -> (Result<Token, Failure>, Traffic) {
    context
        .service
        .watch(variation, || get(context, settings, host))
}

fn get(context: &Context<'_>, settings: &Settings, host: &str) -> Result<Token, Failure> {
    let (source, fetched) = context.subject.token(settings, host)?;
    Ok(Token { source, fetched })
}

fn describe(result: &Result<Token, Failure>) -> String {
    match result {
        Ok(token) => token.source.clone(),
        Err(failure) => failure.to_string(),
    }
}

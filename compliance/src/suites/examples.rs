//! Runs the case file's worked examples, which state what only the author knows.
//!
//! Generic checks cannot know the right result, such as which request an attribute should change.
//! So an `[[example]]` takes the *main block* (that of `[provide]`, `[helper]` or `[ephemeral]`),
//! may override its attributes, and states the results. A result that it omits is not checked. It
//! also supplies the response to each request, so no example of a helper or lease reaches a server.
//!
//! `examples/results` runs each example, and reports its first [`Difference`].
//! `examples/attributes` asks for an example of each attribute.

use std::cell::RefCell;

use keyhost_policy::kind::PluginKind;
use keyhost_sandbox::plugins::ephemeral_resource::Lease;
use keyhost_secrets::crypto::kdf::{
    Kdf, algorithm_costs, algorithm_name, hash_function_of, info_of,
};
use serde_json::{Map, Value, json};

use crate::case::example::{Delay, Derivation, Example, Fails};
use crate::case::{Answer, Declaration};
use crate::check::{Check, CheckResult, Finding, completed_cases, is_refusal, not_applicable};
use crate::compare::{self, Difference};
use crate::context::{Context, describe_result};
use crate::hosted::{HostedEphemeral, HostedKms, without_position};
use crate::kms::{Exchange, Replay, Server};
use crate::responder::examples::Order;
use crate::subject::{Failure, Settings};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "examples/results",
        "For each example, the component sends exactly the listed requests, and gives the stated results.",
        results,
    ),
    Check::new(
        "examples/attributes",
        "Each attribute that is not secret has an example in which it differs from the main block, so that its effect is tested.",
        attributes,
    ),
];

fn results(context: &Context<'_>) -> CheckResult {
    if context.service.is_simulated() {
        context.note("not covered: a real service, because every response came from the examples");
    }

    let mut findings = Vec::new();
    for example in context.until_timeout(context.examples) {
        let case = format!("the example at line {}", example.line);
        match run(context, example) {
            Ok(Order::AsListed) => {}
            Ok(Order::Other) => context.note(&format!(
                "{case} lists its requests in another order than the component sends them"
            )),
            Err(Difference { expected, actual }) => {
                note_invalid_json(context, example);
                findings.push(Finding::new(case, expected, actual));
            }
        }
    }

    completed_cases(findings, context.examples.len(), "examples")
}

/// A mistyped response may be why an example fails.
fn note_invalid_json(context: &Context<'_>, example: &Example) {
    for entry in &example.http {
        if entry.response.starts_with(['{', '['])
            && let Err(error) = serde_json::from_str::<Value>(&entry.response)
        {
            context.note(&format!(
                "the response to {} is not JSON: {error}",
                entry.request.text
            ));
        }
    }
}

fn attributes(context: &Context<'_>) -> CheckResult {
    let (Some(probe), Ok(main)) = (context.probe(), context.main_block()) else {
        return not_applicable("no example can run");
    };

    let mut names: Vec<_> = probe
        .attributes
        .iter()
        .filter(|attribute| !attribute.kind.is_hidden())
        .map(|attribute| attribute.name.as_str())
        .collect();
    // The summary also counts the attributes that need no example.
    let count = names.len();
    names.retain(|name| needs_example(context, &main, name));

    // These leave out the examples that state `fails`.
    let blocks: Vec<_> = context.example_blocks().collect();

    // A key provider's example cannot list HTTP requests.
    if context.uses_network() && context.subject.kind() == PluginKind::KeyProvider {
        note_unvaried(context, &main, names);
        return not_applicable("no example can run");
    }

    let is_changed = |name: &&str| {
        let value = main.attributes.get(*name);
        blocks
            .iter()
            .any(|block| block.attributes.get(*name) != value)
    };
    let (changed, missing): (Vec<_>, Vec<_>) = names.into_iter().partition(is_changed);
    for name in changed {
        if effect(context, name) == Effect::NotShown {
            context.note(&format!(
                "not covered: the right effect of `{name}`, because its examples also pass with the main block's value"
            ));
        }
    }

    if context.allows_gaps && !missing.is_empty() {
        context.note(&format!(
            "not covered: the right effect of `{}`, which only an [[example]] can state",
            missing.join("`, `")
        ));
        return not_applicable("an operator's case file needs no examples");
    }

    let expected = "a successful example with another value, or its name in `no_effect` or `single_value` under [declared]";
    let findings = missing
        .iter()
        .map(|name| Finding::new(format!("the attribute {name}"), expected, "none"));
    completed_cases(findings, count, "attributes")
}

fn needs_example(context: &Context<'_>, main: &Settings, name: &str) -> bool {
    // A component cannot reach the test service without using the attribute that has its address.
    let is_address = main
        .attributes
        .get(name)
        .is_some_and(|value| value.to_string().contains(&context.service.url));

    !is_address
        && !context.declares(Declaration::NoEffect, name)
        && !context.declares(Declaration::SingleValue, name)
}

/// Notes the attributes of a network key provider that no `[[metadata]]` case varies. Without
/// examples, only such a case shows that the service understands an attribute.
fn note_unvaried(context: &Context<'_>, main: &Settings, mut names: Vec<&str>) {
    // `completeness/second-value` reports these.
    names.retain(|name| !context.declares(Declaration::SelectsKey, name));

    let cases = context
        .cases()
        .into_iter()
        .flat_map(|cases| &cases.metadata);
    // A case without metadata requests a new key, and its `valid` is ignored.
    let blocks = context
        .until_timeout(cases)
        .filter(|case| case.valid || case.metadata.is_none())
        .filter_map(|case| context.settings(&case.attributes).ok());
    for block in blocks {
        names.retain(|name| block.attributes.get(*name) == main.attributes.get(*name));
    }

    if !names.is_empty() {
        context.note(&format!(
            "not covered: the right effect of `{}`; add a valid [[metadata]] case with another value",
            names.join("`, `")
        ));
    }
}

/// What the examples that override an attribute say about it.
#[derive(PartialEq, Eq)]
pub(super) enum Effect {
    /// An example passes, and would fail with the main block's value.
    Shown,
    /// Each example also passes with the main block's value, or there is none.
    NotShown,
    /// An example fails, and may show an effect once it is corrected.
    Unknown,
}

/// Runs each example that overrides the attribute, with and without that override.
pub(super) fn effect(context: &Context<'_>, attribute: &str) -> Effect {
    let passes = |example: &Example| run(context, example).is_ok();

    let mut effect = Effect::NotShown;
    for example in context.until_timeout(context.examples) {
        let mut reverted = example.clone();
        if reverted.attributes.remove(attribute).is_none() {
            continue;
        }

        if !passes(example) {
            effect = Effect::Unknown;
        } else if !passes(&reverted) {
            return Effect::Shown;
        }
    }
    effect
}

/// Runs an example. If it passes, returns whether its requests came in the listed order.
fn run(context: &Context<'_>, example: &Example) -> Result<Order, Difference> {
    let component = context.subject;
    let settings = &context.example_block(example).map_err(invalid)?;
    component.build(settings).map_err(invalid)?;

    let lacks = |name| {
        Difference::new(
            format!("an example with {name}"),
            "one for another kind of component",
        )
    };

    // A KMS component is a key provider too, but its examples state requests, not derivations.
    if let Some(kms) = component.kms() {
        let exchanges = example.exchange.as_ref().ok_or(lacks("`exchange`"))?;
        compare_round_trip(kms, settings, exchanges)?;
        return Ok(Order::AsListed);
    }

    // `play` responds from the example's `http` entries. `finish` then reports any request that
    // was unexpected or missing.
    match component.kind() {
        PluginKind::KeyProvider if example.fails.is_some() => {
            compare_refusal(context, example, settings)?;
            Ok(Order::AsListed)
        }
        PluginKind::KeyProvider => {
            let expected = example.derives.as_ref().ok_or(lacks("`derives`"))?;
            let actual = component
                .derivations(settings)
                .map_err(|failure| Difference::new("a key", failure))?;
            compare_derivations(expected, &actual)?;
            Ok(Order::AsListed)
        }
        PluginKind::CredentialsHelper => {
            let host = example.host.as_ref().ok_or(lacks("`host`"))?;
            let (result, script) = context
                .service
                .play(example, || component.token(settings, host));
            script.finish(compare_token(example, result))
        }
        PluginKind::EphemeralResource => {
            if example.open.is_none() && example.fails.is_none() {
                return Err(lacks("`open`"));
            }

            let is_seeded = false;
            let (result, script) = context.service.play(example, || {
                let resource = component.ephemeral(settings, is_seeded).map_err(invalid)?;
                compare_lease(example, &resource)
            });
            script.finish(result)
        }
    }
}

/// Reports an example whose block is invalid. It leaves out the position and excerpt of the error,
/// which refer to a generated text that the author never saw.
fn invalid(failure: Failure) -> Difference {
    let cause = without_position(&failure).unwrap_or_else(|| failure.to_string());
    Difference::new("a valid block", cause)
}

/// The mock responds, so the example's attributes choose a response that must give no key.
fn compare_refusal(
    context: &Context<'_>,
    example: &Example,
    settings: &Settings,
) -> Result<(), Difference> {
    // Unlike `provide`, this does not derive the key, so the host's own refusal of a very short
    // secret does not pass for the component's.
    let result = context.subject.decide(settings, None);
    unless_failed("provide", example.fails.as_ref(), result)?;

    // After a typing error, the provider fails without ever seeing the response that it must refuse.
    match context.subject.unmatched_request(settings) {
        Some(request) => Err(Difference::new(
            "a [[service]] entry for each request, even if its status is 404",
            format!("an error, but {request}"),
        )),
        None => Ok(()),
    }
}

fn compare_derivations(expected: &[Derivation], actual: &[Kdf]) -> Result<(), Difference> {
    if expected.len() != actual.len() {
        return Err(Difference::new(
            format!("{} as the number of derivations", expected.len()),
            actual.len(),
        ));
    }

    for (index, (expected, actual)) in expected.iter().zip(actual).enumerate() {
        compare::listed("argument", &stated(json!(expected)), &arguments(actual))
            .map_err(|difference| difference.within(&format!("of derivation {}", index + 1)))?;
    }

    Ok(())
}

/// A derivation in the form in which an example's `derives` states it.
fn arguments(kdf: &Kdf) -> Map<String, Value> {
    // An example states a random salt as `{ length = 16 }`, or by a prefix such as `"label*"`. So
    // binary data becomes a text with the same length and the same ASCII characters.
    let text = |bytes: &[u8]| {
        let ascii = bytes.iter().map(|byte| {
            if byte.is_ascii() {
                char::from(*byte)
            } else {
                '?'
            }
        });
        String::from_utf8(bytes.to_vec()).unwrap_or_else(|_| ascii.collect())
    };

    let algorithm = &kdf.algorithm;
    let mut arguments = json!({ "function": algorithm_name(algorithm).to_lowercase() });
    for (name, cost) in algorithm_costs(algorithm) {
        arguments[name] = cost.into();
    }

    arguments["info"] = info_of(algorithm).map(text).into();
    arguments["hash"] = hash_function_of(algorithm)
        .map(|hash| hash.name().to_lowercase())
        .into();
    arguments["length"] = kdf.length.into();
    arguments["salt"] = text(&kdf.salt).into();
    stated(arguments)
}

/// The fields of an object that are not null. What an example omits is null, and is not compared.
fn stated(object: Value) -> Map<String, Value> {
    let mut fields: Map<_, _> = serde_json::from_value(object).unwrap_or_default();
    fields.retain(|_, value| !value.is_null());
    fields
}

/// Wraps and unwraps a key. The case file's parser ensures that there are exactly two `exchanges`.
fn compare_round_trip(
    kms: &HostedKms,
    settings: &Settings,
    exchanges: &[Exchange],
) -> Result<(), Difference> {
    let replay = Replay::new(exchanges.to_vec());
    let sent = RefCell::new(Vec::new());
    let server: Server<'_> = &|url, body| {
        let fields = serde_json::from_slice(body).unwrap_or_default();
        sent.borrow_mut().push((url.to_owned(), fields));
        replay.respond(url, body)
    };

    let is_recovered = kms.wrap(settings, server).and_then(|wrapped| {
        let metadata = wrapped.decision.metadata.unwrap_or_default();
        Ok(kms.unwrap(settings, &metadata, server)? == wrapped.key)
    });

    // A wrong request also breaks the round trip, so it is reported first, as the cause. If a
    // request is missing, the round trip has failed, which is reported below.
    let encoding = kms.description(settings).unwrap_or_default()["encoding"].take();
    for ((exchange, (url, fields)), name) in
        exchanges.iter().zip(sent.take()).zip(["wrap", "unwrap"])
    {
        exchange
            .compare(&url, &fields, &encoding)
            .map_err(|difference| difference.within(&format!("in the {name} request")))?;
    }

    match is_recovered {
        Ok(true) => Ok(()),
        Ok(false) => Err(Difference::new("the key that was wrapped", "another key")),
        Err(error) => Err(Difference::new("the key that was wrapped", error.failure)),
    }
}

fn compare_token(
    example: &Example,
    result: Result<(String, Option<Vec<u8>>), Failure>,
) -> Result<(), Difference> {
    let Some((answer, token)) = unless_failed("get", example.fails.as_ref(), result)? else {
        return Ok(());
    };

    // An example that states a `token` has no `answer`, and implies `fetched`.
    let expected = json!({ "answer": example.answer.unwrap_or(Answer::Fetched).name(), "token": example.token });
    let actual =
        json!({ "answer": answer, "token": token.as_deref().map(String::from_utf8_lossy) });
    compare::listed("result", &stated(expected), &stated(actual))
}

/// Opens a lease, renews it if the example has `renew`, and closes it. Returning early leaves
/// nothing open, because no server has issued the lease.
fn compare_lease(example: &Example, resource: &HostedEphemeral<'_>) -> Result<(), Difference> {
    let Some(opened) = unless_failed("open", example.fails.as_ref(), resource.open())? else {
        return Ok(());
    };
    // An example without `open` has `fails`, and has returned above.
    let Some(open) = &example.open else {
        return Ok(());
    };

    let mut values = opened.values;
    let mut lease = opened.lease;
    for (name, secret) in opened.secrets {
        values.insert(name, String::from_utf8_lossy(&secret).into());
    }
    compare::listed("output", &open.values, &values)?;
    compare_times(resource, &lease, &open.renew_in, &open.ends_in)
        .map_err(|difference| difference.within("of `open`"))?;

    if let Some(renew) = &example.renew {
        let due = lease
            .renew_at
            .ok_or(Difference::new("a renewal time from `open`", "none"))?;
        // The manual specifies that `renew` runs halfway to the renewal time, and the times in
        // authors' examples depend on that.
        let delay = due.saturating_sub(resource.now()) / 2;
        resource.set_now(resource.now() + delay);

        let result = resource.renew(&lease.private);
        // A lease whose renewal fails as stated is still closed.
        if let Some(renewed) = unless_failed("renew", renew.fails.as_ref(), result)? {
            lease = renewed;
            let call = format!("of `renew`, which runs {delay} seconds after `open`");
            compare_times(resource, &lease, &renew.renew_in, &renew.ends_in)
                .map_err(|difference| difference.within(&call))?;
        }
    }

    let fails = example.close.as_ref().map(|close| &close.fails);
    unless_failed("close", fails, resource.close(&lease.private)).map(drop)
}

fn compare_times(
    resource: &HostedEphemeral<'_>,
    lease: &Lease,
    renew_in: &Option<Delay>,
    ends_in: &Option<Delay>,
) -> Result<(), Difference> {
    let delay = |time: Option<u64>| {
        time.map_or(json!("never"), |time| {
            json!(time.checked_signed_diff(resource.now()))
        })
    };

    let expected = json!({ "renew_in": renew_in, "ends_in": ends_in });
    let actual = json!({ "renew_in": delay(lease.renew_at), "ends_in": delay(lease.ends_at) });
    compare::listed("result", &stated(expected), &stated(actual))
}

/// The result of a call, or `None` if it failed as the example states.
fn unless_failed<T>(
    call: &str,
    fails: Option<&Fails>,
    result: Result<T, Failure>,
) -> Result<Option<T>, Difference> {
    let expected = match (fails, &result) {
        (None, Ok(_)) => return Ok(result.ok()),
        (Some(Fails(text)), Err(failure))
            if is_refusal(&result) && failure.message.contains(text) =>
        {
            return Ok(None);
        }
        (None, _) => "no error".to_owned(),
        (Some(Fails(text)), _) if text.is_empty() => "an error".to_owned(),
        (Some(Fails(text)), _) => format!("an error with {text:?}"),
    };

    Err(Difference::new(
        format!("{expected} from `{call}`"),
        describe_result(&result),
    ))
}

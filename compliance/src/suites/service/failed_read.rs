//! `service/failed-read`: fails each request of a read, and looks for one that changes the master key.
//!
//! A provider that creates a missing key, or rotates one that cannot unwrap, lets a typing error or a
//! forged state change the service. Only the service knows what a request does, and a correct provider
//! may log in again, log out, or ask why it failed, all with POST. So a request counts only if it names
//! the key and says that it changes something:
//!
//! - Its path, a field or a new header has a verb such as `rotate`.
//! - It has a method such as DELETE, or a verb such as `wrap`, that the successful read does not have.
//!   Some services take PUT for every call, or have `wrap` in each path.
//! - It is a POST to a path that the successful read gets, as when a missing secret is stored.

use std::collections::BTreeSet;

use http::Method;
use serde_json::Value;

use super::Selector;
use crate::check::{CheckResult, Finding, completed_cases};
use crate::context::Context;
use crate::mutate::leaves;
use crate::recording::{Baseline, ReplayedRequest, RoundTrip};

/// Verbs that no read needs.
const CHANGING: [&str; 9] = [
    "create", "delete", "destroy", "disable", "import", "purge", "restore", "rotate", "upsert",
];

/// Verbs that may also be part of a read's address.
const WRITING: [&str; 6] = ["encrypt", "generate", "rewrap", "update", "wrap", "write"];

/// What a read may create and delete.
const TEMPORARY: [&str; 6] = ["login", "logout", "session", "sessions", "token", "tokens"];

/// The length of the longest value that may name an operation, in bytes.
const LONGEST_OPERATION: usize = 40;

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    let reading = &RoundTrip::of_main_block(context)?.reading;
    let mut selectors = Selector::all(context, &reading.recording.settings);
    // Every request has the address.
    selectors.retain(|selector| !selector.value.contains(&context.service.url));

    let found = reading.with_each_failure(context).iter().find_map(|(fault, replay)| {
        let operation = replay
            .replayed
            .iter()
            .find_map(|request| change(request, reading, &selectors))?;

        Some(Finding::new(
            format!("{}, if {fault}", reading.name),
            "an error that leaves the service as it is; change its keys only for a new key, if at all",
            format!("a request with `{operation}` for the block's key"),
        ))
    });
    completed_cases(found, reading.positions().count(), "requests")
}

/// The verb or method with which a request changes the key that the `selectors` name.
fn change(
    sent: &ReplayedRequest,
    reading: &Baseline,
    selectors: &[Selector<'_>],
) -> Option<String> {
    let method = sent.request.method();
    let names_key = selectors
        .iter()
        .any(|selector| sent.has_name(&selector.value));
    let usual = &reading.usual.replayed;
    let own = words(sent, selectors, usual);
    if method.is_safe() || !names_key || TEMPORARY.iter().any(|word| own.contains(*word)) {
        return None;
    }

    let usual_words: BTreeSet<_> = usual
        .iter()
        .flat_map(|usual| words(usual, selectors, &[]))
        .collect();
    let new_verbs = WRITING
        .into_iter()
        .filter(|verb| !usual_words.contains(*verb));
    if let Some(verb) = CHANGING
        .into_iter()
        .chain(new_verbs)
        .find(|verb| own.contains(*verb))
    {
        return Some(verb.to_owned());
    }

    let is_changing_method = if method == Method::POST {
        let methods: Vec<_> = usual
            .iter()
            .filter(|usual| usual.request.uri().path() == sent.request.uri().path())
            .map(|usual| usual.request.method())
            .collect();
        !methods.is_empty() && methods.iter().all(|method| method.is_safe())
    } else {
        usual.iter().all(|usual| usual.request.method() != method)
    };
    is_changing_method.then(|| method.to_string())
}

/// The words with which a request may name its operation, in lower case. Some services name it in a
/// header. One that a `usual` request has too, such as `user-agent`, does not.
fn words(
    sent: &ReplayedRequest,
    selectors: &[Selector<'_>],
    usual: &[ReplayedRequest],
) -> BTreeSet<String> {
    let fields = Value::from(sent.fields());
    let values = leaves(&fields)
        .into_iter()
        .filter_map(|(_, value)| value.as_str());
    let headers = sent.request.headers().iter().filter(|(name, value)| {
        let mut requests = usual.iter();
        requests.all(|usual| usual.request.headers().get(*name) != Some(value))
    });
    let texts = values
        .chain(headers.filter_map(|(_, value)| value.to_str().ok()))
        .chain(sent.request.uri().path().split('/'))
        .filter(|text| text.len() <= LONGEST_OPERATION);

    let mut words = BTreeSet::new();
    for text in texts {
        // A key may be called `rotate-me`.
        if selectors.iter().all(|selector| selector.value != text) {
            words.extend(split_words(text));
        }
    }
    words
}

/// Splits `keys:rotate`, `rotate_key` and `RotateKey` alike.
fn split_words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    for character in text.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(character);
    }

    spaced
        .split(|character: char| !character.is_alphanumeric())
        .map(str::to_lowercase)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::split_words;

    #[test]
    fn a_verb_is_found_in_each_style_of_name() {
        for name in ["keys:rotate", "rotate_key", "Service.RotateKey", "ROTATE"] {
            assert!(split_words(name).contains(&"rotate".to_owned()), "{name}");
        }
        assert_eq!(split_words("unwrapKey"), ["unwrap", "key"]);
    }
}

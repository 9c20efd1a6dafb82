//! Imports, memory and instructions.

use crate::check::{Check, Finding, Judged, judged};
use crate::subject::{Decision, Kind};
use crate::trial::{Trial, with_decryption};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "limits/imports",
        "The component's only WASI imports are storage, or HTTP with clocks and randomness. The others are disabled, and cost time and memory.",
        imports,
    )
    .warns(),
    Check::new(
        "limits/memory",
        "The component stays within the memory budget, so that many instances can run in parallel.",
        |trial| check(trial, "bytes", trial.options.memory, |used| used.memory),
    )
    .only(Kind::KeyProvider),
    Check::new(
        "limits/fuel",
        "The component stays within the instruction budget.",
        |trial| check(trial, "instructions", trial.options.fuel, |used| used.fuel),
    )
    .only(Kind::KeyProvider),
];

/// Requests are made of streams, and signed with the time and a nonce.
const FOR_REQUESTS: [&str; 4] = ["wasi:http/", "wasi:io/", "wasi:clocks/", "wasi:random/"];

fn imports(trial: &Trial<'_>) -> Judged {
    let imports = trial.subject.imports();
    let has = |import: &String, interfaces: &[&str]| {
        let mut interfaces = interfaces.iter();
        interfaces.any(|interface| import.starts_with(interface))
    };
    let requests = trial.uses_network();
    let others = imports.iter().filter(|import| {
        let for_requests = requests && has(import, &FOR_REQUESTS);
        !for_requests && !has(import, &["keyhost:plugin/", "wasi:keyvalue/"])
    });
    let findings = others.map(|import| Finding::new(import, "only keyhost:plugin", "an import"));
    judged(findings, imports.join(", "))
}

fn check(trial: &Trial<'_>, what: &str, maximum: u64, used: fn(&Decision) -> u64) -> Judged {
    let (settings, first) = trial.first_answer()?;
    let first = first.decision;
    let second = trial
        .subject
        .decide(&with_decryption(&settings), first.metadata.as_deref());
    let most = used(&first).max(second.as_ref().map_or(0, used));
    let finding = (most > maximum).then(|| {
        let (expected, actual) = (
            format!("at most {maximum} {what}"),
            format!("{most} {what}"),
        );
        Finding::new("the provide case", expected, actual)
    });
    judged(finding, format!("{most} {what} of {maximum}"))
}

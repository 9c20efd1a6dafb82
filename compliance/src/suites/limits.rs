//! Checks the component's imports, memory and instruction count.

use crate::check::{Check, CheckResult, Finding, completed};
use crate::context::{Context, with_decryption};
use crate::subject::{Decision, Kind};

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "limits/imports",
        "The component imports WASI only for storage or HTTP. A component that uses HTTP may also import clocks and randomness. Other WASI interfaces are disabled, so importing them only costs time and memory.",
        imports,
    )
    .warns(),
    Check::new(
        "limits/memory",
        "Each call stays within the suite's memory budget, 32 MiB by default, so that many instances can run in parallel.",
        |context| check(context, "bytes", context.options.memory, |used| used.memory),
    )
    .only(Kind::KeyProvider),
    Check::new(
        "limits/fuel",
        "Each call stays within the suite's instruction budget, 100 million by default.",
        |context| check(context, "instructions", context.options.fuel, |used| used.fuel),
    )
    .only(Kind::KeyProvider),
];

/// The WASI imports that a component may have if it makes HTTP requests. Requests need streams, and
/// signing them needs the time and a nonce.
const FOR_REQUESTS: [&str; 4] = ["wasi:http/", "wasi:io/", "wasi:clocks/", "wasi:random/"];

fn imports(context: &Context<'_>) -> CheckResult {
    let imports = context.subject.imports();
    let has = |import: &String, interfaces: &[&str]| {
        let mut interfaces = interfaces.iter();
        interfaces.any(|interface| import.starts_with(interface))
    };
    let requests = context.uses_network();
    let others = imports.iter().filter(|import| {
        let for_requests = requests && has(import, &FOR_REQUESTS);
        !for_requests && !has(import, &["keyhost:plugin/", "wasi:keyvalue/"])
    });
    let findings = others.map(|import| Finding::new(import, "only keyhost:plugin", "an import"));
    completed(findings, imports.join(", "))
}

fn check(
    context: &Context<'_>,
    unit: &str,
    maximum: u64,
    used: fn(&Decision) -> u64,
) -> CheckResult {
    let (settings, first) = context.first_response()?;
    let first = first.decision;
    let second = context
        .subject
        .decide(&with_decryption(&settings), first.metadata.as_deref());
    let peak = used(&first).max(second.as_ref().map_or(0, used));
    let finding = (peak > maximum).then(|| {
        let (expected, actual) = (
            format!("at most {maximum} {unit}"),
            format!("{peak} {unit}"),
        );
        Finding::new("the provide case", expected, actual)
    });
    completed(finding, format!("{peak} {unit} of {maximum}"))
}

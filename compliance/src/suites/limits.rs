//! Checks the component's imports, memory and instruction count.

use keyhost_policy::kind::PluginKind;

use crate::check::{Check, CheckResult, Finding, completed};
use crate::context::{Context, with_decryption_keys};
use crate::subject::Decision;

pub(super) const CHECKS: &[Check] = &[
    Check::new(
        "limits/imports",
        "The sandbox provides every import. A component that imports WASI gets a note about its restrictions.",
        imports,
    )
    .tests_host(),
    Check::new(
        "limits/memory",
        "Each call stays within the suite's memory budget, 32 MiB by default, so that many instances can run in parallel.",
        |context| check(context, "bytes", context.options.memory, |used| used.memory),
    )
    .only(PluginKind::KeyProvider),
    Check::new(
        "limits/fuel",
        "Each call stays within the instruction budget, which by default is the host's limit.",
        |context| check(context, "instructions", context.options.fuel, |used| used.fuel),
    )
    .only(PluginKind::KeyProvider),
];

fn imports(context: &Context<'_>) -> CheckResult {
    let imports = context.subject.imports();
    let is_wasi =
        |import: &String| import.starts_with("wasi:") && !import.starts_with("wasi:keyvalue/");
    // A network component has real clocks.
    if imports.iter().any(is_wasi) && !context.uses_network() {
        context.note("the component imports WASI; in the sandbox, the clock shows 1970, and there are no files, sockets or environment variables");
    }

    // A component with any other import does not load.
    completed(None, imports.join(", "))
}

fn check(
    context: &Context<'_>,
    unit: &str,
    maximum: u64,
    used: fn(&Decision) -> u64,
) -> CheckResult {
    let (settings, first) = context.request_new_key()?;
    let first = first.decision;
    let second = context
        .subject
        .decide(&with_decryption_keys(&settings), first.metadata.as_deref());

    let peak = used(&first).max(second.as_ref().map_or(0, used));
    let finding = (peak > maximum).then(|| {
        let expected = format!("at most {maximum} {unit}");
        let actual = format!("{peak} {unit}");
        Finding::new("the provide case", expected, actual)
    });
    completed(finding, format!("{peak} {unit} of {maximum}"))
}

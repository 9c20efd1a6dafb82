//! The in-toto test-result predicate, for `cosign attest`.

use serde_json::{Value, json};

use super::Report;
use crate::check::Outcome;

/// The predicate type, which `cosign attest` takes as `--type`.
pub const PREDICATE_TYPE: &str = "https://in-toto.io/attestation/test-result/v0.1";

/// Renders the predicate for one component.
///
/// `inputs` lists the name and hexadecimal SHA-256 digest of each file that was tested, and
/// `settings` describes the run, such as its grants and seed.
pub fn render(
    report: &Report,
    strict: bool,
    inputs: &[(String, String)],
    settings: &Value,
) -> Value {
    let mut passed = vec![];
    let mut warned = vec![];
    let mut failed = vec![];
    let mut skipped = vec![];

    if report.result.is_err() {
        failed.push("load");
    }
    for judgement in report.judgements() {
        let list = match judgement.outcome {
            Outcome::Passed(_) => &mut passed,
            Outcome::Warned(_) if !strict => &mut warned,
            Outcome::Warned(_) | Outcome::Failed(_) => &mut failed,
            Outcome::Skipped(_) | Outcome::NotApplicable(_) => &mut skipped,
        };
        list.push(judgement.check.id);
    }

    let result = if !report.passed(strict) {
        "FAILED"
    } else if warned.is_empty() {
        "PASSED"
    } else {
        "WARNED"
    };

    let mut configuration = vec![json!({
        "name": "keyhost compliance",
        "uri": concat!("pkg:cargo/keyhost-compliance@", env!("CARGO_PKG_VERSION")),
        "annotations": {
            "strict": strict,
            "settings": settings,
            "skippedTests": skipped,
            "notApplicableTests": report.not_applicable(),
        },
    })];
    for (name, digest) in inputs {
        configuration.push(json!({ "name": name, "digest": { "sha256": digest } }));
    }

    json!({
        "result": result,
        "configuration": configuration,
        "passedTests": passed,
        "warnedTests": warned,
        "failedTests": failed,
    })
}

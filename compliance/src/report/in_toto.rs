//! The in-toto test-result predicate, for `cosign attest`.

use serde_json::{Value, json};

use super::{Failure, Report};
use crate::check::Outcome;

/// The predicate type, which `cosign attest` takes as `--type`.
pub const PREDICATE_TYPE: &str = "https://in-toto.io/attestation/test-result/v0.1";

/// Renders the predicate for one component.
///
/// `inputs` lists the name and hexadecimal SHA-256 digest of each file that was tested, and
/// `settings` describes the run, such as its grants and seed.
pub fn render(report: &Report, inputs: &[(String, String)], settings: &Value) -> Value {
    let mut passed = Vec::new();
    let mut skipped = Vec::new();
    for judgement in report.judgements() {
        match judgement.outcome {
            Outcome::Passed(_) => passed.push(judgement.check.id),
            Outcome::Skipped(_) | Outcome::NotApplicable(_) => skipped.push(judgement.check.id),
            Outcome::Failed(_) => {}
        }
    }

    let failed: Vec<_> = report.failures().iter().map(Failure::name).collect();
    let result = if report.passed() { "PASSED" } else { "FAILED" };

    let mut configuration = vec![json!({
        "name": "keyhost compliance",
        "uri": concat!("pkg:cargo/keyhost-compliance@", env!("CARGO_PKG_VERSION")),
        "annotations": {
            "strict": true,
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
        "warnedTests": [],
        "failedTests": failed,
    })
}

//! The JSON report, version 1.

use keyhost_config::components::Signer;
use serde_json::{Value, json};

use super::{Report, ReportedBlock};
use crate::check::{Finding, Judgement, Outcome};

/// The report as JSON: `{"version": 1, "keyhost": …, "strict": true, "components": […]}`.
pub fn render(reports: &[Report]) -> Value {
    let mut components = Vec::new();
    for report in reports {
        let mut component = component(report);
        if let Some(digest) = &report.sha256 {
            component["sha256"] = digest.as_str().into();
        }
        if let Some(responses) = report.responses {
            component["responses"] = responses.name().into();
        }
        if let Some(block) = &report.block {
            add_block(&mut component, block);
        }
        components.push(component);
    }

    json!({
        "version": 1,
        "keyhost": env!("CARGO_PKG_VERSION"),
        "strict": true,
        "components": components,
    })
}

/// An operator keeps the report as evidence of a review, so it records what the result depends on.
fn add_block(component: &mut Value, block: &ReportedBlock) {
    let mut grants = block.grants.clone();
    if block.has_storage {
        grants.push("storage");
    }
    component["grants"] = grants.into();

    if let Some(source) = &block.source {
        component["source"] = source.as_str().into();
    }
    if let Some(signer) = block.verified_signer.as_ref().and_then(signer_attributes) {
        component["signer"] = signer;
    }
}

/// The attributes of the `signer` block, as `keyhost components` lists them.
fn signer_attributes(signer: &Signer) -> Option<Value> {
    match signer {
        Signer::PublicKey(key) => Some(json!({ "public_key": key })),
        Signer::Keyless {
            identity,
            issuer,
            trusted_root,
        } => {
            let mut attributes = json!({ "identity": identity, "issuer": issuer });
            if let Some(path) = trusted_root {
                attributes["trusted_root"] = path.as_str().into();
            }
            Some(attributes)
        }
        _ => None,
    }
}

fn component(report: &Report) -> Value {
    match &report.result {
        Err(reason) => {
            json!({ "component": report.component, "passed": false, "refused": reason })
        }
        Ok(judgements) => {
            let checks: Vec<_> = judgements
                .iter()
                .map(|judgement| {
                    let mut check = check(report, judgement);
                    let notes = report.notes_of(judgement.check.id);
                    if !notes.is_empty() {
                        check["notes"] = notes.into();
                    }
                    check
                })
                .collect();

            json!({ "component": report.component, "passed": report.passed(), "checks": checks })
        }
    }
}

fn check(report: &Report, judgement: &Judgement) -> Value {
    let (outcome, detail, findings): (_, _, &[Finding]) = match &judgement.outcome {
        Outcome::Passed(detail) => ("passed", Some(detail.clone()), &[]),
        Outcome::Skipped(reason) => ("skipped", Some(reason.clone()), &[]),
        Outcome::NotApplicable(reason) => {
            ("skipped", Some(format!("not applicable: {reason}")), &[])
        }
        Outcome::Failed(findings) => ("failed", None, findings),
    };

    let mut check = json!({
        "id": judgement.check.id,
        "suite": judgement.check.suite(),
        "demand": judgement.check.demand,
        "outcome": outcome,
        "detail": detail,
        "findings": findings,
        "milliseconds": judgement.milliseconds,
        "reproduce": report.rerun_command(&judgement.check),
    });

    if matches!(judgement.outcome, Outcome::NotApplicable(_)) {
        check["applicable"] = false.into();
    }
    check
}

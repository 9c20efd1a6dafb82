//! The JSON report, version 1.

use keyhost_config::components::Signer;
use serde_json::{Value, json};

use super::{Details, ReportedBlock, Verdict, reproduce};
use crate::check::{Finding, Judgement, Outcome};

/// The report as JSON: `{"version": 1, "keyhost": …, "strict": …, "components": […]}`.
pub fn render(verdicts: &[Verdict], strict: bool) -> Value {
    render_with(verdicts, strict, &Details::default())
}

/// Like [`render`], but adds each component's digest and notes, and extra flags to the commands that rerun
/// checks.
pub fn render_with(verdicts: &[Verdict], strict: bool, details: &Details) -> Value {
    let mut components = Vec::new();
    for (index, verdict) in verdicts.iter().enumerate() {
        let mut component = component(verdict, strict, details, index);
        if let Some(digest) = details.digest(index) {
            component["sha256"] = digest.into();
        }
        if let Some(Some(responses)) = details.responses.get(index) {
            component["responses"] = responses.name().into();
        }
        if let Some(Some(block)) = details.blocks.get(index) {
            add_block(&mut component, block);
        }
        components.push(component);
    }

    json!({
        "version": 1,
        "keyhost": env!("CARGO_PKG_VERSION"),
        "strict": strict,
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

fn component(verdict: &Verdict, strict: bool, details: &Details, index: usize) -> Value {
    match &verdict.result {
        Err(reason) => {
            json!({ "component": verdict.component, "passed": false, "refused": reason })
        }
        Ok(judgements) => {
            let command = details.command(index, verdict);
            let checks: Vec<_> = judgements
                .iter()
                .map(|judgement| {
                    let mut check = check(judgement, strict, &command);
                    let notes = details.notes(index, judgement.check.id);
                    if !notes.is_empty() {
                        check["notes"] = notes.into();
                    }
                    check
                })
                .collect();

            json!({ "component": verdict.component, "passed": verdict.passed(strict), "checks": checks })
        }
    }
}

fn check(judgement: &Judgement, strict: bool, command: &str) -> Value {
    let (outcome, detail, findings): (_, _, &[Finding]) = match &judgement.outcome {
        Outcome::Passed(detail) => ("passed", Some(detail), &[]),
        Outcome::Skipped(detail) => ("skipped", Some(detail), &[]),
        Outcome::Failed(findings) => ("failed", None, findings),
        Outcome::Warned(findings) => ("warning", None, findings),
    };

    let mut check = json!({
        "id": judgement.check.id,
        "suite": judgement.check.suite(),
        "demand": judgement.check.demand,
        "outcome": outcome,
        "detail": detail,
        "findings": findings,
        "milliseconds": judgement.milliseconds,
        "reproduce": reproduce(command, judgement, strict),
    });

    if judgement.outcome.is_not_applicable() {
        check["applicable"] = false.into();
    }
    check
}

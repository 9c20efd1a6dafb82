//! Runs the compliance suite on a downloaded component.

use anyhow::{anyhow, ensure};
use keyhost_compliance::Report;
use keyhost_compliance::check::{Finding, Outcome};
use keyhost_oci::{Artifact, Grant, GrantPlan};
use keyhost_secrets::message::message;

use crate::cli::oci::Add;
use crate::cli::{Compliance, Global};
use crate::commands::compliance;
use crate::commands::oci::described::{Described, Staged};
use crate::files;

/// Runs the suite, and fails unless the component passes. The suite uses test secrets and no real
/// network host, so it may run before the grants are confirmed.
pub(super) fn run(
    global: &Global,
    command: &Add,
    artifact: &mut Artifact,
    staged: &Staged,
    component: &Described,
    grants: &GrantPlan,
) -> anyhow::Result<()> {
    if command.cases.is_none() {
        let cases = artifact.cases()?.ok_or_else(|| {
            message!(
                "the component was published without a compliance case file",
                help = "pass --cases FILE, or --skip-compliance to add it untested"
            )
        })?;
        staged.save_cases(&cases)?;
    }
    let mut options = Compliance::with_defaults(&staged.path)?;
    options.cases.clone_from(&command.cases);
    options.mock.clone_from(&command.mock);
    let relevant = grants
        .all()
        .filter(|grant| matches!(grant, Grant::Secrets | Grant::ChooseKeys));
    options.grant = relevant.map(ToString::to_string).collect();
    let mut help = "report this to the publisher; --skip-compliance adds it untested";
    let interface = &component.contents.interface;
    if interface.may_choose_keys(component.contents.kind)
        && !grants.all().any(|grant| *grant == Grant::ChooseKeys)
    {
        help = "if you trust it to supply its own encryption keys, pass --grant choose_keys";
    }
    if interface.imports_network() && command.mock.is_none() {
        options.grant.push("network".to_owned());
        help = "pass --mock URL to test it against a local server, or --skip-compliance to add it untested";
    }
    for tested in compliance::test(global, &options)? {
        files::print(report(&tested)?)?;
        ensure!(
            tested.verdict.passed(false),
            message!("the component failed the compliance suite", help = "{help}")
        );
    }
    Ok(())
}

/// What went wrong in a finding, followed by the block if it is a generated one.
pub(super) fn with_block(finding: &Finding) -> Option<String> {
    let block = finding
        .case
        .contains('\n')
        .then(|| finding.case.replace('\n', "\n    "))?;
    Some(format!("{}\n    {block}", finding.actual))
}

fn report(report: &Report) -> anyhow::Result<String> {
    let results = report
        .verdict
        .result
        .as_ref()
        .map_err(|cause| anyhow!("cannot run the compliance suite: {cause}"))?;
    let mut counts = [
        ("passed", 0),
        ("warned", 0),
        ("failed", 0),
        ("skipped", 0),
        ("not applicable", 0),
    ];
    let mut details = String::new();
    for result in results {
        let (index, finding) = match &result.outcome {
            Outcome::Passed(_) => (0, None),
            Outcome::Warned(findings) => (1, findings.first()),
            Outcome::Failed(findings) => (2, findings.first()),
            outcome if outcome.is_not_applicable() => (4, None),
            Outcome::Skipped(_) => (3, None),
        };
        let (label, count) = &mut counts[index];
        *count += 1;
        if let Some(finding) = finding {
            let (
                check,
                Finding {
                    case,
                    expected,
                    actual,
                },
            ) = (result.check.id, finding);
            details += &match with_block(finding) {
                Some(text) => format!("  {check} {label}: {text}\n"),
                None => {
                    format!("  {check} {label} for {case}: expected {expected}, got {actual}\n")
                }
            };
        }
    }
    // The line about the key summarizes the notes of that check.
    for note in report
        .notes
        .iter()
        .filter(|note| note.check != "generated/changed-block")
    {
        details += &format!("  note: {}\n", note.text);
    }
    if !report.selects_key.is_empty() {
        let names = report.selects_key.join(", ");
        details += &format!(
            "These attributes select the key, so changing one makes existing data unreadable: {names}\n"
        );
    }
    let counts = counts.iter().filter(|(_, count)| *count > 0);
    let counts: Vec<_> = counts
        .map(|(label, count)| format!("{count} {label}"))
        .collect();
    Ok(format!(
        "Compliance checks: {}\n{details}",
        counts.join(", ")
    ))
}

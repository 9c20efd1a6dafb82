//! Runs the compliance suite on a downloaded component, and checks that replacing a key provider
//! or an ephemeral resource leaves existing data readable.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail, ensure};
use keyhost::key_provider::kms::Upgrade;
use keyhost::unit;
use keyhost_compliance::Report;
use keyhost_compliance::check::{Finding, Outcome};
use keyhost_compliance::report::Responses;
use keyhost_config::components::ComponentConfig;
use keyhost_oci::{Artifact, Credentials, Grant, GrantPlan};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::message;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;

use super::target::Target;
use crate::cli::oci::Add;
use crate::cli::{Compliance, Global};
use crate::commands::compliance;
use crate::commands::oci::{Described, Staged, download_bar};
use crate::{files, stderr};

/// Runs the suite, and fails unless the component passes. The suite uses test secrets and no real
/// network host, so it may run before the grants are confirmed.
pub(super) fn run_suite(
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
                help = "pass --cases FILE"
            )
        })?;
        staged.save_cases(&cases)?;
    }
    let mut options = Compliance::with_defaults(&staged.path)?;
    options.cases.clone_from(&command.cases);
    options.allows_gaps = command.cases.is_some();
    options.mock.clone_from(&command.mock);
    let relevant = grants
        .all()
        .filter(|grant| matches!(grant, Grant::Secrets | Grant::ChooseKeys));
    options.grant = relevant.map(ToString::to_string).collect();
    let mut help = match command.cases {
        Some(_) => "check your case file, or report this to the publisher",
        None => "report this to the publisher",
    };
    let interface = &component.contents.interface;
    if interface.may_choose_keys(component.contents.kind)
        && !grants.all().any(|grant| *grant == Grant::ChooseKeys)
    {
        help = "if you trust it to supply its own encryption keys, pass --grant choose_keys";
    }
    if interface.imports_network() && command.mock.is_none() {
        options.grant.push("network".to_owned());
    }
    for tested in compliance::test(global, &options)? {
        files::print(report(&tested)?)?;
        if let Some(recipe) = tested.verdict.recipe() {
            let whose = command.cases.as_ref().map_or("the publisher's", |_| "your");
            files::print(format!("Key for {whose} test block: {recipe}\n"))?;
        }
        if tested.needs_mock {
            help = "pass --mock URL to test it against a local server";
        }
        ensure!(
            tested.verdict.passed(false),
            message!("the component failed the compliance suite", help = "{help}")
        );
        if tested.responses == Some(Responses::Examples) {
            let author = if command.cases.is_some() {
                "your case file"
            } else {
                "the publisher"
            };
            files::print(format!(
                "No real service was used: {author} supplied both the responses and the expected results.\n"
            ))?;
            if interface.imports_network() {
                files::print("Passing does not make the component safe to trust with secrets.\n")?;
            }
        }
    }
    Ok(())
}

/// What went wrong in a finding, followed by the block if it is a generated one.
fn with_block(finding: &Finding) -> Option<String> {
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
        let (index, findings): (_, &[_]) = match &result.outcome {
            Outcome::Passed(_) => (0, &[]),
            Outcome::Warned(findings) => (1, findings),
            Outcome::Failed(findings) => (2, findings.get(..1).unwrap_or_default()),
            outcome if outcome.is_not_applicable() => (4, &[]),
            Outcome::Skipped(_) => (3, &[]),
        };
        let (label, count) = &mut counts[index];
        *count += 1;
        for finding in findings {
            let check = result.check.id;
            let Finding {
                case,
                expected,
                actual,
            } = finding;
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

/// The release that is being replaced.
pub(super) struct Installed {
    staged: Staged,
    pub(super) described: Described,
}

impl Installed {
    /// Loads the installed release, downloading it if necessary. Returns `None` if the pinned
    /// release is unavailable or does not load.
    pub(super) fn load(
        global: &Global,
        previous: &ComponentConfig,
        directory: &Path,
    ) -> Option<Self> {
        let load = |bytes: &[u8]| {
            let staged = Staged::new(bytes).ok()?;
            let described =
                Described::load(global, &staged.path, &previous.name, &previous.limits).ok()?;
            Some(Self { staged, described })
        };
        if let Some(official) = previous.official {
            return load(official.bytes);
        }
        let sha256 = previous.sha256?;
        match files::read(&previous.path) {
            Ok(bytes) if Digest::of(&bytes) == sha256 => load(&bytes),
            _ => {
                let credentials = Credentials::from_environment();
                let bar = download_bar(&previous.name);
                load(&keyhost_oci::pull(previous, directory, &credentials, bar).ok()?)
            }
        }
    }

    /// The case file that was published with the release or, for a local component, the case file
    /// next to the component's file.
    fn cases(&self, previous: &ComponentConfig) -> Option<PathBuf> {
        let Some(source) = &previous.source else {
            let beside = previous.path.with_extension("compliance.toml");
            return (previous.official.is_none() && beside.is_file() && !beside.is_symlink())
                .then_some(beside);
        };
        let artifact = Artifact::resolve(
            &source.reference.parse().ok()?,
            &Credentials::from_environment(),
        );
        self.staged.save_cases(&artifact.ok()?.cases().ok()??).ok()
    }
}

/// The release that is being added.
pub(super) struct Candidate<'a> {
    pub(super) artifact: &'a mut Artifact,
    pub(super) staged: &'a Staged,
    pub(super) described: &'a Described,
}

/// Fails if stored metadata may hold values from an earlier `kms` grant that the new release no
/// longer sends, unless `--skip-upgrade-check` is given.
pub(super) fn check_earlier_values(command: &Add, upgrade: &Upgrade) -> anyhow::Result<()> {
    ensure!(
        upgrade.lost_values.is_empty() || command.skip_upgrade_check,
        message!(
            "the new release cannot read data that was written under an earlier grant, so nothing was added",
            causes = &upgrade.lost_values,
            help = "run `keyhost rekey`, then delete that grant; if it is another workspace's, pass --skip-upgrade-check"
        )
    );
    Ok(())
}

pub(super) fn check_metadata(
    global: &Global,
    command: &Add,
    target: &Target,
    (previous, installed): (&ComponentConfig, Option<&Installed>),
    new: Candidate<'_>,
) -> anyhow::Result<()> {
    let name = &previous.name;
    let old = installed.map(|installed| &installed.described);
    let is_found = global.named_config().is_none();
    let environments = unit::environments(&global.config_path(), is_found, &global.inputs()?);
    let configs = environments.iter().flat_map(|it| &it.configs).flatten();
    let is_used = configs.chain(&target.config).any(|config| {
        config
            .addresses(PluginKind::KeyProvider)
            .any(|address| address.kind() == name)
    });
    // Compare two releases of the same provider even if no block uses it, because `TF_ENCRYPTION`
    // may add such a block.
    let is_same_provider = old.is_some_and(|old| {
        old.contents.kind != PluginKind::CredentialsHelper
            && old.descriptor.id == new.described.descriptor.id
    });
    if !is_used && !is_same_provider {
        return Ok(());
    }
    if command.skip_upgrade_check {
        stderr::warning("the upgrade check was skipped; run `keyhost status` before you commit");
        return Ok(());
    }
    let outcome = match installed {
        None => Outcome::Skipped("the installed release is unavailable".to_owned()),
        Some(installed) => {
            let cases = match &command.cases {
                Some(path) => Some(path.clone()),
                None => new
                    .artifact
                    .cases()
                    .ok()
                    .flatten()
                    .map(|cases| new.staged.save_cases(&cases))
                    .transpose()?,
            };
            let old_cases = installed.cases(previous).or(cases.clone());
            let mut flags = Compliance::with_defaults(&new.staged.path)?;
            flags.mock.clone_from(&command.mock);
            flags.grant.extend(
                previous
                    .grants
                    .choose_keys
                    .then(|| "choose_keys".to_owned()),
            );
            let mut harness = compliance::harness(global, &flags)?;
            for path in cases.iter().chain(&old_cases) {
                harness = harness.with_cases(path).map_err(|error| message!(
                    "cannot read a case file for the upgrade check, so nothing was added",
                    cause = error.to_string(),
                    help = "the file may need a newer keyhost; otherwise pass --skip-upgrade-check, then run `keyhost status` before you commit"
                ))?;
            }
            let (outcome, notes) = harness.check_upgrade(
                (&installed.staged.path, old_cases.as_deref()),
                (&new.staged.path, cases.as_deref()),
                (&environments, previous),
            );
            notes.iter().for_each(|note| stderr::warning(&note.text));
            let workspaces =
                BTreeSet::from_iter(environments.iter().flat_map(|it| it.workspace.as_deref()));
            if is_used && !workspaces.is_empty() {
                stderr::warning(&message!(
                    "the blocks may depend on the workspace, and were compared only for: {}",
                    shown_text::sanitize(&Vec::from_iter(workspaces).join(", ")),
                    help = "declare any other workspaces in the `states` block"
                ));
            }
            outcome
        }
    };
    let is_resource =
        !is_used && old.is_some_and(|old| old.contents.kind == PluginKind::EphemeralResource);
    match outcome {
        _ if is_resource && outcome.is_not_applicable() => Ok(()),
        Outcome::Passed(blocks) if is_resource => files::print(format!(
            "The new release has the same deterministic outputs ({blocks}).\n"
        )),
        Outcome::Passed(samples) => files::print(format!(
            "The new release reads the installed release's metadata ({samples}).\n"
        )),
        // Only warn: the operator is switching to a different provider, and passed
        // `--skip-compliance`.
        Outcome::Failed(_) if command.skip_compliance && !is_same_provider => {
            stderr::warning(&format!(
                "this is another provider, and cannot read data that \"{name}\" encrypted"
            ));
            Ok(())
        }
        Outcome::Failed(findings) | Outcome::Warned(findings) => {
            let causes = findings.iter().map(|finding| {
                let plain = || format!("{}: {}", finding.case, finding.actual);
                format!("\n  {}", with_block(finding).unwrap_or_else(plain))
            });
            if is_resource {
                bail!(message!(
                    "the new release changes a deterministic output, so nothing was added{}",
                    causes.collect::<String>(),
                    help = "report this to the publisher; if nothing depends on the old value, pass --skip-upgrade-check"
                ));
            }
            bail!(message!(
                "the new release cannot read the metadata of the installed one, so nothing was added{}",
                causes.collect::<String>(),
                help = "report this to the publisher, or add it with another --name, keep \"{name}\" as a fallback and run `keyhost rekey`"
            ))
        }
        Outcome::Skipped(reason) => {
            let message = if is_resource {
                "cannot compare the outputs of the two releases"
            } else {
                "cannot check that the new release reads existing metadata"
            };
            if is_used && !command.skip_compliance {
                bail!(message!(
                    "{message}, so nothing was added\n  {reason}",
                    help = "pass --skip-upgrade-check, then run `keyhost status` before you commit"
                ));
            }
            stderr::warning(&format!("{message}: {reason}"));
            Ok(())
        }
    }
}

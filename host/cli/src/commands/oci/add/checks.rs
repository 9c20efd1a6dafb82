//! Runs the compliance suite on a downloaded component, before `keyhost add` pins it.
//!
//! The test cases come from a *case file*, which is published with the component, or passed with
//! `--cases`. A *grant* is a permission that the component asks for, such as network access.
//! [`super::upgrade`] has the further checks for a component that replaces an installed release.

use keyhost_compliance::Report;
use keyhost_compliance::check::{Finding, Outcome};
use keyhost_compliance::report::Responses;
use keyhost_oci::{Artifact, Grant, GrantPlan};
use keyhost_secrets::message::{Message, message};

use crate::cli::oci::Add;
use crate::cli::{Compliance, Global};
use crate::commands::compliance;
use crate::commands::oci::{Described, Staged};
use crate::error::{Error, Result, ensure};
use crate::files;

/// The suite for one downloaded component.
pub(super) struct Suite<'a> {
    global: &'a Global,
    command: &'a Add,
    staged: &'a Staged,
    component: &'a Described,
}

impl<'a> Suite<'a> {
    /// Downloads the published case file, unless the user has passed one.
    pub(super) fn prepare(
        global: &'a Global,
        command: &'a Add,
        artifact: &mut Artifact,
        staged: &'a Staged,
        component: &'a Described,
    ) -> Result<Self> {
        if command.cases.is_none() {
            let cases = artifact.cases()?.ok_or_else(|| {
                message!(
                    "the component was published without a compliance case file",
                    help = "pass --cases FILE"
                )
            })?;
            staged.save_cases(&cases)?;
        }

        Ok(Self {
            global,
            command,
            staged,
            component,
        })
    }

    /// Whether the component needs `choose_keys` besides the `grants`. Its imports do not show that,
    /// so it is asked for one key, with test secrets and no real network host.
    pub(super) fn needs_choose_keys(&self, grants: &GrantPlan) -> Result<bool> {
        if !self.may_lack_choose_keys(grants) {
            return Ok(false);
        }

        let harness =
            compliance::harness(self.global, &self.options(grants)?, self.global.cache())?;
        Ok(harness.needs_choose_keys(&self.staged.path))
    }

    fn may_lack_choose_keys(&self, grants: &GrantPlan) -> bool {
        let contents = &self.component.contents;
        contents.interface.may_choose_keys(contents.kind)
            && !grants.all().any(|grant| *grant == Grant::ChooseKeys)
    }

    /// Runs the suite, and fails unless the component passes.
    pub(super) fn run(&self, grants: &GrantPlan) -> Result<()> {
        let Self {
            global, command, ..
        } = *self;

        // `test` takes a list of components, so this one file gives a list of one report.
        for tested in compliance::test(global, &self.options(grants)?, global.cache())? {
            ensure!(!tested.needs_mock, needs_mock());

            files::print(summarize(&tested)?)?;
            if let Some(recipe) = tested.recipe() {
                let whose = if command.cases.is_some() {
                    "your"
                } else {
                    "the publisher's"
                };
                files::print(format!("Key for {whose} test block: {recipe}\n"))?;
            }

            let help = self.advice(&tested, grants);
            ensure!(
                tested.passed(),
                message!("the component failed the compliance suite", help = "{help}")
            );

            if tested.responses == Some(Responses::Examples) {
                note_simulation(command, self.component)?;
            }
        }
        Ok(())
    }

    fn options(&self, grants: &GrantPlan) -> Result<Compliance> {
        let command = self.command;
        let mut options = Compliance::with_defaults(&self.staged.path)?;
        options.cases.clone_from(&command.cases);
        // The author's case file must be complete. In the user's own, a missing case is only a note.
        options.allows_gaps = command.cases.is_some();
        options.mock.clone_from(&command.mock);
        options.grant = grants
            .all()
            .filter(|grant| matches!(grant, Grant::Secrets | Grant::ChooseKeys))
            .map(ToString::to_string)
            .collect();

        // `--mock` implies the grant for its own host. Without one, the component still needs the
        // grant to load, but can reach no host.
        if self.component.contents.interface.imports_network() && command.mock.is_none() {
            options.grant.push("network".to_owned());
        }
        Ok(options)
    }

    /// What to do about a failed test.
    fn advice(&self, tested: &Report, grants: &GrantPlan) -> &'static str {
        let lacks_cases = compliance::lacks_only_cases(tested);
        if lacks_cases && tested.chooses_keys {
            compliance::COMPLETE_CASES
        } else if lacks_cases {
            "ask the publisher for the missing cases, or pass a case file of your own with --cases, which may have fewer"
        } else if self.may_lack_choose_keys(grants)
            && tested.failed_checks().contains(&"provide/may-encrypt")
        {
            "if you trust it to supply its own encryption keys, pass --grant choose_keys"
        } else if self.command.cases.is_some() {
            "check your case file, or report this to the publisher"
        } else {
            "report this to the publisher"
        }
    }
}

fn needs_mock() -> Message {
    message!(
        "the component cannot be tested, because its case file has no mock for its requests, so nothing was added",
        help = "ask the publisher for [[service]] entries; meanwhile, pass --mock http://127.0.0.1:PORT to test it with a disposable server, or --skip-compliance to leave it untested"
    )
}

/// Says how little a test proves whose responses came from the case file.
fn note_simulation(command: &Add, component: &Described) -> Result<()> {
    let author = if command.cases.is_some() {
        "your case file"
    } else {
        "the publisher"
    };
    files::print(format!(
        "No real service was used: {author} supplied both the responses and the expected results.\n"
    ))?;

    if component.contents.interface.imports_network() {
        files::print("Passing does not make the component safe to trust with secrets.\n")?;
    }
    Ok(())
}

/// Describes a finding about a block that the suite generated, and quotes that block. Returns
/// `None` for any other. As [`Finding::case`] documents, it is a generated block that spans lines.
pub(super) fn describe_generated(finding: &Finding) -> Option<Message> {
    let is_generated = finding.case.contains('\n');
    is_generated.then(|| {
        Message::new(&finding.actual)
            .causes(finding.case.lines())
            .nested()
    })
}

/// A short form of the suite's report: the totals, and the details that the user must see. A run
/// without a verdict, as after a timeout, is an error, so that no advice blames the publisher for it.
fn summarize(report: &Report) -> Result<String> {
    let results = report
        .result
        .as_ref()
        .map_err(|cause| Error::from(message!("cannot run the compliance suite: {cause}")))?;

    let mut labels = Vec::new();
    let mut details = String::new();
    for result in results {
        let (label, findings): (_, &[_]) = match &result.outcome {
            Outcome::Passed(_) if !result.check.tests_component => continue,
            Outcome::Passed(_) => ("passed", &[]),
            Outcome::Failed(findings) => ("failed", findings.get(..1).unwrap_or_default()),
            Outcome::NotApplicable(_) => ("not applicable", &[]),
            Outcome::Skipped(_) => ("skipped", &[]),
        };
        labels.push(label);

        for finding in findings {
            let check = result.check.id;
            let Finding {
                case,
                expected,
                actual,
            } = finding;
            details += &match describe_generated(finding) {
                Some(text) => format!("  {check} {label}: {text}\n"),
                None => {
                    format!("  {check} {label} for {case}: expected {expected}, got {actual}\n")
                }
            };
        }
    }

    for note in &report.notes {
        if !note.repeats_selects_key {
            details += &format!("  note: {}\n", note.text);
        }
    }
    if !report.selects_key.is_empty() {
        let names = report.selects_key.join(", ");
        details += &format!(
            "These attributes select the key, so changing one makes existing data unreadable: {names}\n"
        );
    }

    Ok(format!("Compliance checks: {}\n{details}", tally(&labels)))
}

/// Counts the outcomes, as in `12 passed, 1 skipped`.
fn tally(labels: &[&str]) -> String {
    let mut counts = Vec::new();
    for label in ["passed", "failed", "skipped", "not applicable"] {
        let count = labels.iter().filter(|other| **other == label).count();
        if count > 0 {
            counts.push(format!("{count} {label}"));
        }
    }
    counts.join(", ")
}

#[cfg(all(test, feature = "compiler"))]
mod tests {
    use std::time::Duration;

    use keyhost_compliance::Harness;
    use keyhost_compliance::runner::Options;

    use super::{Staged, summarize};

    #[test]
    fn a_test_that_runs_out_of_time_blames_the_machine_and_not_the_publisher() {
        let component = keyhost_components::named("static").expect("a bundled component");
        let staged = Staged::new(component.bytes).expect("a temporary file");
        let options = Options {
            time: Duration::ZERO,
            ..Options::default()
        };
        let harness = Harness::new().expect("an engine").with_options(options);

        let error = summarize(&harness.test(&staged.path)).expect_err("no verdict");

        let text = crate::error::explain(&error).to_string();
        assert!(text.contains("try again on an idle machine"), "{text}");
        assert!(!text.contains("publisher"), "{text}");
    }
}

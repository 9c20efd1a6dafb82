//! `keyhost status`.

mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use anyhow::bail;
use keyhost::team::{Access, AccessReport, Exposures, Who, recovery_advice};
use keyhost::tofu;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::terminal;
use serde_json::{Value, json};

use self::text::Keys;
use super::init::guard;
use crate::advice::{self, Advice};
use crate::cli::{Format, Global, Status};
use crate::color::Color;
use crate::error::{self, UsageError};
use crate::key_versions::KeyVersions;
use crate::modules::{self, Place, Purpose};
use crate::{files, stderr};

const NO_ACCESS: &str = "no access found";

/// Shows how states are encrypted, and whether they match the configuration.
pub(crate) fn run(global: &Global, command: &Status) -> anyhow::Result<()> {
    // With `--recovery-identity`, this is a recovery drill: it tests whether that identity decrypts
    // every state.
    let is_drill = global.recovery_identity.is_some();
    let who = super::team::identify(&command.without)?;
    let purpose = purpose(global, command, &who)?;

    let encryption = global
        .tofu_encryption()?
        .access(tofu::Access::ReadOnly)
        .recovery_drill(is_drill);
    let migration = command.modules.migration();
    let mut inventory = modules::select(global, &command.modules, encryption, migration)?;

    let mut report = Report::default();
    if purpose != Purpose::Prove {
        report.findings.exposures = Exposures::quick();
    }
    let gaps = modules::visit(
        global,
        &command.modules,
        purpose,
        &mut inventory,
        |module, workspace| examine(module, workspace, purpose),
        |place, result| match result.transpose() {
            Some(result) => report.add(command, is_drill, place, result),
            None => Ok(()),
        },
    )?;
    report.errors.extend(gaps.errors);
    if report.errors.is_empty() && !report.entries.is_empty() {
        advice::keep_exported(&report.taken);
    }

    match command.format {
        Format::Json => files::print_json(&report.entries)?,
        Format::Text => files::print(report.keys.summary())?,
    }
    if purpose != Purpose::Prove {
        return report.findings.conclude(global, command, &report.errors);
    }

    for directory in &command.modules.directories {
        report.access.search(&mut inventory, directory);
    }
    let access = report.access.report(&who)?;
    conclude_access(global, command, access, &report.findings, report.errors)
}

fn purpose(global: &Global, command: &Status, without: &[Who]) -> Result<Purpose, UsageError> {
    if !command.check {
        return Ok(Purpose::Show);
    }
    if without.is_empty() {
        return Ok(Purpose::Check);
    }

    if global.recovery_identity.is_some() || global.allow_retired {
        let text = "--without cannot be used with --recovery-identity or --allow-retired";
        return Err(UsageError::new(text));
    }
    Ok(Purpose::Prove)
}

/// What is known about one state.
struct Examined {
    status: tofu::Status,
    /// The advice for the state's key file.
    advice: Advice,
    access: Access,
    /// The variables whose values it takes from the environment.
    taken: Vec<String>,
}

fn examine(
    module: &tofu::Module<'_>,
    workspace: &str,
    purpose: Purpose,
) -> keyhost::Result<Option<Examined>> {
    let mut status = module.status(workspace)?;
    // Without `--check`, a drill is only about the recovery identity.
    if purpose == Purpose::Show {
        status.outdated_generation = None;
    }
    status.problems.extend(status.outdated_generation.clone());

    let is_cancelled = terminal::is_interrupted() && status.encrypted && status.method.is_none();
    let access = match purpose {
        Purpose::Prove => module.access(workspace, &status)?,
        _ => Access::default(),
    };

    // Leave out a state that was not decrypted because of Ctrl-C at a prompt. That failure says
    // nothing about the state.
    if is_cancelled {
        return Ok(None);
    }

    let advice = advice::current();
    let taken = advice
        .exported()
        .filter(|name| module.takes_value(workspace, name));
    Ok(Some(Examined {
        status,
        taken: taken.map(str::to_owned).collect(),
        advice: advice.for_state(module, workspace),
        access,
    }))
}

/// The results of the states that have been examined.
#[derive(Default)]
struct Report {
    /// The output of `--format json`.
    entries: Vec<Value>,
    keys: Keys,
    access: Access,
    taken: BTreeSet<String>,
    findings: Findings,
    /// These have been printed.
    errors: Vec<anyhow::Error>,
}

impl Report {
    /// Records a state, and prints its text or its error.
    fn add(
        &mut self,
        command: &Status,
        is_drill: bool,
        place: &Place<'_>,
        result: anyhow::Result<Examined>,
    ) -> anyhow::Result<()> {
        self.entries
            .push(json(place, result.as_ref().map(|state| &state.status)));
        let mut state = match result {
            Ok(state) => state,
            Err(error) => {
                let error = error.context(format!("cannot examine {}", place.name()));
                stderr::error_with(&place.advice(), &error);
                self.errors.push(error);
                return Ok(());
            }
        };
        self.access
            .add(&place.name(), place.directory, state.access);
        self.taken.extend(state.taken);

        // `--check` ends with better advice, which names the module.
        if command.check {
            text::drop_retired_advice(&mut state.status);
        }
        if command.format == Format::Text {
            files::print(self.keys.describe(place, &state.status, is_drill))?;
        }

        self.findings.add(place, &state.status, &state.advice);
        self.findings.add_exposure(&state.status, &state.advice)
    }
}

/// Ends `--check --without`: shows the access that is left, and fails if there is any.
fn conclude_access(
    global: &Global,
    command: &Status,
    report: AccessReport,
    findings: &Findings,
    mut errors: Vec<anyhow::Error>,
) -> anyhow::Result<()> {
    let print = |text: String| match command.format {
        Format::Text => files::print(text),
        Format::Json => {
            stderr::note(text.trim());
            Ok(())
        }
    };

    print(text::describe_access(global, command, &report))?;
    for gap in report.gaps.into_iter().map(anyhow::Error::from) {
        stderr::error(&gap);
        errors.push(gap);
    }

    if !report.findings.is_empty() {
        bail!(message!(
            "{} still has access",
            report.who,
            help = "follow the steps above, then repeat this check"
        ));
    }
    findings.conclude(global, command, &errors)?;
    if !findings.exposed.is_empty() {
        bail!(message!(
            "{} may have access through another key file",
            report.who,
            help = "run the commands in the warning above"
        ));
    }

    let states = modules::count(report.states);
    let verdict = match command.format {
        Format::Text => Color::Green.paint(NO_ACCESS, &io::stdout()),
        Format::Json => Color::Green.paint(NO_ACCESS, &io::stderr()),
    };
    print(format!("\n{verdict}; {states} checked\n"))
}

fn json(place: &Place<'_>, result: Result<&tofu::Status, &anyhow::Error>) -> Value {
    let mut entry = json!({
        "directory": place.directory.display().to_string(),
        "workspace": place.workspace,
        "matches": result.is_ok_and(|status| status.problems.is_empty()),
    });

    let details = match result {
        Ok(status) => json!(status),
        Err(error) => json!({ "error": error::one_line(error) }),
    };
    if let (Some(entry), Value::Object(details)) = (entry.as_object_mut(), details) {
        entry.extend(details);
    }
    entry
}

/// What `status` advises once it has examined every state.
#[derive(Default)]
struct Findings {
    key_versions: KeyVersions,
    exposures: Exposures,
    /// What the search for other key files could not read.
    omissions: Vec<Message>,
    /// A message for each key file whose secret another file gives to more members.
    exposed: BTreeMap<String, Message>,
    /// Whether a configuration with `strict` uses one of those.
    refuses_exposure: bool,
    /// The key files that accept earlier generations, each with its advice.
    unretired: BTreeMap<String, Advice>,
    /// The advice for the key files that a fallback bypasses, by their `team retire` command.
    bypassed: BTreeMap<String, Advice>,
    /// The directories of the states.
    modules: Vec<PathBuf>,
    /// Those that have `strict`, but no guard.
    unguarded: BTreeSet<PathBuf>,
    /// The number of states that need a `rekey`, including the retired ones.
    outdated: usize,
    /// How many of those have no other problem than that this user cannot decrypt them.
    undecryptable: usize,
    /// The advice for each retired state.
    retired: Vec<String>,
    /// The number of states that pass a recovery drill, but lack the current generation.
    behind: usize,
    has_state: bool,
    has_unencrypted: bool,
    instead_of_rekey: Option<String>,
}

impl Findings {
    /// `advice` is for the state's key file.
    fn add(&mut self, place: &Place<'_>, status: &tofu::Status, advice: &Advice) {
        self.modules.push(place.directory.to_owned());
        self.has_state |= status.exists;
        if status.lacks_guard {
            self.unguarded.insert(place.directory.to_owned());
        }
        if let Some(team) = &status.team {
            self.key_versions.add(&team.member_versions, advice);
            if !team.accepted.is_empty() {
                self.unretired
                    .entry(team.file.clone())
                    .or_insert_with(|| advice.clone());
            }
        }
        if status.fallback_problems > 0 {
            let retire = advice.command("keyhost team retire");
            self.bypassed.insert(retire, advice.clone());
        }

        if status.outdated_generation.is_some() {
            self.behind += 1;
        } else if status.needs_rekey() {
            self.outdated += 1;
            self.has_unencrypted |= !status.encrypted;
            if self.instead_of_rekey.is_none() {
                self.instead_of_rekey.clone_from(&status.instead_of_rekey);
            }
            if status.is_retired() {
                self.retired.push(recovery_advice(place.directory));
            } else if status.is_only_undecryptable() {
                self.undecryptable += 1;
            }
        }
    }

    fn add_exposure(&mut self, status: &tofu::Status, advice: &Advice) -> anyhow::Result<()> {
        let Some(team) = &status.team else {
            return Ok(());
        };
        let Some(message) = self
            .exposures
            .check(team, |warning| self.omissions.push(warning))?
        else {
            return Ok(());
        };

        self.refuses_exposure |= team.is_strict;
        self.exposed.entry(team.file.clone()).or_insert_with(|| {
            let file = files::in_shell(team.file.as_ref());
            message.help(format!(
                "run `{}` and commit the file, then `keyhost rekey --key-file {file}` and `{}`",
                advice.script_line("keyhost team rotate"),
                advice.script_line("keyhost team retire")
            ))
        });
        Ok(())
    }

    /// Prints the closing notes, and fails if the command does. `errors` have been printed.
    fn conclude(
        &self,
        global: &Global,
        command: &Status,
        errors: &[anyhow::Error],
    ) -> anyhow::Result<()> {
        self.note(global);
        // An error is likely to have named the same path.
        if errors.is_empty() {
            for message in &self.omissions {
                stderr::warning(message);
            }
        }
        for message in self.exposed.values() {
            stderr::warning(message);
        }

        // This advice precedes that for outdated states, because it includes their `rekey`.
        match self.key_versions.outdated() {
            Some(message) if command.check && errors.is_empty() => bail!(message),
            Some(message) => stderr::warning(&message),
            None => {}
        }

        error::fail_if_any(errors)?;
        if let Some(message) = self.failure(global, command) {
            bail!(message);
        }
        if let Some(advice) = &self.instead_of_rekey {
            stderr::help(advice);
        }
        Ok(())
    }

    /// The number of commands that the closing messages suggest.
    fn commands(&self) -> usize {
        self.unretired.len()
            + self.bypassed.len()
            + self.exposed.len()
            + self.key_versions.advised()
            + self.outdated
    }

    fn note(&self, global: &Global) {
        if !self.unguarded.is_empty() {
            let names: Vec<_> = self
                .unguarded
                .iter()
                .map(|path| match files::shown(path) {
                    name if name == "." => "the working directory".to_owned(),
                    name => name,
                })
                .collect();
            let advice = match global.named_config() {
                Some(_) => guard::PRINT_IN_EACH_DIRECTORY,
                None => "run `keyhost init --all-guards` beside the keyhost.hcl that applies there",
            };
            stderr::note(&format!(
                "note: no guard file stops tofu from writing an unencrypted state in {}; {advice}",
                names.join(", ")
            ));
        }
        if let Some(note) = guard::ignored_note(&self.modules) {
            stderr::note(&format!("note: {note}"));
        }

        for (file, advice) in &self.unretired {
            let advice = advice.clone().among(self.commands());
            let retire = advice.command("keyhost team retire");
            stderr::note(&format!(
                "note: {file} still accepts earlier generations, which former members can forge; once every state is current, run `{retire}` for it"
            ));
        }
        self.key_versions.note_unchecked(self.commands());
    }

    /// Why `--check` or a recovery drill fails.
    fn failure(&self, global: &Global, command: &Status) -> Option<Message> {
        if global.recovery_identity.is_some() && !self.has_state {
            return Some(message!(
                "found no state on which to test the recovery identity",
                help = "apply a module first, or name a directory that has a state"
            ));
        }

        let states = modules::count(self.outdated);
        if global.recovery_identity.is_some() && self.outdated > 0 {
            return Some(message!(
                "the recovery identity does not decrypt {states}",
                help = "check the identity; after a change to the `recovery` block, run `keyhost rekey`"
            ));
        }

        if !command.check {
            return None;
        }

        if self.behind > 0 {
            return Some(message!(
                "found {} without the current generation",
                modules::count(self.behind),
                help = "update your checkout; if it is current, have a member run `keyhost status --check`, and follow its advice"
            ));
        }

        if self.outdated > 0 {
            let mut message = match self.outdated - self.undecryptable {
                0 => message!("cannot decrypt {states}"),
                count => message!("the configuration differs from {}", modules::count(count)),
            };
            if self.outdated > self.retired.len() {
                message = message.help(self.rekey_advice());
            }
            for advice in &self.retired {
                message = message.help(advice);
            }
            return Some(message);
        }

        if self.refuses_exposure {
            return Some(message!(
                "`strict` refuses a secret that is known outside its team",
                help = "run the commands in the warning above"
            ));
        }

        if self.bypassed.is_empty() {
            return None;
        }
        let mut message =
            message!("a fallback or an `encryption` block accepts data from outside the team");
        for advice in self.bypassed.values() {
            let advice = advice.clone().among(self.commands());
            let retire = advice.command("keyhost team retire --remove-fallbacks");
            message = message.help(format!(
                "if the fallback is in keyhost's configuration, run `{retire}`; delete or regenerate any `encryption` block that is named above"
            ));
        }
        Some(message)
    }

    fn rekey_advice(&self) -> String {
        if let Some(advice) = &self.instead_of_rekey {
            return advice.clone();
        }
        if self.outdated == self.undecryptable + self.retired.len() {
            return "see the problem that is listed for each state".to_owned();
        }

        let options = if self.has_unencrypted {
            " --migrate-from unencrypted"
        } else {
            ""
        };
        format!(
            "if the configuration is current and you can decrypt the states, run `keyhost rekey{options}`"
        )
    }
}

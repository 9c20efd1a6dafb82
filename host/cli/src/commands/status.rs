//! `keyhost status`: shows how states are encrypted, and whether they match the configuration.
//!
//! Each state is printed as it is examined. [`Findings`] collects the advice that follows them. The
//! options decide what fails the command, apart from a state that cannot be examined:
//!
//! - `--check` fails unless every state matches.
//! - `--check --without NAME` also fails if that person can still decrypt or forge a state.
//! - `--recovery-identity` makes a *recovery drill*, which fails unless that identity decrypts
//!   every state. It works with or without `--check`.
//!
//! Much of the advice concerns a team's *key file*, which holds the team's secret in *generations*.
//! Removing a member starts a new one. Former members know the earlier ones, which are accepted
//! until `keyhost team retire` makes them *retired*.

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

use self::text::SharedKeys;
use super::init::guard;
use crate::advice::{self, Advice};
use crate::cli::{Format, Global, Status};
use crate::color::Color;
use crate::error::{self, UsageError};
use crate::key_versions::KeyVersions;
use crate::modules::{self, Place, Purpose};
use crate::{files, stderr};

const NO_ACCESS: &str = "no access found";

pub(crate) fn run(global: &Global, command: &Status) -> anyhow::Result<()> {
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
    // Only a proof is worth opening every file that Git ignores in the search for other key files.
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
    // Suggested commands repeat the variables that this one got from the environment. Leave out
    // those that no state uses, which is known only if every state was examined.
    if report.errors.is_empty() && !report.entries.is_empty() {
        advice::keep_exported(&report.environment_variables);
    }

    match command.format {
        Format::Json => files::print_json(&report.entries)?,
        Format::Text => files::print(report.keys.text())?,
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

/// `Show` by default, `Check` for `--check`, and `Prove` for `--check --without`.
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
    /// Adds the options to a suggested command that select the state's key file.
    advice: Advice,
    /// Who has access to it. Empty unless the purpose is `Prove`.
    access: Access,
    /// The variables whose values it takes from the environment.
    environment_variables: Vec<String>,
}

/// Returns `None` if the user cancelled a prompt for the state's key.
fn examine(
    module: &tofu::Module<'_>,
    workspace: &str,
    purpose: Purpose,
) -> keyhost::Result<Option<Examined>> {
    let mut status = module.status(workspace)?;
    // Only a drill sets `outdated_generation`. Without `--check`, a drill asks only whether the
    // recovery identity decrypts the state, so an outdated generation is no problem.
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
    let environment_variables = advice
        .exported()
        .filter(|name| module.takes_value(workspace, name));
    Ok(Some(Examined {
        status,
        environment_variables: environment_variables.map(str::to_owned).collect(),
        advice: advice.for_state(module, workspace),
        access,
    }))
}

/// The results of the states that have been examined.
#[derive(Default)]
struct Report {
    /// The output of `--format json`.
    entries: Vec<Value>,
    keys: SharedKeys,
    access: Access,
    environment_variables: BTreeSet<String>,
    findings: Findings,
    /// The errors so far, which have already been printed.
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
        self.environment_variables
            .extend(state.environment_variables);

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

    // The absence of findings is a proof only if every state matches its configuration, nothing was
    // missed, and no other key file reveals a secret.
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
    /// The KMS key versions that the members' entries in key files need.
    key_versions: KeyVersions,

    /// Searches for other key files, such as copies, that give a state's secret to more members.
    exposures: Exposures,
    /// What that search could not read.
    omissions: Vec<Message>,
    /// A warning for each key file whose secret is exposed in that way.
    exposed: BTreeMap<String, Message>,
    /// Whether a configuration with `strict` uses an exposed key file.
    refuses_exposure: bool,

    /// The key files that accept earlier generations, each with its advice.
    unretired: BTreeMap<String, Advice>,
    /// The advice for the key files beside which a fallback accepts data from outside the team, by
    /// their `team retire` command.
    with_forgeable_fallback: BTreeMap<String, Advice>,

    /// The directories of the states.
    modules: Vec<PathBuf>,
    /// Those that have `strict`, but no guard file to stop a `tofu` that runs without keyhost.
    unguarded: BTreeSet<PathBuf>,

    has_state: bool,
    /// The number of states that pass a recovery drill, but lack the current generation. They do
    /// not count as `outdated`.
    without_current_generation: usize,
    outdated: OutdatedStates,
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
            self.with_forgeable_fallback.insert(retire, advice.clone());
        }

        if status.outdated_generation.is_some() {
            self.without_current_generation += 1;
        } else if status.needs_rekey() {
            self.outdated.add(place, status);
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
        self.print_notes(global);
        // An error is likely to have named the same unreadable path.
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
        if let Some(advice) = &self.outdated.instead_of_rekey {
            stderr::help(advice);
        }
        Ok(())
    }

    /// The number of commands that the closing messages suggest. [`Advice::among`] needs it: one of
    /// several commands must leave the shell in its directory for the next.
    fn command_count(&self) -> usize {
        self.unretired.len()
            + self.with_forgeable_fallback.len()
            + self.exposed.len()
            + self.key_versions.advised()
            + self.outdated.count
    }

    /// Prints the advice that never fails the command.
    fn print_notes(&self, global: &Global) {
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
        // A guard file that Git ignores is missing in other clones.
        if let Some(note) = guard::ignored_note(&self.modules) {
            stderr::note(&format!("note: {note}"));
        }

        for (file, advice) in &self.unretired {
            let advice = advice.clone().among(self.command_count());
            let retire = advice.command("keyhost team retire");
            stderr::note(&format!(
                "note: {file} still accepts earlier generations, which former members can forge; once every state is current, run `{retire}` for it"
            ));
        }
        self.key_versions.note_unchecked(self.command_count());
    }

    /// Why `--check` or a recovery drill fails. Only the first reason is returned. A drill's come
    /// first, because they apply without `--check`. Outdated states precede forgeable fallbacks,
    /// because a fallback can be removed only after the `rekey`.
    fn failure(&self, global: &Global, command: &Status) -> Option<Message> {
        let is_drill = global.recovery_identity.is_some();
        if is_drill && !self.has_state {
            return Some(message!(
                "found no state on which to test the recovery identity",
                help = "apply a module first, or name a directory that has a state"
            ));
        }

        if is_drill && self.outdated.count > 0 {
            let states = modules::count(self.outdated.count);
            return Some(message!(
                "the recovery identity does not decrypt {states}",
                help = "check the identity; after a change to the `recovery` block, run `keyhost rekey`"
            ));
        }

        if !command.check {
            return None;
        }

        if self.without_current_generation > 0 {
            return Some(message!(
                "found {} without the current generation",
                modules::count(self.without_current_generation),
                help = "update your checkout; if it is current, have a member run `keyhost status --check`, and follow its advice"
            ));
        }

        if self.outdated.count > 0 {
            return Some(self.outdated.failure());
        }

        if self.refuses_exposure {
            return Some(message!(
                "`strict` refuses a secret that is known outside its team",
                help = "run the commands in the warning above"
            ));
        }

        if self.with_forgeable_fallback.is_empty() {
            return None;
        }
        let mut message =
            message!("a fallback or an `encryption` block accepts data from outside the team");
        for advice in self.with_forgeable_fallback.values() {
            let advice = advice.clone().among(self.command_count());
            let retire = advice.command("keyhost team retire --remove-fallbacks");
            message = message.help(format!(
                "if the fallback is in keyhost's configuration, run `{retire}`; delete or regenerate any `encryption` block that is named above"
            ));
        }
        Some(message)
    }
}

/// The states that have a problem of their own, rather than one of a key file or a fallback. A
/// `rekey` is the usual remedy. A state is in at most one of `retired` and `undecryptable`.
#[derive(Default)]
struct OutdatedStates {
    /// The number of all these states.
    count: usize,
    /// The advice for each one with a retired generation. A former member could have forged it, so
    /// the user must review it first.
    retired: Vec<String>,
    /// How many have no other problem than that this user cannot decrypt them. They may match the
    /// configuration.
    undecryptable: usize,
    has_unencrypted: bool,
    /// Other advice, if a `rekey` would fail, or could give one of the states another environment's
    /// key.
    instead_of_rekey: Option<String>,
}

impl OutdatedStates {
    fn add(&mut self, place: &Place<'_>, status: &tofu::Status) {
        self.count += 1;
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

    fn failure(&self) -> Message {
        let differing = self.count - self.undecryptable;
        let mut message = if differing == 0 {
            let states = modules::count(self.count);
            message!("cannot decrypt {states}")
        } else {
            message!(
                "the configuration differs from {}",
                modules::count(differing)
            )
        };

        if self.count > self.retired.len() {
            message = message.help(self.advice_for_unretired());
        }
        for advice in &self.retired {
            message = message.help(advice);
        }
        message
    }

    fn advice_for_unretired(&self) -> String {
        if let Some(advice) = &self.instead_of_rekey {
            return advice.clone();
        }
        // This user cannot rekey a state without decrypting it.
        if self.count == self.undecryptable + self.retired.len() {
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

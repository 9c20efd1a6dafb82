//! `keyhost status`: shows how states are encrypted, and whether they match the configuration.
//!
//! Each state is printed as it is examined. [`Summary`] collects the advice that follows them. The
//! options decide what fails the command, apart from a state that cannot be examined:
//!
//! - `--check` fails unless every state matches.
//! - `--check --without NAME` also fails if that person can still decrypt or forge a state.
//! - `--recovery-identity` makes a *recovery drill*, which fails unless that identity decrypts
//!   every state. It works with or without `--check`.
//!
//! A team keeps its secret in a *key file*. Removing a member starts a new *generation* of it.

mod summary;
mod text;

use std::collections::BTreeSet;
use std::io;

use keyhost_secrets::message::{Message, Rule, message};
use keyhost_secrets::terminal;
use keyhost_tofu as tofu;
use keyhost_tofu::as_recovery_drill;
use keyhost_tofu::checkout::Checkout;
use keyhost_tofu::findings::{self, CheckingCommand, Finding, Kind};
use keyhost_tofu::team_commands::{
    Access, AccessReport, CONFIRM_UNEXAMINED, Exposures, Who, state_access, takes_value,
    unlocated_lines,
};
use serde_json::{Value, json};

use self::summary::Summary;
use self::text::SharedKeys;
use crate::advice::{self, CommandContext};
use crate::cli::{Format, Global, Status};
use crate::color::Color;
use crate::error::{self, Error, Result, UsageError, bail};
use crate::modules::{self, Place};
use crate::{files, stderr, unexamined};

const NO_ACCESS: &str = "no access found";

pub(crate) fn run(global: &Global, command: &Status) -> Result<()> {
    let is_drill = global.recovery_identity.is_some();
    let who = super::team::identify(&command.without)?;
    let purpose = purpose(global, command, &who)?;

    let encryption = as_recovery_drill(
        global.tofu_encryption()?.access(tofu::Access::ReadOnly),
        is_drill,
    );
    let migration = command.modules.migration();
    let mut inventory =
        modules::inventory_with_options(global, &command.modules, encryption, migration)?;

    let source = global.working_directory();
    let mut report = Report::default();
    report.findings.exposures = Exposures::for_check(purpose, &source);
    let scanned = modules::scan(global, &mut inventory, &command.modules, purpose)?;
    let gaps = modules::visit(
        &command.modules,
        &mut inventory,
        scanned,
        |module, workspace| examine(module, workspace, purpose),
        |place, result| match result.transpose() {
            Some(result) => report.add(command, is_drill, place, result),
            None => Ok(()),
        },
    )?;
    // A gap is evidence of a state that the scan missed. `visit` has already printed those that
    // fail this purpose.
    report.errors.extend(gaps.errors);
    // Suggested commands repeat the variables that this one got from the environment. Leave out
    // those that no state uses, which is known only if every state was examined.
    if report.errors.is_empty() && !report.entries.is_empty() {
        advice::drop_unused_exports(&report.environment_variables);
    }

    match command.format {
        Format::Json => files::print_json(&report.entries)?,
        Format::Text => files::print(report.keys.text())?,
    }
    // `--key-file` leaves out other keys' modules, and a drill tests only the recovery key.
    if command.check && command.modules.key_file.is_none() && !is_drill {
        let config = global.config_path();
        let is_named = global.named_config().is_some();
        let inputs = global.inputs()?;
        for directory in &command.modules.directories {
            let checkout = Checkout::read(&source, directory, &config, is_named, &inputs);
            let found = findings::search(&checkout, &mut inventory);
            report.findings.add_checkout(found);
        }
    }

    // A proof goes further, and asks the user to confirm such lines.
    if purpose == CheckingCommand::Status && !is_drill {
        let lines = unlocated_lines(&inventory, report.findings.has_state);
        let unexamined = |line| Finding::new(Kind::UnexaminedState, "list", line);
        report
            .findings
            .extend(lines.into_iter().map(unexamined).collect());
    }

    if purpose != CheckingCommand::Without {
        return report.findings.conclude(global, purpose, &report.errors);
    }

    for directory in &command.modules.directories {
        report.access.search(&mut inventory, directory);
    }
    let access = report.access.report(&who)?;
    conclude_access(global, command, access, &report.findings, report.errors)
}

/// `Show` by default, `Status` for `--check`, and `Without` for `--check --without`.
fn purpose(
    global: &Global,
    command: &Status,
    without: &[Who],
) -> Result<CheckingCommand, UsageError> {
    if !command.check {
        return Ok(CheckingCommand::Show);
    }
    if without.is_empty() {
        return Ok(CheckingCommand::Status);
    }

    if global.recovery_identity.is_some() || global.allow_retired {
        let text = "--without cannot be used with --recovery-identity or --allow-retired";
        return Err(UsageError::new(text));
    }
    Ok(CheckingCommand::Without)
}

struct Examined {
    status: tofu::Status,
    /// Adds the options to a suggested command that select the state's key file.
    advice: CommandContext,
    /// Who has access to it. Empty unless the purpose is `Without`.
    access: Access,
    /// The variables whose values it takes from the environment.
    environment_variables: Vec<String>,
}

/// Returns `None` if the user cancelled a prompt for the state's key.
fn examine(
    module: &tofu::Module<'_>,
    workspace: &str,
    purpose: CheckingCommand,
) -> keyhost_keys::error::Result<Option<Examined>> {
    let mut status = module.status(workspace)?;
    // Only a drill sets `outdated_generation`. Without `--check`, a drill asks only whether the
    // recovery identity decrypts the state, so an outdated generation is no problem.
    if purpose == CheckingCommand::Show {
        status.details.outdated_generation = None;
    }
    status
        .problems
        .extend(status.details.outdated_generation.clone());

    let is_cancelled = terminal::is_interrupted() && status.encrypted && status.method.is_none();
    let access = match purpose {
        CheckingCommand::Without => state_access(module, workspace, &status)?,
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
        .filter(|name| takes_value(module, workspace, name));
    Ok(Some(Examined {
        status,
        environment_variables: environment_variables.map(str::to_owned).collect(),
        advice: advice.for_state(module, workspace),
        access,
    }))
}

#[derive(Default)]
struct Report {
    /// The output of `--format json`.
    entries: Vec<Value>,
    keys: SharedKeys,
    access: Access,
    environment_variables: BTreeSet<String>,
    findings: Summary,
    /// The errors so far, which have already been printed.
    errors: Vec<Error>,
}

impl Report {
    /// Records a state, and prints its text or its error.
    fn add(
        &mut self,
        command: &Status,
        is_drill: bool,
        place: &Place<'_>,
        result: Result<Examined>,
    ) -> Result<()> {
        self.entries
            .push(json(place, result.as_ref().map(|state| &state.status)));
        let mut state = match result {
            Ok(state) => state,
            Err(error) => {
                let error = error.context(format!("cannot examine {}", place.name()));
                stderr::error_with(&place.advice(), &error);
                if command.check && error::explain(&error).rule().is_none() {
                    stderr::link_to(Rule::Unchecked);
                }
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
    findings: &Summary,
    mut errors: Vec<Error>,
) -> Result<()> {
    let print = |text: String| match command.format {
        Format::Text => files::print(text),
        Format::Json => {
            stderr::note(text.trim());
            Ok(())
        }
    };

    print(text::describe_access(global, command, &report))?;
    for gap in report.gaps.into_iter().map(Error::from) {
        stderr::error(&gap);
        errors.push(gap);
    }

    // The absence of findings is a proof only if every state matches its configuration, nothing was
    // missed, and no other key file reveals a secret.
    if !report.findings.is_empty() {
        // The warnings about other key files are left for the repeated check.
        bail!(message!(
            "{} still has access",
            report.who,
            help = "follow the steps above, then repeat this check"
        ));
    }
    findings.conclude(global, CheckingCommand::Without, &errors)?;

    confirm_access(command, &report.unexamined, report.shared_secrets)?;

    let states = modules::count(report.states);
    let unexamined = unexamined::and_count(report.unexamined.len());
    let verdict = match command.format {
        Format::Text => Color::Green.paint(NO_ACCESS, &io::stdout()),
        Format::Json => Color::Green.paint(NO_ACCESS, &io::stderr()),
    };
    print(format!("\n{verdict}; {states} checked{unexamined}\n"))
}

/// Fails unless the user confirms what keyhost could not examine.
fn confirm_access(
    command: &Status,
    locations: &[Message],
    shared_secrets: Option<Message>,
) -> Result<()> {
    // The report has listed the shared secrets, so `--revoked` need not repeat them.
    let shared_secrets = shared_secrets.filter(|_| !command.revoked);
    let doubts = [locations, shared_secrets.as_slice()].concat();
    if unexamined::confirm(
        command.revoked,
        &doubts,
        "Have they lost access to all of these?",
    ) {
        return Ok(());
    }

    let mut messages = locations.to_vec();
    if let Some(last) = messages.pop() {
        messages.push(last.help(CONFIRM_UNEXAMINED).under(Rule::ListedStates));
    }
    messages.extend(shared_secrets);

    let errors = Vec::from_iter(messages.into_iter().map(Error::from));
    for error in &errors {
        stderr::error(error);
    }
    error::fail_if_any(&errors)
}

fn json(place: &Place<'_>, result: Result<&tofu::Status, &Error>) -> Value {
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

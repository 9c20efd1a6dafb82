mod findings;
mod text;
mod without;

use anyhow::bail;
use keyhost::team::Access;
use keyhost::tofu;
use keyhost_secrets::message::message;
use keyhost_secrets::terminal;
use serde_json::{Value, json};

use self::findings::Findings;
use self::text::Keys;
use crate::cli::{Format, Global, Status};
use crate::error::{self, UsageError};
use crate::modules::{self, Place, Purpose};
use crate::{advice, files, stderr};

/// Shows how states are encrypted, and whether they match the configuration.
pub(crate) fn run(global: &Global, command: &Status) -> anyhow::Result<()> {
    // With `--recovery-identity`, this is a recovery drill: it tests whether that identity decrypts
    // every state.
    let is_drill = global.recovery_identity.is_some();
    let (who, mut access) = (super::team::identify(&command.without)?, Access::default());
    let purpose = match (command.check, who.is_empty()) {
        (false, _) => Purpose::Show,
        (true, true) => Purpose::Check,
        (true, false) if is_drill || global.allow_retired => {
            let text = "--without cannot be used with --recovery-identity or --allow-retired";
            return Err(UsageError::new(text).into());
        }
        (true, false) => Purpose::Prove,
    };
    let (mut entries, mut errors, mut findings) = (Vec::new(), Vec::new(), Findings::default());
    let status = |module: &tofu::Module<'_>, workspace: &str| {
        let status = module.status(workspace)?;
        // Leave out a state that was not decrypted because of Ctrl-C at a prompt. That failure says
        // nothing about the state.
        let is_cancelled =
            terminal::is_interrupted() && status.encrypted && status.method.is_none();
        let access = match purpose {
            Purpose::Prove => module.access(workspace, &status)?,
            _ => Access::default(),
        };
        Ok((!is_cancelled).then(|| {
            (
                status,
                advice::current().for_state(module, workspace),
                access,
            )
        }))
    };
    let encryption = global.tofu_encryption()?.recovery_drill(is_drill);
    let migration = command.modules.migration();
    let mut inventory = modules::select(global, &command.modules, encryption, migration)?;
    let mut keys = Keys::default();
    let gaps = modules::visit(
        global,
        &command.modules,
        purpose,
        &mut inventory,
        status,
        |place, result| {
            let Some(result) = result.transpose() else {
                return Ok(());
            };
            entries.push(json(place, result.as_ref().map(|(status, ..)| status)));
            match result {
                Ok((mut status, advice, own)) => {
                    access.add(&place.name(), place.directory, own);
                    // `--check` ends with better advice, which names the module.
                    if command.check {
                        text::drop_retired_advice(&mut status);
                    }
                    if let Format::Text = command.format {
                        files::print(keys.describe(place, &status, is_drill))?;
                    }
                    findings.add(place, &status, &advice);
                }
                Err(error) => {
                    let error = error.context(format!("cannot examine {}", place.name()));
                    stderr::error_with(
                        &advice::current().about(place.directory, place.workspace),
                        &error,
                    );
                    errors.push(error);
                }
            }
            Ok(())
        },
    )?;
    errors.extend(gaps.errors);
    match command.format {
        Format::Json => files::print_json(&entries)?,
        Format::Text => files::print(keys.summary())?,
    }
    if purpose != Purpose::Prove {
        return findings.conclude(global, command, &errors);
    }
    for directory in &command.modules.directories {
        access.search(&mut inventory, directory);
    }
    let report = access.report(&who)?;
    let print = |text: String| match command.format {
        Format::Text => files::print(text),
        Format::Json => {
            stderr::note(text.trim());
            Ok(())
        }
    };
    print(without::describe(global, command, &report))?;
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
    let states = modules::count(report.states);
    print(format!("\nno access found; {states} checked\n"))
}

fn json(place: &Place<'_>, result: Result<&tofu::Status, &anyhow::Error>) -> Value {
    let mut entry = json!({
        "directory": place.directory.display().to_string(),
        "workspace": place.workspace,
        "matches": result.is_ok_and(|status| status.problems.is_empty()),
    });
    let details = match result {
        Ok(status) => json!(status),
        Err(error) => json!({ "error": error::text::one_line(error) }),
    };
    if let (Some(entry), Value::Object(details)) = (entry.as_object_mut(), details) {
        entry.extend(details);
    }
    entry
}

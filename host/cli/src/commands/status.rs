mod text;

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use keyhost::tofu;
use keyhost_secrets::message::message;
use keyhost_secrets::terminal;
use serde_json::{Value, json};

use self::text::Keys;
use super::key_versions::KeyVersions;
use crate::cli::{Format, Global, Status};
use crate::error;
use crate::modules::{self, Place, Purpose};
use crate::{files, stderr};

/// Shows how states are encrypted, and whether they match the configuration.
pub(crate) fn run(global: &Global, command: &Status) -> anyhow::Result<()> {
    // With `--recovery-identity`, this is a recovery drill: it tests whether that identity decrypts
    // every state.
    let is_drill = global.recovery_identity.is_some();
    let (mut entries, mut errors, mut outdated) = (Vec::new(), Vec::new(), Vec::new());
    let (mut unretired, mut has_fallback) = (BTreeSet::new(), false);
    let mut key_versions = KeyVersions::default();
    let status = |module: &tofu::Module<'_>, workspace: &str| {
        let status = module.status(workspace)?;
        // Leave out a state that was not decrypted because of Ctrl-C at a prompt. That failure says
        // nothing about the state.
        let is_cancelled =
            terminal::is_interrupted() && status.encrypted && status.method.is_none();
        Ok((!is_cancelled).then_some(status))
    };
    let encryption = global.tofu_encryption()?.recovery_drill(is_drill);
    let mut keys = Keys::default();
    let gaps = modules::visit(
        global,
        &command.modules,
        if command.check {
            Purpose::Check
        } else {
            Purpose::Show
        },
        encryption,
        command.modules.migration(),
        status,
        |place, result| {
            let Some(result) = result.transpose() else {
                return Ok(());
            };
            entries.push(json(place, &result));
            match result {
                Ok(status) => {
                    if let Format::Text = command.format {
                        files::print(keys.describe(place, &status, is_drill))?;
                    }
                    let team = status.team.iter().filter(|it| !it.accepted.is_empty());
                    unretired.extend(team.map(|it| it.file.clone()));
                    has_fallback |= status.fallback_problems > 0;
                    if let Some(team) = &status.team {
                        key_versions.add(&team.member_versions);
                    }
                    if status.needs_rekey() {
                        outdated.push(status);
                    }
                }
                Err(error) => {
                    let error = error.context(format!("cannot examine {}", place.name()));
                    stderr::error(&error);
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
    for file in unretired {
        stderr::note(&format!(
            "note: {file} still accepts earlier generations, which former members can forge; once every state is current, run `{} team retire` for it",
            global.keyhost()
        ));
    }
    key_versions.note_unchecked(global);
    // This advice precedes that for outdated states, because it includes their `rekey`.
    match key_versions.outdated(global) {
        Some(message) if command.check && errors.is_empty() => bail!(message),
        Some(message) => stderr::warning(&message),
        None => {}
    }
    error::fail_if_any(&errors)?;
    ensure!(
        !is_drill || outdated.is_empty(),
        message!(
            "the recovery identity does not decrypt {}",
            modules::count(outdated.len()),
            help = "check the identity; after a change to the `recovery` block, run `{} rekey`",
            global.keyhost()
        )
    );
    let mut option = command.modules.selection();
    if !outdated.iter().all(|status| status.encrypted) {
        option += " --migrate-from unencrypted";
    }
    ensure!(
        !command.check || outdated.is_empty(),
        message!(
            "the configuration differs from {}",
            modules::count(outdated.len()),
            help = "if the configuration is current and you can decrypt the states, run `{} rekey{option}` on the same directories",
            global.keyhost()
        )
    );
    ensure!(
        !(command.check && has_fallback),
        message!(
            "a fallback accepts data from outside the team",
            help = "run `{} team retire --remove-fallbacks`, and regenerate any `encryption` block that is named above",
            global.keyhost()
        )
    );
    Ok(())
}

fn json(place: &Place<'_>, result: &anyhow::Result<tofu::Status>) -> Value {
    let mut entry = json!({
        "directory": place.directory.display().to_string(),
        "workspace": place.workspace,
        "matches": result.as_ref().is_ok_and(|status| status.problems.is_empty()),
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

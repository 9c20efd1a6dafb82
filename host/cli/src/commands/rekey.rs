use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use keyhost::tofu::diagnosis::Finding;
use keyhost::tofu::{Migration, Module, OtherMethod, Rekeyed, guard};

use crate::advice::{self, Advice};
use crate::cli::{Global, Rekey};
use crate::key_versions::KeyVersions;
use crate::modules::{self, Place, Purpose};
use crate::{error, stderr};

/// A state's result with the advice for its key file, and its unencrypted backups.
type Finished = (Option<(Rekeyed, Advice)>, Vec<PathBuf>);

/// Re-encrypts states in their backends.
pub(crate) fn run(global: &Global, command: &Rekey) -> anyhow::Result<()> {
    let mut rekeyed = 0;
    let mut errors = Vec::new();
    let mut backups = BTreeSet::new();
    let mut guards = BTreeSet::new();
    // The commands that retire something, and whether each has to remove a fallback.
    let mut retirements = BTreeMap::<String, bool>::new();
    // Whether each location is without a state in all its workspaces.
    let mut is_empty = BTreeMap::new();
    let mut key_versions = KeyVersions::default();
    let migration = command.migrate_to.clone().map(Migration::To);
    let migration = migration.unwrap_or_else(|| command.modules.migration());
    let work = |module: &Module<'_>, workspace: &str| {
        let (result, backups) = rekey(command, module, workspace)?;
        Ok((
            result.map(|it| (it, advice::current().for_state(module, workspace))),
            backups,
        ))
    };
    let would = if command.dry_run { "would be " } else { "" };
    let report = |place: &Place<'_>, result: anyhow::Result<Finished>| {
        let (number, total) = place.progress;
        let name = place.name();
        let progress =
            |outcome: &str| stderr::note(&format!("[{number}/{total}] {name}: {outcome}"));
        let result = result.map(|(result, unencrypted)| {
            backups.extend(unencrypted);
            result
        });
        *is_empty.entry(number).or_insert(true) &= matches!(result, Ok(None));
        match result {
            Ok(None) => progress("no state"),
            Ok(Some((result, advice))) => {
                key_versions.add(&result.member_versions, &advice);
                if result.needs_retire || result.has_forgeable_fallback {
                    *retirements
                        .entry(advice.command("keyhost team retire"))
                        .or_default() |= result.has_forgeable_fallback;
                }
                let is_to_plaintext = result.migrated_to == Some(OtherMethod::Unencrypted);
                if result.was_unencrypted && is_to_plaintext {
                    progress("already unencrypted")
                } else {
                    rekeyed += 1;
                    progress(&format!("{would}{}", outcome(&result)));
                }
                if result.migrated_to.is_none() {
                    for change in result.before.changes(&result.after) {
                        stderr::note(&format!("  {change}"));
                    }
                }
                if command.migrate_to.is_some() && !command.dry_run {
                    guards.insert(place.directory.join(guard::FILE_NAME));
                }
            }
            Err(error) => {
                progress("failed");
                stderr::error_with(
                    &advice::current().about(place.directory, place.workspace),
                    &error,
                );
                errors.push(error);
            }
        }
        Ok(())
    };
    let encryption = global.tofu_encryption()?;
    let gaps = modules::visit(
        global,
        &command.modules,
        Purpose::Rewrite,
        &mut modules::select(global, &command.modules, encryption, migration)?,
        work,
        report,
    )?;
    let guards = guards.into_iter().filter(|path| path.exists());
    let backups = backups.into_iter().map(Finding::UnencryptedBackup);
    for finding in backups.chain(guards.map(Finding::LeftoverGuard)) {
        stderr::warning(&advice::current().describe(&finding));
    }
    let verb = if command.migrate_to.is_some() {
        "migrated"
    } else {
        "rekeyed"
    };
    stderr::note(&format!(
        "{} {would}{verb}, {} failed{}",
        modules::count(rekeyed),
        errors.len(),
        modules::and_empty(is_empty.into_values().filter(|it| *it).count())
    ));
    errors.extend(gaps.errors);
    if rekeyed > 0 && !command.dry_run && command.migrate_to.is_none() {
        stderr::note(
            "note: old bucket versions, backups and commits are not re-encrypted; delete them or change the secrets in them",
        );
    }
    for (retire, has_fallback) in retirements
        .iter()
        .filter(|_| !command.dry_run && errors.is_empty())
    {
        let (option, what) = if has_fallback {
            (" --remove-fallbacks", "the fallback")
        } else {
            ("", "earlier generations")
        };
        stderr::note(&format!(
            "To stop accepting {what}, run `{retire}{option}`."
        ));
    }
    key_versions.note_unchecked();
    if let Some(message) = key_versions.outdated() {
        stderr::warning(&message);
    }
    error::fail_if_any(&errors)
}

/// Rewrites one state, and returns the module's unencrypted backups too.
fn rekey(
    command: &Rekey,
    module: &Module<'_>,
    workspace: &str,
) -> keyhost::Result<(Option<Rekeyed>, Vec<PathBuf>)> {
    if !command.allow_unlocked {
        module.require_locking()?;
    }
    if command.dry_run {
        return Ok((module.preview_rekey(workspace)?, Vec::new()));
    }
    let result = module.rekey(workspace, command.modules.lock_timeout)?;
    let is_migrating_away = result.as_ref().is_some_and(|it| it.migrated_to.is_some());
    if is_migrating_away || command.migrate_to.is_some() {
        Ok((result, Vec::new()))
    } else {
        Ok((result, module.unencrypted_backups()))
    }
}

fn outcome(result: &Rekeyed) -> &'static str {
    match result.migrated_to {
        None => "rekeyed",
        Some(OtherMethod::Unencrypted) => "decrypted",
        Some(_) => "migrated",
    }
}

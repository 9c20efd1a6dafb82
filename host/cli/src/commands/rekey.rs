use std::collections::BTreeSet;

use keyhost::tofu::Module;
use keyhost::tofu::diagnosis::Finding;

use crate::cli::{Global, Rekey};
use crate::{error, files, modules, stderr};

/// Re-encrypts states in their backends.
pub(crate) fn run(global: &Global, command: &Rekey) -> anyhow::Result<()> {
    let (mut rekeyed, mut errors, mut backups) = (0, Vec::new(), BTreeSet::new());
    let rekey = |module: &Module<'_>, workspace: &str| {
        if !command.allow_unlocked {
            module.require_locking()?;
        }
        let result = module.rekey(workspace, command.lock_timeout)?;
        backups.extend(module.unencrypted_backups());
        Ok(result)
    };
    modules::visit(global, &command.modules, rekey, |place, result| {
        let ((number, total), name) = (place.progress, place.name());
        let progress = |outcome| stderr::note(&format!("[{number}/{total}] {name}: {outcome}"));
        match result {
            Ok(None) => progress("no state"),
            Ok(Some(result)) => {
                rekeyed += 1;
                progress("rekeyed");
                for change in result.before.changes(&result.after) {
                    stderr::note(&format!("  {change}"));
                }
            }
            Err(error) => {
                progress("failed");
                stderr::error(&error);
                errors.push(error);
            }
        }
        Ok(())
    })?;
    for path in backups {
        stderr::warning(
            &Finding::UnencryptedBackup(path).message(&global.keyhost(), files::in_shell),
        );
    }
    stderr::note(&format!(
        "{} rekeyed, {} failed",
        modules::count(rekeyed),
        errors.len()
    ));
    if rekeyed > 0 {
        stderr::note(
            "note: old bucket versions, backups and commits are not re-encrypted; delete them or change the secrets in them",
        );
    }
    error::fail_if_any(&errors)
}

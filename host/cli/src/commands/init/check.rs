//! Writes [`keyhost.check`](keyhost_keys::key_provider::passphrase_check), which recognizes the passphrase.
//!
//! A check of the wrong value would stop everyone who has the right one. So a new configuration's check
//! comes from that file's own source, whatever the environment has. An existing configuration gets one
//! only if its states show that the value is right. The same goes for replacing a check that is outdated.

use std::path::Path;
use std::time::Duration;

use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::relative;
use keyhost_keys::key_provider::passphrase_check::Check;
use keyhost_keys::key_provider::{KeyProviders, for_reading_blocks};
use keyhost_keys::migration::Migration;
use keyhost_secrets::terminal;
use keyhost_tofu::inventory::{Schedule, with_jobs};
use keyhost_tofu::{Access, all_states_have_key_of};

use super::{gitignore, lists};
use crate::cli::Global;
use crate::error::Result;
use crate::{files, modules, stderr};

/// Writes the check of a configuration that this command has chosen. Returns a report.
pub(super) fn write_for_new(config: &Path) -> Result<String> {
    let config = Config::load(config, &Inputs::default())?;
    let providers = for_reading_blocks(&config);

    match providers.new_passphrase_check() {
        Ok(check) => save(&providers, &check),
        // The password manager may be locked, or not installed yet.
        Err(_) => Ok(
            "wrote no check of the passphrase, because its source gave no usable one; once it does, run this command again\n"
                .to_owned(),
        ),
    }
}

/// Adds a check to an existing configuration, if it needs one and the passphrase is surely right.
/// Returns a report. The configuration may have come with the repository, so its `command` runs only if
/// the user `has_chosen` that, or has supplied a passphrase, which is compared with the command's.
pub(super) fn add_to_existing(global: &Global, path: &Path, has_chosen: bool) -> Result<String> {
    let config = global.load_config()?;
    let providers = global.key_providers(&config);
    let Some(provider) = providers.provider_that_needs_check() else {
        return Ok(String::new());
    };
    let blocks = config.providers_behind(&provider);
    let runs_command = blocks.iter().any(|block| config.runs_command(block));
    if config.is_overridden() || (runs_command && !has_chosen) {
        return Ok(String::new());
    }

    // There may be no state yet, so only the earlier check could show a mistake.
    if !matches!(providers.contradicts_check(&provider), Ok(false)) {
        return Ok(String::new());
    }
    match providers.new_passphrase_check() {
        Ok(check) if all_states_confirm(global, path)? => save(&providers, &check),
        _ => Ok(String::new()),
    }
}

/// Replaces the check if `rekey` has given every state another provider or other costs.
pub(crate) fn replace_outdated(global: &Global) -> Result<()> {
    // `rekey` also runs in a directory whose modules each have their own configuration.
    let Some(config) = global.load_config_silently() else {
        return Ok(());
    };

    if let Some(path) = config.file_path()
        && global.key_providers(&config).has_outdated_check()
    {
        for line in add_to_existing(global, path, true)?.lines() {
            stderr::note(line);
        }
    }
    Ok(())
}

fn save(providers: &KeyProviders<'_>, check: &Check) -> Result<String> {
    let path = relative(&providers.save_passphrase_check(check)?);
    Ok(format!(
        "wrote {}: commit it, so that no new state gets another passphrase\n{}",
        files::shown(&path),
        gitignore::report_ignored(&path)
    ))
}

/// Whether every state of the configuration at `path` was examined, and has its present key.
fn all_states_confirm(global: &Global, path: &Path) -> Result<bool> {
    let encryption = global.tofu_encryption()?.access(Access::ReadOnly);
    let mut inventory = with_jobs(
        modules::inventory(global, encryption, Migration::None)?,
        lists::JOBS,
    );
    let schedule = Schedule {
        jobs: lists::JOBS,
        lock_timeout: Duration::ZERO,
        is_interrupted: &terminal::INTERRUPTED,
    };

    let is_confirmed = all_states_have_key_of(&mut inventory, path, &schedule);
    modules::check_interrupt()?;
    Ok(is_confirmed)
}

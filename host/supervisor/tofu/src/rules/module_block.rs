//! Refuses a write that would lock out the module's own `encryption` block.
//!
//! A module may have such a block, with which people run plain `tofu`. They are readers of the state too,
//! so under rule 2 any other write must leave the state readable for that block.

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::reference::Address;
use keyhost_keys::error::{Result, UnitError};
use keyhost_secrets::message::{advice, command};
use keyhost_secrets::shown_text::sanitize;

use super::KeyRequest;
use super::write::{Destination, Write};
use crate::agent::protocol::Role;
use crate::state_resolution::resolver::Unit;
use crate::state_resolution::site::Site;

pub(super) fn check(write: &Write<'_>) -> Result<()> {
    let Some(provider) = write.new.provider() else {
        return Ok(());
    };

    match write.destination {
        Destination::Tofu(request) => check_generated_settings(request, provider),
        Destination::Rekey(state) => {
            // The user may be migrating away from that block. They are still doing so if `Module` has
            // dropped their `--migrate-from`, for a location that the module is not initialized for.
            let runner = &state.module.runner;
            if !runner.migration.keeps_own_block() || runner.has_dropped_migration {
                return Ok(());
            }
            check_unit(state.unit, provider, None)
        }
        // The command may have been given the block itself as its configuration.
        Destination::File(file) if !file.command.options.names_config => {
            let output = file.paths.output;
            match output.and_then(|output| file.command.states().owners(output).next()) {
                Some((site, _)) => check_file(site, provider),
                None => Ok(()),
            }
        }
        Destination::File(_) | Destination::Client { .. } => Ok(()),
    }
}

fn check_generated_settings(request: &KeyRequest<'_>, provider: &Address) -> Result<()> {
    // `written_keys` has this provider's metadata key first, then those of its copies. It is empty
    // if the command writes no state, or migrates it.
    let Role::Write { written_keys, .. } = &request.call.role else {
        return Ok(());
    };
    let Some((own, _)) = written_keys.split_at_checked(1) else {
        return Ok(());
    };

    // Without a server, `Role::Copy` stores no metadata.
    let keys = if request.is_served() {
        written_keys
    } else {
        own
    };
    check_unit(&request.run.unit, provider, Some(keys))
}

/// `keyhost state` has no `--migrate-from`, so its advice leaves that out.
fn check_file(site: &Site, provider: &Address) -> Result<()> {
    check_block(site, provider, None, |_| false).map_err(|error| {
        error.reworded(|message| {
            message.without_help().help(advice!(
                "delete that block, or regenerate it with `{}`",
                command!("init --print hcl")
            ))
        })
    })
}

/// Only a local state needs checking for a key provider of OpenTofu. In any other backend, keyhost
/// cannot read a state that such a provider has encrypted unless the user requests a migration.
fn check_unit(unit: &Unit, provider: &Address, written_keys: Option<&[String]>) -> Result<()> {
    check_block(&unit.site, provider, written_keys, |metadata_key| {
        let stored = unit.site.backend.local_metadata(&unit.workspace);
        stored.is_some_and(|stored| stored.contains_key(metadata_key))
    })
}

/// Fails if the module's own `encryption` block can decrypt the state now, but could not after a
/// write with the key of `provider` and metadata under `written_keys`. That is `None` for keyhost's own
/// writes, which include the metadata key that the block needs. `drops_metadata` says whether the
/// write would remove the metadata of one of OpenTofu's key providers.
fn check_block(
    site: &Site,
    provider: &Address,
    written_keys: Option<&[String]>,
    drops_metadata: impl FnOnce(&str) -> bool,
) -> Result<()> {
    // Empty inputs leave out `TF_ENCRYPTION`, so this is what a `tofu` without `keyhost exec` sees.
    let outline = Outline::read(&site.working, &Inputs::default());
    let Some(own) = outline.state_provider else {
        return Ok(());
    };
    // The method that encrypts comes before its fallbacks.
    let Some(method) = outline.state.first() else {
        return Ok(());
    };

    let cause = match own.keyhost_address {
        // The block runs `keyhost external ADDRESS`. It can read the new state only if that is the
        // provider that encrypts, and if it finds the metadata under its own metadata key.
        Some(address) if address != provider.to_string() => {
            format!("it uses {address}, and the configuration encrypts with {provider}")
        }
        Some(_) if written_keys.is_none_or(|keys| keys.contains(&own.metadata_key)) => {
            return Ok(());
        }
        // `exec` includes the block's metadata key when it starts, so a later change is the likely
        // reason that it is missing.
        Some(_) => "it or the configuration changed after `keyhost exec` started".to_owned(),
        None if drops_metadata(&own.metadata_key) => {
            "it encrypted the state with a key provider of OpenTofu".to_owned()
        }
        None => return Ok(()),
    };

    Err(UnitError::OwnBlock {
        module: site.source().to_owned(),
        method: method.clone(),
        cause: sanitize(&cause),
    }
    .into())
}

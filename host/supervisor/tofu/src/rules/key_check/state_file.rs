//! The [key check](super) for `keyhost state`.
//!
//! Any file can get a passphrase that looks like a mistake. A file that is a module's state can also
//! get another environment's key, in the same ways as in a [rekey](super::rekey).

use std::path::Path;
use std::slice;

use keyhost_keys::error::Result;

use super::doubts::{Doubts, Rewrite};
use super::proof;
use super::usual_apply::UsualApply;
use super::verdict::{Action, judge_without_plan};
use crate::agent::difference::Comparison;
use crate::rules::write::{New, StateFile, Write};
use crate::runner::module::Coverage;
use crate::state_resolution::environment::Environment;

pub(crate) fn check_key(write: &Write<'_>, file: &StateFile<'_>) -> Result<()> {
    if matches!(write.new, New::Plaintext) {
        return Ok(());
    }

    let mut doubts = match file.paths.output.zip(file.module()) {
        Some((output, module)) => doubts_about_state(write, file, output, module),
        None => Doubts::default(),
    };
    if let New::Key(address) = &write.new
        && !write.keeps_secrets()
    {
        // With `--old-passphrase`, the user is replacing `keyhost.check`.
        let uses_check = file.command.options.old_secrets.is_none();
        doubts.add_passphrases(write.providers, slice::from_ref(address), uses_check)?;
    }
    // The proof may have to decrypt the file that is replaced, which is worth it only for a doubt.
    if doubts.is_empty() {
        return Ok(());
    }

    // With `--output`, the file gets other data, as in a `tofu state push`.
    let action = if file.paths.replaces_input {
        Action::Rewrites
    } else {
        Action::Writes
    };
    judge_without_plan(&doubts, action, proof::of_old_data(write)?)
}

/// `output` is a state of `module`, or its backup.
fn doubts_about_state(
    write: &Write<'_>,
    file: &StateFile<'_>,
    output: &Path,
    module: &Path,
) -> Doubts {
    let providers = write.providers;
    let environment = Environment::current();
    let apply = UsualApply::new(Comparison::within(providers, &environment), module);

    let variables: Vec<_> = providers
        .command_variables()
        .filter(|name| {
            !file
                .command
                .states()
                .declares_value(output, providers.config(), name)
        })
        .collect();
    // Any other file of the command may be the state of another backend or workspace.
    let has_other_files = file.command.options.inputs.len() > 1;
    let rewrite = Rewrite {
        variables: &variables,
        coverage: Coverage {
            has_other_locations: has_other_files,
            has_other_workspaces: has_other_files,
        },
        workspace: None,
    };
    collect(&apply, module, &rewrite, file.command.options.names_config)
}

fn collect(
    apply: &UsualApply<'_>,
    module: &Path,
    rewrite: &Rewrite<'_>,
    names_config: bool,
) -> Doubts {
    let mut doubts = Doubts::new(apply.comparison.providers, module);
    // A configuration that the user has named need not be the one that the module's `tofu` gets.
    if !names_config {
        doubts.add_inputs(&apply.comparison, apply.tofu(), &apply.addresses);
    }
    doubts.add_rewrite(&apply.comparison, apply.tofu(), &apply.addresses, rewrite);
    doubts
}

#[cfg(test)]
mod tests;

//! The doubts about a *rewrite*: a `rekey` or `keyhost state` that encrypts states again.
//!
//! A rewrite gives the same values to every state that it covers, so `rekey --var env=prod` would
//! give production's key to each workspace. A value is safe if it comes from the `var_files` that
//! a `states` block declares for that state's *location*, which is one set of backend settings.
//!
//! An *opaque* block, such as an `external` program, may decrypt a state whichever master key it
//! names. A wrong value for it would go unnoticed, so its variables get doubts of their own.

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::message;

use super::{DoubtKind, Doubts};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{
    self, SELECT_BY_STATE, constant_variable_advice, is_secret, writer,
};
use crate::opentofu::agent::difference::{Comparison, SharedVariable, Tofu};
use crate::opentofu::runner::module::Coverage;

const OTHER_ENVIRONMENT: &str = "this command may give a state another environment's key";

impl Doubts {
    /// Adds the doubts about the `variables` that select the new key, and are not from this state's
    /// own `var_files`. One warning is enough for all of them, except for those of opaque blocks.
    pub(crate) fn add_rewrite(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
        variables: &[&str],
    ) {
        let Some(first) = variables.first() else {
            return;
        };
        let warning = |name: &str| {
            message!(
                "{OTHER_ENVIRONMENT}",
                cause = format!(
                    "var.{name} selects the new key, and is not from that state's `var_files`"
                ),
                help = "{SELECT_BY_STATE}; {}",
                constant_variable_advice(comparison.providers, name)
            )
        };

        let mut opaque = comparison.opaque_variables(tofu, addresses);
        opaque.retain(|(variable, _)| variables.contains(&variable.name));

        // A location's `var_files` also reach the workspaces that its `workspaces` list leaves out.
        // Such a state *borrows* a value that the user chose for other states.
        let borrowed = opaque
            .iter()
            .find(|(variable, _)| variable.is_from_var_files);
        if let Some((variable, _)) = borrowed {
            self.add_warning(DoubtKind::BorrowedValue, Some(warning(variable.name)));
            return;
        }

        self.add_warning(DoubtKind::SelectingVariable, Some(warning(first)));
        for (variable, block) in opaque {
            self.add_opaque_value(comparison, &variable, &block);
        }
    }

    fn add_opaque_value(
        &mut self,
        comparison: &Comparison<'_>,
        variable: &SharedVariable<'_>,
        block: &Address,
    ) {
        let name = variable.name;
        // The value is a default or a leftover, or the user's `tofu` has another.
        if let Some(cause) = comparison.suspicion(variable) {
            let warning = self.opaque_warning(&cause, block).help(format!(
                "if every workspace and module that the command covers has the same value, add `--var {name}=VALUE`"
            ));
            self.add(DoubtKind::SuspectOpaqueValue, cause, warning);
            return;
        }

        // The value looks deliberate, but may still be wrong for some of the states.
        let warning = message!(
            "{OTHER_ENVIRONMENT}",
            cause = format!(
                "var.{name} may select the master key of {block}, which keyhost cannot compare"
            ),
            help = "{SELECT_BY_STATE}"
        );
        self.add_warning(DoubtKind::ExplicitOpaqueValue, Some(warning));
    }

    /// A value that is right for only one of several states normally fails to decrypt the others. A
    /// recovery identity decrypts them all, and so hides that mistake.
    pub(crate) fn add_recovery(&mut self, providers: &KeyProviders<'_>, coverage: Coverage) {
        if !providers.has_recovery_identity() {
            return;
        }

        let config = providers.config;
        let address = writer(providers, &TargetName::State);
        for name in selection::of(providers, address.as_slice()).variables {
            // Each location has its own `var_files`, so only its workspaces share their values.
            let cause = if config.is_set_by_location(name) && coverage.has_other_workspaces {
                format!("the `var_files` give var.{name} one value for all workspaces")
            } else if is_given_secret(config, name)
                && (coverage.has_other_workspaces || coverage.has_other_locations)
            {
                format!("var.{name} has one value for all states that the command covers")
            } else {
                // `add_rewrite` covers a variable that is neither secret nor from `var_files`.
                continue;
            };

            let warning = message!(
                "{OTHER_ENVIRONMENT}",
                cause = cause,
                cause = "with --recovery-identity, keyhost cannot tell which key each state has",
                help = "if the states need different values, recover each with its own: give `rekey` one DIRECTORY and `--workspace NAME`"
            );
            self.add_warning(DoubtKind::SharedRecovery, Some(warning));
        }
    }
}

/// Whether a secret comes from the command, and not from its own source or the state's `var_files`.
fn is_given_secret(config: &Config, name: &str) -> bool {
    if config.variable_source(name).is_some() {
        let secrets = config.key_secrets_of(|_| true).unwrap_or_default();
        return secrets
            .iter()
            .any(|secret| secret.variable == name && secret.is_given);
    }

    is_secret(config, name) && !config.is_set_by_location(name)
}

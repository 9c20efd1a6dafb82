//! Collects the *doubts* about a key: the reasons why it may be the wrong one for a state.
//!
//! keyhost and `tofu` get their variables and environment separately. If `var.env` selects the key,
//! `tofu apply -var env=prod` works on production while keyhost may still have the default, `dev`.
//!
//! This first step of the [key check](super) only collects. [`Doubts::new`] starts a list, and the
//! caller uses the `add_…` methods that suit its command. [`super::verdict`] judges the result.
//!
//! - An *opaque* block is an `external` program or a component with network access. Its service may
//!   find the *master key*, which wraps the data key, from the ciphertext. Such a block can decrypt
//!   production's state while it names the development key, so decrypting proves nothing.
//! - A *given* value is one that keyhost alone gets, as with `--var` or a location's `var_files`.
//! - A [`Tofu`] is usually one that the user ran. For keyhost's own commands, it instead stands for
//!   the plain `tofu apply` that the user would run in the module.

mod rewrite;

use std::path::{Path, PathBuf};

use keyhost_config::origin::Origin;
use keyhost_config::paths::module_name;
use keyhost_config::reference::Address;
use keyhost_keys::error::Result;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_providers::selection::BAO_NAMESPACE;
use keyhost_secrets::message::{Message, Rule, message};
use keyhost_team::branch::Outdated;

use super::proof::{self, Proof};
use crate::agent::difference::{Comparison, Difference, Tofu, effective};
use crate::runner::alias::is_same_key;
use crate::state_resolution::passed_over::PassedOver;

pub(super) use rewrite::Rewrite;

pub(super) enum DoubtKind {
    /// keyhost can see that the key may not be used, as when `tofu` has another value.
    Contradiction,
    /// keyhost cannot see whether the key is right. Holds the opaque block that is in doubt, if any.
    Unknown(Option<Address>),
    /// keyhost cannot see whether the checkout, or its passphrase, lacks a change of the key.
    UnknownCheckout,
}

pub(super) struct Doubt {
    pub(super) kind: DoubtKind,
    /// What keyhost saw, and the way forward.
    pub(super) message: Message,
}

#[derive(Default)]
pub(super) struct Doubts {
    list: Vec<Doubt>,
    module: PathBuf,
}

impl Doubts {
    /// Starts with the doubts about whether `module` gets the right configuration at all.
    pub(super) fn new(providers: &KeyProviders<'_>, module: &Path) -> Self {
        let mut doubts = Self {
            list: Vec::new(),
            module: module.to_owned(),
        };

        if let Some((block, message)) = providers.replaced_attribute() {
            let opaque = providers
                .blocks()
                .opaque_behind(&[block])
                .into_iter()
                .next();
            doubts.add(DoubtKind::Unknown(opaque), message);
        }
        if let Some(passed_over) = PassedOver::find(providers, module) {
            doubts.add_passed_over(providers, passed_over);
        }
        doubts
    }

    fn add_passed_over(&mut self, providers: &KeyProviders<'_>, passed_over: PassedOver) {
        if let Some(block) = passed_over.other_opaque_block(providers, &self.module) {
            let message = passed_over.message.help("if the two blocks differ only in a login, use one keyhost.hcl, and take the login from a variable");
            self.add(DoubtKind::Unknown(Some(block)), message);
        } else if !passed_over.has_same_key(providers, &self.module) {
            self.add(DoubtKind::Unknown(None), passed_over.message);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(super) fn is_contradicted(&self) -> bool {
        self.gravest()
            .is_some_and(|doubt| matches!(doubt.kind, DoubtKind::Contradiction))
    }

    /// The first of the doubts that are hardest to settle. Whatever settles it settles them all.
    pub(super) fn gravest(&self) -> Option<&Doubt> {
        self.list.iter().min_by_key(|doubt| match doubt.kind {
            DoubtKind::Contradiction => 0,
            DoubtKind::Unknown(Some(_)) => 1,
            DoubtKind::UnknownCheckout => 2,
            DoubtKind::Unknown(None) => 3,
        })
    }

    /// Adds what the comparison with the default branch has found.
    pub(super) fn add_outdated(&mut self, outdated: Outdated) {
        let kind = match outdated {
            Outdated::Lacks(_) => DoubtKind::Contradiction,
            Outdated::Unknown(_) => DoubtKind::UnknownCheckout,
        };
        self.add(kind, outdated.into_message());
    }

    /// Compares the variables, settings and accounts that select the keys at `addresses`.
    pub(super) fn add_inputs(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
    ) {
        let providers = comparison.providers;
        let opaque = comparison.opaque_variables(tofu, addresses);
        for difference in differences(comparison, tofu, addresses) {
            self.add_difference(difference, opaque.values().next());
        }

        for variable in comparison.shared_variables(tofu, addresses) {
            if let Some(difference) = variable.contradicted_given_value() {
                self.add_difference(difference, opaque.get(variable.name));
            }
            // For a rewrite, `add_rewrite` covers a default.
            if tofu.is_run_by_user
                && let Some(cause) = variable.unseen_value(providers.has_recovery_identity())
            {
                let block = opaque.get(variable.name).cloned();
                self.add_cause(DoubtKind::Unknown(block), &cause);
            }
        }

        self.add_aliases(comparison, tofu, addresses);
        let causes = [
            planned_value(providers, tofu, addresses),
            other_cwd(providers, &self.module),
        ];
        for cause in causes.iter().flatten() {
            self.add_cause(DoubtKind::Contradiction, cause);
        }
    }

    /// Adds the odd passphrases, such as one with a trailing space, and if `uses_check`, those that do not
    /// match `keyhost.check`. This reads the secrets, and fails if they are unavailable.
    pub(super) fn add_passphrases(
        &mut self,
        providers: &KeyProviders<'_>,
        addresses: &[Address],
        uses_check: bool,
    ) -> Result<()> {
        // No secret is worth a prompt if the command is refused anyway.
        if self.is_contradicted() {
            return Ok(());
        }

        for address in addresses {
            if let Some(message) = providers.odd_passphrase(address)? {
                self.add(DoubtKind::Unknown(None), message);
            } else if uses_check && let Some(message) = providers.unmatched_passphrase(address)? {
                self.add(DoubtKind::UnknownCheckout, message);
            }
        }
        Ok(())
    }

    /// Call this for `--migrate-to opentofu`, where `tofu` encrypts with copies of the blocks.
    pub(super) fn add_export(&mut self, comparison: &Comparison<'_>, addresses: &[Address]) {
        if let Some(cause) = lost_namespace(comparison, addresses) {
            self.add_cause(DoubtKind::Contradiction, &cause);
        }
    }

    /// Asks `tofu` whether each AWS KMS alias names the same key as it does for keyhost. An alias
    /// names another key in each account and region.
    fn add_aliases(&mut self, comparison: &Comparison<'_>, tofu: Tofu<'_>, addresses: &[Address]) {
        for address in comparison.providers.selection(addresses).aliases {
            // Asking costs a login and two KMS requests. A command that stores nothing needs it
            // only if a variable such as `AWS_PROFILE` differs between the two environments.
            let account_difference = comparison.account_difference(&address);
            if !tofu.command.stores_data() && account_difference.is_none() {
                continue;
            }

            let help = format!("set `kms_key_id` in {address} to the ARN of the right key");
            match is_same_key(comparison, tofu.module, &address) {
                Some(true) => {}
                Some(false) => {
                    let cause = message!(
                        "tofu finds the alias in another AWS account or region than keyhost does",
                        help = "{help}, and start keyhost with credentials for it"
                    );
                    self.add_cause(DoubtKind::Contradiction, &cause);
                }
                None => {
                    let cause = account_difference.unwrap_or_else(|| {
                        message!(
                            "tofu could not confirm the AWS account of the alias",
                            help = "{help}"
                        )
                    });
                    self.add_cause(DoubtKind::Unknown(None), &cause);
                }
            }
        }
    }

    fn add_difference(&mut self, difference: Difference, opaque: Option<&Address>) {
        let kind = if difference.is_certain {
            DoubtKind::Contradiction
        } else {
            DoubtKind::Unknown(opaque.cloned())
        };
        self.add_cause(kind, &difference.message);
    }

    fn add_cause(&mut self, kind: DoubtKind, cause: &Message) {
        let place = format!(" in {}", module_name(&self.module));
        let summary = message!("keyhost and tofu may select different keys").at(&place);
        self.add(kind, summary.cause(cause));
    }

    pub(super) fn add(&mut self, kind: DoubtKind, message: Message) {
        let message = message.under(Rule::RightKey);
        self.list.push(Doubt { kind, message });
    }
}

/// The inputs in which keyhost and `tofu` disagree, apart from given values.
fn differences(
    comparison: &Comparison<'_>,
    tofu: Tofu<'_>,
    addresses: &[Address],
) -> Vec<Difference> {
    let found = comparison.differences(Some(tofu), addresses);
    if tofu.is_run_by_user || !found.is_empty() {
        return found;
    }

    // The user may set variables only for `plan`, with `TF_CLI_ARGS_plan`, and apply the result.
    let command = &comparison.usual_command("plan");
    comparison.differences(Some(Tofu { command, ..tofu }), addresses)
}

/// Reports a saved plan with other readers, if a variable that is not from `var_files` selects the
/// key. That variable may have had another value when the plan was saved.
fn planned_value(
    providers: &KeyProviders<'_>,
    tofu: Tofu<'_>,
    addresses: &[Address],
) -> Option<Message> {
    if !tofu.command.applies_saved_plan(tofu.module) {
        return None;
    }

    let name = providers
        .plain_variables(addresses)
        .into_iter()
        .find(|name| !providers.config().is_set_by_location(name))?;
    if proof::of_plan(providers, tofu, addresses).proof != Proof::OtherReaders {
        return None;
    }

    let first_step = match providers.config().variable_origin(name) {
        Some(Origin::Given(_)) => "drop keyhost's value, and ",
        _ => "",
    };
    Some(message!(
        "the saved plan has other readers or another context than var.{name} selects now",
        help = "{first_step}{}; if the readers have changed on purpose, create the plan again",
        tofu.advice(name)
    ))
}

/// `path.cwd` differs if `tofu` runs in another directory. As with a given value, keyhost's wins.
fn other_cwd(providers: &KeyProviders<'_>, module: &Path) -> Option<Message> {
    providers.config().has_other_cwd(module).then(|| {
        message!(
            "`path.cwd` is the directory of keyhost's configuration, not the one in which tofu starts",
            help = "write `abspath(path.module)` to keep this key, or give the module its own keyhost.hcl"
        )
    })
}

/// Describes the difference if an exported `openbao` block would lose its `namespace`. OpenTofu's
/// provider has no such attribute, so `tofu`'s environment has to name the same one.
fn lost_namespace(comparison: &Comparison<'_>, addresses: &[Address]) -> Option<Message> {
    let providers = comparison.providers;
    let environment = comparison.theirs;
    let (_, theirs) = effective(&BAO_NAMESPACE, |name| environment.value(name)).unwrap_or_default();
    addresses
        .iter()
        .flat_map(|address| providers.config().providers_behind(address))
        .filter(|address| address.kind() == "openbao")
        .find_map(|address| {
            let own = providers.plain_value(&address, "namespace")?;
            (own.as_str()?.trim_end_matches('/') != theirs).then(|| {
                message!(
                    "OpenTofu's openbao provider has no `namespace`",
                    help = "set BAO_NAMESPACE to the namespace of {address}"
                )
            })
        })
}

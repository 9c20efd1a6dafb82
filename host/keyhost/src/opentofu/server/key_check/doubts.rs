//! The first step of the key decision: collects the reasons why keyhost's key may be the wrong one.
//! Nothing removes a doubt. [`super::verdict`] decides what each one means for the command.

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};

use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{
    self, BAO_NAMESPACE, SELECT_BY_STATE, is_secret, no_selection, plain_variables, writer,
};
use crate::keys::overridden::replaced_attribute;
use crate::keys::team::branch::{self, Outdated};
use crate::opentofu::agent::difference::{Comparison, SharedVariable, Tofu, effective};
use crate::opentofu::runner::alias::is_same_key;
use crate::opentofu::runner::module::Coverage;
use crate::opentofu::state_resolution::passed_over::PassedOver;
use crate::paths::module_name;

const OTHER_ENVIRONMENT: &str = "this command may give a state another environment's key";

/// The kinds of doubt, in the order in which they are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// The saved plan records other `var_files` than the initialized location has.
    OtherLocation,
    /// `tofu` has other inputs.
    Difference,
    /// `TF_ENCRYPTION` replaces an attribute that selects the key.
    ReplacedAttribute,
    /// A nearer file would select the key.
    PassedOver,
    /// Like `PassedOver`, and that file lacks an opaque block of this key.
    PassedOverOpaque,
    /// A variable selects the key of a rewrite, and has one value for all of the command's states.
    SelectingVariable,
    /// Another workspace's `var_files` select the master key of an opaque block.
    BorrowedValue,
    /// The value that selects the master key of an opaque block is likely to be wrong.
    SuspectOpaqueValue,
    /// keyhost uses a default, and cannot see `tofu`'s value.
    UncheckedDefault,
    /// keyhost alone was given a value, and cannot see `tofu`'s.
    UncheckedValue,
    /// Like `Override`, but the user's other commands may replace `tofu`'s value.
    PossibleOverride,
    /// `tofu` could not say which key an AWS alias names.
    UncheckedAlias,
    /// A variable may have had another value when the plan was saved.
    PlannedValue,
    /// `tofu` has other inputs, but keyhost's win, because the user chose them.
    Override,
    /// The checkout lacks a removal or a nearer key file that the remote's default branch has.
    OutdatedBranch,
    /// Like `OutdatedBranch`, but Git cannot tell, or the branch only has a nearer configuration.
    PossiblyOutdatedBranch,
    /// A rewrite has an explicit value for an opaque block, which may be another environment's.
    ExplicitOpaqueValue,
    /// A recovery gives one value to several states, which may have had their own.
    SharedRecovery,
    /// `tofu` will request the key again before it saves the state, and no agent keeps that key.
    UnkeptKey,
}

/// One reason why the key may be wrong.
pub(super) struct Doubt {
    pub(super) kind: Kind,
    /// What keyhost saw, with advice. A refusal can list several causes.
    pub(super) cause: Message,
    /// The message that reports this doubt alone.
    pub(super) warning: Message,
}

/// The doubts about the key of one module.
pub(super) struct Doubts {
    list: Vec<Doubt>,
    module: PathBuf,
    is_strict: bool,
}

impl Doubts {
    /// Starts with the doubts whether the right configuration encrypts `module`.
    pub(super) fn new(providers: &KeyProviders<'_>, module: &Path) -> Self {
        let passed_over = PassedOver::find(providers, module);
        let mut doubts = Self {
            list: Vec::new(),
            module: module.to_owned(),
            is_strict: passed_over.is_strict,
        };

        doubts.add_warning(Kind::ReplacedAttribute, replaced_attribute(providers));

        let Some(warning) = passed_over.warning.clone() else {
            return doubts;
        };
        match passed_over.other_opaque_block(providers, module) {
            Some(block) => {
                let warning = warning.cause(&format!(
                    "the state cannot confirm the key, because {block} may decrypt it with another master key"
                )).help("if the two blocks differ only in a login, use one keyhost.hcl, and take the login from a variable");
                doubts.add_warning(Kind::PassedOverOpaque, Some(warning));
            }
            None => doubts.add_warning(Kind::PassedOver, Some(warning)),
        }
        doubts
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Doubt> {
        self.list.iter()
    }

    /// Whether the configuration in use, or one that it passes over, sets `strict`.
    pub(super) fn is_strict(&self) -> bool {
        self.is_strict
    }

    /// The first line of a message about the inputs.
    pub(super) fn summary(&self) -> Message {
        let module = module_name(&self.module);
        message!("keyhost and tofu may select different keys").at(&format!(" in {module}"))
    }

    /// Compares the inputs of the providers at `addresses` with those of `tofu`.
    pub(super) fn add_inputs(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
    ) {
        let mut differences = comparison.differences(Some(tofu), addresses);
        if differences.is_empty() && !tofu.is_typed {
            let command = &comparison.usual_command("plan");
            differences = comparison.differences(Some(Tofu { command, ..tofu }), addresses);
        }
        self.add_differences(differences);

        for variable in comparison.shared_variables(tofu, addresses) {
            if variable.is_known() {
                self.add_cause(Kind::Override, variable.given_value());
            } else if tofu.is_typed {
                self.add_cause(Kind::PossibleOverride, variable.given_value());
                self.add_cause(Kind::UncheckedDefault, variable.unchecked_default());
                self.add_cause(Kind::UncheckedValue, variable.unchecked_value());
            }
        }
        if tofu.is_typed {
            for (variable, block) in comparison.opaque_variables(tofu, addresses) {
                self.add_opaque(comparison, tofu, &variable, &block);
            }
        }

        let providers = comparison.providers;
        self.add_aliases(comparison, tofu, addresses);
        self.add_cause(
            Kind::PlannedValue,
            planned_value(providers, tofu, addresses),
        );
        self.add_cause(Kind::Override, other_cwd(providers, &self.module));
    }

    /// Call this before keyhost itself rewrites a state. The `variables` select its new key,
    /// and are not from its `var_files`.
    pub(super) fn add_rewrite(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
        variables: &[&str],
    ) {
        let Some(first) = variables.first() else {
            return;
        };
        let warning = message!(
            "{OTHER_ENVIRONMENT}",
            cause = format!(
                "var.{first} selects the new key, and is not from that state's `var_files`"
            ),
            help = "{SELECT_BY_STATE}; {}",
            no_selection(comparison.providers, first)
        );

        let mut opaque = comparison.opaque_variables(tofu, addresses);
        opaque.retain(|(variable, _)| variables.contains(&variable.name));
        if opaque
            .iter()
            .any(|(variable, _)| variable.is_from_var_files)
        {
            self.add_warning(Kind::BorrowedValue, Some(warning));
            return;
        }

        self.add_warning(Kind::SelectingVariable, Some(warning));
        for (variable, block) in opaque {
            self.add_opaque(comparison, tofu, &variable, &block);
        }
    }

    /// Call this if `tofu` encrypts with copies of keyhost's blocks. `is_own_copy` says whether they
    /// were evaluated for this state.
    pub(super) fn add_export(
        &mut self,
        comparison: &Comparison<'_>,
        addresses: &[Address],
        is_own_copy: bool,
    ) {
        self.add_differences(lost_namespace(comparison, addresses));
        if !is_own_copy {
            self.add_differences([message!(
                "tofu has the key of the module and workspace in which `keyhost exec` started",
                help = "run `keyhost rekey --migrate-to opentofu` instead"
            )]);
        }
    }

    /// Call this before a rewrite of several states. Without a recovery identity, a value that is
    /// right for only one of them would fail to decrypt the others.
    pub(super) fn add_recovery(&mut self, providers: &KeyProviders<'_>, coverage: Coverage) {
        if !providers.has_recovery_identity() {
            return;
        }

        let config = providers.config;
        let address = writer(providers, &TargetName::State);
        for name in selection::of(providers, address.as_slice()).variables {
            let cause = if config.is_set_by_location(name) && coverage.has_other_workspaces {
                format!("the `var_files` give var.{name} one value for all workspaces")
            } else if is_given_secret(config, name)
                && (coverage.has_other_workspaces || coverage.has_other_locations)
            {
                format!("var.{name} has one value for all states that the command covers")
            } else {
                continue;
            };

            let warning = message!(
                "{OTHER_ENVIRONMENT}",
                cause = cause,
                cause = "with --recovery-identity, keyhost cannot tell which key each state has",
                help = "if the states need different values, recover each with its own: give `rekey` one DIRECTORY and `--workspace NAME`"
            );
            self.add_warning(Kind::SharedRecovery, Some(warning));
        }
    }

    /// Call this for an unlocked write of a local state, if each request reads the files again.
    pub(super) fn add_unkept_key(&mut self) {
        let warning = message!(
            "tofu may not save the state if you switch branches or change the key while it runs",
            cause = "with -lock=false, tofu decrypts a local state again before it writes, and ignores a failure",
            help = "remove -lock=false"
        );
        self.add_warning(Kind::UnkeptKey, Some(warning));
    }

    /// This runs Git, so it is only for commands that would show the warning.
    pub(super) fn add_branch(&mut self, providers: &KeyProviders<'_>, addresses: &[Address]) {
        self.add_outdated(branch::outdated(providers, addresses, &self.module));
    }

    pub(super) fn add_outdated(&mut self, outdated: Option<Outdated>) {
        let Some(outdated) = outdated else {
            return;
        };

        let kind = if outdated.is_certain {
            Kind::OutdatedBranch
        } else {
            Kind::PossiblyOutdatedBranch
        };
        self.add_warning(kind, Some(outdated.warning));
    }

    fn add_opaque(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        variable: &SharedVariable<'_>,
        block: &Address,
    ) {
        let name = variable.name;
        if let Some(cause) = comparison.suspicion(variable) {
            let mut warning = self.summary().cause(&cause).cause(&format!(
                "the state cannot confirm the key, because {block} may decrypt it with any value"
            ));
            if !tofu.is_typed {
                warning = warning.help(format!(
                    "if every workspace and module that the command covers has the same value, add `--var {name}=VALUE`"
                ));
            }
            self.add(Kind::SuspectOpaqueValue, cause, warning);
        } else if !tofu.is_typed {
            let warning = message!(
                "{OTHER_ENVIRONMENT}",
                cause = format!(
                    "var.{name} may select the master key of {block}, which keyhost cannot compare"
                ),
                help = "{SELECT_BY_STATE}"
            );
            self.add_warning(Kind::ExplicitOpaqueValue, Some(warning));
        }
    }

    /// Asks `tofu` whether each KMS alias names the same key as it does for keyhost.
    fn add_aliases(&mut self, comparison: &Comparison<'_>, tofu: Tofu<'_>, addresses: &[Address]) {
        for address in selection::of(comparison.providers, addresses).aliases {
            let variable = comparison.account(&address);
            if !tofu.command.stores_data() && variable.is_none() {
                continue;
            }

            let help = format!("set `kms_key_id` in {address} to the ARN of the right key");
            match (is_same_key(comparison, tofu.module, &address), variable) {
                (Some(true), _) => {}
                (Some(false), _) => self.add_differences([message!(
                    "tofu finds the alias in another AWS account or region than keyhost does",
                    help = "{help}, and start keyhost with credentials for it"
                )]),
                (None, Some(variable)) => self.add_differences([variable]),
                (None, None) => {
                    let cause = message!(
                        "tofu could not confirm the AWS account of the alias",
                        help = "{help}"
                    );
                    self.add_cause(Kind::UncheckedAlias, Some(cause));
                }
            }
        }
    }

    fn add_differences(&mut self, causes: impl IntoIterator<Item = Message>) {
        for cause in causes {
            let help = cause.advice().first().cloned().unwrap_or_default();
            let warning =
                self.summary().cause(&cause).without_help().help(
                    help + "; if that changes the state's key, add the old one as a fallback",
                );
            self.add(Kind::Difference, cause, warning);
        }
    }

    fn add_cause(&mut self, kind: Kind, cause: Option<Message>) {
        if let Some(cause) = cause {
            let warning = self.summary().cause(&cause);
            self.add(kind, cause, warning);
        }
    }

    pub(super) fn add_warning(&mut self, kind: Kind, warning: Option<Message>) {
        if let Some(warning) = warning {
            self.add(kind, warning.clone(), warning);
        }
    }

    fn add(&mut self, kind: Kind, cause: Message, warning: Message) {
        self.list.push(Doubt {
            kind,
            cause,
            warning,
        });
        self.list.sort_by_key(|doubt| doubt.kind);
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

/// What to say if the saved plan turns out to have other readers.
fn planned_value(
    providers: &KeyProviders<'_>,
    tofu: Tofu<'_>,
    addresses: &[Address],
) -> Option<Message> {
    if !tofu.command.applies_saved_plan(tofu.module) {
        return None;
    }

    let name = plain_variables(providers, addresses)
        .into_iter()
        .find(|name| !providers.config.is_set_by_location(name))?;
    let first = match providers.config.variable_origin(name) {
        Some(Origin::Given(_)) => "drop keyhost's value, and ",
        _ => "",
    };
    Some(message!(
        "the saved plan has other readers or another context than var.{name} selects now",
        help = "{first}{}; if the readers have changed on purpose, create the plan again",
        tofu.advice(name)
    ))
}

/// keyhost's `path.cwd` wins too.
fn other_cwd(providers: &KeyProviders<'_>, module: &Path) -> Option<Message> {
    providers.config.has_other_cwd(module).then(|| {
        message!(
            "`path.cwd` is the directory of keyhost's configuration, not the one in which tofu starts",
            help = "write `abspath(path.module)` to keep this key, or give the module its own keyhost.hcl"
        )
    })
}

/// OpenTofu's `openbao` has no `namespace`, so its environment has to name the same one.
fn lost_namespace(comparison: &Comparison<'_>, addresses: &[Address]) -> Option<Message> {
    let providers = comparison.providers;
    let environment = comparison.theirs;
    let (_, theirs) = effective(&BAO_NAMESPACE, |name| environment.value(name)).unwrap_or_default();
    addresses
        .iter()
        .flat_map(|address| providers.config.providers_behind(address))
        .filter(|address| address.kind() == "openbao")
        .find_map(|address| {
            let own = selection::plain_value(providers, &address, "namespace")?;
            (own.as_str()?.trim_end_matches('/') != theirs).then(|| {
                message!(
                    "OpenTofu's openbao provider has no `namespace`",
                    help = "set BAO_NAMESPACE to the namespace of {address}"
                )
            })
        })
}

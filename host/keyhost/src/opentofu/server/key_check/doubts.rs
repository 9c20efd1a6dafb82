//! Collects the *doubts* about a key: the reasons why it may be the wrong one for a state.
//!
//! keyhost and `tofu` get their variables and environment separately. If `var.env` selects the key,
//! `tofu apply -var env=prod` works on production while keyhost may still have the default, `dev`.
//!
//! This first step of the [key check](super) only collects. [`Doubts::new`] starts a list, and the
//! caller uses the `add_…` methods that suit its command. A doubt is added even if it may prove
//! harmless: [`super::verdict`] decides by its kind whether to allow, warn or refuse.
//!
//! - An *opaque* block is an `external` program or a component with network access. Its service may
//!   find the *master key*, which wraps the data key, from the ciphertext. Such a block can decrypt
//!   production's state while it names the development key, so decrypting proves nothing.
//! - A *location* is one set of backend settings. Its `var_files` give keyhost that state's
//!   variables.
//! - A *given* value is one that keyhost alone gets, as with `--var` or `var_files`.
//! - A *rewrite* is a `rekey` or `keyhost state`. [`rewrite`] adds the doubts that only it has.
//! - A [`Tofu`] is usually one that the user ran. For keyhost's own commands, it instead stands for
//!   the plain `tofu apply` that the user would run in the module.

mod rewrite;

use std::path::{Path, PathBuf};

use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};

use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{self, BAO_NAMESPACE, plain_variables};
use crate::keys::overridden::replaced_attribute;
use crate::keys::team::branch;
use crate::opentofu::agent::difference::{Comparison, SharedVariable, Tofu, effective};
use crate::opentofu::runner::alias::is_same_key;
use crate::opentofu::state_resolution::passed_over::PassedOver;
use crate::paths::module_name;

/// The kinds of doubt, in the order in which they are reported.
///
/// Most cause a warning, which `strict` turns into a refusal, unless the state already has the key.
/// Give a new doubt a new kind, and the compiler asks for its rule in [`super::verdict`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DoubtKind {
    /// The saved plan records other `var_files` than the initialized location has.
    OtherLocation,
    /// `tofu` has another value for a variable or setting that selects the key, or another account.
    Difference,
    /// `TF_ENCRYPTION` replaces an attribute that selects the key.
    ReplacedAttribute,
    /// The command does not use a `keyhost.hcl` or key file that is nearer to the module.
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
    /// Like `Override`, but `tofu`'s value is not certain. For example, `taint` takes it from
    /// `terraform.tfvars`, which the user's `apply` may override.
    PossibleOverride,
    /// `tofu` could not say which key an AWS alias names.
    UncheckedAlias,
    /// A variable may have had another value when the plan was saved.
    PlannedValue,
    /// `tofu` has another value, but keyhost's wins: it is a given value, or `path.cwd`.
    Override,
    /// The checkout lacks a removal or a nearer key file that the remote's default branch has.
    OutdatedBranch,
    /// A rewrite has an explicit value for an opaque block, which may be another environment's.
    ExplicitOpaqueValue,
    /// A recovery gives one value to several states, which may have had their own.
    SharedRecovery,
    /// `tofu` will request the key again before it saves the state, and no agent keeps that key.
    UnkeptKey,
}

pub(super) struct Doubt {
    pub(super) kind: DoubtKind,
    /// What keyhost saw, with advice. A refusal can list several causes.
    pub(super) cause: Message,
    /// The message that reports this doubt alone.
    pub(super) warning: Message,
}

pub(super) struct Doubts {
    list: Vec<Doubt>,
    module: PathBuf,
    is_strict: bool,
}

impl Doubts {
    /// Starts with the doubts about whether `module` gets the right configuration at all.
    pub(super) fn new(providers: &KeyProviders<'_>, module: &Path) -> Self {
        let passed_over = PassedOver::find(providers, module);
        let mut doubts = Self {
            list: Vec::new(),
            module: module.to_owned(),
            is_strict: passed_over.is_strict,
        };

        doubts.add_warning(DoubtKind::ReplacedAttribute, replaced_attribute(providers));

        let Some(warning) = passed_over.warning.clone() else {
            return doubts;
        };
        match passed_over.other_opaque_block(providers, module) {
            Some(block) => {
                let warning = warning.cause(&format!(
                    "the state cannot confirm the key, because {block} may decrypt it with another master key"
                )).help("if the two blocks differ only in a login, use one keyhost.hcl, and take the login from a variable");
                doubts.add_warning(DoubtKind::PassedOverOpaque, Some(warning));
            }
            None => doubts.add_warning(DoubtKind::PassedOver, Some(warning)),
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

    pub(super) fn summary(&self) -> Message {
        let module = module_name(&self.module);
        message!("keyhost and tofu may select different keys").at(&format!(" in {module}"))
    }

    pub(super) fn add_inputs(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
    ) {
        let providers = comparison.providers;
        self.add_differences(differences(comparison, tofu, addresses));
        for variable in comparison.shared_variables(tofu, addresses) {
            self.add_given_or_unseen(tofu, &variable);
        }

        // For a rewrite, `add_rewrite` examines the opaque blocks.
        if tofu.is_run_by_user {
            for (variable, block) in comparison.opaque_variables(tofu, addresses) {
                if let Some(cause) = comparison.suspicion(&variable) {
                    let warning = self.opaque_warning(&cause, &block);
                    self.add(DoubtKind::SuspectOpaqueValue, cause, warning);
                }
            }
        }

        self.add_aliases(comparison, tofu, addresses);
        let if_plan_differs = planned_value(providers, tofu, addresses);
        self.add_cause(DoubtKind::PlannedValue, if_plan_differs);
        self.add_cause(DoubtKind::Override, other_cwd(providers, &self.module));
    }

    /// Adds what [`differences`] leaves out for a non-secret variable that the module declares too:
    /// a given value that `tofu` contradicts, or a value of `tofu` that keyhost cannot see.
    fn add_given_or_unseen(&mut self, tofu: Tofu<'_>, variable: &SharedVariable<'_>) {
        let contradicted_given_value = variable.contradicted_given_value();
        // The command shows `tofu`'s value, as `apply` does and `taint` does not.
        if variable.is_known() {
            self.add_cause(DoubtKind::Override, contradicted_given_value);
            return;
        }
        // For a rewrite, `add_rewrite` covers a value that cannot be compared.
        if !tofu.is_run_by_user {
            return;
        }

        self.add_cause(DoubtKind::PossibleOverride, contradicted_given_value);
        // The next two are `None` unless the command stores data.
        self.add_cause(DoubtKind::UncheckedDefault, variable.unchecked_default());
        self.add_cause(DoubtKind::UncheckedValue, variable.unchecked_value());
    }

    /// Call this for `--migrate-to opentofu`, where `tofu` encrypts with copies of the blocks of
    /// the module and workspace in which `exec` started. `is_own_copy` says whether this state
    /// has the same configuration and inputs.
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

    /// Call this if `tofu` writes a local state with `-lock=false`, and no agent keeps its key.
    pub(super) fn add_unkept_key(&mut self) {
        let warning = message!(
            "tofu may not save the state if you switch branches or change the key while it runs",
            cause = "with -lock=false, tofu decrypts a local state again before it writes, and ignores a failure",
            help = "remove -lock=false"
        );
        self.add_warning(DoubtKind::UnkeptKey, Some(warning));
    }

    /// Compares the team key file with that of the remote's default branch. This runs Git, so it is
    /// only for commands that may encrypt.
    pub(super) fn add_branch(&mut self, providers: &KeyProviders<'_>, addresses: &[Address]) {
        self.add_outdated(branch::outdated(providers, addresses, &self.module));
    }

    pub(super) fn add_outdated(&mut self, refusal: Option<Message>) {
        self.add_warning(DoubtKind::OutdatedBranch, refusal);
    }

    fn opaque_warning(&self, cause: &Message, block: &Address) -> Message {
        self.summary().cause(cause).cause(&format!(
            "the state cannot confirm the key, because {block} may decrypt it with any value"
        ))
    }

    /// Asks `tofu` whether each AWS KMS alias names the same key as it does for keyhost. An alias
    /// names another key in each account and region.
    fn add_aliases(&mut self, comparison: &Comparison<'_>, tofu: Tofu<'_>, addresses: &[Address]) {
        for address in selection::of(comparison.providers, addresses).aliases {
            // Asking costs a login and two KMS requests. A command that stores nothing needs it
            // only if a variable such as `AWS_PROFILE` differs between the two environments.
            let account_difference = comparison.account_difference(&address);
            if !tofu.command.stores_data() && account_difference.is_none() {
                continue;
            }

            let help = format!("set `kms_key_id` in {address} to the ARN of the right key");
            let is_same = is_same_key(comparison, tofu.module, &address);
            match (is_same, account_difference) {
                (Some(true), _) => {}
                (Some(false), _) => self.add_differences([message!(
                    "tofu finds the alias in another AWS account or region than keyhost does",
                    help = "{help}, and start keyhost with credentials for it"
                )]),
                // `tofu` could not answer, so only the environments can be compared.
                (None, Some(difference)) => self.add_differences([difference]),
                (None, None) => {
                    let cause = message!(
                        "tofu could not confirm the AWS account of the alias",
                        help = "{help}"
                    );
                    self.add_cause(DoubtKind::UncheckedAlias, Some(cause));
                }
            }
        }
    }

    /// Each cause must have advice: the warning extends the first, and drops the rest.
    fn add_differences(&mut self, causes: impl IntoIterator<Item = Message>) {
        for cause in causes {
            let help = cause.advice().first().cloned().unwrap_or_default();
            let warning =
                self.summary().cause(&cause).without_help().help(
                    help + "; if that changes the state's key, add the old one as a fallback",
                );
            self.add(DoubtKind::Difference, cause, warning);
        }
    }

    fn add_cause(&mut self, kind: DoubtKind, cause: Option<Message>) {
        if let Some(cause) = cause {
            let warning = self.summary().cause(&cause);
            self.add(kind, cause, warning);
        }
    }

    /// Adds a doubt that has a complete message of its own.
    pub(super) fn add_warning(&mut self, kind: DoubtKind, warning: Option<Message>) {
        if let Some(warning) = warning {
            self.add(kind, warning.clone(), warning);
        }
    }

    fn add(&mut self, kind: DoubtKind, cause: Message, warning: Message) {
        self.list.push(Doubt {
            kind,
            cause,
            warning,
        });
        self.list.sort_by_key(|doubt| doubt.kind);
    }
}

/// The inputs in which keyhost and `tofu` disagree, apart from given values.
fn differences(comparison: &Comparison<'_>, tofu: Tofu<'_>, addresses: &[Address]) -> Vec<Message> {
    let found = comparison.differences(Some(tofu), addresses);
    if tofu.is_run_by_user || !found.is_empty() {
        return found;
    }

    // The user may set variables only for `plan`, with `TF_CLI_ARGS_plan`, and apply the result.
    let command = &comparison.usual_command("plan");
    comparison.differences(Some(Tofu { command, ..tofu }), addresses)
}

/// For a command that applies a saved plan, if a variable that is not from `var_files` selects the
/// key. The verdict shows this message only after it has found that the plan has other readers.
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
    let first_step = match providers.config.variable_origin(name) {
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
    providers.config.has_other_cwd(module).then(|| {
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

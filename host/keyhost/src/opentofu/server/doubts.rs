//! Collects the doubts about a key, and turns them into errors and warnings. The rules are
//! in `docs/reference/key-decisions.md`.

use std::path::Path;
use std::slice;

use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, message};

use crate::error::{Error, Result, strictly};
use crate::keys::envelope::Contents;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{
    self, NO_SELECTION, SELECT_BY_STATE, plain_variables, writer,
};
use crate::keys::method;
use crate::keys::team::branch;
use crate::opentofu::agent::difference::{Comparison, Tofu};
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::paths::module_name;
use crate::opentofu::runner::alias::is_same_key;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::backend::MAXIMUM_STATE_SIZE;
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::passed_over::PassedOver;

const OTHER_ENVIRONMENT: &str = "this command may give a state another environment's key";

/// The reasons why keyhost's key may be the wrong one, each with advice.
#[derive(Default)]
pub(super) struct Doubts {
    /// `tofu` has other inputs.
    pub(super) differences: Vec<Message>,
    /// keyhost's inputs win, because the user chose them.
    overrides: Vec<Message>,
    /// Like `overrides`, but the user's other commands may replace `tofu`'s value.
    possible_overrides: Vec<Message>,
    /// The defaults that keyhost cannot check.
    pub(super) defaults: Vec<Message>,
    /// The aliases that keyhost cannot check.
    pub(super) aliases: Vec<Message>,
    /// A nearer file would select the key.
    passed_over: Option<Message>,
    /// A variable selects the new key of a state that keyhost itself rewrites.
    selecting_variable: Option<Message>,
    /// The given values that keyhost cannot check. They cause no warning.
    pub(super) unchecked_values: Vec<Message>,
    /// The variables for which neither a state nor a plan can confirm the key.
    pub(super) opaque: Vec<OpaqueVariable>,
    outdated_branch: Option<Message>,
    is_strict: bool,
}

/// A variable of both programs that may select the master key of an opaque block.
pub(super) struct OpaqueVariable {
    pub(super) name: String,
    block: Address,
    /// Why keyhost's value is likely to be wrong, if it is.
    suspicion: Option<Message>,
    /// Whether keyhost itself rewrites the state, and not a command of the user.
    is_rewrite: bool,
    is_from_var_files: bool,
}

impl OpaqueVariable {
    fn strict_warning(&self, module: &Path) -> Option<Message> {
        let Self { name, block, .. } = self;
        let warning = different_keys(module, [self.suspicion.as_ref()?]).cause(&format!(
            "the state cannot confirm the key, because {block} may decrypt it with any value"
        ));

        if !self.is_rewrite {
            return Some(warning);
        }
        Some(warning.help(format!(
            "if every workspace and module that the command covers has the same value, add `--var {name}=VALUE`"
        )))
    }

    /// An explicit value may still be another environment's. `strict` allows it, or such a state
    /// could never be rekeyed.
    fn rewrite_warning(&self) -> Option<Message> {
        let Self { name, block, .. } = self;
        (self.is_rewrite && self.suspicion.is_none()).then(|| {
            message!(
                "{OTHER_ENVIRONMENT}",
                cause = format!(
                    "var.{name} may select the master key of {block}, which keyhost cannot compare"
                ),
                help = "{SELECT_BY_STATE}"
            )
        })
    }
}

impl Doubts {
    /// Compares the inputs of a `tofu` that runs in `working`, which may be a copy of `source`.
    /// Without a `typed` command, those of a plain `tofu apply` or `tofu plan` count.
    ///
    /// # Errors
    /// If the saved plan contradicts a default.
    pub(super) fn collect(
        comparison: &Comparison<'_>,
        [working, source]: [&Path; 2],
        typed: Option<&CommandLine>,
        addresses: &[Address],
    ) -> Result<Self> {
        let providers = comparison.providers;
        let apply = comparison.usual_command("apply");
        let tofu = Tofu {
            module: working,
            command: typed.unwrap_or(&apply),
            is_typed: typed.is_some(),
        };

        let mut doubts = Self::about_configuration(providers, source);
        doubts.add_differences(comparison, tofu, addresses);
        doubts.add_variables(comparison, tofu, addresses);
        doubts.add_opaque(comparison, tofu, addresses);
        doubts.add_saved_plan(providers, tofu, source, addresses)?;
        doubts.add_aliases(comparison, tofu, addresses);
        doubts.overrides.extend(other_cwd(providers, source));
        Ok(doubts)
    }

    /// The doubts about a state that keyhost rewrites, if `tofu`'s other inputs are compared later
    /// or not at all.
    pub(super) fn about_rewrite(
        comparison: &Comparison<'_>,
        [working, source]: [&Path; 2],
        addresses: &[Address],
    ) -> Self {
        let tofu = Tofu {
            module: working,
            command: &comparison.usual_command("apply"),
            is_typed: false,
        };

        let mut doubts = Self::about_configuration(comparison.providers, source);
        doubts.add_opaque(comparison, tofu, addresses);
        doubts
    }

    /// Only the doubt whether the right configuration encrypts the module in `source`.
    fn about_configuration(providers: &KeyProviders<'_>, source: &Path) -> Self {
        let passed_over = PassedOver::find(providers, source);
        Self {
            is_strict: passed_over.is_strict,
            passed_over: passed_over.warning,
            ..Self::default()
        }
    }

    fn add_differences(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
    ) {
        self.differences = comparison.differences(Some(tofu), addresses);
        if self.differences.is_empty() && !tofu.is_typed {
            let command = &comparison.usual_command("plan");
            self.differences = comparison.differences(Some(Tofu { command, ..tofu }), addresses);
        }
    }

    fn add_variables(
        &mut self,
        comparison: &Comparison<'_>,
        tofu: Tofu<'_>,
        addresses: &[Address],
    ) {
        for variable in comparison.shared_variables(tofu, addresses) {
            if variable.is_known() {
                self.overrides.extend(variable.given_value());
            } else {
                self.possible_overrides.extend(variable.given_value());
            }
            self.defaults.extend(variable.unchecked_default());
            if self.is_strict {
                self.unchecked_values.extend(variable.unchecked_value());
            }
        }
    }

    fn add_opaque(&mut self, comparison: &Comparison<'_>, tofu: Tofu<'_>, addresses: &[Address]) {
        let blocks = &comparison.providers.blocks;
        let opaque = blocks.opaque_behind(addresses);

        for variable in comparison.shared_variables(tofu, &opaque) {
            let user = opaque
                .iter()
                .find(|block| blocks.visible_variables(block).contains(&variable.name));
            if let Some(block) = user {
                self.opaque.push(OpaqueVariable {
                    name: variable.name.to_owned(),
                    block: block.clone(),
                    suspicion: comparison.suspicion(&variable),
                    is_rewrite: !tofu.is_typed,
                    is_from_var_files: variable.is_from_var_files,
                });
            }
        }
    }

    /// An encrypted plan shows which key the variables selected when they were known.
    fn add_saved_plan(
        &mut self,
        providers: &KeyProviders<'_>,
        tofu: Tofu<'_>,
        source: &Path,
        addresses: &[Address],
    ) -> Result<()> {
        let Some((name, changes)) = plan_changes(providers, tofu.module, tofu.command, addresses)
        else {
            return Ok(());
        };
        if changes.is_empty() {
            if !providers.has_recovery_identity() {
                self.forget_variables();
            }
            return Ok(());
        }
        if !self.defaults.is_empty() {
            let cause = message!(
                "the state would not get the saved plan's readers",
                causes = changes
            );
            return Err(refusal(source, &self.defaults, Some(cause.nested())));
        }

        let first = match providers.config.variable_origin(name) {
            Some(Origin::Given(_)) => "drop keyhost's value, and ",
            _ => "",
        };
        self.overrides.push(message!(
            "the saved plan has other readers or another context than var.{name} selects now",
            help = "{first}{}; if the readers have changed on purpose, create the plan again",
            tofu.advice(name)
        ));
        Ok(())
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
                (Some(false), _) => self.differences.push(message!(
                    "tofu finds the alias in another AWS account or region than keyhost does",
                    help = "{help}, and start keyhost with credentials for it"
                )),
                (None, Some(variable)) => self.differences.push(variable),
                (None, None) => self.aliases.push(message!(
                    "tofu could not confirm the AWS account of the alias",
                    help = "{help}"
                )),
            }
        }
    }

    /// Call this before keyhost itself rewrites a state. The `variables` select its new key,
    /// and are not from its `var_files`.
    pub(super) fn add_rewrite(&mut self, variables: &[&str], changes_key: bool) {
        self.opaque
            .retain(|opaque| variables.contains(&opaque.name.as_str()));
        // Any `var_files` that remain are another state's, and the user has not chosen that value.
        let is_borrowed = self.opaque.iter().any(|opaque| opaque.is_from_var_files);
        if !changes_key && !is_borrowed {
            self.confirm();
            return;
        }

        self.forget_variables();
        self.opaque.clear();
        self.selecting_variable = variables.first().map(|name| {
            message!(
                "{OTHER_ENVIRONMENT}",
                cause = format!(
                    "var.{name} selects the new key, and is not from that state's `var_files`"
                ),
                help = "{SELECT_BY_STATE}; {NO_SELECTION}"
            )
        });
    }

    /// This runs Git, so it is only for commands that would show the warning.
    pub(super) fn add_branch(&mut self, providers: &KeyProviders<'_>, addresses: &[Address]) {
        self.outdated_branch = branch::warning(providers, addresses);
    }

    /// Whether [`Self::confirm`] would remove a doubt.
    pub(super) fn has_guesses(&self) -> bool {
        !self.possible_overrides.is_empty()
            || !self.defaults.is_empty()
            || !self.unchecked_values.is_empty()
            || !self.aliases.is_empty()
            || self.passed_over.is_some()
    }

    /// Removes the doubts that last only until the state confirms the key.
    pub(super) fn confirm(&mut self) {
        self.forget_variables();
        self.aliases.clear();
        self.passed_over = None;
    }

    /// Removes the doubts about the variables whose value for `tofu` is unknown.
    pub(super) fn forget_variables(&mut self) {
        self.possible_overrides.clear();
        self.defaults.clear();
        self.unchecked_values.clear();
    }

    /// Call this before a write.
    pub(super) fn check_strict(&self, module: &Path) -> Result<()> {
        match self.strict_warnings(module).next() {
            Some(warning) if self.is_strict => {
                Err(UnitError::DifferentInputs(strictly(warning)).into())
            }
            _ => Ok(()),
        }
    }

    /// A warning for each doubt.
    pub(super) fn warnings(&self, module: &Path) -> Vec<Message> {
        let differences = self
            .differences
            .iter()
            .filter(|cause| !self.is_suspicion(cause))
            .map(|cause| {
                let help = cause.advice().first().cloned().unwrap_or_default();
                different_keys(module, [cause])
                    .without_help()
                    .help(help + "; if that changes the state's key, add the old one as a fallback")
            });
        let rewrites = self
            .opaque
            .iter()
            .filter_map(OpaqueVariable::rewrite_warning);
        differences
            .chain(self.strict_warnings(module))
            .chain(rewrites)
            .collect()
    }

    /// Whether the warning about an opaque block has this cause, which then needs no other.
    fn is_suspicion(&self, cause: &Message) -> bool {
        self.opaque
            .iter()
            .any(|variable| variable.suspicion.as_ref() == Some(cause))
    }

    /// The warnings that `strict` turns into errors.
    fn strict_warnings(&self, module: &Path) -> impl Iterator<Item = Message> {
        let inputs = [
            &self.defaults,
            &self.possible_overrides,
            &self.aliases,
            &self.overrides,
        ]
        .into_iter()
        .flatten()
        .filter(|cause| !self.is_suspicion(cause))
        .map(move |cause| different_keys(module, [cause]));
        let opaque = self
            .opaque
            .iter()
            .filter_map(move |variable| variable.strict_warning(module));

        self.passed_over
            .iter()
            .cloned()
            .chain(self.selecting_variable.clone())
            .chain(opaque)
            .chain(inputs)
            .chain(self.outdated_branch.clone())
    }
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

/// A variable that selects the key, and how that key differs from that of the saved plan that the
/// command applies. `None` unless it decrypts the plan, and depends on the same variables.
fn plan_changes<'a>(
    providers: &KeyProviders<'a>,
    module: &Path,
    command: &CommandLine,
    addresses: &[Address],
) -> Option<(&'a str, Vec<String>)> {
    let address = writer(providers, &TargetName::Plan)?;
    if !command.applies_saved_plan(module) {
        return None;
    }

    let mut names = plain_variables(providers, addresses);
    names.retain(|name| !providers.config.is_set_by_location(name));
    let used = plain_variables(providers, slice::from_ref(&address));
    let first = names.first()?;
    if !names.iter().all(|name| used.contains(name)) {
        return None;
    }

    let bytes = file::read(&module.join(command.words().last()?), MAXIMUM_STATE_SIZE).ok()?;
    let Ok(Contents::Encrypted(mut plan)) = Contents::of(bytes) else {
        return None;
    };
    let (stored, _) = unwrap(plan.metadata);
    let own = &providers.config.target(&TargetName::Plan).ok()?.methods[0].method;
    let find = |address: &Address| providers.shared_provider_key(address, &stored);
    method::open(providers.config, own, &mut plan.encrypted_data, &find).ok()?;

    let new = providers.session_key(&address).ok()?;
    Some((first, access_changes(&stored, &new.metadata)))
}

pub(super) fn refusal(module: &Path, causes: &[Message], obstacle: Option<Message>) -> Error {
    UnitError::DifferentInputs(different_keys(module, causes).causes(obstacle)).into()
}

fn different_keys<'a>(module: &Path, causes: impl IntoIterator<Item = &'a Message>) -> Message {
    let module = module_name(module);
    message!(
        "keyhost and tofu may select different keys in {module}",
        causes = causes
    )
}

#[cfg(test)]
pub(super) mod tests;

//! What a configuration's keys depend on: secrets, variables and other key providers. If such a
//! secret changes, the data encrypted with its key can no longer be decrypted.

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use keyhost_policy::kind::PluginKind;
use keyhost_secrets::secret::Secret;
use serde_json::{Map, Value};

use super::Config;
use crate::blocks::decode::KeySource;
use crate::blocks::target::TargetName;
use crate::language::evaluate::OtherValue;
use crate::language::graph;
use crate::language::origin::{self, Origin};
use crate::load::secret_source::{KeySecret, SecretSource};
use crate::parse::document::{Attribute, Block};
use crate::parse::reference::{self, Address};
use crate::source::ConfigError;

/// The attributes of key providers that name a key. Messages and metadata show their values.
const KEY_NAMES: [(&str, &[&str]); 6] = [
    ("age", &["recipients_file"]),
    ("aws_kms", &["kms_key_id", "region"]),
    ("azure_vault", &["vault_key_name"]),
    ("gcp_kms", &["kms_encryption_key"]),
    ("openbao", &["key_name", "namespace", "transit_engine_path"]),
    ("team", &["file"]),
];

impl Config {
    /// The secrets that a component key provider or a method gets from variables with a `command`
    /// or `file`, sorted by variable name. Includes only secrets that were already read or that an
    /// input overrode.
    ///
    /// # Errors
    /// [`ConfigError`] if the variables cannot be evaluated.
    pub fn key_secrets(&self) -> Result<Vec<KeySecret>, ConfigError> {
        let mut secrets =
            self.key_secrets_of(|address| self.components.contains_key(address.kind()))?;
        secrets.extend(self.method_secrets()?);

        secrets.sort_by(|one, other| one.variable.cmp(&other.variable));
        secrets.dedup_by(|one, other| one.variable == other.variable);
        Ok(secrets)
    }

    /// Like [`Config::key_secrets`], for the selected key providers only.
    ///
    /// # Errors
    /// [`ConfigError`] if the variables cannot be evaluated.
    pub fn key_secrets_of(
        &self,
        is_selected: impl Fn(&Address) -> bool,
    ) -> Result<Vec<KeySecret>, ConfigError> {
        let mut secrets = self.evaluator().read_secrets()?;
        secrets.retain(|secret| {
            self.blocks.iter().any(|(address, provider)| {
                address.plugin() == PluginKind::KeyProvider
                    && self.uses(&provider.block, secret)
                    && is_selected(address)
            })
        });
        Ok(secrets)
    }

    /// Like [`Config::key_secrets`], for the secrets that methods use directly.
    ///
    /// # Errors
    /// [`ConfigError`] if the variables cannot be evaluated.
    pub fn method_secrets(&self) -> Result<Vec<KeySecret>, ConfigError> {
        let mut secrets = self.evaluator().read_secrets()?;
        secrets.retain(|secret| {
            self.encryption
                .values()
                .any(|(block, _)| block.name == "method" && self.uses(block, secret))
        });
        Ok(secrets)
    }

    fn uses(&self, block: &Block, secret: &KeySecret) -> bool {
        block.body.attributes.iter().any(|attribute| {
            self.evaluator()
                .has_variable(&attribute.value, &secret.variable)
        })
    }

    /// The files from which variables read their secrets.
    pub fn secret_files(&self) -> impl Iterator<Item = &Path> {
        self.scope.secret_files()
    }

    /// Identifies a variable's `command` or `file`. If the result is equal for two configurations,
    /// they are assumed to read the same secret.
    #[doc(hidden)]
    pub fn variable_source(&self, variable: &str) -> Option<Vec<OsString>> {
        self.scope.source(variable).map(SecretSource::identity)
    }

    /// Whether any variable has a `command`, which may prompt.
    #[doc(hidden)]
    pub fn has_secret_command(&self) -> bool {
        self.scope.has_command()
    }

    /// Reads the variable's `command` or `file`, and returns whether it yields this secret. `None`
    /// if the variable has no such source or it cannot be read.
    #[doc(hidden)]
    pub fn matches_source(&self, secret: &KeySecret) -> Option<bool> {
        let text = Secret::from(self.scope.source(&secret.variable)?.read().ok()?);
        Some(text == secret.value)
    }

    /// Reads a secret from its source again, and compares the values. If the secret was overridden,
    /// an unreadable source is not an error.
    ///
    /// # Errors
    /// [`ConfigError`] at the variable if the source fails or returns a different value.
    pub fn confirm(&self, secret: &KeySecret) -> Result<(), ConfigError> {
        match self.read_again(secret)? {
            Some(other) => Err(other.error),
            None => Ok(()),
        }
    }

    /// Like [`Config::confirm`], but returns a value that differs.
    #[doc(hidden)]
    pub fn read_again(&self, secret: &KeySecret) -> Result<Option<OtherValue>, ConfigError> {
        self.evaluator().read_again(secret)
    }

    /// Where the value of a variable came from. `None` if it has no value.
    #[doc(hidden)]
    pub fn variable_origin(&self, name: &str) -> Option<&Origin> {
        let variable = self.scope.variable(name)?;
        variable.has_value().then_some(&variable.origin)
    }

    /// Where `tofu` gets a variable from, unless its value is known to be this configuration's.
    /// `tofu` runs in `module` with `options`, and `environment` is its `TF_VAR_` value.
    #[doc(hidden)]
    pub fn conflicting_origin(
        &self,
        name: &str,
        module: Option<&Path>,
        environment: Option<&str>,
        options: &[(&str, &str)],
    ) -> Option<Origin> {
        let (origin, differs) = self.tofu_origin(name, module, environment, options)?;
        differs.then_some(origin)
    }

    /// Like [`Config::conflicting_origin`], but returns any origin, and whether it conflicts.
    #[doc(hidden)]
    pub fn tofu_origin(
        &self,
        name: &str,
        module: Option<&Path>,
        environment: Option<&str>,
        options: &[(&str, &str)],
    ) -> Option<(Origin, bool)> {
        let own = self.scope.variable(name)?;
        Some(origin::of_tofu(own, name, module, environment, options))
    }

    /// Whether the variable `name` has a `default`, and is not just for members of a team key.
    #[doc(hidden)]
    pub fn has_key_default(&self, name: &str) -> bool {
        self.scope
            .variable(name)
            .is_some_and(|variable| variable.default.is_some())
            && !self.member_only_variables().contains(name)
    }

    /// Whether the configuration uses `path.cwd`, which is its own directory and not `module`.
    #[doc(hidden)]
    pub fn has_other_cwd(&self, module: &Path) -> bool {
        let is_other = |own: PathBuf| {
            let cwd = self.context().working_directory.clone();
            own != module && cwd.or_else(|| env::current_dir().ok()) == Some(own)
        };
        self.uses_cwd && self.directory.join(".").canonicalize().is_ok_and(is_other)
    }

    /// Whether the configuration declares the variable `name`.
    pub fn has_variable(&self, name: &str) -> bool {
        self.scope.has_variable(name)
    }

    /// Whether the variable `name` has a value here, which may differ from its value in `other`.
    #[doc(hidden)]
    pub fn has_other_value(&self, name: &str, other: &Self) -> bool {
        self.scope
            .variable(name)
            .zip(other.scope.variable(name))
            .is_some_and(|(own, other)| own.has_value() && own.value != other.value)
    }

    /// Resolves the variables, including those with a `command` or `file`, so that another process
    /// can use them as [`Inputs::read`](crate::inputs::Inputs::read). A `command` or `file` is
    /// skipped if its variable is used only by `key_provider` blocks that serve only as members of
    /// a team key.
    ///
    /// # Errors
    /// [`ConfigError`] if a variable's `command` or `file` fails.
    pub fn read_variables(&self) -> Result<Map<String, Value>, ConfigError> {
        let skipped = self.member_only_variables();
        self.read_selected(|name| !skipped.contains(name))
    }

    /// Reads the same sources as [`Config::read_variables`], while they can still prompt.
    ///
    /// # Errors
    /// [`ConfigError`] if the key of a state or plan needs a source that fails. Any other failure is
    /// reported when its variable is used.
    #[doc(hidden)]
    pub fn read_ahead(&self) -> Result<(), ConfigError> {
        let providers: Vec<_> = [TargetName::State, TargetName::Plan]
            .iter()
            .flat_map(|name| self.providers_of(name).unwrap_or_default())
            .collect();
        self.read_behind(&providers)?;

        let skipped = self.member_only_variables();
        for name in self.scope.variable_names() {
            if self.scope.source(name).is_some() && !skipped.contains(name) {
                let _ = self.read_selected(|other| other == name);
            }
        }
        Ok(())
    }

    /// Like [`Config::read_variables`], but reads only what these ephemeral resources need.
    ///
    /// # Errors
    /// [`ConfigError`] if such a `command` or `file` fails.
    #[doc(hidden)]
    pub fn read_variables_for(
        &self,
        resources: &[Address],
    ) -> Result<Map<String, Value>, ConfigError> {
        // The store also has the metadata of a resource's keys.
        let uses_store = |resource: &Address| {
            self.providers_behind(resource).len() > 1
                || self
                    .component(resource)
                    .is_ok_and(|component| component.grants.storage)
        };

        if !self.has_target(&TargetName::Storage) || !resources.iter().any(uses_store) {
            return self.read_behind(resources);
        }
        if let Some(error) = self.storage_error() {
            return Err(error.clone());
        }

        let mut values = self.read_for_store(resources)?;
        // The store tries the files' own settings first, and those of `TF_ENCRYPTION` if they fail.
        if let Some(files) = self.without_override() {
            values.extend(files.read_for_store(&[]).unwrap_or_default());
        }
        Ok(values)
    }

    /// Reads the variables of the store's keys, and those of `resources`.
    fn read_for_store(&self, resources: &[Address]) -> Result<Map<String, Value>, ConfigError> {
        self.read_behind(&[resources, &self.providers_of(&TargetName::Storage)?].concat())
    }

    /// Reads the variables of these blocks, and of the key providers behind them.
    fn read_behind(&self, users: &[Address]) -> Result<Map<String, Value>, ConfigError> {
        let needed: BTreeSet<_> = users
            .iter()
            .flat_map(|user| self.providers_behind(user))
            .flat_map(|address| self.variables_of(&address, |_| true))
            .collect();
        self.read_selected(|name| needed.contains(name))
    }

    /// Reads the sources of the selected variables, and returns all values that are known then.
    fn read_selected(
        &self,
        is_selected: impl Fn(&str) -> bool,
    ) -> Result<Map<String, Value>, ConfigError> {
        Ok(self
            .evaluator()
            .variables(is_selected)?
            .into_iter()
            .filter_map(|(name, value)| Some((name, serde_json::to_value(&value).ok()?)))
            .collect())
    }

    /// The key providers of a target's method and fallbacks.
    fn providers_of(&self, name: &TargetName) -> Result<Vec<Address>, ConfigError> {
        Ok(self
            .target(name)?
            .methods
            .iter()
            .filter_map(|named| named.method.key_provider().cloned())
            .collect())
    }

    /// The `sensitive` or `ephemeral` variables that have no `command` or `file`, and can therefore
    /// be set through `TF_VAR_*`.
    pub fn sensitive_variables(&self) -> impl Iterator<Item = &str> {
        self.scope.sensitive_variables()
    }

    /// Whether the configuration refers to the `terraform` object, and so might use
    /// `terraform.workspace` or `tofu.workspace`.
    pub fn depends_on_workspace(&self) -> bool {
        self.depends_on_workspace
    }

    /// Whether the `var_files` of the backend location set a variable of the configuration.
    #[doc(hidden)]
    pub fn depends_on_location(&self) -> bool {
        self.location_variables()
            .any(|name| self.has_variable(&name))
    }

    /// Whether those `var_files` set the variable `name`.
    #[doc(hidden)]
    pub fn is_set_by_location(&self, name: &str) -> bool {
        self.location_variables().any(|other| other == name)
    }

    fn location_variables(&self) -> impl Iterator<Item = String> {
        self.context()
            .state_files
            .iter()
            .flat_map(|path| self.context().variables_in(path))
            .flatten()
    }

    /// The variables that the `recovery` block depends on. `None` if it may depend on the workspace.
    #[doc(hidden)]
    pub fn recovery_variables(&self) -> Option<BTreeSet<String>> {
        let mut variables = BTreeSet::new();
        if let Some(block) = &self.recovery {
            for attribute in &block.body.attributes {
                variables.extend(self.evaluator().only_variables(&attribute.value)?);
            }
        }
        Some(variables)
    }

    /// A key provider and its transitive dependencies, each after its own dependencies.
    ///
    /// # Errors
    /// An error from `references`, or a cycle with its full path.
    pub fn order<E: From<ConfigError>>(
        &self,
        start: &Address,
        references: impl FnMut(&Address) -> Result<Vec<Address>, E>,
    ) -> Result<Vec<Address>, E> {
        graph::order(start, references, |last, cycle| {
            let path: Vec<_> = cycle.iter().map(Address::to_string).collect();
            let path = path.join(" → ");
            let message = format!("key providers refer to each other in a cycle: {path}");
            self.attribute_error(last, "", message).into()
        })
    }
}

#[doc(hidden)]
impl Config {
    /// A block's address, and those of all key providers that it takes keys from, directly or
    /// indirectly.
    pub fn providers_behind(&self, address: &Address) -> BTreeSet<Address> {
        let mut found = BTreeSet::new();
        let mut pending = vec![address.clone()];
        while let Some(address) = pending.pop() {
            if found.insert(address.clone()) {
                for attribute in self.attributes(&address) {
                    pending.extend(self.chosen_providers(&address, attribute));
                }
            }
        }
        found
    }

    /// The key providers that a target, a credentials helper or an ephemeral resource uses,
    /// directly or indirectly. The set also includes those helpers and resources.
    ///
    /// # Errors
    /// [`ConfigError`] if a target is invalid.
    pub fn providers_in_use(&self) -> Result<BTreeSet<Address>, ConfigError> {
        let mut users: Vec<_> = self
            .blocks
            .keys()
            .filter(|address| address.plugin() != PluginKind::KeyProvider)
            .cloned()
            .collect();
        for name in self.targets() {
            users.extend(self.providers_of(&name)?);
        }

        Ok(users
            .iter()
            .flat_map(|user| self.providers_behind(user))
            .collect())
    }

    /// Whether evaluating a block runs a variable's `command`, which may prompt.
    pub fn runs_command(&self, address: &Address) -> bool {
        self.attributes(address)
            .any(|attribute| self.evaluator().runs_command(&attribute.value))
    }

    /// Whether a block sets an attribute.
    pub fn has_attribute(&self, address: &Address, name: &str) -> bool {
        self.attribute(address, name).is_some()
    }

    /// Whether an attribute evaluates to something other than null or the empty string.
    pub fn has_value(&self, address: &Address, name: &str) -> bool {
        self.attribute(address, name)
            .and_then(|attribute| self.evaluator().evaluate(&attribute.value).ok())
            .is_some_and(|value| !value.is_null() && value.as_str() != Some(""))
    }

    /// The variables on which the selected attributes of a block depend, and those of the methods
    /// that use its keys and of the `recovery` block.
    pub fn variables_of(&self, address: &Address, is_selected: impl Fn(&str) -> bool) -> Vec<&str> {
        let users = self.users_of(address);
        let own = self
            .attributes(address)
            .filter(|attribute| is_selected(&attribute.name));
        let others = users
            .iter()
            .filter_map(|name| self.encryption.get(name))
            .map(|(block, _)| block)
            .chain(&self.recovery)
            .flat_map(|block| &block.body.attributes);
        let attributes: Vec<_> = own.chain(others).collect();

        self.scope
            .variable_names()
            .filter(|name| {
                attributes
                    .iter()
                    .any(|attribute| self.evaluator().has_variable(&attribute.value, name))
            })
            .collect()
    }

    /// The attributes of a block that depend on a variable or on the workspace.
    pub fn varying_attributes(&self, address: &Address) -> Vec<&str> {
        self.attributes(address)
            .filter(|attribute| self.evaluator().varies(&attribute.value))
            .map(|attribute| attribute.name.as_str())
            .collect()
    }

    /// Whether a variable or the workspace chooses a method's keys.
    #[doc(hidden)]
    pub fn has_varying_keys(&self, method: &str) -> bool {
        self.encryption
            .get(method)
            .and_then(|(block, _)| block.body.attribute("keys"))
            .is_some_and(|keys| self.evaluator().varies(&keys.value))
    }

    /// The variables that an attribute depends on. `None` if it may depend on the workspace too.
    #[doc(hidden)]
    pub fn attribute_variables(&self, address: &Address, name: &str) -> Option<BTreeSet<String>> {
        let attribute = self.attribute(address, name)?;
        self.evaluator().only_variables(&attribute.value)
    }

    /// Whether an attribute of a block refers to a variable.
    pub fn attribute_uses(&self, address: &Address, name: &str, variable: &str) -> bool {
        self.attributes(address).any(|attribute| {
            attribute.name == name && self.evaluator().has_variable(&attribute.value, variable)
        })
    }

    /// Whether a value of a variable is known not to be secret: it is part of a key's name, or the
    /// blocks use it only to choose such a name. Not everyone marks a passphrase as sensitive.
    pub fn is_public(&self, variable: &str, value: &str) -> bool {
        let may_be_sensitive = self
            .scope
            .variable(variable)
            .is_none_or(|declared| declared.is_sensitive);
        // A structured value can hold a secret beside the name.
        if may_be_sensitive || value.contains(['{', '[']) {
            return false;
        }

        let evaluator = self.evaluator();
        let mut names = Vec::new();
        let mut has_other_use = false;
        for address in self.blocks.keys() {
            for attribute in self.attributes(address) {
                if !evaluator.has_variable(&attribute.value, variable) {
                    continue;
                }

                if names_key(address, &attribute.name)
                    && !evaluator.runs_command(&attribute.value)
                    && evaluator.secret_in(&attribute.value).is_none()
                {
                    if let Ok(name) = evaluator.evaluate(&attribute.value) {
                        names.push(name);
                    }
                } else {
                    has_other_use = true;
                }
            }
        }

        names
            .iter()
            .filter_map(|name| name.as_str())
            .any(|name| !has_other_use || name.contains(value))
    }

    /// The addresses of the blocks that may take their keys directly from a provider.
    pub fn users_of(&self, provider: &Address) -> Vec<String> {
        let plugins = self
            .blocks
            .iter()
            .map(|(address, plugin)| (address.to_string(), &plugin.block));
        let methods = self
            .encryption
            .iter()
            .map(|(name, (block, _))| (name.clone(), block));

        plugins
            .chain(methods)
            .filter(|(_, block)| {
                block.body.attributes.iter().any(|attribute| {
                    reference::possible_addresses(&attribute.value.expression).contains(provider)
                })
            })
            .map(|(name, _)| name)
            .collect()
    }

    /// The variables that only the members of a team key use, or none if there is no team key. A
    /// key provider counts as a member if nothing else in the configuration uses it.
    fn member_only_variables(&self) -> BTreeSet<&str> {
        if !self.blocks.keys().any(|address| address.kind() == "team") {
            return BTreeSet::new();
        }
        let Ok(used) = self.providers_in_use() else {
            return BTreeSet::new();
        };

        let is_only_for_members = |variable: &&str| {
            let uses = |address: &&Address| {
                self.attributes(address)
                    .any(|attribute| self.evaluator().has_variable(&attribute.value, variable))
            };
            let mut users = self.blocks.keys().filter(uses).peekable();
            users.peek().is_some() && users.all(|address| !used.contains(address))
        };
        self.scope
            .variable_names()
            .filter(is_only_for_members)
            .collect()
    }

    /// The provider that an attribute refers to, or all candidates if its condition has no value.
    fn chosen_providers(&self, user: &Address, attribute: &Attribute) -> Vec<Address> {
        let possible = reference::possible_addresses(&attribute.value.expression);
        if possible.is_empty() {
            return possible;
        }
        let Some(plugin) = self.blocks.get(user) else {
            return possible;
        };

        let decoder = self.decoder(user.to_string(), &plugin.block);
        match decoder.key(&attribute.value) {
            Ok(KeySource::Provider(address)) => vec![address],
            Ok(KeySource::Literal(_)) => Vec::new(),
            Err(_) => possible,
        }
    }

    fn attribute(&self, address: &Address, name: &str) -> Option<&Attribute> {
        self.attributes(address)
            .find(|attribute| attribute.name == name)
    }

    fn attributes(&self, address: &Address) -> impl Iterator<Item = &Attribute> + use<'_> {
        self.blocks
            .get(address)
            .into_iter()
            .flat_map(|plugin| &plugin.block.body.attributes)
    }
}

fn names_key(address: &Address, attribute: &str) -> bool {
    KEY_NAMES
        .iter()
        .any(|(kind, attributes)| *kind == address.kind() && attributes.contains(&attribute))
}

//! Queries the attributes and references of key provider blocks, without decoding them.

use std::collections::BTreeSet;

use keyhost_policy::kind::PluginKind;

use crate::config::Config;
use crate::decode::KeySource;
use crate::document::Attribute;
use crate::reference::{self, Address};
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

#[doc(hidden)]
impl Config {
    /// A block's address, and those of all key providers that it takes keys from, directly or
    /// indirectly.
    pub fn providers_behind(&self, address: &Address) -> BTreeSet<Address> {
        let (mut found, mut pending) = (BTreeSet::new(), vec![address.clone()]);
        while let Some(address) = pending.pop() {
            if found.insert(address.clone()) {
                let attributes = self.attributes(&address);
                pending.extend(attributes.flat_map(|it| self.chosen_providers(&address, it)));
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
        let plugins = self.blocks.keys();
        let plugins = plugins.filter(|address| address.plugin() != PluginKind::KeyProvider);
        let mut users: Vec<_> = plugins.cloned().collect();
        for name in self.targets() {
            let methods = self.target(&name)?.methods.into_iter();
            users.extend(methods.filter_map(|named| named.method.key_provider().cloned()));
        }
        let providers = users.iter().flat_map(|user| self.providers_behind(user));
        Ok(providers.collect())
    }

    /// Whether evaluating a block runs a variable's `command`, which may prompt.
    pub fn runs_command(&self, address: &Address) -> bool {
        let mut attributes = self.attributes(address);
        attributes.any(|attribute| self.evaluator().runs_command(&attribute.value))
    }

    /// Whether a block sets an attribute.
    pub fn has_attribute(&self, address: &Address, name: &str) -> bool {
        self.attributes(address).any(|it| it.name == name)
    }

    /// Whether an attribute evaluates to something other than null or the empty string.
    pub fn has_value(&self, address: &Address, name: &str) -> bool {
        let attribute = self.attributes(address).find(|it| it.name == name);
        let value = attribute.and_then(|it| self.evaluator().evaluate(&it.value).ok());
        value.is_some_and(|it| !it.is_null() && it.as_str() != Some(""))
    }

    /// The variables on which the selected attributes of a block depend, and those of the methods
    /// that use its keys.
    pub fn variables_of(&self, address: &Address, is_selected: impl Fn(&str) -> bool) -> Vec<&str> {
        let users = self.users_of(address);
        let methods = users.iter().filter_map(|name| self.encryption.get(name));
        let own = self.attributes(address).filter(|it| is_selected(&it.name));
        let all = Vec::from_iter(own.chain(methods.flat_map(|(it, _)| &it.body.attributes)));
        let is_used =
            |name: &&str| (all.iter()).any(|it| self.evaluator().has_variable(&it.value, name));
        self.scope.variable_names().filter(is_used).collect()
    }

    /// The attributes of a block that depend on a variable or on the workspace.
    pub fn varying_attributes(&self, address: &Address) -> Vec<&str> {
        let attributes = self.attributes(address);
        let varying = attributes.filter(|attribute| self.evaluator().varies(&attribute.value));
        varying.map(|attribute| attribute.name.as_str()).collect()
    }

    /// Whether a variable or the workspace chooses a method's keys.
    #[doc(hidden)]
    pub fn has_varying_keys(&self, method: &str) -> bool {
        let keys = self
            .encryption
            .get(method)
            .and_then(|(it, _)| it.body.attribute("keys"));
        keys.is_some_and(|it| self.evaluator().varies(&it.value))
    }

    /// The variables that an attribute depends on. `None` if it may depend on the workspace too.
    #[doc(hidden)]
    pub fn attribute_variables(&self, address: &Address, name: &str) -> Option<BTreeSet<String>> {
        let attribute = self.attributes(address).find(|it| it.name == name)?;
        self.evaluator().only_variables(&attribute.value)
    }

    /// Whether an attribute of a block refers to a variable.
    pub fn attribute_uses(&self, address: &Address, name: &str, variable: &str) -> bool {
        let mut attributes = self.attributes(address);
        attributes.any(|it| it.name == name && self.evaluator().has_variable(&it.value, variable))
    }

    /// Whether a value of a variable is known not to be secret: it is part of a key's name, or the
    /// blocks use it only to choose such a name. Not everyone marks a passphrase as sensitive.
    pub fn is_public(&self, variable: &str, value: &str) -> bool {
        // A structured value can hold a secret beside the name.
        if self
            .scope
            .variable(variable)
            .is_none_or(|it| it.is_sensitive)
            || value.contains(['{', '['])
        {
            return false;
        }
        let (evaluator, mut names, mut has_other_use) = (self.evaluator(), Vec::new(), false);
        for address in self.blocks.keys() {
            let known = KEY_NAMES.iter().filter(|it| it.0 == address.kind());
            for attribute in self.attributes(address) {
                if !evaluator.has_variable(&attribute.value, variable) {
                    continue;
                }
                match known.clone().any(|it| it.1.contains(&&*attribute.name))
                    && !evaluator.runs_command(&attribute.value)
                    && evaluator.secret_in(&attribute.value).is_none()
                {
                    true => names.extend(evaluator.evaluate(&attribute.value)),
                    false => has_other_use = true,
                }
            }
        }
        let mut names = names.iter().filter_map(|name| name.as_str());
        names.any(|name| !has_other_use || name.contains(value))
    }

    /// The addresses of the blocks that may take their keys directly from a provider.
    pub fn users_of(&self, provider: &Address) -> Vec<String> {
        let plugins = (self.blocks.iter()).map(|(address, it)| (address.to_string(), &it.block));
        let methods = (self.encryption.iter()).map(|(name, (block, _))| (name.clone(), block));
        let users = plugins.chain(methods).filter(|(_, block)| {
            let mut attributes = block.body.attributes.iter();
            attributes
                .any(|it| reference::possible_addresses(&it.value.expression).contains(provider))
        });
        users.map(|(name, _)| name).collect()
    }

    /// The variables that only the members of a team key use, or none if there is no team key. A
    /// key provider counts as a member if nothing else in the configuration uses it.
    pub(super) fn member_only_variables(&self) -> BTreeSet<&str> {
        let has_team = self.blocks.keys().any(|address| address.kind() == "team");
        let Some(Ok(used)) = has_team.then(|| self.providers_in_use()) else {
            return BTreeSet::new();
        };
        let is_only_for_members = |variable: &&str| {
            let uses = |address: &&Address| {
                let mut attributes = self.attributes(address);
                attributes.any(|it| self.evaluator().has_variable(&it.value, variable))
            };
            let mut users = self.blocks.keys().filter(uses).peekable();
            users.peek().is_some() && users.all(|address| !used.contains(address))
        };
        (self.scope.variable_names().filter(is_only_for_members)).collect()
    }

    /// The provider that an attribute refers to, or all candidates if its condition has no value.
    fn chosen_providers(&self, user: &Address, attribute: &Attribute) -> Vec<Address> {
        let possible = reference::possible_addresses(&attribute.value.expression);
        let block = self.blocks.get(user).filter(|_| !possible.is_empty());
        match block.map(|it| {
            self.decoder(user.to_string(), &it.block)
                .key(&attribute.value)
        }) {
            Some(Ok(KeySource::Provider(address))) => vec![address],
            Some(Ok(KeySource::Literal(_))) => Vec::new(),
            _ => possible,
        }
    }

    fn attributes(&self, address: &Address) -> impl Iterator<Item = &Attribute> + use<'_> {
        let block = self.blocks.get(address).into_iter();
        block.flat_map(|it| &it.block.body.attributes)
    }
}

//! Finds the passphrases from which a provider's key is derived, and where each comes from.
//!
//! A passphrase is *kept* if a file or a password manager has it. Otherwise it is *typed*: it is in the
//! environment or on the command line, and may exist only for this one command.

use std::collections::BTreeSet;
use std::fmt;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_secrets::secret::Secret;

use crate::key_provider::KeyProviders;

/// A passphrase, by the place that sets it. It is displayed as that place, never as its value.
pub(super) enum Passphrase<'a> {
    Variable(&'a str),
    /// An attribute whose value is written out in `TF_ENCRYPTION`.
    Literal {
        block: Address,
        attribute: String,
        value: Secret,
    },
}

impl Passphrase<'_> {
    pub(super) fn equals(&self, config: &Config, other: &Secret) -> bool {
        match self {
            Self::Variable(name) => config.variable_equals(name, other) == Some(true),
            Self::Literal { value, .. } => value == other,
        }
    }

    /// Names what keeps the value, unless it is typed.
    pub(super) fn keeper(&self, config: &Config) -> Option<String> {
        let Self::Variable(name) = self else {
            return None;
        };

        // `exec` hides the value from its command, so nothing that the user types could be compared.
        let is_hidden = config
            .variable_equals(name, &Secret::new(Vec::new()))
            .is_none();
        if is_hidden {
            return Some("`keyhost exec`".to_owned());
        }
        config.record_of(name)
    }
}

impl fmt::Display for Passphrase<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable(name) => write!(formatter, "var.{name}"),
            Self::Literal {
                block, attribute, ..
            } => write!(formatter, "`{attribute}` of {block}"),
        }
    }
}

#[doc(hidden)]
impl<'a> KeyProviders<'a> {
    /// The secret variables from which a provider's key may be derived.
    pub fn key_variables(&self, address: &Address) -> BTreeSet<&'a str> {
        self.secret_variables(address, |block, _| self.blocks().may_derive_key(block))
    }

    /// The typed passphrases from which a provider's key is derived.
    pub(super) fn typed_passphrases(&self, address: &Address) -> Vec<Passphrase<'a>> {
        let is_key_input = |block: &Address, attribute: &str| self.is_key_input(block, attribute);
        self.secret_variables(address, is_key_input)
            .into_iter()
            .filter(|name| self.config().record_of(name).is_none())
            .map(Passphrase::Variable)
            .chain(self.literal_passphrases(address))
            .collect()
    }

    fn literal_passphrases(&self, address: &Address) -> Vec<Passphrase<'a>> {
        // Evaluating the chain could prompt for a secret that only the agent needs.
        if self.supplier().is_agent() {
            return Vec::new();
        }
        let Ok(chain) = self.chain(address) else {
            return Vec::new();
        };

        chain
            .passphrases()
            .filter(|(node, attribute, _)| {
                self.is_key_input(&node.address, attribute)
                    && self
                        .config()
                        .is_literal_of_environment(&node.address, attribute)
            })
            .map(|(node, attribute, value)| Passphrase::Literal {
                block: node.address.clone(),
                attribute: attribute.to_owned(),
                value: value.as_bytes().into(),
            })
            .collect()
    }

    /// A component with network access may use a secret only to log in. It counts once a key has been
    /// derived from it.
    fn is_key_input(&self, block: &Address, attribute: &str) -> bool {
        self.blocks().is_offline(block) || self.cached_keys().is_key_material(block, attribute)
    }

    /// The secret variables in those attributes of a provider's chain that `is_selected`.
    fn secret_variables(
        &self,
        address: &Address,
        is_selected: impl Fn(&Address, &str) -> bool,
    ) -> BTreeSet<&'a str> {
        let config = self.config();
        let mut variables = BTreeSet::new();
        for block in config.providers_behind(address) {
            for attribute in config.varying_attributes(&block) {
                if is_selected(&block, attribute) {
                    let candidates = config.variables_of(&block, |_| true).into_iter();
                    variables.extend(
                        candidates.filter(|name| config.attribute_uses(&block, attribute, name)),
                    );
                }
            }
        }

        variables.retain(|name| config.is_secret_variable(name) || self.is_whole_passphrase(name));
        variables
    }

    /// Not everyone marks a passphrase's variable as sensitive.
    fn is_whole_passphrase(&self, variable: &str) -> bool {
        let config = self.config();
        config
            .strings_from_variables()
            .iter()
            .any(|(block, attribute, value)| {
                self.is_passphrase(block, attribute)
                    && config.variable_equals(variable, value) == Some(true)
            })
    }
}

//! Encryption targets and their methods: `state`, `plan`, the remote states that data sources read,
//! and keyhost's own `storage`.

use std::fmt;

use keyhost_secrets::message::{Message, message};

use super::config::Config;
use super::document::Block;
use super::method::Method;
use super::reference;
use super::source::ConfigError;

/// The name of an encryption target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TargetName {
    /// `state`.
    State,
    /// `plan`.
    Plan,
    /// A remote state: `remote_state_data_source "NAME"`, or `default` if no block has that name.
    Remote(String),
    /// The `storage` block, which is outside the `encryption` block.
    Storage,
}

impl fmt::Display for TargetName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::State => formatter.write_str("state"),
            Self::Plan => formatter.write_str("plan"),
            Self::Remote(name) => write!(formatter, "remote_state_data_source \"{name}\""),
            Self::Storage => formatter.write_str("storage"),
        }
    }
}

/// An encryption target and its methods.
#[derive(Clone, Debug)]
pub struct Target {
    /// The target's name.
    pub name: TargetName,
    /// The method that encrypts, followed by the fallbacks, which only decrypt. Never empty.
    pub methods: Vec<NamedMethod>,
    /// Whether the target must be encrypted. If so, no method is [`Method::Unencrypted`].
    pub enforced: bool,
}

/// A method and its address.
#[derive(Clone, Debug)]
pub struct NamedMethod {
    /// `method.TYPE.NAME`.
    pub address: String,
    /// The decoded method.
    pub method: Method,
}

impl Config {
    fn target_block(&self, name: &TargetName) -> Option<&(Block, bool)> {
        let default = match name {
            TargetName::Remote(_) => self.encryption.get("default"),
            _ => None,
        };
        self.encryption.get(&name.to_string()).or(default)
    }

    /// Every configured target. The remote `default` block has an empty name.
    pub fn targets(&self) -> impl Iterator<Item = TargetName> {
        self.encryption.keys().filter_map(|name| {
            let remote = name.strip_prefix("remote_state_data_source \"");
            let remote = remote.and_then(|name| name.strip_suffix('"'));
            match name.as_str() {
                "state" => Some(TargetName::State),
                "plan" => Some(TargetName::Plan),
                "storage" => Some(TargetName::Storage),
                "default" => Some(TargetName::Remote(String::new())),
                _ => remote.map(|name| TargetName::Remote(name.to_owned())),
            }
        })
    }

    /// Whether a target is configured.
    pub fn has_target(&self, name: &TargetName) -> bool {
        self.target_block(name).is_some()
    }

    /// The methods of a target.
    ///
    /// # Errors
    /// [`ConfigError`] if the target is not configured, or a method is missing or invalid.
    pub fn target(&self, name: &TargetName) -> Result<Target, ConfigError> {
        let Some((first, enforced)) = self.target_block(name) else {
            let file = self.sources.name();
            return Err(ConfigError::from(match name {
                TargetName::Storage => message!(
                    "{file} has no storage block with an encryption method",
                    help = "add `storage \"file\" {{ method = method.TYPE.NAME }}`"
                ),
                _ => message!("{file} has no {name} block in an encryption block"),
            }));
        };
        let mut methods = Vec::new();
        let mut next = Some(first);
        while let Some(block) = next {
            let Some(value) = block.body.attribute("method").map(|method| &method.value) else {
                return Err(self.sources.error(&block.span, "the method is missing"));
            };
            let error = |message: Message| self.sources.error(&value.span, message);
            let path = reference::path(value).filter(|path| path.len() == 3 && path[0] == "method");
            let address = path.map(|path| path.join(".")).ok_or_else(|| {
                error(message!(
                    "expected a reference of the form method.TYPE.NAME"
                ))
            })?;
            let Some((method_block, _)) = self.encryption.get(&address) else {
                return Err(error(message!("{address} is not declared")));
            };
            let method = Method::decode(&self.decoder(address.clone(), method_block))?;
            match &method {
                Method::Unknown(kind) if methods.is_empty() => {
                    let known = Method::TYPES;
                    let message = message!(
                        "unknown method type \"{kind}\"",
                        help = "the types are {known}"
                    );
                    return Err(self.sources.error(&method_block.span, message));
                }
                Method::Unencrypted if *enforced => {
                    return Err(error(match name {
                        TargetName::Storage => {
                            message!("the store is always encrypted, so it cannot use {address}")
                        }
                        _ => message!(
                            "the {name} target is enforced, so it cannot use {address}",
                            help = "remove `enforced` or the unencrypted method"
                        ),
                    }));
                }
                _ => methods.push(NamedMethod { address, method }),
            }
            next = block.body.blocks("fallback").next();
        }
        Ok(Target {
            name: name.clone(),
            methods,
            enforced: *enforced,
        })
    }
}

#[cfg(test)]
mod tests;

//! The key providers, credentials helpers and ephemeral resources of a configuration.

use std::collections::BTreeMap;

use hcl_edit::expr::{Expression, ObjectKey};
use keyhost_policy::descriptor::{AttributeType, Descriptor};
use keyhost_policy::host_name::{HostName, InvalidHost};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;
use serde_json::{Map, Value};

use super::blocks::ComponentBlock;
use super::components::ComponentConfig;
use super::config::Config;
use super::convert::convert;
use super::decode::{Decoded, Decoder, KeySource};
use super::environment::TF_ENCRYPTION;
use super::functions::files::expanded;
use super::reference::{self, Address};
use super::source::ConfigError;
use super::{document, graph};

impl Config {
    /// The address of every block of a kind.
    pub fn addresses(&self, plugin: PluginKind) -> impl Iterator<Item = &Address> {
        let addresses = self.blocks.keys();
        addresses.filter(move |address| address.plugin() == plugin)
    }

    /// The component that implements the block at `address`.
    ///
    /// # Errors
    /// [`ConfigError`] if the block does not exist, no component has its type, or the component is
    /// not pinned.
    pub fn component(&self, address: &Address) -> Result<&ComponentConfig, ConfigError> {
        let block = &self.block(address)?.block;
        let kind = address.kind();
        let component = self.components.get(kind).ok_or_else(|| {
            if (address.plugin(), kind) == (PluginKind::CredentialsHelper, "vault") {
                let message = message!(
                    "the credentials helper \"vault\" was replaced by \"storage\"",
                    help = "write `credentials_helper \"storage\" {{}}`, add a `method` to the storage block, and run `keyhost credentials migrate`"
                );
                return self.sources.error(&block.span, message);
            }
            let message = message!(
                "{address}: unknown {} type \"{kind}\"",
                address.plugin(),
                help = "choose one from `keyhost components`, or add a component block"
            );
            self.sources.error(&block.span, message)
        })?;
        self.require_pin(component)?;
        Ok(component)
    }

    /// Decodes a block according to its component's descriptor.
    ///
    /// # Errors
    /// [`ConfigError`] if an attribute is missing, unknown or of the wrong type, or refers to an
    /// undeclared block.
    pub fn decode(
        &self,
        address: &Address,
        descriptor: &Descriptor,
    ) -> Result<Decoded, ConfigError> {
        let block = &self.block(address)?.block;
        let decoded = self
            .decoder(address.to_string(), block)
            .decode(descriptor)?;
        // A provider reads its recipients file only once. Watch the file, so that an edit marks the
        // configuration as stale and new keys are not encrypted to removed recipients.
        let recipients = decoded
            .attributes
            .get("recipients_file")
            .and_then(Value::as_str);
        if let Some(Ok(path)) = recipients.map(expanded) {
            self.watch(&self.directory().join(path));
        }
        Ok(decoded)
    }

    /// Evaluates every attribute of a block, to pass the block on to OpenTofu. No descriptor is
    /// used, so secrets are not separated and [`Decoded::attributes`] contains them.
    ///
    /// # Errors
    /// [`ConfigError`] if the block is missing or an expression is invalid.
    pub fn export(&self, address: &Address) -> Result<Decoded, ConfigError> {
        let mut decoded = Decoded::default();
        for attribute in &self.block(address)?.block.body.attributes {
            let name = attribute.name.clone();
            if let Some(provider) = reference::address(&attribute.value) {
                decoded.keys.push((name, KeySource::Provider(provider)));
                continue;
            }
            let value = serde_json::to_value(self.evaluator().evaluate(&attribute.value)?);
            let invalid = |_| {
                self.sources
                    .error(&attribute.span, "this value cannot be represented as JSON")
            };
            decoded.attributes.insert(name, value.map_err(invalid)?);
        }
        Ok(decoded)
    }

    /// Decodes only the attributes that a component sees, without reading any secret.
    ///
    /// # Errors
    /// [`ConfigError`] as for [`Config::decode`].
    pub fn decode_plain(
        &self,
        address: &Address,
        descriptor: &Descriptor,
    ) -> Result<Map<String, Value>, ConfigError> {
        let decoder = self.decoder(address.to_string(), &self.block(address)?.block);
        let decoded = decoder.decode_only(descriptor, |kind| !kind.is_hidden())?;
        Ok(decoded.attributes)
    }

    /// Like [`Config::decode`], but does not check that referenced key providers are declared.
    ///
    /// # Errors
    /// [`ConfigError`] as for [`Config::decode`].
    pub fn decode_alone(
        &self,
        address: &Address,
        descriptor: &Descriptor,
    ) -> Result<Decoded, ConfigError> {
        let block = &self.block(address)?.block;
        let decoder = Decoder {
            declared: None,
            ..self.decoder(address.to_string(), block)
        };
        decoder.decode(descriptor)
    }

    /// The name of each attribute that a block sets, and whether its value is a literal from a
    /// file. Only such a value is the same wherever the configuration is used.
    #[doc(hidden)]
    pub fn written_attributes(&self, address: &Address) -> Vec<(String, bool)> {
        let blocks = self.block(address).into_iter();
        let attributes = blocks.flat_map(|block| &block.block.body.attributes);
        let is_constant = |value: &document::Expression| {
            let is_literal = match &value.expression {
                Expression::String(text) => !text.contains("${") && !text.contains("%{"),
                other => matches!(other, Expression::Number(_) | Expression::Bool(_)),
            };
            is_literal && self.sources.of(&value.span).name() != TF_ENCRYPTION
        };
        attributes
            .map(|attribute| (attribute.name.clone(), is_constant(&attribute.value)))
            .collect()
    }

    /// An error at an attribute of a block.
    pub fn attribute_error(
        &self,
        address: &Address,
        attribute: &str,
        message: String,
    ) -> ConfigError {
        let Ok(ComponentBlock { block, .. }) = self.block(address) else {
            return ConfigError::new(message);
        };
        let written = block.body.attribute(attribute);
        let span = written.map_or(&block.span, |written| &written.value.span);
        self.sources.of(span).error(span, message)
    }

    /// The key under which a key provider's metadata is stored: its
    /// `encrypted_metadata_alias`, or its address.
    ///
    /// # Errors
    /// [`ConfigError`] if there is no such provider.
    pub fn metadata_key(&self, address: &Address) -> Result<&str, ConfigError> {
        Ok(&self.block(address)?.metadata_key)
    }

    /// The `tokens` of a credentials helper's block, by host. Empty tokens, such as those from an
    /// unset variable, are omitted.
    ///
    /// # Errors
    /// [`ConfigError`] if `tokens` is not a map from hosts to strings.
    pub fn tokens(&self, address: &Address) -> Result<BTreeMap<HostName, Secret>, ConfigError> {
        match &self.block(address)?.tokens {
            Some(written) => self.evaluate_tokens(&written.value),
            None => Ok(BTreeMap::new()),
        }
    }

    /// One host's entry of [`Config::tokens`]. If `tokens` is written as an object, the other hosts'
    /// tokens are not evaluated, so their variables' commands do not run.
    ///
    /// # Errors
    /// As for [`Config::tokens`].
    #[doc(hidden)]
    pub fn token(&self, address: &Address, host: &HostName) -> Result<Option<Secret>, ConfigError> {
        let Some(written) = &self.block(address)?.tokens else {
            return Ok(None);
        };
        let mut tokens = written.value.clone();
        if let Expression::Object(object) = &mut tokens.expression {
            for (key, value) in object.iter_mut() {
                let name = match key.get() {
                    ObjectKey::Ident(name) => Ok(name.as_str().into()),
                    ObjectKey::Expression(expression) => {
                        self.evaluator().evaluate(&document::Expression {
                            expression: expression.clone(),
                            ..written.value.clone()
                        })
                    }
                };
                if name?
                    .as_str()
                    .and_then(|it| it.parse().ok())
                    .is_some_and(|it: HostName| it != *host)
                {
                    *value.expr_mut() = "".into();
                }
            }
        }
        Ok(self.evaluate_tokens(&tokens)?.remove(host))
    }

    fn evaluate_tokens(
        &self,
        written: &document::Expression,
    ) -> Result<BTreeMap<HostName, Secret>, ConfigError> {
        let error_at_tokens = |message: Message| self.sources.error(&written.span, message);
        let value = self.evaluator().evaluate(written)?;
        let Ok(Value::Object(fields)) = convert(&value, AttributeType::MapOfString) else {
            let message = "tokens must map hosts to tokens, as in { \"example.com\" = var.token }";
            return Err(error_at_tokens(Message::new(message)));
        };
        let mut tokens = BTreeMap::new();
        for (host, token) in fields {
            let host = host.parse();
            let host = host.map_err(|error: InvalidHost| error_at_tokens(error.explain()))?;
            if let Value::String(token) = token
                && !token.is_empty()
            {
                let token = self.evaluator().to_secret(written, token)?;
                tokens.insert(host, token);
            }
        }
        Ok(tokens)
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

    fn block(&self, address: &Address) -> Result<&ComponentBlock, ConfigError> {
        self.blocks.get(address).ok_or_else(|| {
            let known = self.addresses(address.plugin());
            let known: Vec<_> = known.map(|known| known.short()).collect();
            let known = match known.is_empty() {
                true => "none".to_owned(),
                false => known.join(", "),
            };
            let file = self.sources.name();
            ConfigError::new(format!("{file} has no {address}; it has {known}"))
        })
    }
}

//! Decodes the attributes of key providers, credentials helpers and ephemeral resources.

use std::collections::BTreeMap;

use hcl_edit::expr::{self, ObjectKey};
use keyhost_policy::descriptor::{AttributeType, Descriptor};
use keyhost_policy::host_name::{HostName, InvalidHost};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde_json::{Map, Value};

use super::Config;
use crate::blocks::components::ComponentConfig;
use crate::blocks::decode::{Decoded, Decoder, KeySource};
use crate::blocks::plugins::ComponentBlock;
use crate::language::convert::convert;
use crate::language::evaluate::{Evaluator, OtherValue};
use crate::language::functions::files::expanded;
use crate::load::tf_encryption::TF_ENCRYPTION;
use crate::parse::document::Expression;
use crate::parse::reference::{self, Address};
use crate::source::ConfigError;

/// How deeply local values and calls of `merge` are followed. Local values may form a cycle.
const MAXIMUM_DEPTH: usize = 8;

impl Config {
    /// The address of every block of a kind.
    pub fn addresses(&self, plugin: PluginKind) -> impl Iterator<Item = &Address> {
        self.blocks
            .keys()
            .filter(move |address| address.plugin() == plugin)
    }

    /// The component that implements the block at `address`.
    ///
    /// # Errors
    /// [`ConfigError`] if the block does not exist, no component has its type, or the component is
    /// not pinned.
    pub fn component(&self, address: &Address) -> Result<&ComponentConfig, ConfigError> {
        let block = &self.block(address)?.block;
        let Some(component) = self.components.get(address.kind()) else {
            return Err(self.sources.error(&block.span, unknown_type(address)));
        };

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

    /// Like [`Config::decode`], with the result of [`Config::read_again`] in place of the first value.
    #[doc(hidden)]
    pub fn decode_with(
        &self,
        other: &OtherValue,
        address: &Address,
        descriptor: &Descriptor,
    ) -> Result<Decoded, ConfigError> {
        let decoder = Decoder {
            evaluator: Evaluator::new(&self.sources, &other.scope),
            ..self.decoder(address.to_string(), &self.block(address)?.block)
        };
        decoder.decode(descriptor)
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

            let value = self.evaluator().evaluate(&attribute.value)?;
            let json = serde_json::to_value(value).map_err(|_| {
                self.sources
                    .error(&attribute.span, "this value cannot be represented as JSON")
            })?;
            decoded.attributes.insert(name, json);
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
        let Ok(ComponentBlock { block, .. }) = self.block(address) else {
            return Vec::new();
        };

        let is_constant = |value: &Expression| {
            is_literal(&value.expression) && self.sources.of(&value.span).name() != TF_ENCRYPTION
        };
        block
            .body
            .attributes
            .iter()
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
        if let expr::Expression::Object(object) = &mut tokens.expression {
            for (key, value) in object.iter_mut() {
                let name = match key.get() {
                    ObjectKey::Ident(name) => Ok(name.as_str().into()),
                    ObjectKey::Expression(expression) => self.evaluator().evaluate(&Expression {
                        expression: expression.clone(),
                        ..written.value.clone()
                    }),
                };
                let entry_host: Option<HostName> =
                    name?.as_str().and_then(|name| name.parse().ok());
                if entry_host.is_some_and(|entry_host| entry_host != *host) {
                    *value.expr_mut() = "".into();
                }
            }
        }

        Ok(self.evaluate_tokens(&tokens)?.remove(host))
    }

    /// Why a helper's `tokens` are not known to have values. Runs no variable's `command`, which may
    /// prompt or log in.
    #[doc(hidden)]
    pub fn token_caveat(&self, address: &Address) -> Option<Message> {
        let written = &self.block(address).ok()?.tokens.as_ref()?.value;
        if self.evaluator().runs_command(written) {
            return Some(message!(
                "its tokens were not checked, because that would run a command",
                help = "check them with `keyhost credentials list`"
            ));
        }

        let tokens = match self.evaluate_tokens(written) {
            Ok(tokens) => tokens,
            Err(error) => return Some(error.explain()),
        };
        let entries = self.evaluator().evaluate(written).ok()?;
        let empty = convert(&entries, AttributeType::MapOfString)
            .ok()?
            .as_object()?
            .keys()
            .filter_map(|host| host.parse::<HostName>().ok())
            .find(|host| !tokens.contains_key(host))?;
        Some(message!("the token for {empty} is empty"))
    }

    fn evaluate_tokens(
        &self,
        written: &Expression,
    ) -> Result<BTreeMap<HostName, Secret>, ConfigError> {
        let error_at_tokens = |message: Message| self.sources.error(&written.span, message);
        let value = self.evaluator().evaluate(written)?;
        let Ok(Value::Object(fields)) = convert(&value, AttributeType::MapOfString) else {
            let message = "tokens must map hosts to tokens, as in { \"example.com\" = var.token }";
            return Err(error_at_tokens(Message::new(message)));
        };

        let mut tokens = BTreeMap::new();
        for (host, token) in fields {
            let host = host
                .parse()
                .map_err(|error: InvalidHost| error_at_tokens(error.explain()))?;
            if let Value::String(token) = token
                && !token.is_empty()
            {
                let token = self.evaluator().to_secret(written, token)?;
                tokens.insert(host, token);
            }
        }

        Ok(tokens)
    }

    fn block(&self, address: &Address) -> Result<&ComponentBlock, ConfigError> {
        self.blocks.get(address).ok_or_else(|| {
            let known: Vec<_> = self
                .addresses(address.plugin())
                .map(Address::short)
                .collect();
            let known = if known.is_empty() {
                "none".to_owned()
            } else {
                known.join(", ")
            };

            let file = self.sources.name();
            ConfigError::new(format!("{file} has no {address}; it has {known}"))
        })
    }

    /// The value of `member` in a block's `attribute`, which is `null` if there is no such member.
    /// `None` if the attribute is unset, or the result needs a secret or a variable without a value.
    /// The object's other members may be secret.
    #[doc(hidden)]
    pub fn plain_member(&self, address: &Address, attribute: &str, member: &str) -> Option<Value> {
        let body = &self.blocks.get(address)?.block.body;
        self.member(&body.attribute(attribute)?.value, member, MAXIMUM_DEPTH)
    }

    fn member(&self, object: &Expression, member: &str, depth: usize) -> Option<Value> {
        let depth = depth.checked_sub(1)?;
        let part = |expression: &expr::Expression| Expression {
            expression: expression.clone(),
            ..object.clone()
        };

        if let Some([root, name]) = reference::path(object).as_deref()
            && root == "local"
        {
            return self.member(self.evaluator().local(name)?, member, depth);
        }

        let mut found = Some(Value::Null);
        match &object.expression {
            expr::Expression::Object(members) => {
                for (key, value) in members.iter() {
                    let name = match key {
                        ObjectKey::Ident(name) => name.as_str(),
                        ObjectKey::Expression(name) => name.as_str()?,
                    };
                    if name == member {
                        found = self.plain_value(&part(value.expr()));
                    }
                }
            }
            expr::Expression::FuncCall(call) if call.name.name.as_str() == "merge" => {
                for argument in call.args.iter() {
                    match self.member(&part(argument), member, depth) {
                        Some(Value::Null) if !call.args.expand_final() => {}
                        Some(Value::Null) => return None,
                        later => found = later,
                    }
                }
            }
            _ => {
                let value = self
                    .plain_value(object)
                    .filter(|value| !value.is_null() && value != "")?;
                found = Some(value[member].clone());
            }
        }
        found
    }

    /// Evaluates an expression, unless that needs a secret or runs a command.
    fn plain_value(&self, value: &Expression) -> Option<Value> {
        let evaluator = self.evaluator();
        if evaluator.secret_in(value).is_some() || evaluator.runs_command(value) {
            return None;
        }
        serde_json::to_value(evaluator.evaluate(value).ok()?).ok()
    }

    /// One line for every attribute whose value `component` will see.
    ///
    /// A component decides which of its attributes are secret, so an operator should review the
    /// ones that it can read. Expressions are shown unevaluated, because their values may be
    /// secrets.
    pub fn visible_attributes(
        &self,
        component: &ComponentConfig,
        descriptor: &Descriptor,
    ) -> Vec<String> {
        let mut lines = Vec::new();
        for (address, block) in &self.blocks {
            if address.kind() != component.name {
                continue;
            }

            for attribute in &block.block.body.attributes {
                let name = &attribute.name;
                let seen = match descriptor.attribute(name).map(|declared| declared.kind) {
                    Some(kind) if !kind.is_hidden() => self.describe(name, &attribute.value),
                    Some(kind) if component.grants.secrets => {
                        let noun = if kind == AttributeType::KeyProvider {
                            "key"
                        } else {
                            "secret"
                        };
                        format!("the {noun} in `{name}`, through the `secrets` grant")
                    }
                    _ => continue,
                };
                lines.push(shown_text::sanitize(&format!("{address} sees {seen}")));
            }
        }
        lines
    }

    fn describe(&self, name: &str, value: &Expression) -> String {
        let source = self.sources.of(&value.span);
        if source.secret {
            return format!("`{name}`, which {} sets", source.name());
        }

        let text = value.expression.to_string();
        let lines: Vec<_> = text.trim().lines().map(str::trim).collect();
        format!("{name} = {}", lines.join(" "))
    }
}

fn unknown_type(address: &Address) -> Message {
    let kind = address.kind();
    if address.plugin() == PluginKind::CredentialsHelper && kind == "vault" {
        return message!(
            "the credentials helper \"vault\" was replaced by \"storage\"",
            help = "write `credentials_helper \"storage\" {{}}`, add a `method` to the storage block, and run `keyhost credentials migrate`"
        );
    }

    message!(
        "{address}: unknown {} type \"{kind}\"",
        address.plugin(),
        help = "choose one from `keyhost components`, or add a component block"
    )
}

fn is_literal(value: &expr::Expression) -> bool {
    match value {
        expr::Expression::String(text) => !text.contains("${") && !text.contains("%{"),
        expr::Expression::Object(fields) => fields
            .iter()
            .all(|(key, field)| key.as_expr().is_none_or(is_literal) && is_literal(field.expr())),
        expr::Expression::Number(_) | expr::Expression::Bool(_) => true,
        _ => false,
    }
}

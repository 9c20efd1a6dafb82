//! The inputs that select a provider's key: variables, and settings from the environment.

use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};
use serde_json::Value;

use super::KeyProviders;
use super::class::Class;
use super::metadata::Purpose;
use super::resolve::Implementation;

/// A server, namespace or account that a provider takes from the environment.
pub(crate) struct Setting {
    /// The environment variables, of which the first that is set counts.
    pub(crate) variables: &'static [&'static str],
    /// The attributes that replace the variables.
    attributes: &'static [&'static str],
    /// What to set in the block instead.
    pub(crate) advice: &'static str,
}

pub(crate) const BAO_NAMESPACE: Setting = Setting {
    variables: &["BAO_NAMESPACE", "VAULT_NAMESPACE"],
    attributes: &["namespace"],
    advice: "`namespace`",
};

const OPENBAO: &[Setting] = &[
    Setting {
        variables: &[
            "BAO_AGENT_ADDR",
            "VAULT_AGENT_ADDR",
            "BAO_ADDR",
            "VAULT_ADDR",
        ],
        attributes: &["address"],
        advice: "`address`",
    },
    BAO_NAMESPACE,
];

/// All that the environment adds to an alias of AWS KMS if the block has its own identity.
const AWS_REGION: Setting = Setting {
    variables: &["AWS_REGION", "AWS_DEFAULT_REGION", "AWS_PROFILE"],
    attributes: &["region"],
    advice: "`region`",
};

pub(crate) const AWS_WEB_IDENTITY: &str = "assume_role_with_web_identity";

/// The attributes that give an `aws_kms` block its own identity.
const AWS_IDENTITY: [&str; 3] = ["access_key", "assume_role", AWS_WEB_IDENTITY];

/// Whether an environment variable may select any provider's key.
pub(crate) fn is_setting(name: &str) -> bool {
    name.starts_with("AWS_")
        || OPENBAO
            .iter()
            .any(|setting| setting.variables.contains(&name))
}

/// The inputs that select some keys.
#[derive(Default)]
pub(crate) struct Selection<'a> {
    pub(crate) variables: BTreeSet<&'a str>,
    pub(crate) settings: Vec<(Address, &'static Setting)>,
    /// The `aws_kms` blocks whose key is an alias in the account that the environment selects.
    pub(crate) aliases: Vec<Address>,
}

/// The inputs of these providers, and of those that they take keys from. A team key does not
/// depend on its members.
pub(crate) fn of<'a>(providers: &KeyProviders<'a>, addresses: &[Address]) -> Selection<'a> {
    let config = providers.config;
    let all: BTreeSet<_> = addresses
        .iter()
        .flat_map(|address| config.providers_behind(address))
        .collect();

    let mut selection = Selection::default();
    for address in all {
        let (_, mut settings) = selectors(providers, &address);
        if is_alias(providers, &address) {
            let has_identity = AWS_IDENTITY
                .iter()
                .any(|name| sets(providers, &address, name));
            if has_identity {
                settings = &[AWS_REGION];
            }
            if !has_identity || role_without_arn(providers, &address).is_some() {
                selection.aliases.push(address.clone());
            }
        }

        let selects = |name: &str| selects_key(providers, &address, name);
        selection
            .variables
            .extend(config.variables_of(&address, selects));

        for setting in settings {
            let is_replaced = setting
                .attributes
                .iter()
                .any(|name| sets(providers, &address, name));
            if !is_replaced {
                selection.settings.push((address.clone(), setting));
            }
        }
    }

    selection
}

/// Whether an attribute of a block may select its key, and is not only a credential.
pub(crate) fn selects_key(providers: &KeyProviders<'_>, address: &Address, name: &str) -> bool {
    let (attributes, _) = selectors(providers, address);
    let credentials = match providers.blocks.provider_type(address) {
        Ok(Implementation::Native(native)) => native.credentials,
        _ => Arc::default(),
    };

    (attributes.is_empty() || attributes.contains(&name))
        && !credentials.iter().any(|credential| credential == name)
}

/// For each block behind the key of states, the attributes that select it and are not secret.
pub(crate) fn state_attributes(providers: &KeyProviders<'_>) -> Vec<(Address, Value)> {
    writer(providers, &TargetName::State)
        .iter()
        .flat_map(|writer| providers.config.providers_behind(writer))
        .map(|address| {
            let mut attributes = providers
                .blocks
                .plain_attributes(&address)
                .unwrap_or_default();
            attributes.retain(|name, _| selects_key(providers, &address, name));
            (address, attributes.into())
        })
        .collect()
}

/// Names the providers of a key, with the key file or the service of each that has one.
pub(crate) fn describe(providers: &KeyProviders<'_>, address: &Address) -> String {
    let descriptions: Vec<_> = providers
        .config
        .providers_behind(address)
        .iter()
        .map(|address| match shown_service(providers, address) {
            Some(service) => format!("{address} ({service})"),
            None => address.to_string(),
        })
        .collect();
    descriptions.join(" and ")
}

/// The services' full names for the master keys behind a provider that has created a key.
pub(crate) fn resolved_keys(providers: &KeyProviders<'_>, address: &Address) -> Vec<String> {
    providers
        .config
        .providers_behind(address)
        .iter()
        .filter_map(|address| providers.node(address).ok()?.provider.resolved_key())
        .collect()
}

fn shown_service(providers: &KeyProviders<'_>, address: &Address) -> Option<String> {
    if !matches!(providers.blocks.class(address)?, Class::Kms | Class::Native) {
        return None;
    }

    let service = providers.node(address).ok()?.provider.service();
    (!service.is_empty()).then_some(service)
}

/// The attributes that name a block's key, as opposed to its credentials, and the settings that
/// the name is relative to. If no attribute is listed, all of them count.
fn selectors(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> (&'static [&'static str], &'static [Setting]) {
    let is_replaced = providers
        .config
        .component(address)
        .is_ok_and(|component| component.official.is_none());
    if is_replaced {
        return (&[], &[]);
    }

    match address.kind() {
        "age" => (&["recipients", "recipients_file"], &[]),
        "aws_kms" if !is_alias(providers, address) => (&["kms_key_id", "encryption_context"], &[]),
        "azure_vault" => (&["vault_uri", "vault_key_name"], &[]),
        "gcp_kms" => (
            &["kms_encryption_key", "additional_authenticated_data"],
            &[],
        ),
        "openbao" => (
            &[
                "address",
                "namespace",
                "transit_engine_path",
                "key_name",
                "associated_data",
            ],
            OPENBAO,
        ),
        "team" => (&["file"], &[]),
        _ => (&[], &[]),
    }
}

fn is_alias(providers: &KeyProviders<'_>, address: &Address) -> bool {
    let is_alias = |id: Value| id.as_str().is_some_and(|id| id.starts_with("alias/"));
    address.kind() == "aws_kms"
        && providers.blocks.registered(address).is_some()
        && plain_value(providers, address, "kms_key_id").is_some_and(is_alias)
}

/// The web identity of an `aws_kms` block, if it leaves the account to `AWS_ROLE_ARN`. It may hold
/// a token.
pub(crate) fn role_without_arn(providers: &KeyProviders<'_>, address: &Address) -> Option<Value> {
    if !sets(providers, address, AWS_WEB_IDENTITY) || sets(providers, address, "assume_role") {
        return None;
    }

    let descriptor = providers.blocks.descriptor(address).ok()?;
    let mut block = providers.config.decode(address, &descriptor).ok()?;
    let role = block.attributes.remove(AWS_WEB_IDENTITY)?;
    role["role_arn"]
        .as_str()
        .is_none_or(str::is_empty)
        .then_some(role)
}

/// Whether a variable is marked as secret, or has a `command` or `file`.
pub(crate) fn is_secret(config: &Config, name: &str) -> bool {
    config.sensitive_variables().any(|other| other == name)
        || config.variable_source(name).is_some()
}

/// The variables that select these providers' keys, and are not secret.
pub(crate) fn plain_variables<'a>(
    providers: &KeyProviders<'a>,
    addresses: &[Address],
) -> Vec<&'a str> {
    of(providers, addresses)
        .variables
        .into_iter()
        .filter(|name| !is_secret(providers.config, name))
        .collect()
}

/// The ways to select a key with which keyhost knows that of each state.
pub(crate) const SELECT_BY_STATE: &str =
    "select the key by directory, `terraform.workspace` or the `var_files` of a `states` block";

/// The advice for a variable that is not meant to select one of several keys.
pub(crate) fn no_selection(providers: &KeyProviders<'_>, name: &str) -> String {
    let literal = "if the variable has only one value, replace it with a literal";
    let config = providers.config;
    let blocks: Vec<_> = writer(providers, &TargetName::State)
        .iter()
        .flat_map(|address| config.providers_behind(address))
        .collect();

    let is_user_name = |block| config.attribute_uses(block, "username", name);
    let is_visible = |block| providers.blocks.visible_variables(block).contains(&name);
    if blocks.iter().any(is_user_name) {
        format!(
            "{literal}; if all users have the same key, write your own name there until the rekey has finished"
        )
    } else if blocks.iter().any(is_visible) {
        // An attribute that is not secret refuses a `sensitive` variable.
        literal.to_owned()
    } else {
        format!("{literal}; if it is a secret, mark it `sensitive`")
    }
}

/// Every module has the default workspace, so that needs a key even if it is unused.
const DEFAULT_WORKSPACE: &str = r#"the default workspace needs a key too, as in `terraform.workspace == "default" ? "dev" : terraform.workspace`"#;

/// The variables that select the key of states, and are neither secret nor from their `var_files`.
/// One command gives the same values to all states.
pub(crate) fn command_variables<'a>(providers: &KeyProviders<'a>) -> impl Iterator<Item = &'a str> {
    plain_variables(providers, writer(providers, &TargetName::State).as_slice())
        .into_iter()
        .filter(|name| !providers.config.is_set_by_location(name))
}

/// The first of the [`command_variables`].
pub(crate) fn command_variable<'a>(providers: &KeyProviders<'a>) -> Option<&'a str> {
    command_variables(providers).next()
}

/// What to do before a rekey, if a command's value for the variable `name` would select the keys.
pub(crate) fn before_rekey(providers: &KeyProviders<'_>, name: &str) -> String {
    format!(
        "var.{name} selects the key, and a rekey would give its one value to every state; first {SELECT_BY_STATE}; {}",
        no_selection(providers, name)
    )
}

/// Advice for data that does not match an attribute, if the command may have given one of the
/// attribute's variables another environment's value.
pub(crate) fn variable_advice(
    providers: &KeyProviders<'_>,
    address: &Address,
    attribute: &str,
) -> Option<String> {
    let config = providers.config;
    let name = plain_variables(providers, slice::from_ref(address))
        .into_iter()
        .find(|name| {
            config.attribute_uses(address, attribute, name) && !config.is_set_by_location(name)
        })?;

    Some(format!(
        "var.{name} selects the provider's `{attribute}`; for another environment's data, {SELECT_BY_STATE}; {DEFAULT_WORKSPACE}"
    ))
}

/// The provider that encrypts a target.
pub(crate) fn writer(providers: &KeyProviders<'_>, target: &TargetName) -> Option<Address> {
    let decision = providers.decide(target).ok()?;
    decision.writer().own_provider().cloned()
}

impl KeyProviders<'_> {
    /// Advice against the inputs through which a state can get another environment's key.
    #[doc(hidden)]
    pub fn selection_advice(&self) -> Vec<Message> {
        let address = writer(self, &TargetName::State);
        let selection = of(self, address.as_slice());
        let mut advice = Vec::new();

        for name in plain_variables(self, address.as_slice()) {
            if self.config.has_key_default(name) {
                advice.push(message!(
                    "var.{name} selects the key, and its default applies whenever a command omits it",
                    help = "remove the default, or give each environment its key by directory or by `terraform.workspace`"
                ));
            }
        }

        for address in &selection.aliases {
            // The provider learns the ARN when it creates a key.
            if self.new_key(address).is_ok()
                && let Ok((explanation, _)) = self.explain(address, &Purpose::Encrypt)
            {
                advice.push(message!(
                    "{address} gets {explanation}",
                    help = "set `kms_key_id` to the key's ARN, because an alias names another key in each account and region"
                ));
            }
        }

        advice
    }
}

/// The value of an attribute that is not secret. An invalid block fails when it is used.
pub(crate) fn plain_value(
    providers: &KeyProviders<'_>,
    address: &Address,
    name: &str,
) -> Option<Value> {
    providers
        .blocks
        .plain_attributes(address)
        .ok()?
        .remove(name)
}

fn sets(providers: &KeyProviders<'_>, address: &Address, name: &str) -> bool {
    // The empty namespace is the root. Any other empty attribute counts as unset.
    match name {
        "namespace" => plain_value(providers, address, name).is_some_and(|value| value.is_string()),
        _ => providers.config.has_value(address, name),
    }
}

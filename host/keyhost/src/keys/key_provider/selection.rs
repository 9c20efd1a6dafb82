//! The inputs that select a provider's key: variables, and settings from the environment.

use std::collections::BTreeSet;
use std::slice;

use keyhost_config::Config;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};
use serde_json::Value;

use super::KeyProviders;
use super::metadata::Purpose;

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

/// The attributes of `aws_kms` that fix the account.
const AWS_ACCOUNT: [&str; 3] = ["access_key", "assume_role", "assume_role_with_web_identity"];

/// Whether an environment variable may select any provider's key.
pub(crate) fn is_setting(name: &str) -> bool {
    name.starts_with("AWS_") || OPENBAO.iter().any(|it| it.variables.contains(&name))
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
    let mut selection = Selection::default();
    let chains = addresses.iter().flat_map(|it| config.providers_behind(it));
    for address in BTreeSet::from_iter(chains) {
        let (attributes, mut settings) = selectors(providers, &address);
        if is_alias(providers, &address) {
            if AWS_ACCOUNT
                .iter()
                .any(|name| sets(providers, &address, name))
            {
                settings = &[AWS_REGION];
            } else {
                selection.aliases.push(address.clone());
            }
        }
        let selects = |name: &str| attributes.is_empty() || attributes.contains(&name);
        selection
            .variables
            .extend(config.variables_of(&address, selects));
        let is_replaced =
            |it: &Setting| it.attributes.iter().any(|it| sets(providers, &address, it));
        let settings = settings.iter().filter(|it| !is_replaced(it));
        selection
            .settings
            .extend(settings.map(|it| (address.clone(), it)));
    }
    selection
}

/// Names the providers of a key, with the key file or the service of each that has one.
pub(crate) fn describe(providers: &KeyProviders<'_>, address: &Address) -> String {
    let chain = providers.config.providers_behind(address).into_iter();
    let describe = |address: Address| {
        let node = (!providers.blocks.derives_keys(&address)).then(|| providers.node(&address));
        let service = node.and_then(Result::ok).map(|it| it.provider.service());
        match service.filter(|it| !it.is_empty() && address.kind() != "external") {
            Some(service) => format!("{address} ({service})"),
            None => address.to_string(),
        }
    };
    Vec::from_iter(chain.map(describe)).join(" and ")
}

/// The attributes that name a block's key, as opposed to its credentials, and the settings that
/// the name is relative to. If no attribute is listed, all of them count.
fn selectors(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> (&'static [&'static str], &'static [Setting]) {
    let component = providers.config.component(address);
    match address.kind() {
        _ if component.is_ok_and(|it| it.official.is_none()) => (&[], &[]),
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
    let names = of(providers, addresses).variables.into_iter();
    names
        .filter(|name| !is_secret(providers.config, name))
        .collect()
}

/// Advice for data that does not match an attribute, if the command may have given one of the
/// attribute's variables another environment's value.
pub(crate) fn variable_advice(
    providers: &KeyProviders<'_>,
    address: &Address,
    attribute: &str,
) -> Option<String> {
    let config = providers.config;
    let mut names = plain_variables(providers, slice::from_ref(address)).into_iter();
    let name = names.find(|name| {
        config.attribute_uses(address, attribute, name) && !config.is_set_by_location(name)
    })?;
    Some(format!(
        "var.{name} selects the provider's `{attribute}`; for another environment's data, set `--var {name}=VALUE` or `KEYHOST_VAR_{name}`"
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
        let names = plain_variables(self, address.as_slice()).into_iter();
        let defaults = names.filter(|name| self.config.has_key_default(name)).map(|name| {
            message!(
                "var.{name} selects the key, and its default applies whenever a command omits it",
                help = "remove the default, or give each environment its key by directory or by `terraform.workspace`"
            )
        });
        let aliases = selection.aliases.iter().filter_map(|address| {
            // The provider learns the ARN when it creates a key.
            self.new_key(address).ok()?;
            Some(message!(
                "{address} gets {}",
                self.explain(address, &Purpose::Encrypt).ok()?.0,
                help = "set `kms_key_id` to the key's ARN, because an alias names another key in each account and region"
            ))
        });
        defaults.chain(aliases).collect()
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
        "namespace" => plain_value(providers, address, name).is_some_and(|it| it.is_string()),
        _ => providers.config.has_value(address, name),
    }
}

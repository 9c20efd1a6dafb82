//! The inputs that select a provider's key: variables, and settings from the environment.

use std::collections::BTreeSet;

use keyhost_config::reference::Address;
use serde_json::Value;

use super::KeyProviders;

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

const AWS_IDENTITY: &[&str] = &[
    "access_key",
    "assume_role",
    "assume_role_with_web_identity",
    "profile",
];

/// What an alias of AWS KMS is relative to.
const AWS_ALIAS: &[Setting] = &[
    aws(&["AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL"], &[]),
    aws(&["AWS_PROFILE", "AWS_DEFAULT_PROFILE"], AWS_IDENTITY),
    aws(
        &["AWS_REGION", "AWS_DEFAULT_REGION", "AWS_PROFILE"],
        &["region"],
    ),
    aws(&["AWS_ACCESS_KEY_ID"], AWS_IDENTITY),
    aws(&["AWS_ROLE_ARN"], AWS_IDENTITY),
    aws(
        &[
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
            "AWS_CONTAINER_CREDENTIALS_FULL_URI",
        ],
        AWS_IDENTITY,
    ),
    aws(&["AWS_CONFIG_FILE"], &["shared_config_files"]),
    aws(&["AWS_SHARED_CONFIG_FILE"], &["shared_config_files"]),
    aws(
        &["AWS_SHARED_CREDENTIALS_FILE"],
        &["shared_credentials_files"],
    ),
];

const fn aws(variables: &'static [&'static str], attributes: &'static [&'static str]) -> Setting {
    Setting {
        variables,
        attributes,
        advice: "`kms_key_id` to the key's ARN",
    }
}

/// Whether an environment variable belongs to any provider's [`Setting`].
pub(crate) fn is_setting(name: &str) -> bool {
    OPENBAO
        .iter()
        .chain(AWS_ALIAS)
        .any(|it| it.variables.contains(&name))
}

/// The inputs that select some keys.
#[derive(Default)]
pub(crate) struct Selection<'a> {
    pub(crate) variables: BTreeSet<&'a str>,
    pub(crate) settings: Vec<(Address, &'static Setting)>,
}

/// The inputs of these providers, and of those that they take keys from. A team key does not
/// depend on its members.
pub(crate) fn of<'a>(providers: &KeyProviders<'a>, addresses: &[Address]) -> Selection<'a> {
    let (config, mut selection) = (providers.config, Selection::default());
    let chains = addresses.iter().flat_map(|it| config.providers_behind(it));
    for address in BTreeSet::from_iter(chains) {
        let (attributes, settings) = selectors(providers, &address);
        let selects = |name: &str| attributes.is_empty() || attributes.contains(&name);
        (selection.variables).extend(config.variables_of(&address, selects));
        let is_replaced =
            |it: &Setting| it.attributes.iter().any(|it| sets(providers, &address, it));
        let settings = settings.iter().filter(|it| !is_replaced(it));
        (selection.settings).extend(settings.map(|it| (address.clone(), it)));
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
    let is_alias = |id: Value| id.as_str().is_some_and(|id| id.starts_with("alias/"));
    match address.kind() {
        _ if component.is_ok_and(|it| it.official.is_none()) => (&[], &[]),
        "age" => (&["recipients", "recipients_file"], &[]),
        "aws_kms" if plain_value(providers, address, "kms_key_id").is_some_and(is_alias) => {
            (&[], AWS_ALIAS)
        }
        "aws_kms" => (&["kms_key_id", "encryption_context"], &[]),
        "azure_vault" => (&["vault_uri", "vault_key_name"], &[]),
        "gcp_kms" => (
            &["kms_encryption_key", "additional_authenticated_data"],
            &[],
        ),
        "openbao" => (
            &["address", "namespace", "transit_engine_path", "key_name"],
            OPENBAO,
        ),
        "team" => (&["file"], &[]),
        _ => (&[], &[]),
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

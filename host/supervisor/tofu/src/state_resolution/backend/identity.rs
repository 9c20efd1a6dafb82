//! Reduces a backend's settings to those that say where its states are.
//!
//! One location has many spellings. An `address` may be in the block or in `TF_HTTP_ADDRESS`, and
//! a connection string may have anyone's password. All spellings have the same *identity*.
//!
//! Lists of states store digests of identities, so a change here changes a stored format.

use std::collections::BTreeMap;

use keyhost_config::backend::Settings;
use serde_json::{Value, json};
use url::Url;

use super::{Backend, comparable, is_option};
use crate::state_resolution::environment::Environment;

/// For each type of backend, the variables that stand in for a setting. An earlier one wins.
const VARIABLES: [(&str, &str, &str); 10] = [
    ("consul", "address", "CONSUL_HTTP_ADDR"),
    ("http", "address", "TF_HTTP_ADDRESS"),
    ("kubernetes", "config_context", "KUBE_CTX"),
    ("kubernetes", "namespace", "KUBE_NAMESPACE"),
    ("pg", "conn_str", "PG_CONN_STR"),
    ("pg", "schema_name", "PG_SCHEMA_NAME"),
    ("pg", "table_name", "PG_TABLE_NAME"),
    ("s3", "endpoint", "AWS_ENDPOINT_URL_S3"),
    ("s3", "endpoint", "AWS_S3_ENDPOINT"),
    ("s3", "endpoint", "AWS_ENDPOINT_URL"),
];

/// The parameters of a PostgreSQL connection that can select the database, with their variables.
const DATABASE_PARAMETERS: [(&str, &str); 6] = [
    ("dbname", "PGDATABASE"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("service", "PGSERVICE"),
    ("user", "PGUSER"),
];

impl Backend {
    /// Whether an environment variable may select the location.
    pub(crate) fn may_be_located_by(&self, variable: &str) -> bool {
        let is_setting = VARIABLES
            .iter()
            .any(|(kind, _, name)| *kind == self.kind && *name == variable);
        let selects_server = match self.kind.as_str() {
            "kubernetes" => variable == "KUBE_HOST" || variable.starts_with("KUBE_CONFIG_PATH"),
            "pg" => DATABASE_PARAMETERS
                .iter()
                .any(|(_, name)| *name == variable),
            _ => false,
        };
        // These can pass `-backend-config`.
        let has_options = matches!(variable, "TF_CLI_ARGS" | "TF_CLI_ARGS_init");
        is_setting || selects_server || has_options
    }

    /// The settings that select the location, with those from `environment`, and no credential.
    pub(crate) fn identity(&self, environment: &Environment) -> Settings {
        let mut identity: Settings = self
            .settings
            .iter()
            .filter(|(name, _)| !is_option(&self.kind, name))
            .filter_map(|(name, value)| Some((name.clone(), comparable(Some(value))?)))
            .collect();

        // `endpoints` has a URL for each service, and only S3 has the states.
        if self.kind == "s3"
            && let Some(endpoints) = identity.remove("endpoints")
            && let Some(endpoint) = endpoints.get("s3")
        {
            identity.insert("endpoint".to_owned(), endpoint.clone());
        }

        for (kind, name, variable) in VARIABLES {
            if kind == self.kind
                && let Some(value) = environment.text(variable)
            {
                identity.entry(name).or_insert(value.into());
            }
        }

        // Consul's scheme is an option, which the address may have too.
        if self.kind == "consul"
            && let Some(Value::String(address)) = identity.get_mut("address")
        {
            let server = address
                .split_once("://")
                .map_or(&**address, |(_, rest)| rest);
            *address = server.trim_end_matches('/').to_owned();
        }

        if self.kind == "pg" {
            let text = identity.get("conn_str").and_then(Value::as_str);
            let database = database(text.unwrap_or_default(), environment);
            identity.insert("conn_str".to_owned(), json!(database));
        }

        identity.values_mut().for_each(remove_credentials);
        identity
    }
}

fn remove_credentials(value: &mut Value) {
    // `Url` would trim a space, which `tofu` sends.
    let parse = |text: &str| Url::parse(&text.replace(' ', "%20")).ok();
    if let Some(mut url) = value.as_str().and_then(parse)
        && url.set_password(None).and(url.set_username("")).is_ok()
    {
        *value = url.as_str().into();
    }
}

/// The parameters of a PostgreSQL connection string that select the database.
fn database(text: &str, environment: &Environment) -> BTreeMap<&'static str, String> {
    let assignments = assignments(text);
    let mut parameters = BTreeMap::from([("port", "5432".to_owned())]);
    for (name, variable) in DATABASE_PARAMETERS {
        let given = assignments
            .iter()
            .rev()
            .filter_map(|assignment| assignment.strip_prefix(name)?.strip_prefix('='))
            .find(|value| !value.is_empty());
        if let Some(value) = given.or(environment.text(variable)) {
            parameters.insert(name, value.to_owned());
        }
    }

    // The user's name is a credential, except as the default name of the database.
    if let Some(user) = parameters.remove("user")
        && !parameters.contains_key("service")
    {
        parameters.entry("dbname").or_insert(user);
    }
    parameters
}

/// Splits either form of a connection string into `NAME=VALUE`.
fn assignments(text: &str) -> Vec<String> {
    let url = text
        .strip_prefix("postgres://")
        .or(text.strip_prefix("postgresql://"));
    let Some(url) = url else {
        // PostgreSQL allows spaces around `=`. It refuses an unclosed quote.
        let text = Vec::from_iter(text.split('=').map(str::trim)).join("=");
        return shell_words::split(&text).unwrap_or_default();
    };

    // `Url` refuses a user without a host, as in `postgres://user@/db?host=/socket`.
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    let (login, address) = address.rsplit_once('@').unwrap_or(("", address));
    let (user, _password) = login.split_once(':').unwrap_or((login, ""));
    let (server, name) = address.split_once('/').unwrap_or((address, ""));
    let (host, port) = server
        .rsplit_once(':')
        .filter(|(_, port)| port.parse::<u16>().is_ok())
        .unwrap_or((server, ""));

    [
        ("user", user),
        ("host", host),
        ("port", port),
        ("dbname", name),
    ]
    .into_iter()
    .map(|(name, value)| format!("{name}={value}"))
    .chain(query.split_terminator('&').map(str::to_owned))
    .collect()
}

//! Names a state's location without the credentials that a backend's settings can have.

use std::collections::BTreeSet;

use keyhost_config::workspace;
use keyhost_secrets::shown_text::sanitize;
use url::Url;

use super::Backend;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::error::shown;

/// The settings that are not part of a description, but are known not to be secret.
const SHOWN_SETTINGS: [&str; 12] = [
    "address",
    "config_context",
    "config_path",
    "datacenter",
    "endpoint",
    "endpoints",
    "environment",
    "host",
    "storage_custom_endpoint",
    "table_name",
    "workspace_dir",
    "workspace_key_prefix",
];

impl Backend {
    /// The backend's type and the location of a workspace's state in it.
    pub(crate) fn describe(&self, workspace: &str, environment: &Environment) -> String {
        let get = |name: &str| self.text(name).unwrap_or_default();
        let or_variable = |name: &str, variable: &str, default: &'static str| {
            let value = self.text(name).or_else(|| environment.text(variable));
            value.unwrap_or(default).to_owned()
        };
        let suffix = |separator: &str| match workspace {
            workspace::DEFAULT => String::new(),
            name => format!("{separator}{name}"),
        };
        let join = |parts: &[&str]| {
            let parts = parts.iter().map(|part| part.trim_matches('/'));
            Vec::from_iter(parts.filter(|part| !part.is_empty())).join("/")
        };
        let location = match self.kind.as_str() {
            "local" => shown(&self.state_path(workspace).unwrap_or_default()),
            "s3" if workspace == workspace::DEFAULT => join(&[get("bucket"), get("key")]),
            "s3" => {
                let prefix = self.settings.get("workspace_key_prefix");
                let prefix = prefix.and_then(|prefix| prefix.as_str()).unwrap_or("env:");
                join(&[get("bucket"), prefix, workspace, get("key")])
            }
            "gcs" => join(&[get("bucket"), get("prefix"), workspace]) + ".tfstate",
            "azurerm" => {
                let container = join(&[get("storage_account_name"), get("container_name")]);
                format!("{container}/{}{}", get("key"), suffix("env:"))
            }
            "cos" | "oss" => join(&[get("bucket"), get("prefix"), &suffix(""), get("key")]),
            "consul" => format!("{}{}", get("path"), suffix("-env:")),
            "http" => without_credentials(&or_variable("address", "TF_HTTP_ADDRESS", "")),
            "kubernetes" => format!(
                "{}/tfstate-{workspace}-{}",
                or_variable("namespace", "KUBE_NAMESPACE", "default"),
                get("secret_suffix")
            ),
            "pg" => format!(
                "{} schema {}",
                without_credentials(&or_variable("conn_str", "PG_CONN_STR", "")),
                or_variable("schema_name", "PG_SCHEMA_NAME", "terraform_remote_state")
            ),
            _ => String::new(),
        };
        sanitize(format!("{} {}", self.kind, location.trim_start()).trim_end())
    }

    /// Describes the default workspace, with the settings that tell it apart from those of `others`
    /// that have the same description.
    pub(crate) fn describe_among(&self, others: &[&Self], environment: &Environment) -> String {
        let describe = |it: &Self| it.describe(workspace::DEFAULT, environment);
        let own = describe(self);
        let alike = others.iter().filter(|other| describe(other) == own);
        let names = BTreeSet::from_iter(alike.flat_map(|other| self.differences(other)));
        let setting = |name: &String| match self.settings.get(name) {
            None => format!("no {name}"),
            Some(value) if SHOWN_SETTINGS.contains(&name.as_str()) => {
                let text = value.as_str().or(value["s3"].as_str()).unwrap_or_default();
                match text.contains(['@', '?']) {
                    true => format!("{name} {}", without_credentials(text)),
                    false => format!("{name} {text}"),
                }
            }
            Some(_) => format!("its own {name}"),
        };
        match Vec::from_iter(names.into_iter().map(setting)).join(", ") {
            settings if settings.is_empty() => own,
            settings => format!("{own} with {}", sanitize(&settings)),
        }
    }
}

/// The host and path of a URL, or the host and database of a PostgreSQL connection string.
fn without_credentials(address: &str) -> String {
    match Url::parse(address) {
        // An `@` after the host suggests a password with an unescaped slash. Part of that password
        // would appear in the path, so such a URL is not shown.
        Ok(url) if url.has_host() && !url[url::Position::BeforePath..].contains('@') => {
            url[url::Position::BeforeHost..url::Position::AfterPath].to_owned()
        }
        _ if address.contains("://") => String::new(),
        _ => {
            let words = shell_words::split(address).unwrap_or_default();
            let value = |prefix| words.iter().find_map(|word| word.strip_prefix(prefix));
            Vec::from_iter(["host=", "dbname="].into_iter().filter_map(value)).join("/")
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{Backend, without_credentials};

    #[test]
    fn locations_that_look_alike_are_described_with_their_differences() {
        let backend = |mut settings: Value| {
            settings["path"] = "app".into();
            let settings = settings.as_object().expect("object").clone();
            Backend::new("consul", settings, "/".as_ref())
        };
        let environment = std::iter::empty().collect();
        for (own, other, expected) in [
            (json!({"access_token": "a"}), json!({}), "consul app"),
            (
                json!({"address": "a:1"}),
                json!({}),
                "consul app with address a:1",
            ),
            (
                json!({}),
                json!({"address": "a:1"}),
                "consul app with no address",
            ),
            (
                json!({"address": "https://u:hunter2@a/"}),
                json!({}),
                "consul app with address a/",
            ),
            (
                json!({"new": "hunter2"}),
                json!({}),
                "consul app with its own new",
            ),
        ] {
            let (own, other) = (backend(own), backend(other));
            assert_eq!(own.describe_among(&[&own, &other], &environment), expected);
        }
    }

    #[test]
    fn an_address_is_shown_without_credentials() {
        for (address, expected) in [
            ("https://u:hunter2@a.example/s?token=hunter2", "a.example/s"),
            (
                "postgres://u:hunter2@db:5432/tofu?sslmode=disable",
                "db:5432/tofu",
            ),
            ("postgres://u:1/hunter2@db/tofu", ""),
            ("postgres://u:hun/ter2@db/tofu", ""),
            ("host=db password='a host=hunter2' dbname=tofu", "db/tofu"),
        ] {
            assert_eq!(without_credentials(address), expected);
        }
    }
}

//! Names a state's location without the credentials that a backend's settings can have.

use keyhost_config::workspace;
use keyhost_secrets::shown_text::sanitize;
use url::Url;

use super::Backend;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::error::shown;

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
    use super::without_credentials;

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

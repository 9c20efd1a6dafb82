//! Finds the server that a client's own configuration selects for a backend.
//!
//! The same bucket or secret can exist on two servers. If only an AWS profile or a kubeconfig tells
//! them apart, one line would stand for both, and a check could pass after it has examined one.
//!
//! The server's URL counts, and not the name of the profile or context, which differs between users.
//! A file that cannot be read or parsed selects nothing, because `tofu` cannot use it either.

use std::env;
use std::path::{Path, PathBuf};

use configparser::ini::Ini;
use keyhost_config::backend::Settings;
use keyhost_secrets::file;
use serde_json::Value;

use super::Destination;
use crate::yaml::Document;

/// In bytes, for each file.
const MAXIMUM_SIZE: usize = 16 << 20;

const IN_CLUSTER: &str = "in_cluster_config";

/// Whether a Kubernetes `identity` has `in_cluster_config = false`, and does not name its server.
pub(super) fn declines_own_cluster(identity: &Settings) -> bool {
    let value = identity.get(IN_CLUSTER).and_then(Value::as_str);
    matches!(value, Some("false" | "0")) && !identity.contains_key("host")
}

/// Puts the server into the location's `identity`, in place of the settings that lead to it.
pub(super) fn resolve(destination: &Destination, identity: &mut Settings) {
    let client = Client(destination);
    match destination.backend.kind.as_str() {
        "s3" if !identity.contains_key("endpoint") => {
            if let Some(endpoint) = client.s3_endpoint() {
                identity.insert("endpoint".to_owned(), endpoint.into());
            }
        }
        "kubernetes" if !identity.contains_key(IN_CLUSTER) || declines_own_cluster(identity) => {
            if let Some(server) = client.kubernetes_server() {
                identity.retain(|name, _| !name.starts_with("config_") && name != IN_CLUSTER);
                identity.insert("host".to_owned(), server.into());
            }
        }
        _ => {}
    }
}

/// The settings, variables and files that the backend's client library reads.
struct Client<'a>(&'a Destination);

impl Client<'_> {
    fn s3_endpoint(&self) -> Option<String> {
        let mut paths = self.paths("shared_config_files");
        if paths.is_empty() {
            let path = self.0.environment.text("AWS_CONFIG_FILE");
            paths.push(path.unwrap_or("~/.aws/config").into());
        }
        let texts: Vec<_> = paths.iter().filter_map(|path| self.read(path)).collect();
        let config = ini(&texts.join("\n"))?;

        let name = self
            .text("profile", "AWS_PROFILE")
            .or(self.0.environment.text("AWS_DEFAULT_PROFILE"))
            .unwrap_or("default");
        let setting = |key: &str| {
            let of_default = || config.get("default", key).filter(|_| name == "default");
            config
                .get(&format!("profile {name}"), key)
                .or_else(of_default)
        };
        let of_service = || {
            let s3 = config.get(&format!("services {}", setting("services")?), "s3")?;
            ini(&s3)?.get("default", "endpoint_url")
        };

        let endpoint = of_service().or_else(|| setting("endpoint_url"))?;
        Some(url::Url::parse(&endpoint).map_or(endpoint, String::from))
    }

    fn kubernetes_server(&self) -> Option<String> {
        let server = match self.text("host", "KUBE_HOST") {
            Some(host) => host.to_owned(),
            None => self.server_of_context()?,
        };
        Some(url::Url::parse(&server).map_or(server, String::from))
    }

    /// Of several files, the first one that has a name defines it.
    fn server_of_context(&self) -> Option<String> {
        let mut paths = match self.text("config_path", "KUBE_CONFIG_PATH") {
            Some(path) => vec![path.into()],
            None => self.paths("config_paths"),
        };
        if paths.is_empty() {
            paths.extend(env::split_paths(
                self.0.environment.get("KUBE_CONFIG_PATHS")?,
            ));
        }
        let documents: Vec<_> = paths
            .iter()
            .filter_map(|path| Document::first(&self.read(path)?).ok())
            .collect();
        let configs = || documents.iter().map(Document::root);

        let named = |list: &str, name: &str| {
            let lists = configs().filter_map(|config| config.field(list));
            let mut entries = lists.flat_map(|list| list.elements());
            entries.find(|entry| entry.text(&["name"]) == Some(name))
        };
        let current = configs().find_map(|config| config.text(&["current-context"]));
        let of_context = || {
            let context = self.text("config_context", "KUBE_CTX").or(current)?;
            named("contexts", context)?.text(&["context", "cluster"])
        };

        let cluster = self
            .text("config_context_cluster", "KUBE_CTX_CLUSTER")
            .or_else(of_context)?;
        let server = named("clusters", cluster)?.text(&["cluster", "server"])?;
        Some(server.to_owned())
    }

    fn text(&self, setting: &str, variable: &str) -> Option<&str> {
        let value = self.0.backend.settings.get(setting).and_then(Value::as_str);
        value
            .filter(|value| !value.is_empty())
            .or(self.0.environment.text(variable))
    }

    fn paths(&self, setting: &str) -> Vec<PathBuf> {
        let values = self
            .0
            .backend
            .settings
            .get(setting)
            .and_then(Value::as_array);
        let texts = values.into_iter().flatten().filter_map(Value::as_str);
        texts.map(PathBuf::from).collect()
    }

    fn read(&self, path: &Path) -> Option<String> {
        let path = match path.strip_prefix("~") {
            Ok(rest) => Path::new(self.0.environment.get("HOME")?).join(rest),
            Err(_) => self.0.working.join(path),
        };
        // A pipe can be read only once, and that is for `tofu`.
        if !path.is_file() {
            return None;
        }

        let bytes = file::read(&path, MAXIMUM_SIZE).ok()?;
        Some(keyhost_secrets::text::decode(&bytes).ok()?.to_string())
    }
}

/// Indented lines continue a value, which is how AWS nests a service's settings.
fn ini(text: &str) -> Option<Ini> {
    let mut config = Ini::new_cs();
    config.set_multiline(true);
    config.read(text.to_owned()).ok()?;
    Some(config)
}

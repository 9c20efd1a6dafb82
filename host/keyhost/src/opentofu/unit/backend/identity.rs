//! Decides whether two backends have the same states.
//!
//! Every setting counts, apart from the known credentials and options. So a setting of a newer
//! `tofu`, or a backend that keyhost does not know, never makes two locations look like one.

use keyhost_config::workspace;
use serde_json::Value;

use super::Backend;
use crate::opentofu::unit::environment::Environment;

/// For each backend type: the settings that its location requires, and its credentials and options.
/// A block that lacks a required setting is partial. A final `*` matches any ending.
const BACKENDS: [(&str, &str, &str); 10] = [
    (
        "azurerm",
        "storage_account_name container_name key",
        "access_key client_* msi_endpoint oidc_* resource_group_name sas_token snapshot \
         subscription_id tenant_id timeout_seconds use_*",
    ),
    (
        "consul",
        "path",
        "access_token ca_file cert_file gzip http_auth key_file lock scheme",
    ),
    (
        "cos",
        "bucket prefix",
        "accelerate acl assume_role encrypt region secret_id secret_key security_token",
    ),
    (
        "gcs",
        "bucket prefix",
        "access_token credentials encryption_key impersonate_* kms_encryption_key",
    ),
    (
        "http",
        "address",
        "client_* headers lock_* password retry_* skip_* unlock_* update_method username",
    ),
    (
        "kubernetes",
        "secret_suffix",
        "client_* cluster_ca_certificate config_context_auth_info exec insecure labels password \
         token username",
    ),
    ("local", "path", ""),
    (
        "oss",
        "bucket prefix",
        "access_key acl assume_role* ecs_role_name encrypt profile region secret_key \
         security_token shared_credentials_file sts_endpoint tablestore_*",
    ),
    ("pg", "conn_str", "index_name skip_*"),
    (
        "s3",
        "bucket key",
        "access_key acl allowed_account_ids assume_role* custom_ca_bundle dynamodb_* ec2_* encrypt \
         external_id forbidden_account_ids force_path_style http_proxy https_proxy iam_endpoint \
         insecure kms_key_id lock_tags max_retries no_proxy profile region retry_mode role_arn \
         secret_key session_name shared_* skip_* sse_customer_key state_tags sts_* token use_*",
    ),
];

/// The required settings that a backend also reads from the environment.
const VARIABLES: [(&str, &str); 2] = [("address", "TF_HTTP_ADDRESS"), ("conn_str", "PG_CONN_STR")];

pub(super) fn required(kind: &str) -> impl Iterator<Item = &'static str> {
    let rows = BACKENDS.iter().filter(move |row| row.0 == kind);
    rows.flat_map(|row| row.1.split_whitespace())
}

/// Whether a setting is a credential or option of some backend.
pub(crate) fn is_any_option(name: &str) -> bool {
    BACKENDS.iter().any(|row| is_option(row.0, name))
}

pub(crate) fn is_ever_required(name: &str) -> bool {
    BACKENDS
        .iter()
        .any(|row| required(row.0).any(|it| it == name))
}

fn is_option(kind: &str, name: &str) -> bool {
    let rows = BACKENDS.iter().filter(|row| row.0 == kind);
    let mut options = rows.flat_map(|row| row.2.split_whitespace());
    options.any(|it| {
        it.strip_suffix('*')
            .map_or(it == name, |it| name.starts_with(it))
    })
}

impl Backend {
    /// Whether `other` has the same states. `self` may omit the connection string, which contains a
    /// password and often comes from the environment.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.compare(other, |name| {
            name == "conn_str" && !self.settings.contains_key(name)
        })
    }

    /// Whether `other` could be this backend. If this one lacks a required setting, the settings
    /// that it omits are not compared, because `-backend-config` could have supplied them.
    pub(crate) fn agrees_with(&self, other: &Self) -> bool {
        match self.missing {
            None => self.covers(other),
            Some(missing) => self.compare(other, |name| {
                name == missing || !self.settings.contains_key(name)
            }),
        }
    }

    /// Whether `other` has every setting of this backend that affects the location.
    pub(crate) fn is_part_of(&self, other: &Self) -> bool {
        self.compare(other, |name| !self.settings.contains_key(name))
    }

    fn compare(&self, other: &Self, is_ignored: impl Fn(&str) -> bool) -> bool {
        self.kind == other.kind && self.differences(other).all(|name| is_ignored(name))
    }

    /// The settings that differ, apart from credentials and options.
    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a String> {
        let names = self.settings.keys().chain(other.settings.keys());
        names.filter(|name| {
            !is_option(&self.kind, name)
                && comparable(self.settings.get(*name)) != comparable(other.settings.get(*name))
        })
    }

    /// Like [`Backend::covers`], but an omitted connection string is the one in `environment`.
    pub(crate) fn is_at(&self, other: &Self, environment: &Environment) -> bool {
        let describe = |it: &Self| it.describe(workspace::DEFAULT, environment);
        self.covers(other) && describe(self) == describe(other)
    }

    /// This backend with the settings of `saved` that it lacks, if there are any.
    pub(crate) fn with_saved(&self, saved: &Self) -> Option<Self> {
        let mut merged = self.clone();
        for (name, value) in saved
            .settings
            .iter()
            .filter(|it| comparable(Some(it.1)).is_some())
        {
            merged.settings.entry(name).or_insert_with(|| value.clone());
        }
        merged.missing = merged
            .missing
            .filter(|it| !merged.settings.contains_key(*it));
        (merged.settings.len() > self.settings.len()).then_some(merged)
    }

    /// The environment variable that supplies the missing setting, if the backend has one.
    pub(crate) fn location_variable(&self) -> Option<&'static str> {
        let mut variables = VARIABLES.iter();
        Some(variables.find(|it| Some(it.0) == self.missing)?.1)
    }

    /// Whether the environment supplies the missing setting.
    pub(crate) fn is_completed_by(&self, environment: &Environment) -> bool {
        (self.location_variable()).is_some_and(|name| environment.get(name).is_some())
    }
}

/// `-backend-config` passes Booleans and numbers as strings, and `tofu` saves an absent block as an
/// empty list.
fn comparable(value: Option<&Value>) -> Option<Value> {
    match value? {
        Value::Array(list) if list.is_empty() => None,
        value @ (Value::Bool(_) | Value::Number(_)) => Some(value.to_string().into()),
        value => Some(value.clone()),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::{Value, json};

    use super::Backend;

    #[test]
    fn only_known_credentials_and_options_leave_the_location_unchanged() {
        let backend = |kind, settings: &Value| {
            let settings = settings.as_object().expect("object").clone();
            Backend::new(kind, settings, Path::new("/"))
        };
        for (kind, one, two, is_same) in [
            (
                "s3",
                json!({"region": "a"}),
                json!({"use_lockfile": true}),
                true,
            ),
            ("s3", json!({"key": "a"}), json!({"key": "b"}), false),
            ("s3", json!({}), json!({"new_setting": "a"}), false),
            (
                "kubernetes",
                json!({"config_path": "a"}),
                json!({"config_path": "b"}),
                false,
            ),
            (
                "kubernetes",
                json!({"in_cluster_config": true}),
                json!({"in_cluster_config": "true"}),
                true,
            ),
            ("azurerm", json!({"environment": "china"}), json!({}), false),
            (
                "new_backend",
                json!({"name": "a"}),
                json!({"name": "b"}),
                false,
            ),
            (
                "new_backend",
                json!({"block": []}),
                json!({"name": null}),
                true,
            ),
        ] {
            let (first, second) = (backend(kind, &one), backend(kind, &two));
            assert_eq!(first.covers(&second), is_same, "{kind}: {one} and {two}");
            assert_eq!(second.covers(&first), is_same, "{kind}: {two} and {one}");
        }
    }
}

//! Tokens from `google-cloud-auth`, which caches and refreshes them.

use std::sync::{Mutex, PoisonError};

use google_cloud_auth::credentials::{
    AccessTokenCredentials, external_account, external_account_authorized_user, impersonated, mds,
    service_account, user_account,
};
use keyhost_http::retry;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde_json::Value;

use super::{failure, quota};
use crate::cloud::token_source::TokenSource;
use crate::cloud::worker::Worker;
use crate::provider::{Error, Result};

const MAX_ATTEMPTS: u32 = 4;
const LOG_IN: &str = "run `gcloud auth application-default login`, or set GOOGLE_CREDENTIALS";

type Build =
    fn(
        Value,
    ) -> std::result::Result<AccessTokenCredentials, google_cloud_auth::build_errors::Error>;

pub(super) struct Credentials {
    build: Build,
    file: Value,
    identity: String,
    help: &'static str,
    state: Mutex<(Worker, Option<AccessTokenCredentials>)>,
}

impl Credentials {
    pub(super) fn from_metadata_server() -> Self {
        Self {
            build: |_| mds::Builder::default().build_access_token_credentials(),
            file: Value::Null,
            identity: "the metadata server's account (no other credentials were found)".to_owned(),
            help: LOG_IN,
            state: Mutex::default(),
        }
    }

    pub(super) fn from_json(json: &Secret, origin: &str) -> Result<Self> {
        let invalid = |reason| {
            Error::Configuration(format!(
                "invalid Google credentials in {origin}\n  {reason}"
            ))
        };
        // The error is safe to show, because JSON syntax errors give a position and quote no input.
        let file: Value =
            serde_json::from_slice(json.expose()).map_err(|error| invalid(error.to_string()))?;
        let (build, kind, help): (Build, _, _) = match file["type"].as_str() {
            Some("authorized_user") => (
                |file| user_account::Builder::new(file).build_access_token_credentials(),
                "user login",
                LOG_IN,
            ),
            Some("external_account_authorized_user") => (
                |file| {
                    external_account_authorized_user::Builder::new(file)
                        .build_access_token_credentials()
                },
                "workforce login",
                LOG_IN,
            ),
            Some("impersonated_service_account") => (
                |file| impersonated::Builder::new(file).build_access_token_credentials(),
                "impersonated service account",
                "check that the source login is current and has roles/iam.serviceAccountTokenCreator",
            ),
            Some("service_account") => (
                |file| service_account::Builder::new(file).build_access_token_credentials(),
                "service account",
                "use the key file exactly as it was downloaded",
            ),
            Some("external_account") => (
                |file| external_account::Builder::new(file).build_access_token_credentials(),
                "federated identity",
                "check that the identity pool accepts this workload's token",
            ),
            _ => return Err(invalid("missing or unsupported \"type\"".to_owned())),
        };
        let identity = match file["client_email"].as_str() {
            Some(email) => format!("the {kind} {}", shown_text::sanitize(email)),
            None => format!("the {kind} from {origin}"),
        };
        Ok(Self {
            build,
            file,
            identity,
            help,
            state: Mutex::default(),
        })
    }
}

impl TokenSource for Credentials {
    fn token(&self) -> Result<Secret> {
        let (worker, current) = &mut *self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let fetched = worker.run(fetch(self.build, self.file.clone(), current.take()));
        let (credentials, token) = fetched.map_err(|error| {
            let help = self.help;
            Error::Failed(
                message!(
                    "failed to get a Google token",
                    cause = error,
                    help = "{help}"
                )
                .to_string(),
            )
        })?;
        *current = Some(credentials);
        Ok(token)
    }

    fn identity(&self) -> String {
        self.identity.clone()
    }

    fn headers(&self) -> Vec<(String, String)> {
        quota::headers(self.file["quota_project_id"].as_str())
    }
}

/// Fetches a token, and retries transient errors. `google-cloud-auth` caches failures too, so each
/// retry builds new credentials.
async fn fetch(
    build: Build,
    file: Value,
    mut current: Option<AccessTokenCredentials>,
) -> Result<(AccessTokenCredentials, Secret)> {
    let mut attempts = 0;
    loop {
        let credentials = match current.take() {
            Some(credentials) => credentials,
            None => {
                prepare_tls()?;
                build(file.clone()).map_err(|error| failure::explain(&error, &file))?
            }
        };
        attempts += 1;
        match credentials.access_token().await {
            Ok(token) => return Ok((credentials, token.token.into())),
            Err(error) if error.is_transient() && attempts < MAX_ATTEMPTS => {
                tokio::time::sleep(retry::backoff(attempts)).await;
            }
            Err(error) => return Err(failure::explain(&error, &file)),
        }
    }
}

/// Installs a default rustls provider and checks that the system has CA certificates.
/// `google-cloud-auth` builds its own HTTP clients, and panics if either is missing.
fn prepare_tls() -> Result<()> {
    // An error means that the process already has a provider.
    let _ = rustls::crypto::ring::default_provider().install_default();
    if rustls_native_certs::load_native_certs().certs.is_empty() {
        let message = "no CA certificates found (install ca-certificates, or set SSL_CERT_FILE)";
        return Err(Error::Failed(message.to_owned()));
    }
    Ok(())
}

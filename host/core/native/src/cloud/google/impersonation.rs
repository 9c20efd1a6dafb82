//! Service account impersonation through the IAM Credentials API's `generateAccessToken`.

use std::time::{Duration, SystemTime};

use keyhost_http::{Client, Request, path_segment};
use keyhost_providers::native::cloud::TokenSource;
use keyhost_providers::native::{Error, Result, Settings, if_forbidden};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use serde::Deserialize;
use serde_json::json;

use super::quota;
use crate::cloud::cache::TokenCache;
use crate::cloud::worker::REQUEST_TIMEOUT;
use crate::remote::{self, variable};

const ENDPOINT: &str = "https://iamcredentials.googleapis.com/v1/";
const ACCOUNTS: &str = "projects/-/serviceAccounts";
const LIFETIME: Duration = Duration::from_secs(3600);

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attributes {
    impersonate_service_account: Option<String>,
    impersonate_service_account_delegates: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Generated {
    access_token: String,
}

struct Impersonation {
    source: Box<dyn TokenSource>,
    account: String,
    client: Client,
    request: Request,
    cache: TokenCache,
}

/// Returns `source` itself unless impersonation is configured.
pub(super) fn wrap(
    settings: &Settings,
    source: Box<dyn TokenSource>,
) -> Result<Box<dyn TokenSource>> {
    let attributes: Attributes = remote::attributes(settings)?;
    let delegates = attributes.impersonate_service_account_delegates;
    let account = attributes
        .impersonate_service_account
        .or_else(|| variable("GOOGLE_BACKEND_IMPERSONATE_SERVICE_ACCOUNT"))
        .or_else(|| variable("GOOGLE_IMPERSONATE_SERVICE_ACCOUNT"));
    let Some(account) = account else {
        if delegates.is_empty() {
            return Ok(source);
        }
        return Ok(Box::new(UnusedDelegates(source)));
    };

    let mut request = token_request(&account, &delegates)?;
    for (name, value) in source.headers() {
        request = request.header(&name, &value)?;
    }

    Ok(Box::new(Impersonation {
        source,
        account: shown_text::sanitize(&account),
        client: Client::builder().timeout(REQUEST_TIMEOUT).build()?,
        request,
        cache: TokenCache::default(),
    }))
}

/// The request for a token of `account`, without the caller's credentials.
fn token_request(account: &str, delegates: &[String]) -> Result<Request> {
    let endpoint = variable("GOOGLE_IAM_CREDENTIALS_CUSTOM_ENDPOINT");
    let endpoint = endpoint
        .as_deref()
        .unwrap_or(ENDPOINT)
        .trim_end_matches('/');
    let url = format!(
        "{endpoint}/{ACCOUNTS}/{}:generateAccessToken",
        path_segment(account)?
    );

    let delegates: Vec<_> = delegates
        .iter()
        .map(|name| format!("{ACCOUNTS}/{name}"))
        .collect();
    let body = json!({
        "delegates": delegates,
        "lifetime": format!("{}s", LIFETIME.as_secs()),
        "scope": ["https://www.googleapis.com/auth/cloudkms"],
    });

    Ok(Request::post(&url)?
        .header("Content-Type", "application/json")?
        .body(body.to_string()))
}

impl TokenSource for Impersonation {
    fn has_credentials(&self) -> bool {
        self.source.has_credentials()
    }

    fn token(&self) -> Result<Secret> {
        self.cache.get(|| {
            let expiry = SystemTime::now() + LIFETIME;
            let request = self.request.clone().bearer(&self.source.token()?)?;
            let response = self.client.send(&request)?;

            match response.json::<Generated>() {
                Some(token) if response.status.is_success() => {
                    Ok((token.access_token.into(), expiry))
                }
                _ => {
                    let message = message!(
                        "failed to impersonate {} with {}",
                        self.account,
                        self.source.identity(),
                        cause = response.summary(),
                        help =
                            "the caller needs roles/iam.serviceAccountTokenCreator on that account"
                    );
                    Err(Error::Failed(if_forbidden(
                        message,
                        response.status.as_u16(),
                    )))
                }
            }
        })
    }

    fn identity(&self) -> String {
        format!("the impersonated service account {}", self.account)
    }

    /// The quota project of the source credentials is not inherited, because the impersonated
    /// account may lack access to it.
    fn headers(&self) -> Vec<(String, String)> {
        quota::headers(None)
    }
}

/// Adds a warning to a source whose block has delegates but no account to impersonate.
struct UnusedDelegates(Box<dyn TokenSource>);

impl TokenSource for UnusedDelegates {
    fn has_credentials(&self) -> bool {
        self.0.has_credentials()
    }

    fn token(&self) -> Result<Secret> {
        self.0.token()
    }

    fn identity(&self) -> String {
        self.0.identity()
    }

    fn headers(&self) -> Vec<(String, String)> {
        self.0.headers()
    }

    fn warnings(&self) -> Vec<String> {
        let name = "impersonate_service_account";
        vec![format!("{name}_delegates is ignored without {name}")]
    }
}

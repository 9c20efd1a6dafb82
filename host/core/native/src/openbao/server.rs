//! Authenticated requests to the server.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keyhost_http::{
    Client, ErrorKind, Request, Response, StatusCode, path_segment, without_userinfo,
};
use keyhost_providers::native::files::read_credential;
use keyhost_providers::native::{Error, Result, Settings, if_unavailable, needing_login};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::environment::{self, variable};
use super::login::{Login, Role};
use crate::remote;

const DEFAULT_ADDRESS: &str = "https://127.0.0.1:8200";
const TOKEN_HEADER: &str = "X-Vault-Token";

/// Revocation is best effort, and must not hold up the end of a command.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
struct Attributes {
    address: Option<String>,
}

#[derive(Deserialize)]
struct LoggedIn {
    auth: Auth,
}

#[derive(Deserialize)]
struct Auth {
    client_token: String,
}

#[derive(Deserialize)]
struct Errors {
    errors: Vec<String>,
}

pub(super) struct Server {
    client: Client,
    address: String,
    base_url: String,
    namespace: Option<String>,
    login: Login,
    /// The tokens from keyhost's own logins. The last one is current.
    issued: Mutex<Vec<Secret>>,
    /// Whether there is a token, a role, or an agent or proxy that adds its own token.
    has_login: bool,
    /// Whether a request without a token got a server error. A proxy at any address may add a token,
    /// and a server that is sealed does not say whether this user has one.
    may_be_proxied: AtomicBool,
    pub(super) warnings: Vec<String>,
}

impl Server {
    pub(super) fn new(settings: &Settings) -> Result<Self> {
        let mut warnings = Vec::new();
        let Attributes { address } = remote::attributes(settings)?;
        let agent = variable("AGENT_ADDR");
        let has_agent = address.is_none() && agent.is_some();
        let address = address.or(agent).or_else(|| variable("ADDR"));
        let address = address
            .as_deref()
            .unwrap_or(DEFAULT_ADDRESS)
            .trim()
            .trim_end_matches('/');

        let client = environment::client(&mut warnings)?;
        let (client, base_url) = match address.strip_prefix("unix://") {
            Some(path) => (client.unix_socket(path), "http://localhost"),
            None => (client, address),
        };

        let namespace = match settings.attributes.get("namespace").and_then(Value::as_str) {
            Some("") => None,
            Some(name) => Some(name.to_owned()),
            None => variable("NAMESPACE"),
        };

        let client = client.build()?;
        let login = Login::new(settings, &mut warnings)?;
        let is_proxied = has_agent || address.starts_with("unix://");
        Ok(Self {
            client,
            address: without_userinfo(address),
            base_url: base_url.to_owned(),
            namespace,
            has_login: is_proxied || !matches!(login, Login::Anonymous),
            may_be_proxied: AtomicBool::new(false),
            login,
            issued: Mutex::default(),
            warnings,
        })
    }

    pub(super) fn has_credentials(&self) -> bool {
        self.has_login || self.may_be_proxied.load(Ordering::Relaxed)
    }

    /// Whether the server knows the current token. It answers 403 both for an expired token and for
    /// one that lacks a policy, so only this request tells them apart.
    pub(super) fn accepts_token(&self) -> Result<bool> {
        let token = match &self.login {
            // A proxy may add its own.
            Login::Anonymous => None,
            Login::Token(token, _) => Some(token.clone()),
            Login::TokenFile(path) => Some(read_credential(path)?),
            Login::Role(_) => self.issued.lock().last().cloned(),
        };

        let mut request = self.request(Request::get, "auth/token/lookup-self")?;
        if let Some(token) = &token {
            request = request.secret_header(TOKEN_HEADER, token)?;
        }
        Ok(self.client.send(&request)?.status.is_success())
    }

    /// Posts `body`, which must hold no secret, and returns the response whatever its status.
    pub(super) fn post(&self, path: &str, body: &Value) -> Result<Response> {
        let request = self
            .request(Request::post, path)?
            .header("Content-Type", "application/json")?
            .body(body.to_string());
        let send = |token: &Secret| {
            let request = request.clone().secret_header(TOKEN_HEADER, token)?;
            Ok(self.client.send(&request)?)
        };

        let role = match &self.login {
            Login::Anonymous => {
                let response = self.client.send(&request)?;
                self.may_be_proxied
                    .fetch_or(response.status.is_server_error(), Ordering::Relaxed);
                return Ok(response);
            }
            Login::Token(token, _) => return send(token),
            Login::TokenFile(path) => return send(&read_credential(path)?),
            Login::Role(role) => role,
        };

        let token = self.role_token(role, None)?;
        let response = send(&token)?;
        // The token may have expired, so log in again and retry. If a new login fails, as it does
        // with a single-use secret ID, the denial is the more useful error.
        if response.status == StatusCode::FORBIDDEN
            && let Ok(token) = self.role_token(role, Some(&token))
        {
            return send(&token);
        }
        Ok(response)
    }

    /// Parses a successful response from `path`, or explains the failure.
    pub(super) fn parse<T: DeserializeOwned>(&self, path: &str, response: &Response) -> Result<T> {
        if response.status.is_success() {
            return response
                .json()
                .ok_or_else(|| Error::Failed(message!("{self} sent an unexpected response")));
        }

        let identity = self.login.identity();
        let reason = reason(response);
        Err(match (response.status.as_u16(), &self.login) {
            (401 | 403, Login::Anonymous) => Error::AccessDenied(needing_login(message!(
                "{self} denied access to {path}, and there is no token",
                cause = reason,
                help = "run `bao login`, set BAO_TOKEN, or set a role to log in with"
            ))),
            (403, _) => Error::AccessDenied(needing_login(message!(
                "{self} denied {identity} access to {path}",
                cause = reason,
                help = "check that the token is valid and that its policy allows \"update\" on that path"
            ))),
            (status, _) => {
                let message = message!("{self} refused {path} for {identity}", cause = reason);
                Error::Failed(if_unavailable(message, status))
            }
        })
    }

    /// Returns the current token, after logging in if there is none or it was `denied`.
    fn role_token(&self, role: &Role, denied: Option<&Secret>) -> Result<Secret> {
        let mut issued = self.issued.lock();
        if let Some(token) = issued.last()
            && Some(token) != denied
        {
            return Ok(token.clone());
        }

        let path = format!("auth/{}/login", role.mount);
        let request = role.authenticate(self.request(Request::post, &path)?)?;
        let response = self.client.send(&request)?;
        if !response.status.is_success() {
            let identity = self.login.identity();
            let message = message!(
                "{self} rejected the login of {identity}",
                cause = reason(&response)
            );
            return Err(Error::Failed(message));
        }

        let token = Secret::from(self.parse::<LoggedIn>(&path, &response)?.auth.client_token);
        if !token.expose().iter().all(u8::is_ascii_graphic) {
            return Err(Error::Failed(message!("{self} sent an unusable token")));
        }
        issued.push(token.clone());
        Ok(token)
    }

    fn request(
        &self,
        method: fn(&str) -> keyhost_http::Result<Request>,
        path: &str,
    ) -> Result<Request> {
        let segments = path
            .split('/')
            .filter(|segment| !segment.is_empty())
            .map(path_segment)
            .collect::<keyhost_http::Result<Vec<_>>>()?;
        let request = method(&format!("{}/v1/{}", self.base_url, segments.join("/")))?
            .header("X-Vault-Request", "true")?;

        Ok(match &self.namespace {
            Some(namespace) => request.header("X-Vault-Namespace", namespace)?,
            None => request,
        })
    }

    /// Starts with the current token, because the earlier ones were denied and may have expired.
    fn revoke_issued_tokens(&self) -> Result<()> {
        let issued = self.issued.lock();
        for token in issued.iter().rev() {
            let request = self
                .request(Request::post, "auth/token/revoke-self")?
                .timeout(REVOKE_TIMEOUT)
                .secret_header(TOKEN_HEADER, token)?;

            // After another failure, the next request may succeed. But a server that hangs would
            // cost a timeout for each token.
            let sent = self.client.send_once(&request);
            if sent.is_err_and(|error| error.kind() == ErrorKind::Timeout) {
                break;
            }
        }
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // An error is ignored, because a token that cannot be revoked still expires.
        let _ = self.revoke_issued_tokens();
    }
}

impl fmt::Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.address)?;
        match &self.namespace {
            Some(namespace) => write!(
                formatter,
                " (namespace {})",
                shown_text::sanitize(namespace)
            ),
            None => Ok(()),
        }
    }
}

/// The server's explanation, on one line.
fn reason(response: &Response) -> String {
    let errors = response.json::<Errors>().map_or_default(|body| body.errors);

    // The server formats some errors as "2 errors occurred:" and a bulleted list. Keep only the
    // list's items.
    let lines: Vec<_> = errors
        .iter()
        .flat_map(|error| error.lines())
        .map(|line| line.trim().trim_start_matches("* "))
        .filter(|line| !line.is_empty() && !line.ends_with(" occurred:"))
        .collect();

    if lines.is_empty() {
        response.summary()
    } else {
        shown_text::sanitize(&lines.join("; "))
    }
}

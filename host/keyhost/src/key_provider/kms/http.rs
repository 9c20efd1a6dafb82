//! Sends KMS requests through the host's HTTP client.

use std::time::Duration;

use keyhost_http::{Client, Request, Tls};
use keyhost_native::Settings;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::{file, shown_text};
use serde_json::Value;

use super::credentials::Credentials;
use super::error::Error;
use super::protocol::Transport;
use super::response::{MAX_RESPONSE, Response};
use super::scheme::{Scheme, integer, string};

const MAX_PEM: usize = 4 << 20;

/// Below the minute after which OpenTofu kills a key provider.
const MAX_TIMEOUT_SECONDS: u16 = 50;

pub(super) struct HttpTransport {
    client: Client,
    scheme: Scheme,
    pub(super) credentials: Credentials,
    headers: Vec<(String, String)>,
    secret_headers: Vec<(String, Secret)>,
    certificate: Option<String>,
}

impl HttpTransport {
    pub(super) fn new(
        scheme: Scheme,
        credentials: Credentials,
        settings: &Settings,
    ) -> Result<Self, Error> {
        let attributes = &settings.attributes;
        let mut client = Client::builder()
            .tls(tls(settings)?)
            .max_response_size(MAX_RESPONSE);
        if let Some(seconds) = integer(attributes, "timeout_seconds", 1..=MAX_TIMEOUT_SECONDS)? {
            client = client.timeout(Duration::from_secs(seconds.into()));
        }
        if let Some(retries) = integer(attributes, "max_retries", 0..=10)? {
            client = client.max_attempts(u32::from(retries) + 1);
        }
        Ok(Self {
            client: client
                .build()
                .map_err(|error| Error::Configuration(error.to_string()))?,
            scheme,
            credentials,
            headers: headers(settings, "headers")?,
            secret_headers: headers(settings, "secret_headers")?,
            certificate: string(attributes, "tls_certificate_file")
                .map(|path| shown_text::path(path.as_ref())),
        })
    }

    /// Describes the credentials for error messages.
    pub(super) fn identity(&self) -> String {
        let certificate = self
            .certificate
            .iter()
            .map(|path| format!("the client certificate {path}"));
        let headers = self
            .secret_headers
            .first()
            .map(|_| "`secret_headers`".to_owned());
        let parts: Vec<_> = self
            .credentials
            .identity()
            .into_iter()
            .chain(certificate)
            .chain(headers)
            .collect();
        match parts.is_empty() {
            true => "anonymous (the credentials are unset or empty)".to_owned(),
            false => parts.join(" and "),
        }
    }

    fn send(
        &self,
        url: &str,
        body: &Secret,
        token: Option<&Secret>,
    ) -> keyhost_http::Result<keyhost_http::Response> {
        let mut request = Request::post(url)?
            .body(body.expose())
            .header("Content-Type", "application/json")?
            .header("Accept", "application/json")?;
        for (name, value) in &self.headers {
            request = request.header(name, value)?;
        }
        for (name, value) in &self.secret_headers {
            request = request.secret_header(name, value)?;
        }
        self.client.send(&match token {
            Some(token) if self.scheme == Scheme::XAuthToken => {
                request.secret_header("X-Auth-Token", token)?
            }
            Some(token) => request.bearer(token)?,
            None => request,
        })
    }
}

impl Transport for HttpTransport {
    fn post(&self, url: &str, body: &Secret) -> Result<Response, Error> {
        let mut token = self.credentials.token(None).map_err(failed)?;
        let mut response = self.send(url, body, token.as_ref()).map_err(failed)?;
        // OpenBao reports an expired token as 403.
        if matches!(response.status.as_u16(), 401 | 403) {
            let renewed = self.credentials.token(token.as_ref()).map_err(failed)?;
            if renewed != token {
                token = renewed;
                response = self.send(url, body, token.as_ref()).map_err(failed)?;
            }
        }
        let secrets = self.secret_headers.iter().map(|(_, value)| value.clone());
        Ok(Response::new(
            response.status.as_u16(),
            response.body,
            secrets.chain(token).collect(),
        ))
    }
}

fn failed(error: impl ToString) -> Error {
    Error::Transport(error.to_string())
}

fn tls(settings: &Settings) -> Result<Tls, Error> {
    let read = |name| {
        let Some(path) = string(&settings.attributes, name).map(|path| settings.path(path)) else {
            return Ok(None);
        };
        match file::read(&path, MAX_PEM) {
            Ok(pem) => Ok(Some(Secret::from(pem.as_slice()))),
            Err(error) => Err(Error::Configuration(format!(
                "cannot read {name} {}: {error}",
                shown_text::path(&path)
            ))),
        }
    };
    let mut tls = Tls::default();
    tls.ca_certificates = read("tls_ca_file")?;
    tls.client_identity = match (read("tls_certificate_file")?, read("tls_key_file")?) {
        (Some(certificate), Some(key)) => Some((certificate, key)),
        (None, None) => None,
        _ => {
            return Err(Error::Configuration(
                "tls_certificate_file and tls_key_file must be set together".to_owned(),
            ));
        }
    };
    Ok(tls)
}

fn headers<T: From<String>>(
    settings: &Settings,
    attribute: &str,
) -> Result<Vec<(String, T)>, Error> {
    let map = settings
        .attributes
        .get(attribute)
        .and_then(Value::as_object);
    let header = |(name, value): (&String, &Value)| match value {
        Value::String(value) => Ok((name.clone(), value.clone().into())),
        _ => Err(Error::Configuration(format!(
            "{attribute} must be a map of strings"
        ))),
    };
    map.into_iter().flatten().map(header).collect()
}

//! Sends requests to granted hosts. TLS authenticates the server, so a DNS change cannot divert a
//! request. Following redirects is left to the component.

use std::net::IpAddr;
use std::time::Instant;

use http::uri::{Scheme, Uri};
use http::{Request, Response};
use http_body_util::BodyExt;
use keyhost_http::{Client, ErrorKind, Proxies};
use keyhost_policy::host_name::HostName;
use keyhost_secrets::message::{Explain, Message};
use keyhost_secrets::shown_text;
use wasmtime_wasi_http::{Error, WasiBody};

/// The maximum size of a request or response body, in bytes.
pub(crate) const MAXIMUM_BODY: usize = 1 << 20;

/// The maximum number of requests in one call.
pub(super) const MAXIMUM_REQUESTS: u32 = 32;

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    #[error(
        "access to {0} is not granted; to allow it, add `grants {{ network = [\"{0}\"] }}` to the component block"
    )]
    NotGranted(String),
    #[error("refused an unencrypted request to {0}; use https")]
    Unencrypted(String),
    #[error("more than {MAXIMUM_REQUESTS} requests in one call")]
    TooMany,
    #[error("the request body for {host} timed out, or is larger than {MAXIMUM_BODY} bytes")]
    Incomplete { host: String },
    #[error(transparent)]
    Failed(keyhost_http::Error),
}

impl Explain for RequestError {
    fn explain(&self) -> Message {
        match self {
            Self::Failed(error) => error.explain(),
            other => Message::new(other),
        }
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::NotGranted(_) | RequestError::Unencrypted(_) => Self::HttpRequestDenied,
            RequestError::TooMany => Self::ConnectionLimitReached,
            RequestError::Incomplete { .. } => Self::HttpRequestBodySize(None),
            RequestError::Failed(error) => match error.kind() {
                ErrorKind::Timeout => Self::ConnectionTimeout,
                ErrorKind::Certificate => Self::TlsCertificateError,
                ErrorKind::Tls => Self::TlsProtocolError,
                _ => Self::DestinationUnavailable,
            },
        }
    }
}

/// Sends a request to an authorized host, and reads the whole response.
pub(super) async fn send(
    host: String,
    request: Request<WasiBody>,
    deadline: Instant,
) -> Result<Response<Vec<u8>>, RequestError> {
    let Some(request) = collect(request, deadline).await else {
        return Err(RequestError::Incomplete { host });
    };
    match tokio::task::spawn_blocking(move || exchange(request, deadline)).await {
        Ok(response) => response.map_err(RequestError::Failed),
        Err(_) => Err(RequestError::Incomplete { host }),
    }
}

/// Reads the whole body of a request. Returns `None` if it is too large or too late.
pub(super) async fn collect(
    request: Request<WasiBody>,
    deadline: Instant,
) -> Option<Request<Vec<u8>>> {
    let (head, body) = request.into_parts();
    let body = tokio::time::timeout_at(deadline.into(), body.collect()).await;
    Some(Request::from_parts(
        head,
        body.ok()?.ok()?.to_bytes().to_vec(),
    ))
}

/// Returns the URI's host if it is granted, and the request uses HTTPS or a loopback address.
/// `hosts` are in normalized form.
pub(super) fn authorize(hosts: &[String], address: &Uri) -> Result<String, RequestError> {
    let secure = address.scheme() == Some(&Scheme::HTTPS);
    let authority = address
        .authority()
        .map_or("", |authority| authority.as_str());
    let name = address.host().unwrap_or_default();
    let port = address.port_u16().unwrap_or(if secure { 443 } else { 80 });
    let requested = format!("{name}:{port}");
    let Ok(host) = requested.parse::<HostName>() else {
        return Err(RequestError::NotGranted(shown_text::sanitize(&requested)));
    };
    let host = host.to_string();
    // Also refuse a URI with user information (`user@host`), which would be sent in the `Host`
    // header.
    if !hosts.contains(&host) || authority.contains('@') {
        return Err(RequestError::NotGranted(host));
    }
    let is_loopback = name.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    match secure || is_loopback {
        true => Ok(host),
        false => Err(RequestError::Unencrypted(host)),
    }
}

/// Sends one request without a proxy. Each request gets a new client, so that components never
/// share a connection.
fn exchange(
    request: Request<Vec<u8>>,
    deadline: Instant,
) -> keyhost_http::Result<Response<Vec<u8>>> {
    let client = Client::builder()
        .proxies(Proxies::default())
        .max_response_size(MAXIMUM_BODY)
        .timeout(deadline.saturating_duration_since(Instant::now()))
        .build()?;
    Ok(client.send_once(&request.try_into()?)?.into())
}

#[cfg(test)]
mod tests {
    use super::authorize;

    #[test]
    fn only_granted_hosts_are_authorized() {
        let hosts = [
            "a.example",
            "a.example:8200",
            "127.0.0.1:80",
            "b.example:80",
        ];
        let hosts = hosts.map(str::to_owned);
        for (address, is_allowed) in [
            ("https://a.example/x", true),
            ("https://A.example:443/", true),
            ("https://a.example:8200/", true),
            ("http://127.0.0.1/", true),
            ("https://a.example:8201/", false),
            ("https://a.example./", false),
            ("https://other.example:x@a.example/", false),
            ("https://a.example@other.example/", false),
            ("https://[::1]/", false),
            // Without TLS, nothing authenticates b.example.
            ("http://b.example/", false),
            ("http://a.example/", false),
        ] {
            let allowed = authorize(&hosts, &address.parse().expect(address));
            assert_eq!(allowed.is_ok(), is_allowed, "{address}: {allowed:?}");
        }
    }
}

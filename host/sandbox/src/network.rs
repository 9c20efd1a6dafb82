//! HTTP for components with the `network` grant, limited to the hosts that the operator lists. TLS
//! authenticates the server, so a DNS change cannot divert a request. Following redirects is left
//! to the component.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::CONTENT_LENGTH;
use http::uri::{Scheme, Uri};
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use keyhost_http::{Client, ErrorKind, Proxies};
use keyhost_policy::host_name::HostName;
use keyhost_policy::log::{Level, LogSink};
use keyhost_secrets::message::{Explain, Message};
use keyhost_secrets::shown_text;
use wasmtime::component::ResourceTable;
use wasmtime_wasi_http::{
    Error, RequestOptions, WasiBody, WasiHttpCtx, WasiHttpCtxView, WasiHttpHooks,
};

use crate::observer::{Observer, Outage};
use crate::sandbox::Sandbox;

/// The maximum size of the headers of a request or response, in bytes.
const MAXIMUM_HEADERS: usize = 16 << 10;

/// The maximum size of a request or response body, in bytes.
pub(crate) const MAXIMUM_BODY: usize = 1 << 20;

/// The maximum number of requests in one call.
const MAXIMUM_REQUESTS: u32 = 32;

/// The body of a simulated error. It is as long as a key, or else a provider that ignores the status
/// could still reject it as too short for a secret.
const ERROR_BODY: &[u8; 32] = b"{                              }";

/// Like [`ERROR_BODY`], for a provider that expects a longer secret.
const ERROR_PAGE: &[u8] = b"<!DOCTYPE html>
<html lang=\"en\">
<head><title>Sign in</title></head>
<body>
<h1>Sign in</h1>
<p>Your session has expired. Sign in again to continue, or contact your administrator.</p>
<form method=\"post\"><input name=\"user\"><button>Continue</button></form>
</body>
</html>
";

/// The HTTP state of one call.
pub(crate) struct Network {
    context: WasiHttpCtx,
    hooks: Hooks,
}

struct Hooks {
    /// The granted hosts.
    hosts: Vec<String>,
    withholds_requests: bool,
    sent: u32,
    /// The time until the call's deadline.
    remaining_time: Duration,
    component: String,
    log: Arc<dyn LogSink>,
    observer: Option<Arc<dyn Observer>>,
}

impl Network {
    pub(crate) fn new(sandbox: &Sandbox) -> Self {
        let mut context = WasiHttpCtx::new();
        context.set_field_size_limit(MAXIMUM_HEADERS);

        let hooks = Hooks {
            hosts: sandbox.grants.network.clone(),
            withholds_requests: sandbox.withholds_requests,
            sent: 0,
            remaining_time: Duration::ZERO,
            component: sandbox.component.clone(),
            log: Arc::clone(&sandbox.log),
            observer: sandbox.observer.clone(),
        };
        Self { context, hooks }
    }

    /// Returns the `wasi:http` view. Requests made through it time out after `remaining_time`.
    pub(crate) fn view<'a>(
        &'a mut self,
        table: &'a mut ResourceTable,
        remaining_time: Duration,
    ) -> WasiHttpCtxView<'a> {
        self.hooks.remaining_time = remaining_time;
        WasiHttpCtxView {
            ctx: &mut self.context,
            table,
            hooks: &mut self.hooks,
        }
    }
}

type SendResult = Result<
    (
        Response<WasiBody>,
        Box<dyn Future<Output = Result<(), Error>> + Send>,
    ),
    Error,
>;

impl WasiHttpHooks for Hooks {
    fn send_request(
        &mut self,
        request: Request<WasiBody>,
        _: Option<RequestOptions>,
        _: Box<dyn Future<Output = Result<(), Error>> + Send>,
    ) -> Box<dyn Future<Output = SendResult> + Send> {
        self.sent += 1;
        let deadline = Instant::now() + self.remaining_time;

        if self.withholds_requests {
            let observer = if self.sent <= MAXIMUM_REQUESTS {
                self.observer.clone()
            } else {
                None
            };
            return Box::new(withhold(request, observer, deadline));
        }
        if let Some(observer) = &self.observer
            && let Some(outage) = observer.outage()
        {
            return Box::new(std::future::ready(simulate(outage)));
        }

        Box::new(self.send_if_granted(request, deadline))
    }
}

impl Hooks {
    fn send_if_granted(
        &self,
        request: Request<WasiBody>,
        deadline: Instant,
    ) -> impl Future<Output = SendResult> + Send + use<> {
        let simulator = self
            .observer
            .clone()
            .filter(|observer| observer.simulated_time().is_some());
        // A simulated request opens no socket, and its observer knows which hosts to expect.
        let is_granted = |host: &String| simulator.is_some() || self.hosts.contains(host);
        let host = if self.sent <= MAXIMUM_REQUESTS {
            authorize(is_granted, request.uri())
        } else {
            Err(RequestError::TooMany)
        };

        let component = self.component.clone();
        let log = Arc::clone(&self.log);
        let observer = self.observer.clone();
        async move {
            let response = match host {
                Ok(host) => send(host, request, deadline, observer.clone(), simulator).await,
                Err(error) => Err(error),
            };
            let response = response.map_err(|error| {
                // The component gets only an error code. Log the cause, which only the operator can
                // fix.
                log.record(&component, Level::Warn, &error.explain().one_line());
                Error::from(error)
            })?;

            match observer.and_then(|observer| observer.lost_response()) {
                Some(outage) => simulate(outage),
                None => deliver(response),
            }
        }
    }
}

fn deliver(response: Response<Vec<u8>>) -> SendResult {
    let response = response.map(|body| {
        Full::new(Bytes::from(body))
            .map_err(Error::from)
            .boxed_unsync()
    });
    Ok((response, Box::new(std::future::ready(Ok(())))))
}

fn simulate(outage: Outage) -> SendResult {
    let (status, body) = match outage {
        Outage::Unreachable => return Err(Error::DestinationUnavailable),
        Outage::Status(status) => (status, &ERROR_BODY[..]),
        Outage::Page(status) => (status, ERROR_PAGE),
    };

    let response = Response::builder().status(status).body(body.to_vec());
    deliver(response.map_err(|_| Error::DestinationUnavailable)?)
}

/// Shows a request to the observer, and fails it as if the server were unreachable.
async fn withhold(
    request: Request<WasiBody>,
    observer: Option<Arc<dyn Observer>>,
    deadline: Instant,
) -> SendResult {
    if let Some(request) = collect(request, deadline).await
        && let Some(observer) = observer
    {
        let headers: Vec<_> = request
            .headers()
            .iter()
            .map(|(name, value)| {
                let value = String::from_utf8_lossy(value.as_bytes());
                (name.to_string(), value.into_owned())
            })
            .collect();
        let method = request.method().as_str();
        let url = request.uri().to_string();
        observer.unsent_request(method, &url, &headers, request.body());
    }

    Err(Error::DestinationUnavailable)
}

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
enum RequestError {
    #[error(
        "access to {0} is not granted; to allow it, add \"{0}\" to `network` in the component's `grants` block"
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
async fn send(
    host: String,
    request: Request<WasiBody>,
    deadline: Instant,
    observer: Option<Arc<dyn Observer>>,
    simulator: Option<Arc<dyn Observer>>,
) -> Result<Response<Vec<u8>>, RequestError> {
    let Some(request) = collect(request, deadline).await else {
        return Err(RequestError::Incomplete { host });
    };

    let observed = observer.map(|observer| {
        let url = request.uri();
        let body = String::from_utf8_lossy(request.body());
        (observer, format!("{url} {:?} {body}\n", request.headers()))
    });

    let mut response = match simulator {
        Some(simulator) => simulator.simulate(&request),
        None => tokio::task::spawn_blocking(move || exchange(request, deadline))
            .await
            .map_err(|_| RequestError::Incomplete { host })?
            .map_err(RequestError::Failed)?,
    };

    if let Some((observer, request)) = observed {
        observer.response(response.status().as_u16());
        if let Some(body) = observer.exchange(&request, response.body()) {
            response
                .headers_mut()
                .insert(CONTENT_LENGTH, body.len().into());
            *response.body_mut() = body;
        }
    }

    Ok(response)
}

/// Reads the whole body of a request. Returns `None` if it is too large or too late.
async fn collect(request: Request<WasiBody>, deadline: Instant) -> Option<Request<Vec<u8>>> {
    let (head, body) = request.into_parts();
    let Ok(Ok(body)) = tokio::time::timeout_at(deadline.into(), body.collect()).await else {
        return None;
    };
    Some(Request::from_parts(head, body.to_bytes().to_vec()))
}

/// Returns the URI's host if it is granted, and the request uses HTTPS or a loopback address.
/// `is_granted` gets the host in normalized form.
fn authorize(is_granted: impl Fn(&String) -> bool, address: &Uri) -> Result<String, RequestError> {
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
    if !is_granted(&host) || authority.contains('@') {
        return Err(RequestError::NotGranted(host));
    }

    let is_loopback = name.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    if !secure && !is_loopback {
        return Err(RequestError::Unencrypted(host));
    }
    Ok(host)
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
            let allowed = authorize(
                |host| hosts.contains(host),
                &address.parse().expect(address),
            );
            assert_eq!(allowed.is_ok(), is_allowed, "{address}: {allowed:?}");
        }
    }
}

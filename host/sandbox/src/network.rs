//! HTTP for components with the `network` grant, limited to the hosts that the operator lists.

mod client;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use keyhost_policy::log::{Level, LogSink};
use keyhost_secrets::message::Explain;
use wasmtime::component::ResourceTable;
use wasmtime_wasi_http::{
    Error, RequestOptions, WasiBody, WasiHttpCtx, WasiHttpCtxView, WasiHttpHooks,
};

use crate::observer::{Observer, Outage};
use crate::sandbox::Sandbox;
use client::{MAXIMUM_REQUESTS, RequestError, authorize, collect, send};

pub(crate) use client::MAXIMUM_BODY;

/// The maximum size of the headers of a request or response, in bytes.
const MAXIMUM_HEADERS: usize = 16 << 10;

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
            let observer = self
                .observer
                .clone()
                .filter(|_| self.sent <= MAXIMUM_REQUESTS);
            return Box::new(withhold(request, observer, deadline));
        }
        if let Some(outage) = self.observer.as_ref().and_then(|it| it.outage()) {
            return Box::new(std::future::ready(simulate(outage)));
        }
        let host = match self.sent {
            ..=MAXIMUM_REQUESTS => authorize(&self.hosts, request.uri()),
            _ => Err(RequestError::TooMany),
        };
        let (component, log) = (self.component.clone(), Arc::clone(&self.log));
        let observer = self.observer.clone();
        Box::new(async move {
            let response = match host {
                Ok(host) => send(host, request, deadline).await,
                Err(error) => Err(error),
            };
            let response = response.map_err(|error| {
                // The component gets only an error code. Log the cause, which only the operator can
                // fix.
                log.record(&component, Level::Warn, &error.explain().one_line());
                Error::from(error)
            })?;
            if let Some(observer) = observer {
                observer.response(response.status().as_u16());
            }
            deliver(response)
        })
    }
}

fn deliver(response: Response<Vec<u8>>) -> SendResult {
    let response = response.map(|body| {
        let body = Full::new(Bytes::from(body));
        body.map_err(Error::from).boxed_unsync()
    });
    Ok((response, Box::new(std::future::ready(Ok(())))))
}

fn simulate(outage: Outage) -> SendResult {
    let response = match outage {
        Outage::Unreachable => None,
        Outage::Status(status) => Response::builder().status(status).body(b"{}".into()).ok(),
    };
    deliver(response.ok_or(Error::DestinationUnavailable)?)
}

/// Shows a request to the observer, and fails it as if the server were unreachable.
async fn withhold(
    request: Request<WasiBody>,
    observer: Option<Arc<dyn Observer>>,
    deadline: Instant,
) -> SendResult {
    if let (Some(observer), Some(request)) = (observer, collect(request, deadline).await) {
        let headers = request.headers().iter().map(|(name, value)| {
            let value = String::from_utf8_lossy(value.as_bytes());
            (name.to_string(), value.into_owned())
        });
        let (method, url) = (request.method().as_str(), request.uri().to_string());
        observer.unsent_request(method, &url, &Vec::from_iter(headers), request.body());
    }
    Err(Error::DestinationUnavailable)
}

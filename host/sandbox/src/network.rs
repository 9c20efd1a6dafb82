//! HTTP for components that are granted `network`: to the hosts that the operator
//! names, and to no other.

mod client;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use keyhost_policy::log::{Level, LogSink};
use wasmtime::component::ResourceTable;
use wasmtime_wasi_http::{
    Error, RequestOptions, WasiBody, WasiHttpCtx, WasiHttpCtxView, WasiHttpHooks,
};

use crate::observer::Observer;
use crate::sandbox::Sandbox;
use client::{MAXIMUM_REQUESTS, RequestError, allow, send};

pub(crate) use client::MAXIMUM_BODY;

/// What the headers of a request or an answer may take, in bytes.
const MAXIMUM_HEADERS: usize = 16 << 10;

/// What the host keeps for a component that makes requests.
pub(crate) struct Network {
    context: WasiHttpCtx,
    hooks: Hooks,
}

struct Hooks {
    /// Those that may be asked.
    hosts: Vec<String>,
    sent: u32,
    /// What is left of the call.
    time: Duration,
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
            sent: 0,
            time: Duration::ZERO,
            component: sandbox.component.clone(),
            log: Arc::clone(&sandbox.log),
            observer: sandbox.observer.clone(),
        };
        Self { context, hooks }
    }

    /// For requests that have so much time left.
    pub(crate) fn view<'a>(
        &'a mut self,
        table: &'a mut ResourceTable,
        time: Duration,
    ) -> WasiHttpCtxView<'a> {
        self.hooks.time = time;
        WasiHttpCtxView {
            ctx: &mut self.context,
            table,
            hooks: &mut self.hooks,
        }
    }
}

type Sent = Result<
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
    ) -> Box<dyn Future<Output = Sent> + Send> {
        self.sent += 1;
        let host = match self.sent {
            ..=MAXIMUM_REQUESTS => allow(&self.hosts, request.uri()),
            _ => Err(RequestError::TooMany),
        };
        let end = Instant::now() + self.time;
        let (component, log) = (self.component.clone(), Arc::clone(&self.log));
        let observer = self.observer.clone();
        Box::new(async move {
            let answer = match host {
                Ok(host) => send(host, request, end).await,
                Err(error) => Err(error),
            };
            let answer = answer.map_err(|error| {
                // The component gets a code. Only the operator can mend it.
                log.record(
                    &component,
                    Level::Warn,
                    &keyhost_secrets::message::one_line(&error.to_string()),
                );
                Error::from(error)
            })?;
            if let Some(observer) = observer {
                observer.response(answer.status().as_u16());
            }
            let answer = answer.map(|body| {
                let body = Full::new(Bytes::from(body));
                body.map_err(Error::from).boxed_unsync()
            });
            Ok((answer, Box::new(std::future::ready(Ok(()))) as Box<_>))
        })
    }
}

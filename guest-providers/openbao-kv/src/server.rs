//! Requests to the server.

use keyhost_guest::http::{Request, Response, percent_encode};
use serde::Deserialize;
use wasip2::clocks::monotonic_clock;

/// The delay before each retry, in nanoseconds.
const BACKOFF: [u64; 2] = [250_000_000, 750_000_000];

pub(crate) struct Server<'a> {
    pub(crate) address: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) token: &'a [u8],
}

#[derive(Deserialize)]
struct Errors {
    errors: Vec<String>,
}

impl Server<'_> {
    /// Reads `/v1/PATH`, and retries transient statuses.
    pub(crate) fn get(&self, path: &str) -> Result<Response, String> {
        // Keep `/`, and also `%`, because the configured mount may already be percent-encoded.
        let path = percent_encode(path).replace("%2F", "/").replace("%25", "%");
        let mut request =
            Request::get(&format!("{}/v1/{path}", self.address.trim_end_matches('/')))?
                .header("x-vault-token", self.token)
                .header("x-vault-request", "true");
        if !self.namespace.is_empty() {
            request = request.header("x-vault-namespace", self.namespace);
        }
        for delay in BACKOFF {
            let response = request.send()?;
            if !matches!(response.status, 412 | 429 | 500 | 502..) {
                return Ok(response);
            }
            monotonic_clock::subscribe_duration(delay).block();
        }
        request.send()
    }

    /// Queries the mount's version as `bao kv` does. Assumes version 2 if the query fails.
    pub(crate) fn is_kv_version_1(&self, mount: &str) -> bool {
        let response = self.get(&format!("sys/internal/ui/mounts/{mount}"));
        let body = response.and_then(|response| response.json::<serde_json::Value>());
        body.is_ok_and(|body| {
            body["data"]["type"] == "kv" && body["data"]["options"]["version"] != "2"
        })
    }
}

pub(crate) fn check_address(address: &str) -> Result<(), String> {
    match address.trim_end_matches('/').split_once("://") {
        Some(("http" | "https", host)) if !host.contains(['/', '?', '#', '@']) => Ok(()),
        _ => Err("address must have the form https://bao.example.com:8200".to_owned()),
    }
}

/// The server's error messages, if there are any.
pub(crate) fn errors(response: &Response) -> Option<String> {
    let Errors { errors } = response.json().ok()?;
    (!errors.is_empty()).then(|| errors.join("; "))
}

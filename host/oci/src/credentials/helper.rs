//! Runs a Docker credential helper.

use std::process::{Command, Stdio};
use std::time::Duration;

use keyhost_config::program::{self, Failure};
use serde::Deserialize;
use zeroize::Zeroizing;

use crate::error::{Error, ErrorKind, Result};

/// Long enough for the user to unlock a keychain when the helper prompts for it.
const TIMEOUT: Duration = Duration::from_secs(120);
const MAX_OUTPUT: usize = 64 << 10;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    #[serde(deserialize_with = "super::empty_if_null")]
    username: String,
    #[serde(deserialize_with = "super::empty_if_null")]
    secret: Zeroizing<String>,
}

/// Returns the user name and secret for a registry. Errors never quote the helper's output.
pub(super) fn get(helper: &str, registry: &str) -> Result<Option<(String, Zeroizing<String>)>> {
    let server = match registry {
        "docker.io" => "https://index.docker.io/v1/",
        other => other,
    };
    let failed = |cause: &str| {
        Error::new(
            ErrorKind::Authentication,
            format!("the credential helper {helper} failed"),
        )
        .with_cause(cause)
        .with_help("check `credsStore` and `credHelpers` in Docker's config.json")
    };
    if helper.contains('/') {
        return Err(failed("a helper's name must not contain `/`"));
    }
    let mut output = Zeroizing::new(Vec::with_capacity(MAX_OUTPUT));
    let status = program::run(
        Command::new(helper).arg("get").stdin(Stdio::piped()),
        TIMEOUT,
        server.as_bytes(),
        |chunk| {
            if output.len() + chunk.len() > MAX_OUTPUT {
                return Err("its output is too large");
            }
            output.extend_from_slice(chunk);
            Ok(())
        },
        program::show_on_terminal,
    )
    .map_err(|failure| match failure {
        Failure::Start(_) if !program::is_installed(helper) => failed("it was not found in PATH"),
        Failure::Start(error) | Failure::Pipe(error) => failed(&error.to_string()),
        Failure::TimeLimit => failed("it timed out"),
        Failure::Refused(cause) => failed(cause),
    })?;
    if output.starts_with(b"credentials not found") {
        return Ok(None);
    }
    if !status.success() {
        return Err(failed(&status.to_string()));
    }
    let Response { username, secret } = serde_json::from_slice(&output)
        .map_err(|_| failed("expected a JSON object with `Username` and `Secret`"))?;
    Ok((!secret.is_empty()).then_some((username, secret)))
}

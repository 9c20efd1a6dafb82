//! The client of OpenTofu's external encryption method protocol, version 1: a
//! program gets a key and a payload as JSON on standard input, and answers with
//! a header line and another payload on standard output.
//! <https://opentofu.org/docs/language/state/encryption/#external-experimental-1>

mod answer;
mod request;

use std::process::Command;
use std::time::Duration;

use keyhost_config::method::ExternalMethod;
use keyhost_secrets::secret::Secret;

use super::keys::FreshKey;
use crate::key_provider::external::program::TIMEOUT;
use answer::PROTOCOL;
use request::Request;

/// The most that a program may answer, in bytes, whatever it was given.
const MAXIMUM_ANSWER_SIZE: usize = 1 << 30;

/// Programs may compress: an answer may be this many times as long as what was
/// given.
const MAXIMUM_EXPANSION: usize = 64;

/// An answer may always have this many bytes.
const MINIMUM_ANSWER_ALLOWANCE: usize = 64 << 20;

/// Has a program encrypt, and decrypt again. `None`: that gave something else.
pub(super) fn seal(
    plaintext: &Secret,
    fresh: &FreshKey,
    external: &ExternalMethod,
) -> Result<Option<Vec<u8>>, String> {
    if fresh.key.is_some() != fresh.returning.is_some() {
        return Ok(None);
    }
    let encrypt = &external.encrypt_command;
    let sealed = run(encrypt, fresh.key.as_ref(), plaintext.expose())?;
    let decrypt = &external.decrypt_command;
    let opened = run(decrypt, fresh.returning.as_ref(), sealed.expose());
    let returns = opened.is_ok_and(|opened| opened == *plaintext);
    Ok(returns.then(|| std::mem::take(&mut *sealed.into_bytes())))
}

/// Has a program encrypt or decrypt a payload. It gets this process's
/// environment and working directory, and the key on standard input alone. It is
/// stopped where it takes longer than [`TIMEOUT`]. The error says why it did not, and
/// is fit to be shown.
pub(super) fn run(
    command: &[String],
    key: Option<&Secret>,
    payload: &[u8],
) -> Result<Secret, String> {
    run_within(TIMEOUT, command, key, payload)
}

/// Reads an answer in one piece. `true`: it has a payload.
#[doc(hidden)]
pub fn read_external_answer(bytes: &[u8]) -> bool {
    PROTOCOL.parse(bytes).is_ok()
}

fn run_within(
    limit: Duration,
    words: &[String],
    key: Option<&Secret>,
    payload: &[u8],
) -> Result<Secret, String> {
    let maximum = MAXIMUM_EXPANSION
        .saturating_mul(payload.len())
        .saturating_add(MINIMUM_ANSWER_ALLOWANCE)
        .min(MAXIMUM_ANSWER_SIZE);
    let mut command = Command::new(&words[0]);
    let request = Request::new(key, payload);
    let response = PROTOCOL.call(command.args(&words[1..]), request, limit, maximum);
    response.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;

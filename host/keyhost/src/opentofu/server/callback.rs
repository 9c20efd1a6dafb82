//! The process that `tofu` starts for an external key provider or method.

use std::io::{Read, Write};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_secrets::file;
use keyhost_secrets::secret::KeyPair;
use serde::Deserialize;
use zeroize::Zeroizing;

use super::request::{call_directly, explain_outdated};
use crate::error::{Result, failure, plain_failure};
use crate::keys::external_key_provider::{self, read_request};
use crate::keys::key_provider::output::Output;
use crate::opentofu::agent::protocol::{
    self, Callback, HexKey, MAXIMUM_SIZE, Operation, Payload, Response, Role, unexpected_response,
};
use crate::opentofu::agent::{Agent, Client};
use crate::opentofu::runner::relay;

const METHOD_HEADER: &str = "{\"magic\":\"OpenTofu-External-Encryption-Method\",\"version\":1}\n";

impl Callback {
    /// Runs `data` through the parsers between `tofu` and the agent, for fuzzing. `read_request`
    /// has its own fuzz target.
    #[doc(hidden)]
    pub fn parse_messages(data: &[u8]) {
        let _ = String::from_utf8_lossy(data).parse::<Self>();
        let _ = read_payload(data);
        let _ = protocol::read::<protocol::Request>(data);
        let _ = protocol::read::<Response>(data);
        let _ = protocol::read::<relay::Message>(data);
    }

    /// Relays the call to the server that the environment names. If that server has stopped or
    /// declines, this process handles the call itself, with the agent that `new_agent` creates from
    /// the configuration's path.
    ///
    /// # Errors
    /// If the key cannot be provided. The caller should print the error on standard error and exit
    /// with a failure.
    pub fn respond(
        &self,
        input: impl Read,
        mut output: impl Write,
        new_agent: impl FnOnce(&Path) -> Result<Agent>,
    ) -> Result<()> {
        let mut print = |bytes: &[u8]| {
            let written = output.write_all(bytes).and_then(|()| output.flush());
            written.map_err(|error| failure(format!("failed to respond to tofu: {error}")))
        };
        if let Role::Relay(socket) = &self.call.role {
            return print(&relay::send(socket)?);
        }
        // The header is printed first, because `tofu` shows why a program failed only if it has
        // seen the header.
        let (stored, mut payload) = if matches!(self.call.role, Role::Decrypt | Role::Encrypt) {
            print(METHOD_HEADER.as_bytes())?;
            (None, read_payload(input)?)
        } else {
            print(external_key_provider::HEADER.as_bytes())?;
            let stored = match read_request(input) {
                Ok(purpose) => purpose.stored().cloned(),
                // For `Copy` and `Record`, stored metadata is only an extra candidate for
                // decryption, and another program may have stored its own data under the same
                // metadata key. So unreadable metadata is ignored.
                Err(_) if matches!(self.call.role, Role::Copy | Role::Record) => None,
                Err(error) => return Err(failure(error)),
            };
            (stored, Payload::default())
        };
        let operation = Operation::Tofu(self.call.clone(), stored.clone());
        // A `tofu` that encrypts nothing needs the check of hidden variables too.
        let is_checked = self.call.is_first(stored.as_ref())
            || matches!(self.call.role, Role::Probe | Role::Read { .. });
        let client = Client::from_environment(&self.config)
            .map(|client| client.started_by_tofu().comparing_inputs(is_checked));
        let response = client.map(|client| client.send_with(operation, &mut payload));
        let response = response.transpose()?.flatten();
        let call_directly =
            || call_directly(&new_agent(&self.config)?, &self.call, stored, &mut payload);
        let response = match response {
            Some(Response::Outdated(file)) => {
                call_directly().map_err(|error| explain_outdated(&error, file.as_ref()))?
            }
            Some(response) => response,
            None => call_directly()?,
        };
        match response {
            Response::KeyPair {
                encryption,
                decryption,
                metadata,
            } => {
                let keys = KeyPair {
                    encryption_key: encryption.decode()?,
                    decryption_key: decryption.map(HexKey::decode).transpose()?,
                };
                print(
                    &external_key_provider::answer(Output { keys, metadata })
                        .map_err(plain_failure)?,
                )
            }
            Response::Plaintext => {
                print(b"{\"payload\":\"")?;
                print(Zeroizing::new(STANDARD.encode(&payload)).as_bytes())?;
                print(b"\"}\n")
            }
            _ => Err(unexpected_response()),
        }
    }
}

fn read_payload(input: impl Read) -> Result<Payload> {
    #[derive(Deserialize)]
    struct Input<'a> {
        payload: &'a str,
    }

    let bytes = file::read_from(input, MAXIMUM_SIZE);
    let bytes =
        bytes.map_err(|error| failure(format!("failed to read the data from tofu: {error}")))?;
    let input = serde_json::from_slice::<Input<'_>>(&bytes).ok();
    let payload = input.and_then(|input| STANDARD.decode(input.payload).ok());
    payload
        .map(Payload::new)
        .ok_or_else(|| failure("expected a JSON object with a base64 `payload` from tofu"))
}

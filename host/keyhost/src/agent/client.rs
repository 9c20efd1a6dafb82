//! Sends requests to the agent.

use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::{env, fs};

use keyhost_config::reference::Address;
use keyhost_secrets::secret::KeyPair;
use rustix::process::geteuid;
use zeroize::Zeroizing;

use super::protocol::{
    self, Caller, Operation, Payload, Request, Response, failure, unexpected_response,
};
use crate::credentials::action::CredentialsAction;
use crate::error::{Error, Result};
use crate::key_provider::metadata::Purpose;
use crate::key_provider::output::{DecryptionKey, Output};

/// The environment variable with the path of the agent's socket.
pub const SOCKET_VARIABLE: &str = "KEYHOST_RUN";

/// A client of the agent, for one configuration.
///
/// A request returns `Ok(None)` if the agent has stopped or does not serve this configuration.
/// The caller then derives its keys itself.
#[derive(Clone, Debug)]
pub struct Client {
    socket: PathBuf,
    config: PathBuf,
    workspace: Option<String>,
    is_agent: bool,
}

impl Client {
    /// A client of the agent that started this process, if there is one.
    pub fn from_environment(config: &Path) -> Option<Self> {
        let socket = env::var_os(SOCKET_VARIABLE).filter(|path| !path.is_empty())?;
        Some(Self::new(socket.into(), config))
    }

    /// A client of the agent at `socket`. It connects once per request.
    pub fn new(socket: PathBuf, config: &Path) -> Self {
        Self {
            socket,
            config: protocol::identity(config),
            workspace: None,
            is_agent: false,
        }
    }

    /// Sets the workspace. It defaults to that of the working directory.
    #[must_use]
    pub fn workspace(mut self, name: &str) -> Self {
        self.workspace = Some(name.to_owned());
        self
    }

    /// For the agent's own process, whose variables override nothing.
    pub(super) fn inside_agent(self) -> Self {
        Self {
            is_agent: true,
            ..self
        }
    }

    /// Whether the agent is running and serves this configuration.
    pub fn is_available(&self) -> bool {
        matches!(self.send(Operation::Presence), Ok(Some(_)))
    }

    /// The agent's key for new data and, when decrypting, the key of the stored data.
    ///
    /// # Errors
    /// [`Error::Run`] with the agent's message.
    pub fn provide(&self, address: &Address, purpose: &Purpose) -> Result<Option<Output>> {
        let Some(mut output) =
            self.key(Operation::SharedKey(address.to_string(), PathBuf::new()))?
        else {
            return Ok(None);
        };
        if let Some(stored) = purpose.stored() {
            let Some(old) =
                self.decryption_key(Operation::StoredKey(address.to_string(), stored.clone()))?
            else {
                return Ok(None);
            };
            output.keys.decryption_key = Some(old.key);
        }
        Ok(Some(output))
    }

    /// Runs a credentials helper in the agent and returns its output.
    ///
    /// # Errors
    /// [`Error::Run`] with the agent's message.
    pub fn credentials(
        &self,
        helper: Option<&str>,
        action: &CredentialsAction,
    ) -> Result<Option<Zeroizing<String>>> {
        let (helper, action) = (helper.map(str::to_owned), action.clone());
        match self.send(Operation::Credentials { helper, action })? {
            None => Ok(None),
            Some(Response::Text(text)) => Ok(Some(text)),
            Some(_) => Err(unexpected_response()),
        }
    }

    pub(crate) fn new_key(&self, address: &Address) -> Result<Option<Output>> {
        self.key(Operation::NewKey(address.to_string()))
    }

    pub(crate) fn decryption_key(&self, operation: Operation) -> Result<Option<DecryptionKey>> {
        Ok(self.key(operation)?.map(|output| DecryptionKey {
            key: output.keys.encryption_key,
            metadata_keys: output.metadata.into_keys().collect(),
        }))
    }

    fn key(&self, operation: Operation) -> Result<Option<Output>> {
        match self.send(operation)? {
            None => Ok(None),
            Some(Response::Key(key, metadata)) => {
                let keys = KeyPair {
                    encryption_key: key.decode()?,
                    decryption_key: None,
                };
                Ok(Some(Output { keys, metadata }))
            }
            Some(_) => Err(unexpected_response()),
        }
    }

    pub(crate) fn send(&self, operation: Operation) -> Result<Option<Response>> {
        self.send_with(operation, &mut Payload::default())
    }

    /// On success, the response's payload replaces the request's.
    pub(crate) fn send_with(
        &self,
        operation: Operation,
        payload: &mut Payload,
    ) -> Result<Option<Response>> {
        if !self.is_socket_private() || self.config.to_str().is_none() {
            return Ok(None);
        }
        let mut caller = Caller::in_directory(Path::new("."));
        caller.workspace = self.workspace.clone().or(caller.workspace);
        if self.is_agent {
            caller.variables.clear();
        }
        let request = Request {
            version: protocol::VERSION,
            config: self.config.clone(),
            caller,
            operation,
        };
        match self.exchange(&request, payload) {
            Ok((Response::Declined, _)) => Ok(None),
            Ok((Response::Failed(message, blame), _)) => Err(Error::Run { message, blame }),
            Ok((response, result)) => {
                *payload = result;
                Ok(Some(response))
            }
            Err(error) if has_stopped(&error) => Ok(None),
            Err(error) => Err(failure(format!(
                "the request to `keyhost exec` failed\n  {error}"
            ))),
        }
    }

    /// After the agent stops, another user could listen at its path, but not in our directory.
    fn is_socket_private(&self) -> bool {
        let directory = self
            .socket
            .parent()
            .and_then(|parent| fs::symlink_metadata(parent).ok());
        directory.is_some_and(|directory| {
            directory.is_dir()
                && directory.uid() == geteuid().as_raw()
                && directory.mode() & 0o077 == 0
        })
    }

    fn exchange(&self, request: &Request, payload: &[u8]) -> io::Result<(Response, Payload)> {
        let stream = UnixStream::connect(&self.socket)?;
        protocol::write(&stream, request, payload)?;
        stream.shutdown(Shutdown::Write)?;
        protocol::read(&stream)
    }
}

fn has_stopped(error: &io::Error) -> bool {
    use ErrorKind::{BrokenPipe, ConnectionRefused, ConnectionReset, NotFound, UnexpectedEof};
    matches!(
        error.kind(),
        BrokenPipe | ConnectionRefused | ConnectionReset | NotFound | UnexpectedEof
    )
}

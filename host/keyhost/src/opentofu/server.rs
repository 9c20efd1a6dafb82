//! Serves an agent on a Unix socket.

pub(super) mod checks;
pub(super) mod decrypt;
pub(super) mod key_check;

mod callback;
mod plan_location;
mod provide;
mod request;
mod terminal;
mod writes;

use std::ffi::OsString;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use keyhost_config::inputs::TF_ENCRYPTION;
use keyhost_secrets::message::message;
use tempfile::TempDir;

use super::agent::Agent;
use super::agent::invocation::Invocation;
use super::agent::protocol::{self, AgentRequest, Payload, Response, SOCKET_NAME, listen};
use super::encryption::{Access, Encryption};
use crate::error::{Result, failure};
use crate::keys::migration::Migration;
use request::handle;

/// Serves an [`Agent`] to this user's processes until it is dropped.
pub struct Server {
    agent: Arc<Agent>,
    directory: TempDir,
    is_stopped: Arc<AtomicBool>,
}

impl Server {
    /// Starts listening in a private temporary directory.
    ///
    /// # Errors
    /// If the socket or its thread cannot be created, or a server was already started for this
    /// agent.
    pub fn start(agent: impl Into<Arc<Agent>>) -> Result<Self> {
        let failed =
            |error: io::Error| failure(message!("failed to start the agent", cause = error));
        let (directory, listener) = listen(|_| Ok(())).map_err(failed)?;
        let server = Self {
            agent: agent.into(),
            directory,
            is_stopped: Arc::default(),
        };
        server
            .agent
            .socket
            .set(server.socket())
            .map_err(|_| failure("an agent can have only one server"))?;
        server.agent.resolver.loader.refuse_later_files();

        // Providers revoke their logins when dropped. The listening thread gets a weak reference,
        // because the process could exit without dropping the agent if that thread owned it.
        let agent = Arc::downgrade(&server.agent);
        let is_stopped = Arc::clone(&server.is_stopped);
        thread::Builder::new()
            .spawn(move || accept(&listener, &agent, &is_stopped))
            .map_err(failed)?;
        Ok(server)
    }

    /// The agent that is being served.
    pub fn agent(&self) -> &Agent {
        &self.agent
    }

    /// The path of the socket.
    pub fn socket(&self) -> PathBuf {
        self.directory.path().join(SOCKET_NAME)
    }

    /// Lets a command and its descendants find this server. It also makes Terragrunt read a
    /// dependency's outputs through `tofu`, because nothing else authenticates them.
    pub fn configure(&self, command: &mut Command) {
        self.agent.configure(command);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        // Wakes the listening thread, which then ends.
        let _ = UnixStream::connect(self.socket());
    }
}

fn accept(listener: &UnixListener, agent: &Weak<Agent>, is_stopped: &AtomicBool) {
    for stream in listener.incoming() {
        if is_stopped.load(Ordering::SeqCst) {
            return;
        }
        let Some(agent) = agent.upgrade() else { return };

        let shared = Arc::clone(&agent);
        let started =
            stream.and_then(|stream| thread::Builder::new().spawn(move || serve(&shared, &stream)));
        if let Err(error) = started {
            agent.warn_once(&format!("the agent failed to accept a request: {error}"));
            // Back off, so that running requests can free their file descriptors and threads.
            thread::sleep(Duration::from_millis(50));
        }
    }
}

fn serve(agent: &Agent, stream: &UnixStream) {
    let mut reads_messages = false;
    let mut respond = || -> Result<(Response, Payload)> {
        let invalid = |error: io::Error| {
            failure(message!(
                "invalid request to `keyhost exec`: ",
                then = error
            ))
        };
        let (request, mut payload) = protocol::read::<AgentRequest>(stream).map_err(invalid)?;
        reads_messages = request.reads_messages;

        if agent.options.releases_terminal {
            terminal::release_if_in_background()?;
        }
        Ok((handle(agent, request, &mut payload)?, payload))
    };

    // Writing fails if the client has exited. It then needs no response, so ignore the error.
    let _ = match respond() {
        Ok((Response::Plaintext, payload)) => {
            protocol::write(stream, &Response::Plaintext, &payload)
        }
        Ok((response, _)) => protocol::write(stream, &response, &[]),
        Err(error) => protocol::write(stream, &Response::failed(&error, reads_messages), &[]),
    };
}

impl Encryption {
    /// Prepares `tofu` with `arguments`, and unlocks the keys that it will need.
    ///
    /// # Errors
    /// As for [`Encryption::render`] and [`Agent::unlock`].
    pub fn command(
        &self,
        server: &Server,
        arguments: impl IntoIterator<Item = impl Into<OsString>>,
    ) -> Result<Command> {
        let mut words = vec![OsString::from("tofu")];
        words.extend(arguments.into_iter().map(Into::into));
        let invocation = Invocation::new(&words);

        let mut command = Command::new(&words[0]);
        command
            .args(&words[1..])
            .env(TF_ENCRYPTION, &*self.render(server.agent(), &invocation)?);
        server.configure(&mut command);

        if invocation.is_tofu()
            && self.access != Access::ReadOnly
            && !matches!(self.migration, Migration::To(_))
        {
            invocation.unlock(server.agent())?;
        }
        Ok(command)
    }
}

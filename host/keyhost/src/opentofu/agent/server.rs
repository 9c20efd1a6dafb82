//! Serves an agent on a Unix socket.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{env, io, thread};

use keyhost_secrets::message::message;
use tempfile::TempDir;

use super::protocol::{self, Payload, Request, Response};
use super::sessions::Agent;
use super::terminal;
use crate::error::{Result, failure};
use crate::opentofu::unit::enclosing::{INPUTS_VARIABLE, SOCKET_VARIABLE};

pub(crate) const SOCKET_NAME: &str = "run";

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
        let failed = |error: io::Error| failure(format!("failed to start the agent\n  {error}"));
        let (directory, listener) = listen(|_| Ok(())).map_err(failed)?;
        let server = Self {
            agent: agent.into(),
            directory,
            is_stopped: Arc::default(),
        };
        let serving = server.agent.socket.set(server.socket());
        serving.map_err(|_| failure("an agent can have only one server"))?;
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

impl Agent {
    /// See [`Server::configure`].
    pub(crate) fn configure(&self, command: &mut Command) {
        command.envs(self.socket.get().map(|path| (SOCKET_VARIABLE, path)));
        command.env("TG_NO_DEPENDENCY_FETCH_OUTPUT_FROM_STATE", "true");
        // Serializing fails only for a path that is not UTF-8. The error is ignored, because a
        // client's JSON request could not contain such a path either.
        let inputs = serde_json::to_string(&self.enclosing());
        command.env(INPUTS_VARIABLE, inputs.unwrap_or_default());
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        // Wakes the listening thread, which then ends.
        let _ = UnixStream::connect(self.socket());
    }
}

/// Listens in a new private directory under `XDG_RUNTIME_DIR`, the temporary directory or `/tmp`,
/// whichever works first. Socket paths have a short length limit, so not every directory works.
/// `check` can reject a new directory too.
pub(crate) fn listen(check: fn(&Path) -> io::Result<()>) -> io::Result<(TempDir, UnixListener)> {
    let listen_in = |parent: &Path| {
        let directory = tempfile::Builder::new()
            .prefix("keyhost-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)?;
        check(directory.path())?;
        let listener = UnixListener::bind(directory.path().join(SOCKET_NAME))?;
        Ok((directory, listener))
    };
    let runtime = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let mut parents = runtime
        .filter(|path| path.is_absolute())
        .into_iter()
        .chain([env::temp_dir()]);
    let found = parents.find_map(|parent| listen_in(&parent).ok());
    found.map_or_else(|| listen_in(Path::new("/tmp")), Ok)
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
        let (request, mut payload) = protocol::read::<Request>(stream).map_err(invalid)?;
        reads_messages = request.reads_messages;
        if agent.options.releases_terminal {
            terminal::release_if_in_background()?;
        }
        Ok((agent.handle(request, &mut payload)?, payload))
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

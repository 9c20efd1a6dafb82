//! Real servers on free loopback ports.

use std::net::{Ipv4Addr, SocketAddrV4, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::net::{self, AddressFamily, SocketType};
use tempfile::TempDir;

use crate::paths::tool;
use crate::process::eventually;

/// A server that runs until it is dropped.
pub struct Server {
    /// The server's port on 127.0.0.1.
    pub port: u16,
    process: Child,
    directory: TempDir,
}

impl Server {
    /// Starts `program` and waits until it accepts connections. `arguments` receives the port
    /// and a temporary directory.
    pub fn start(program: &str, arguments: impl Fn(&str, &str) -> Vec<String>) -> Self {
        // Retry, because another process can take the port before the server binds it.
        for _ in 0..5 {
            let directory = tempfile::tempdir().expect("directory");
            let port = free_port();
            let path = directory.path().to_str().expect("UTF-8");
            let process = Command::new(tool(program))
                .args(arguments(&port.to_string(), path))
                .current_dir(&directory)
                .stdout(Stdio::null())
                .spawn()
                .unwrap_or_else(|error| panic!("failed to start {program}: {error}"));
            let mut server = Self {
                port,
                process,
                directory,
            };

            let is_listening = || TcpStream::connect(("127.0.0.1", port)).is_ok();
            if eventually(|| server.has_exited() || is_listening()) && !server.has_exited() {
                return server;
            }
        }

        panic!("{program} did not start listening");
    }

    /// Starts Redis without persistence. `port_option` is `--port` or `--tls-port`.
    pub fn redis(port_option: &str, options: &[&str]) -> Self {
        Self::start("redis-server", |port, _| {
            let common = [port_option, port, "--bind", "127.0.0.1", "--save", ""];
            common
                .iter()
                .chain(options)
                .map(ToString::to_string)
                .collect()
        })
    }

    /// The server's URL with the given scheme.
    pub fn url(&self, scheme: &str) -> String {
        format!("{scheme}://127.0.0.1:{}", self.port)
    }

    /// The server's working directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn has_exited(&mut self) -> bool {
        self.process.try_wait().expect("wait").is_some()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A loopback port that nothing listens on.
pub fn free_port() -> u16 {
    // Bind without listening. A process that another test is starting can inherit the socket, and
    // an inherited listener would accept connections before the real server has started.
    let socket = net::socket(AddressFamily::INET, SocketType::STREAM, None).expect("socket");
    net::sockopt::set_socket_reuseaddr(&socket, true).expect("SO_REUSEADDR");
    net::bind(&socket, &SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).expect("free port");

    let address = net::getsockname(&socket).expect("address");
    SocketAddrV4::try_from(address).expect("IPv4").port()
}

//! The client against loopback servers.

mod exchanges;
mod proxies;
mod redaction;
mod server;
mod tls;

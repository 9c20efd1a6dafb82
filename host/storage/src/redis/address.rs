//! Parses a Redis URL, which can contain a password.

use redis::{ConnectionAddr, ConnectionInfo, IntoConnectionInfo, parse_redis_url};

use crate::error::StorageError;

pub(super) fn parse(url: &str) -> Result<ConnectionInfo, StorageError> {
    // Discard the parsers' errors, because they could quote the password.
    let url = parse_redis_url(url).ok_or_else(|| invalid_url("the URL is malformed"))?;
    if !matches!(url.scheme(), "redis" | "rediss") {
        return Err(invalid_url("the scheme must be redis:// or rediss://"));
    }
    if url.fragment().is_some() {
        return Err(invalid_url("the URL must not have a fragment (#)"));
    }
    url.into_connection_info()
        .map_err(|_| invalid_url("invalid host, port or database number"))
}

pub(super) fn host_and_port(address: &ConnectionAddr) -> String {
    match address {
        ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } => {
            if host.contains(':') {
                format!("[{host}]:{port}")
            } else {
                format!("{host}:{port}")
            }
        }
        _ => "the Redis server".to_owned(),
    }
}

pub(super) fn is_tls(address: &ConnectionAddr) -> bool {
    matches!(address, ConnectionAddr::TcpTls { .. })
}

pub(super) fn invalid_url(reason: &str) -> StorageError {
    StorageError::Address(reason.to_owned())
}

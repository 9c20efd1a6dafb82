//! Translates Redis errors into messages for the user.

use std::time::Duration;

use redis::{ErrorKind, RedisError};

use crate::error::StorageError;

/// Converts a Redis error. The result omits the server's message, because that can echo the
/// request, including a password or a value.
pub(super) fn to_storage_error(
    location: &str,
    timeout: Duration,
    error: &RedisError,
) -> StorageError {
    let unavailable = |reason: String| StorageError::Unavailable(location.to_owned(), reason);
    if error.kind() == ErrorKind::AuthenticationFailed {
        return unavailable(AUTHENTICATION_FAILED.to_owned());
    }
    if error.kind() == ErrorKind::Io {
        return unavailable(connection_reason(timeout, error));
    }
    // The `redis` crate has no error kind for a failed SELECT or a mismatched TLS client key, so
    // look for them in the message.
    let message = error.to_string();
    if message.contains("refused to switch database")
        && !message.contains("Authentication required")
    {
        return unavailable(SELECT_FAILED.to_owned());
    }
    if message.contains("KeyMismatch") {
        return unavailable("client_key does not belong to client_certificate".to_owned());
    }
    match error.code() {
        Some("NOAUTH" | "WRONGPASS") => unavailable(AUTHENTICATION_FAILED.to_owned()),
        Some("LOADING") => {
            unavailable("the server is still loading its data\nhelp: try again shortly".to_owned())
        }
        code => {
            let reason = code.map_or_else(|| client_reason(error), server_reason);
            StorageError::Failed(location.to_owned(), reason)
        }
    }
}

const SELECT_FAILED: &str = "cannot select the database\n\
    help: check the database number in the URL, and that the user may run SELECT";

const CLIENT_CERTIFICATE: &str = "the server requires a client certificate that it trusts\n\
    help: set client_certificate and client_key in the storage block";

const AUTHENTICATION_FAILED: &str =
    "authentication failed\nhelp: check the user name and password in the storage block";

fn connection_reason(timeout: Duration, error: &RedisError) -> String {
    if error.is_connection_refusal() {
        return "connection refused\nhelp: check the host and port, and that the server is running"
            .to_owned();
    }
    if error.is_timeout() {
        return format!(
            "timed out after {} s\n\
             help: check the host, port and network, and whether the server uses TLS",
            timeout.as_secs_f32()
        );
    }
    if error.is_connection_dropped() {
        return "the server closed the connection\n\
             help: use rediss:// for TLS and redis:// otherwise; with TLS, the server may also require client_certificate and client_key"
            .to_owned();
    }
    // This message comes from the operating system or from TLS, so it contains no request data.
    let text = error.to_string();
    if text.contains("CertificateRequired") || text.contains("UnknownCA") {
        return CLIENT_CERTIFICATE.to_owned();
    }
    if text.contains("certificate") {
        return format!(
            "the server's certificate was rejected ({text})\n\
             help: check the host name, or configure the server's CA certificate"
        );
    }
    format!("{text}\nhelp: check the host and port, and whether the server uses TLS")
}

fn server_reason(code: &str) -> String {
    match code {
        "NOPERM" => "permission denied\n\
             help: the user needs PING, GET, GETRANGE, SET, DEL, EXISTS and SCAN for keyhost:*"
            .to_owned(),
        "OOM" => "the server is out of memory".to_owned(),
        "MISCONF" => "the server cannot write to its disk".to_owned(),
        "READONLY" => "the server is a read-only replica\nhelp: use the primary".to_owned(),
        "MOVED" | "ASK" | "CLUSTERDOWN" | "CROSSSLOT" => {
            "Redis Cluster is not supported\nhelp: use a standalone server".to_owned()
        }
        "ERR" => {
            "the server returned an error, or is not Redis\nhelp: check the server's log".to_owned()
        }
        "WRONGTYPE" => "another program uses a key under keyhost:".to_owned(),
        code if code.len() <= 16 && code.bytes().all(|byte| byte.is_ascii_uppercase()) => {
            format!("the server returned {code}\nhelp: check the server's log")
        }
        _ => "the server returned an error\nhelp: check the server's log".to_owned(),
    }
}

fn client_reason(error: &RedisError) -> String {
    match error.kind() {
        ErrorKind::Parse | ErrorKind::UnexpectedReturnType => {
            "the server does not use the Redis protocol".to_owned()
        }
        _ => format!("the connection failed: {}", error.category()),
    }
}

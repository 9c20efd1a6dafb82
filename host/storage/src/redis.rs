//! The Redis store.

mod failure;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;
use std::{fmt, mem};

use keyhost_secrets::{file, shown_text, text};
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use redis::{
    Client, ClientTlsConfig, Cmd, Connection, ConnectionAddr, ConnectionInfo, ConnectionLike,
    FromRedisValue, IntoConnectionInfo, RedisError, TlsCertificates, cmd, parse_redis_url,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::{MAXIMUM_VALUE_LENGTH, StorageError, check_length};
use crate::storage::Storage;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A hint for how many keys the server examines in one `SCAN` call.
const SCAN_COUNT: usize = 1000;

/// The characters to percent-encode. They include the separator `:` and every character that is
/// special in a `SCAN` pattern.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The size limit of a PEM file: several times the size of a system's CA bundle.
const MAXIMUM_PEM_SIZE: usize = 8 << 20;

/// A store on a single Redis server (not a cluster). Values are stored under `keyhost:BUCKET:KEY`,
/// with the bucket and key percent-encoded.
///
/// Durability across server crashes depends on the server's configuration. One connection is kept
/// open between operations. The URL's user name and password stay in memory until the store is
/// dropped.
pub struct RedisStorage {
    client: Client,
    certificates: TlsCertificates,
    /// `HOST:PORT`
    place: String,
    timeout: Duration,
    idle: Mutex<Option<Connection>>,
}

impl RedisStorage {
    /// Uses the server at `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`. The `rediss://`
    /// scheme selects TLS, and verifies the server against the system's root certificates. The
    /// first operation opens the connection.
    pub fn new(url: &str) -> Result<Self, StorageError> {
        let info = parse_url(url)?;
        let place = host_and_port(info.addr());
        let client = Client::open(info).map_err(|_| invalid_url("the URL is malformed"))?;
        if is_tls(client.get_connection_info().addr()) {
            install_crypto_provider();
        }

        Ok(Self {
            client,
            certificates: TlsCertificates {
                client_tls: None,
                root_cert: None,
            },
            place,
            timeout: TIMEOUT,
            idle: Mutex::new(None),
        })
    }

    /// Trusts only the certificates in this PEM file, instead of the system's roots.
    ///
    /// # Errors
    /// [`StorageError::Authority`] if the file is unreadable or has no valid certificate, and
    /// [`StorageError::Address`] if the store does not use TLS.
    pub fn with_ca(mut self, path: &Path) -> Result<Self, StorageError> {
        self.require_tls()?;

        let unusable = |reason: String| StorageError::Authority(shown_text::path(path), reason);
        let pem = read_pem::<CertificateDer<'_>>(path, "certificate").map_err(unusable)?;
        self.certificates.root_cert = Some(pem);
        self.rebuild_client()
            .map_err(|_| unusable("the file contains an invalid certificate".to_owned()))
    }

    /// Authenticates with a PEM certificate chain and its PEM private key.
    ///
    /// # Errors
    /// If a file is unreadable or invalid, or the store does not use TLS.
    pub fn with_client_certificate(
        mut self,
        certificate: &Path,
        key: &Path,
    ) -> Result<Self, StorageError> {
        self.require_tls()?;

        let place = self.place.clone();
        let unusable = |path, reason: String| {
            let reason = format!("cannot use {}: {reason}", shown_text::path(path));
            StorageError::Unavailable(place.clone(), reason.into())
        };
        self.certificates.client_tls = Some(ClientTlsConfig {
            client_cert: read_pem::<CertificateDer<'_>>(certificate, "certificate")
                .map_err(|reason| unusable(certificate, reason))?,
            client_key: read_pem::<PrivateKeyDer<'_>>(key, "unencrypted private key")
                .map_err(|reason| unusable(key, reason))?,
        });

        self.rebuild_client()
            .map_err(|_| unusable(certificate, "invalid PEM".to_owned()))
    }

    fn require_tls(&self) -> Result<(), StorageError> {
        if !is_tls(self.client.get_connection_info().addr()) {
            return Err(invalid_url("a certificate file needs rediss://"));
        }
        Ok(())
    }

    fn rebuild_client(self) -> Result<Self, RedisError> {
        let info = self.client.get_connection_info().clone();
        let client = Client::build_with_tls(info, self.certificates.clone())?;
        Ok(Self { client, ..self })
    }

    /// Overrides the default timeout of 5 s for connecting and for each response. Must not be zero.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    fn execute<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, StorageError> {
        let mut connection = self.connection()?;
        let response = command
            .query(&mut connection)
            .map_err(|error| self.map_error(&error))?;

        // Reuse the connection only after a success. After an error, a late response could be
        // mistaken for the next command's.
        *self.idle.lock() = Some(connection);
        Ok(response)
    }

    /// Returns the idle connection if it is still alive, or opens a new one.
    fn connection(&self) -> Result<Connection, StorageError> {
        let idle = self.idle.lock().take();

        // Check the connection first instead of retrying, because a write must not be sent twice.
        if let Some(mut connection) = idle
            && connection.check_connection()
        {
            return Ok(connection);
        }

        self.connect().map_err(|error| self.map_error(&error))
    }

    fn connect(&self) -> Result<Connection, RedisError> {
        let connection = self.client.get_connection_with_timeout(self.timeout)?;
        connection.set_read_timeout(Some(self.timeout))?;
        connection.set_write_timeout(Some(self.timeout))?;
        Ok(connection)
    }

    fn map_error(&self, error: &RedisError) -> StorageError {
        failure::to_storage_error(&self.place, self.timeout, error)
    }
}

impl Storage for RedisStorage {
    fn get(&self, bucket: &str, key: &str) -> Result<Option<Vec<u8>>, StorageError> {
        let name = encode_name(bucket, key);
        let prefix: Vec<u8> =
            self.execute(cmd("GETRANGE").arg(&name).arg(0).arg(MAXIMUM_VALUE_LENGTH))?;

        // GETRANGE bounds the response size, but returns the same for a missing key and an empty
        // value. Distinguish them with GET rather than EXISTS: if another process sets the key in
        // between, EXISTS would make its value look empty.
        let value = if prefix.is_empty() {
            self.execute(cmd("GET").arg(&name))?
        } else {
            Some(prefix)
        };

        check_length(&self.place, value.as_deref().unwrap_or_default())?;
        Ok(value)
    }

    fn set(&self, bucket: &str, key: &str, value: &[u8]) -> Result<(), StorageError> {
        check_length(&self.place, value)?;
        self.execute(cmd("SET").arg(encode_name(bucket, key)).arg(value))
    }

    fn set_if_absent(&self, bucket: &str, key: &str, value: &[u8]) -> Result<bool, StorageError> {
        check_length(&self.place, value)?;
        let name = encode_name(bucket, key);
        let reply: Option<String> = self.execute(cmd("SET").arg(name).arg(value).arg("NX"))?;
        Ok(reply.is_some())
    }

    fn delete(&self, bucket: &str, key: &str) -> Result<(), StorageError> {
        self.execute(cmd("DEL").arg(encode_name(bucket, key)))
    }

    fn exists(&self, bucket: &str, key: &str) -> Result<bool, StorageError> {
        self.execute(cmd("EXISTS").arg(encode_name(bucket, key)))
    }

    fn keys(&self, bucket: &str) -> Result<Vec<String>, StorageError> {
        let pattern = name_pattern(bucket);
        // Collect into a set, because SCAN can return a key more than once.
        let mut keys = BTreeSet::new();
        let mut cursor = 0;

        loop {
            let mut scan = cmd("SCAN");
            scan.arg(cursor)
                .arg("MATCH")
                .arg(&pattern)
                .arg("COUNT")
                .arg(SCAN_COUNT);
            let (next, names): (u64, Vec<Vec<u8>>) = self.execute(&scan)?;
            keys.extend(names.iter().filter_map(|name| decode_name(bucket, name)));

            if next == 0 {
                return Ok(keys.into_iter().collect());
            }
            cursor = next;
        }
    }
}

impl fmt::Debug for RedisStorage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("RedisStorage")
            .field("place", &self.place)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

/// Installs *ring* as the default cryptography provider. rustls panics if several providers are
/// compiled in and none is the default.
fn install_crypto_provider() {
    // An error means that the process has already installed one.
    #[allow(deprecated, reason = "ring avoids a second cryptography library")]
    let _ = rustls::crypto::ring::default_provider().install_default();
}

/// Parses a Redis URL, which can contain a password.
fn parse_url(url: &str) -> Result<ConnectionInfo, StorageError> {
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

fn host_and_port(address: &ConnectionAddr) -> String {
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

fn is_tls(address: &ConnectionAddr) -> bool {
    matches!(address, ConnectionAddr::TcpTls { .. })
}

fn invalid_url(reason: &str) -> StorageError {
    StorageError::Address(reason.to_owned())
}

/// The name of a key on the server: `keyhost:BUCKET:KEY`.
fn encode_name(bucket: &str, key: &str) -> String {
    format!(
        "{}{}",
        name_prefix(bucket),
        utf8_percent_encode(key, ENCODED)
    )
}

/// A `SCAN` pattern that matches the names of one bucket.
fn name_pattern(bucket: &str) -> String {
    format!("{}*", name_prefix(bucket))
}

/// Extracts the key from a name. Returns `None` unless [`encode_name`] would produce exactly that
/// name for this bucket.
fn decode_name(bucket: &str, name: &[u8]) -> Option<String> {
    let encoded = name.strip_prefix(name_prefix(bucket).as_bytes())?;
    let key = percent_decode(encoded).decode_utf8().ok()?.into_owned();
    (encode_name(bucket, &key).as_bytes() == name).then_some(key)
}

fn name_prefix(bucket: &str) -> String {
    format!("keyhost:{}:", utf8_percent_encode(bucket, ENCODED))
}

/// Reads a PEM file that contains at least one `T`, called `item` in the error.
fn read_pem<T: PemObject>(path: &Path, item: &str) -> Result<Vec<u8>, String> {
    let pem = file::read_stream(path, MAXIMUM_PEM_SIZE).and_then(|bytes| text::decode(&bytes));
    let mut pem = pem.map_err(|error| error.to_string())?;

    T::from_pem_slice(pem.as_bytes()).map_err(|_| format!("the file contains no {item}"))?;
    Ok(mem::take(&mut *pem).into_bytes())
}

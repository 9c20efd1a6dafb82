//! The storage on a redis server.

mod address;
mod failure;
mod name;
#[cfg(test)]
mod tests;
mod tls;

use keyhost_secrets::shown_text;
use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use redis::{
    Client, ClientTlsConfig, Cmd, Connection, ConnectionLike, FromRedisValue, RedisError,
    TlsCertificates, cmd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::error::{LONGEST_VALUE, StorageError, check_length};
use crate::storage::Storage;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A hint for the server: how many keys one step of a scan looks at.
const SCAN_STEP: usize = 1000;

/// A storage on one redis server (no cluster), under the keys
/// `keyhost:BUCKET:KEY` with bucket and key percent-encoded.
///
/// How long values outlive a crash of the server is up to its configuration.
/// One connection is kept open between operations. The user name and the
/// password of the address stay in memory as long as this does.
pub struct RedisStorage {
    client: Client,
    certificates: TlsCertificates,
    /// `HOST:PORT`
    place: String,
    timeout: Duration,
    idle: Mutex<Option<Connection>>,
}

impl RedisStorage {
    /// A storage at `redis://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]`, or
    /// `rediss://` for TLS, where the roots of the system must vouch for the
    /// server. Nothing is connected before the first operation.
    pub fn new(url: &str) -> Result<Self, StorageError> {
        let info = address::parse(url)?;
        let place = address::place(info.addr());
        let client = Client::open(info).map_err(|_| address::wrong("the URL is malformed"))?;
        if address::is_tls(client.get_connection_info().addr()) {
            install_cryptography();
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

    /// Trusts the certificates of this PEM file alone, in place of the
    /// system's roots.
    ///
    /// # Errors
    /// [`StorageError::Authority`]: the file holds no certificates;
    /// [`StorageError::Address`]: the storage uses no TLS
    pub fn with_ca(mut self, path: &Path) -> Result<Self, StorageError> {
        let unusable = |reason: String| StorageError::Authority(shown_text::path(path), reason);
        self.require_tls()?;
        let pem = tls::read_pem::<CertificateDer<'_>>(path, "certificate").map_err(unusable)?;
        self.certificates.root_cert = Some(pem);
        self.rebuild_client()
            .map_err(|_| unusable("the file contains an invalid certificate".to_owned()))
    }

    /// Authenticates with a PEM certificate chain and its PEM private key.
    ///
    /// # Errors
    /// If a file is unreadable or invalid, or the storage does not use TLS.
    pub fn with_client_certificate(
        mut self,
        certificate: &Path,
        key: &Path,
    ) -> Result<Self, StorageError> {
        self.require_tls()?;
        let place = self.place.clone();
        let unusable = |path, reason: String| {
            let reason = format!("cannot use {}: {reason}", shown_text::path(path));
            StorageError::Unavailable(place.clone(), reason)
        };
        self.certificates.client_tls = Some(ClientTlsConfig {
            client_cert: tls::read_pem::<CertificateDer<'_>>(certificate, "certificate")
                .map_err(|reason| unusable(certificate, reason))?,
            client_key: tls::read_pem::<PrivateKeyDer<'_>>(key, "unencrypted private key")
                .map_err(|reason| unusable(key, reason))?,
        });
        self.rebuild_client()
            .map_err(|_| unusable(certificate, "invalid PEM".to_owned()))
    }

    fn require_tls(&self) -> Result<(), StorageError> {
        match address::is_tls(self.client.get_connection_info().addr()) {
            true => Ok(()),
            false => Err(address::wrong("a certificate file needs rediss://")),
        }
    }

    fn rebuild_client(self) -> Result<Self, RedisError> {
        let info = self.client.get_connection_info().clone();
        let client = Client::build_with_tls(info, self.certificates.clone())?;
        Ok(Self { client, ..self })
    }

    /// Waits this long for a connection and for every answer, in place of 5 s.
    /// Must be more than nothing.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    fn ask<T: FromRedisValue>(&self, command: &Cmd) -> Result<T, StorageError> {
        let mut connection = self.connection()?;
        let answer = command
            .query(&mut connection)
            .map_err(|error| self.explain(&error))?;
        // Not after an error: an answer that is still under way would be
        // taken for the next one.
        *self.idle.lock().unwrap_or_else(PoisonError::into_inner) = Some(connection);
        Ok(answer)
    }

    /// The idle connection while it lives, or else a new one.
    fn connection(&self) -> Result<Connection, StorageError> {
        let idle = self
            .idle
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        // Asked before use, because a write must not be sent twice.
        if let Some(mut connection) = idle
            && connection.check_connection()
        {
            return Ok(connection);
        }
        self.connect().map_err(|error| self.explain(&error))
    }

    fn connect(&self) -> Result<Connection, RedisError> {
        let connection = self.client.get_connection_with_timeout(self.timeout)?;
        connection.set_read_timeout(Some(self.timeout))?;
        connection.set_write_timeout(Some(self.timeout))?;
        Ok(connection)
    }

    fn explain(&self, error: &RedisError) -> StorageError {
        failure::explain(&self.place, self.timeout, error)
    }
}

impl Storage for RedisStorage {
    fn get(&self, bucket: &str, key: &str) -> Result<Option<Vec<u8>>, StorageError> {
        let name = name::of(bucket, key);
        let start: Vec<u8> = self.ask(cmd("GETRANGE").arg(&name).arg(0).arg(LONGEST_VALUE))?;
        // No value and an empty one have the same range, and another process may set one now.
        let value = match start.is_empty() {
            true => self.ask(cmd("GET").arg(&name))?,
            false => Some(start),
        };
        check_length(&self.place, value.as_deref().unwrap_or_default())?;
        Ok(value)
    }

    fn set(&self, bucket: &str, key: &str, value: &[u8]) -> Result<(), StorageError> {
        check_length(&self.place, value)?;
        self.ask(cmd("SET").arg(name::of(bucket, key)).arg(value))
    }

    fn set_if_absent(&self, bucket: &str, key: &str, value: &[u8]) -> Result<bool, StorageError> {
        let name = name::of(bucket, key);
        let done: Option<String> = self.ask(cmd("SET").arg(name).arg(value).arg("NX"))?;
        Ok(done.is_some())
    }

    fn delete(&self, bucket: &str, key: &str) -> Result<(), StorageError> {
        self.ask(cmd("DEL").arg(name::of(bucket, key)))
    }

    fn exists(&self, bucket: &str, key: &str) -> Result<bool, StorageError> {
        self.ask(cmd("EXISTS").arg(name::of(bucket, key)))
    }

    fn keys(&self, bucket: &str) -> Result<Vec<String>, StorageError> {
        let pattern = name::pattern(bucket);
        // A scan can show a key twice.
        let mut keys = BTreeSet::new();
        let mut cursor = 0;
        loop {
            let mut scan = cmd("SCAN");
            scan.arg(cursor)
                .arg("MATCH")
                .arg(&pattern)
                .arg("COUNT")
                .arg(SCAN_STEP);
            let (next, names): (u64, Vec<Vec<u8>>) = self.ask(&scan)?;
            keys.extend(names.iter().filter_map(|name| name::key(bucket, name)));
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

/// Without a choice, rustls panics where several providers are compiled in.
fn install_cryptography() {
    // An error means that the process has made its choice before.
    let _ = rustls::crypto::ring::default_provider().install_default();
}

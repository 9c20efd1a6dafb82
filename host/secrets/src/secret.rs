//! Secret bytes: wiped when dropped, never printed.

use std::fmt;
use std::sync::Arc;

use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::memory;

/// Secret bytes, shared by reference. They stay out of swap space as far as the system
/// lets the user lock memory, and are overwritten with zeros when the last reference is
/// dropped. `Debug` shows only their number.
#[derive(Clone)]
pub struct Secret(Arc<Bytes>);

#[derive(Clone)]
struct Bytes(Zeroizing<Vec<u8>>);

impl Drop for Bytes {
    fn drop(&mut self) {
        // `Zeroizing` then wipes the whole allocation at once, instead of byte by byte.
        self.0.clear();
    }
}

impl Secret {
    /// Takes over bytes; no other copy is made.
    pub fn new(bytes: Vec<u8>) -> Self {
        memory::lock(&bytes);
        Self(Arc::new(Bytes(Zeroizing::new(bytes))))
    }

    /// The bytes.
    pub fn expose(&self) -> &[u8] {
        &self.0.0
    }

    /// The bytes, to be changed: copied only where others share them.
    pub fn into_bytes(self) -> Zeroizing<Vec<u8>> {
        std::mem::take(&mut Arc::unwrap_or_clone(self.0).0)
    }

    /// The number of bytes.
    pub fn len(&self) -> usize {
        self.expose().len()
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.expose().is_empty()
    }
}

impl From<&[u8]> for Secret {
    fn from(bytes: &[u8]) -> Self {
        Self::new(bytes.to_vec())
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self::new(text.into_bytes())
    }
}

/// Compares in time that depends on the lengths alone.
impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.expose().ct_eq(other.expose()).into()
    }
}

impl Eq for Secret {}

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Secret({} bytes)", self.len())
    }
}

/// The keys of a key provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyPair {
    /// The key for new data.
    pub encryption_key: Secret,
    /// The key of existing data; absent where nothing is to be decrypted.
    pub decryption_key: Option<Secret>,
}

#[cfg(test)]
mod tests {
    use super::Secret;

    #[test]
    fn bytes_are_copied_only_where_they_are_shared() {
        let secret = Secret::new(b"abc".to_vec());
        let place = secret.expose().as_ptr();
        let shared = secret.clone();
        assert_ne!(shared.into_bytes().as_ptr(), place);
        assert_eq!(secret.into_bytes().as_ptr(), place);
    }

    #[test]
    fn debug_shows_no_byte() {
        let secret = Secret::from("hunter2".to_owned());
        assert_eq!(format!("{secret:?}"), "Secret(7 bytes)");
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn secrets_are_locked_into_memory() {
        let _secret = Secret::new(vec![1; 32 << 10]);
        let status = std::fs::read_to_string("/proc/self/status").expect("status");
        let locked = status.lines().find_map(|line| line.strip_prefix("VmLck:"));
        let kibibytes = locked.and_then(|line| line.trim().strip_suffix(" kB"));
        let kibibytes: usize = kibibytes.expect("VmLck").parse().expect("a number");
        assert!(kibibytes >= 32, "{kibibytes} KiB");
    }
}

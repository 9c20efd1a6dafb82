//! Records what a component does through host functions, and chooses its random bytes.

use keyhost_sandbox::observer::Instrument;
use keyhost_secrets::sha256::Digest;
use parking_lot::{Mutex, MutexGuard};

use crate::generator::request::ObservedRequest;

/// Where unusual bytes go in a salt.
#[derive(Clone, Copy)]
enum Place {
    Start,
    Middle,
    End,
}

/// Bytes that an encoding may lose or mistake for syntax. A few are enough, and a real salt may
/// have them, so a component that refuses an impossible salt such as all zeros still passes.
const UNUSUAL: [(Place, &[u8]); 12] = [
    (Place::Start, b"\0"),
    (Place::Start, b"\0\0\x01"),
    (Place::Middle, b"\0"),
    (Place::End, b"\0"),
    (Place::End, b"\x80\0\0"),
    // These are `++++` and `////` in base64.
    (Place::Start, b"\xfb\xef\xbe"),
    (Place::Start, b"\xff\xff\xff"),
    (Place::End, b"\xff\xff\xff"),
    (Place::Start, b" "),
    (Place::End, b"\n"),
    (Place::Middle, b"\"\\"),
    (Place::Middle, b"$:,"),
];

/// How many ordinary salts are tried besides the unusual ones.
const ORDINARY: usize = 4;

/// A choice of the bytes that `random-bytes` returns.
#[derive(Clone, Copy)]
pub(crate) struct Salt(usize);

impl Salt {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        (0..UNUSUAL.len() + ORDINARY).map(Self)
    }

    pub(super) fn number(self) -> u64 {
        self.0 as u64 + 1
    }

    /// Puts the unusual bytes, if any, into the result of one call for random bytes.
    pub(crate) fn apply(self, bytes: &mut [u8]) {
        let Some((place, unusual)) = UNUSUAL.get(self.0) else {
            return;
        };
        let Some(room) = bytes.len().checked_sub(unusual.len()) else {
            return;
        };
        let start = match place {
            Place::Start => 0,
            Place::Middle => room / 2,
            Place::End => room,
        };
        bytes[start..][..unusual.len()].copy_from_slice(unusual);
    }
}

pub(super) struct Recorder {
    salt: Option<Salt>,
    record: Mutex<Record>,
}

#[derive(Default)]
struct Record {
    request: Option<ObservedRequest>,
    remarks: Vec<String>,
    secrets: Option<Digest>,
    had_invalid_argument: bool,
    has_trapped: bool,
}

impl Recorder {
    pub(super) fn new(salt: Option<Salt>) -> Self {
        Self {
            salt,
            record: Mutex::default(),
        }
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock()
    }

    /// Records log or error messages.
    pub(super) fn remark(&self, messages: impl IntoIterator<Item = String>) {
        self.record().remarks.extend(messages);
    }

    /// Records a trap that counts as the failure of a request.
    pub(super) fn trap(&self, message: String) {
        let mut record = self.record();
        record.remarks.push(message);
        record.has_trapped = true;
    }

    pub(super) fn has_trapped(&self) -> bool {
        self.record().has_trapped
    }

    pub(super) fn remarks(&self) -> Vec<String> {
        self.record().remarks.clone()
    }

    /// A digest of the secrets that the component has read or supplied, if any.
    pub(super) fn secrets(&self) -> Option<Digest> {
        self.record().secrets
    }

    pub(super) fn request(&self) -> Option<ObservedRequest> {
        self.record().request.clone()
    }

    pub(super) fn had_invalid_argument(&self) -> bool {
        self.record().had_invalid_argument
    }
}

impl Instrument for Recorder {
    fn secret(&self, bytes: &[u8]) {
        let mut record = self.record();
        record.secrets = Some(super::digest(&(record.secrets, Digest::of(bytes))));
    }

    fn random_bytes(&self, bytes: &mut [u8]) {
        if let Some(salt) = self.salt {
            salt.apply(bytes);
        }
    }

    fn invalid_argument(&self) {
        self.record().had_invalid_argument = true;
    }

    fn unsent_request(&self, method: &str, url: &str, headers: &[(String, String)], body: &[u8]) {
        let mut record = self.record();
        let request = record.request.get_or_insert_default();
        request.add_http(method, url, headers, body);
    }
}

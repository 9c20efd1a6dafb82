//! The agent's wire format. A connection carries one request and one response. Each is a line of
//! JSON, optionally followed by a binary payload.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::path::PathBuf;

use keyhost_config::target::TargetName;
use keyhost_secrets::file;
use keyhost_secrets::secret::Secret;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::credentials::action::CredentialsAction;
use crate::error::{Blame, Error, Result, failure};
use crate::key_provider::metadata::StoredMetadata;
use crate::unit::caller::Caller;

/// Requests from keyhost 0.1.0 have no version. They count as version 0, a subset of this one.
pub(crate) const VERSION: u32 = 1;

/// The limit for the JSON line, which holds the metadata of a whole chain.
const MAXIMUM_HEADER_SIZE: usize = 8 << 20;

/// The limit for a message with a state or plan.
pub(crate) const MAXIMUM_SIZE: usize = 1 << 30;

#[derive(Serialize, Deserialize)]
pub(crate) struct Request {
    #[serde(default)]
    pub(crate) version: u32,
    /// The [identity](crate::unit::caller::identity) of the caller's configuration.
    pub(crate) config: PathBuf,
    #[serde(default)]
    pub(crate) caller: Caller,
    #[serde(alias = "wanted")]
    pub(crate) operation: Operation,
}

/// The strings are addresses of key providers.
#[derive(Serialize, Deserialize)]
pub(crate) enum Operation {
    /// Checks whether the agent serves this caller.
    Presence,
    /// The key for everything that `tofu` writes. Only version 0 sets the path.
    SharedKey(String, PathBuf),
    /// A new key for a single file.
    NewKey(String),
    /// The key of existing data.
    StoredKey(String, StoredMetadata),
    /// The key of existing data, if it is strong enough to protect new data too.
    LastingKey(String, StoredMetadata),
    /// Why some configured recipients get no copy of new keys, one per line.
    SkippedRecipients(String),
    Credentials {
        helper: Option<String>,
        action: CredentialsAction,
    },
    /// A call from the generated `TF_ENCRYPTION`, with the metadata that `tofu` sent.
    Tofu(Call, Option<StoredMetadata>),
}

/// Identifies a block of the generated `TF_ENCRYPTION`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    /// Whether a `keyhost.hcl` nearer to the caller takes precedence.
    pub(crate) lookup: bool,
    #[serde(with = "SerializedTarget")]
    pub(crate) target: TargetName,
    pub(crate) role: Role,
    pub(crate) plaintext: Plaintext,
    #[serde(default)]
    pub(crate) keys: Keys,
    /// Whether the purpose of the command is to give the state its configured readers.
    #[serde(default)]
    pub(crate) is_rekey: bool,
}

/// The keys that [`Role::Decrypt`] tries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Keys {
    /// The keys of the unit's configuration and, unless that is enforced or has a team key, of its
    /// parents.
    #[default]
    Usual,
    /// The keys of the unit's configuration and of its parents, without that exception.
    WithParents,
    /// Only the recovery identity.
    Recovery,
}

/// The unencrypted data that `TF_ENCRYPTION` allows. A unit's own configuration may be stricter.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Plaintext {
    pub(crate) states: bool,
    pub(crate) plans: bool,
    #[serde(default)]
    pub(crate) remote_states: RemoteDefault,
    /// Whether the user requested a migration that adds a method.
    pub(crate) is_migration: bool,
    /// Whether `tofu` writes states unencrypted, rather than only reading such states.
    #[serde(default)]
    pub(crate) writes_states: bool,
    #[serde(default)]
    pub(crate) new_plans: NewPlans,
}

/// How `TF_ENCRYPTION` treats a plan that `tofu` saves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NewPlans {
    /// It encrypts the plan, or the user asked to migrate away from keyhost.
    #[default]
    AsRequested,
    /// It selects the `unencrypted` method.
    Unencrypted,
    /// It has no `plan` target, so only the module's own `plan` block can encrypt the plan.
    Absent,
}

/// How `TF_ENCRYPTION` treats a `terraform_remote_state` that has no method of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RemoteDefault {
    /// It requires encryption, or the command reads no remote state.
    #[default]
    Encrypted,
    /// It also accepts unencrypted states.
    Unencrypted,
    /// It has no default, so only the module's own default can require encryption.
    Absent,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TargetName")]
enum SerializedTarget {
    State,
    Plan,
    Remote(String),
    Storage,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Role {
    /// The key provider of the method that encrypts, which `tofu` uses with `aad`.
    Write {
        aad: Vec<u8>,
        decryption: Decryption,
        /// The names under which a state gets the metadata: this provider's, then those of the
        /// copies. Empty if the command writes no state, or migrates it.
        #[serde(default)]
        written_keys: Vec<String>,
    },
    /// A key provider that stores the same metadata under the common name.
    Copy,
    /// The key provider of a method that only decrypts.
    Read { config: PathBuf, provider: String },
    /// A key provider that passes stored metadata on for [`Role::Decrypt`].
    Record,
    /// The last fallback: an external method that has the agent try every applicable key.
    Decrypt,
    /// That method's `encrypt_command`, which always fails.
    Encrypt,
    /// A key provider that only lets the agent refuse a unit that must be encrypted.
    Probe,
    /// Terragrunt's `tofu`, whose call goes to this socket instead of the agent.
    Relay(PathBuf),
}

/// Whether a key provider returns the key of stored data.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Decryption {
    /// It fails without that key.
    Required,
    /// Without that key, a fallback takes over.
    Optional,
    /// A fallback always takes over, which makes `tofu` rewrite the state.
    Never,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    /// The caller has another configuration, or other variables, and must derive its keys itself.
    Declined,
    /// Like `Declined`, because the file at this path has changed. Only for [`Operation::Tofu`],
    /// whose sender is the same program as the agent.
    Outdated(OsString),
    Key(HexKey, StoredMetadata),
    KeyPair {
        encryption: HexKey,
        decryption: Option<HexKey>,
        metadata: StoredMetadata,
    },
    Text(Zeroizing<String>),
    /// The payload holds the result.
    Plaintext,
    Failed(String, Blame),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct HexKey(Zeroizing<String>);

impl HexKey {
    pub(crate) fn new(key: &Secret) -> Self {
        Self(hex::encode(key.expose()).into())
    }

    pub(crate) fn decode(self) -> Result<Secret> {
        let key = hex::decode(self.0.as_bytes()).map(Secret::new);
        key.map_err(|_| unexpected_response())
    }
}

pub(crate) type Payload = Zeroizing<Vec<u8>>;

pub(crate) fn write(
    mut stream: impl Write,
    header: &impl Serialize,
    payload: &[u8],
) -> io::Result<()> {
    stream.write_all(&Zeroizing::new(serde_json::to_vec(header)?))?;
    stream.write_all(b"\n")?;
    stream.write_all(payload)
}

/// Reads a message up to the end of the stream.
pub(crate) fn read<T: DeserializeOwned>(stream: impl Read) -> io::Result<(T, Payload)> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u32,
    }

    let invalid = |message: &str| io::Error::new(io::ErrorKind::InvalidData, message);
    let mut bytes = file::read_from(stream, MAXIMUM_SIZE)?;
    let length = memchr::memchr(b'\n', &bytes).map_or(bytes.len(), |end| end + 1);
    if length > MAXIMUM_HEADER_SIZE {
        return Err(invalid("the message is too long"));
    }
    if let Ok(Versioned { version }) = serde_json::from_slice(&bytes[..length])
        && version > VERSION
    {
        return Err(invalid(&format!(
            "protocol version {version} is newer than {VERSION}\nhelp: use the same version of keyhost inside and outside `keyhost exec`"
        )));
    }
    // The parser's own message could quote a secret.
    let header =
        serde_json::from_slice(&bytes[..length]).map_err(|error| match error.is_eof() {
            true => io::ErrorKind::UnexpectedEof.into(),
            false => invalid("the message is malformed"),
        })?;
    bytes.drain(..length);
    Ok((header, bytes))
}

pub(crate) fn unexpected_response() -> Error {
    failure("unexpected response from `keyhost exec`")
}

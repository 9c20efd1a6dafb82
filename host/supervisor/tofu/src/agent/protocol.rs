//! The calls that `tofu` makes to the agent, and the private socket that carries them.
//!
//! `tofu` does not connect itself. The `external` key providers and methods in the generated
//! `TF_ENCRYPTION` start keyhost with a [`Callback`] as its argument, and that process forwards the
//! [`Call`] in it. [`keyhost_keys::agent::protocol`] has the messages.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use keyhost_call::socket::is_private;
use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::agent::protocol::{RELEASE, Request};
use keyhost_keys::error::{Error, Result, failure, plain_failure};
use keyhost_providers::metadata::StoredMetadata;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::state_resolution::caller::Caller;

pub(crate) const SOCKET_NAME: &str = "run";

pub(crate) const CALL_OPTION: &str = "--keyhost-call";

pub(crate) type AgentRequest = Request<Caller, Call>;

/// The settings of one key provider or method in the generated `TF_ENCRYPTION`. They are encoded in
/// its command line, and tell keyhost what `tofu` is calling it for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    /// Whether a `keyhost.hcl` nearer to the caller takes precedence.
    pub(crate) lookup: bool,
    #[serde(with = "SerializedTarget")]
    pub(crate) target: TargetName,
    pub(crate) role: Role,
    pub(crate) plaintext: AllowedPlaintext,
    pub(crate) keys: DecryptionKeys,
    /// Whether the command re-encrypts the state, as `keyhost rekey` does, and so is expected to
    /// change its readers to the configured ones.
    pub(crate) is_rekey: bool,
    /// Whether `--migrate-from` accepts states that have another key than the configured one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) accepts_other_key: bool,
    /// Set if keyhost itself started `tofu`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expected: Option<Box<Expected>>,
}

impl Call {
    /// A call that no generated `TF_ENCRYPTION` has made. It allows nothing unusual.
    pub(crate) fn new(target: TargetName, role: Role) -> Self {
        Self {
            lookup: false,
            target,
            role,
            plaintext: AllowedPlaintext::default(),
            keys: DecryptionKeys::Usual,
            is_rekey: false,
            accepts_other_key: false,
            expected: None,
        }
    }

    /// Whether this is the request for a new key that `tofu` makes when it starts. The agent checks
    /// the key then, before any resource changes. A `tofu` that encrypts nothing makes none.
    pub(crate) fn is_first(&self, stored: Option<&StoredMetadata>) -> bool {
        stored.is_none() && matches!(self.role, Role::Write { .. } | Role::Export)
    }

    /// Whether `tofu` tries to write a state or plan to which it has only read access. A write to a
    /// remote state fails too, but means that a data source names a state that does not exist.
    pub(crate) fn exceeds_access(&self) -> bool {
        matches!(self.role, Role::Encrypt) && !matches!(self.target, TargetName::Remote(_))
    }
}

/// The keys that [`Role::Decrypt`] tries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DecryptionKeys {
    /// Those of the module's own configuration.
    #[default]
    Usual,
    /// Also those of its parents, for `--migrate-from parent`.
    WithParents,
    /// Also that of the team key file at this absolute path, for `--migrate-from FILE`.
    WithKeyFile(PathBuf),
    /// Only the recovery identity.
    Recovery,
}

/// The unencrypted data that `TF_ENCRYPTION` allows.
///
/// A wrapper such as Terragrunt passes one `TF_ENCRYPTION` to modules whose own configurations may
/// be stricter. The agent refuses such a module.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AllowedPlaintext {
    /// Whether `tofu` reads unencrypted states.
    pub(crate) states: bool,
    /// Whether `tofu` reads unencrypted plans.
    pub(crate) plans: bool,
    pub(crate) remote_states: RemoteDefault,
    /// The data sources that have a target of their own, and whether it accepts unencrypted states.
    /// Empty unless [`Role::lists_sources`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) sources: BTreeMap<String, bool>,
    /// Whether the user requested a migration that adds a method to a target. That excuses reading
    /// unencrypted data, unless the module's target is `enforced`.
    pub(crate) is_migration: bool,
    /// Whether `tofu` writes states unencrypted, rather than only reading such states.
    pub(crate) writes_plaintext_states: bool,
    pub(crate) new_plans: NewPlans,
}

/// How `TF_ENCRYPTION` treats a plan that `tofu` saves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NewPlans {
    /// `TF_ENCRYPTION` encrypts the plan.
    #[default]
    AsRequested,
    /// `TF_ENCRYPTION` selects the `unencrypted` method.
    Unencrypted,
    /// `TF_ENCRYPTION` has no `plan` target, so only the module's own `plan` block can encrypt the
    /// plan.
    Absent,
}

/// How `TF_ENCRYPTION` treats a `terraform_remote_state` that has no method of its own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RemoteDefault {
    /// `TF_ENCRYPTION` requires encryption, or the command reads no remote state.
    #[default]
    Encrypted,
    /// `TF_ENCRYPTION` also accepts unencrypted states.
    Unencrypted,
    /// `TF_ENCRYPTION` has no default for remote states, so only the default in the module's own
    /// `encryption` block can require encryption.
    Absent,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TargetName")]
enum SerializedTarget {
    State,
    Plan,
    Remote(String),
    /// keyhost's own store, which `tofu` does not know.
    Storage,
}

/// What one block of the generated `TF_ENCRYPTION` is for. `encryption::writer` combines them.
///
/// A writable target starts with an `aes_gcm` method whose key comes from `Write`. Its fallbacks
/// get their keys from `Read`, and the last one is usually `Decrypt`. For example, if a method was
/// renamed, `tofu` sends the state's metadata to the key providers, fails to decrypt with their
/// keys, and then passes the ciphertext to `Decrypt`. A target that must not be written
/// starts with `Encrypt` instead.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Role {
    /// The key provider of the method that encrypts.
    Write {
        /// That method's associated data. The agent refuses a module whose own method has another.
        aad: Vec<u8>,
        decryption: Decryption,
        /// The metadata keys that a written state will have: first this provider's, then those of
        /// the [`Role::Copy`] providers. Empty if the command writes no state, or migrates it.
        /// The agent checks that the module's own `encryption` block could read such a state.
        written_keys: Vec<String>,
    },
    /// A key provider that stores a copy of the encrypting provider's metadata under another
    /// metadata key, such as the one that a module's committed `encryption` block reads.
    Copy,
    /// The key provider of a method that only decrypts. `config` is the identity of its
    /// configuration, as lossy UTF-8.
    Read { config: String, provider: String },
    /// A key provider that only passes stored metadata to the agent, which records it for
    /// [`Role::Decrypt`].
    Record,
    /// The last fallback: an external method that has the agent try every applicable key.
    Decrypt,
    /// The `encrypt_command` of a method that must not write. It always fails, and says why.
    Encrypt,
    /// A key provider whose key is never used. Its request gives the agent a chance to refuse a
    /// unit that must be encrypted.
    Probe,
    /// Like `Probe`, when `tofu` encrypts with copies of a configuration's blocks, instead of keys
    /// from the agent.
    Export,
    /// A key provider whose key is never used. Its request lets the agent check [`Call::expected`]
    /// for a command that needs no key.
    Check,
    /// The program that Terragrunt runs in place of `tofu`. Its call goes to this socket instead of
    /// the agent.
    Relay(PathBuf),
    /// This key provider, as a committed block names it. It both encrypts and decrypts.
    #[serde(skip)]
    Block(Address),
}

impl Role {
    /// Whether the call has [`AllowedPlaintext::sources`]. One call at the start of `tofu` is
    /// enough, and keeps `TF_ENCRYPTION` small. Without such a call, no data source is checked by
    /// name.
    pub(crate) fn lists_sources(&self, target: &TargetName) -> bool {
        matches!((self, target), (Self::Write { .. }, TargetName::State))
    }
}

/// Whether a key provider returns the key of stored data.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Decryption {
    /// The provider returns the key, and fails if it cannot. This is for a target that keeps the
    /// module's own fallbacks, and so lacks [`Role::Decrypt`].
    Required,
    /// The provider returns the key if it can. Otherwise a fallback decrypts the data.
    Optional,
    /// The provider never returns the key, so a fallback decrypts the data, which makes `tofu`
    /// rewrite the state.
    Never,
}

/// The settings with which keyhost started `tofu`. The program may be a version manager's shim,
/// which sets its own environment variables.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Expected {
    pub(crate) directory: OsString,
    pub(crate) data_directory: OsString,
    pub(crate) workspace: String,
    /// If this is false, the command accesses no state, and any workspace will do.
    pub(crate) has_state: bool,
    /// Whether the command can read a state, but must not install the resource providers that it
    /// names, which keyhost does not need. keyhost gives such an `init` one empty `-plugin-dir`,
    /// and `tofu` also searches any others.
    pub(crate) forbids_providers: bool,
}

impl Expected {
    /// Names the first setting with which `tofu` did not run as keyhost intended.
    pub(crate) fn difference(&self, caller: &Caller) -> Option<&'static str> {
        let differs = |own: &OsString, other: &Path| canonical(own.as_ref()) != canonical(other);
        if differs(&self.directory, caller.directory()) {
            Some("the working directory")
        } else if differs(&self.data_directory, &caller.data_directory()) {
            Some("TF_DATA_DIR")
        } else if self.has_state && self.workspace != caller.workspace() {
            Some("TF_WORKSPACE")
        } else if self.forbids_providers && caller.command.values("plugin-dir").len() > 1 {
            Some("-plugin-dir")
        } else if caller.command.inherits_subject() {
            // keyhost removes `TF_CLI_ARGS…`, so the shim has added a state file or a resource.
            Some("TF_CLI_ARGS")
        } else {
            None
        }
    }
}

/// Listens in a new private directory under `XDG_RUNTIME_DIR`, the temporary directory or `/tmp`,
/// whichever works first. Socket paths have a short length limit, and some file systems ignore
/// modes, so not every directory works. `check` can reject a new directory too.
pub(crate) fn listen(check: fn(&Path) -> io::Result<()>) -> io::Result<(TempDir, UnixListener)> {
    let listen_in = |parent: &Path| {
        let directory = tempfile::Builder::new()
            .prefix("keyhost-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)?;
        if !is_private(directory.path()) {
            return Err(io::Error::other(message!(
                "cannot create a private directory in {}",
                shown_text::path(parent),
                help = "set XDG_RUNTIME_DIR to a directory on a file system with Unix owners and modes"
            )));
        }

        check(directory.path())?;
        let listener = UnixListener::bind(directory.path().join(SOCKET_NAME))?;
        Ok((directory, listener))
    };

    let runtime = env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    runtime
        .filter(|path| path.is_absolute())
        .into_iter()
        .chain([env::temp_dir()])
        .find_map(|parent| listen_in(&parent).ok())
        .map_or_else(|| listen_in(Path::new("/tmp")), Ok)
}

/// A call from `tofu`, made because of the settings that
/// [`Encryption`](crate::Encryption) generated. Its arguments are `external --keyhost-call VALUE`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Callback {
    /// The release that generated the call. No other one may interpret it.
    release: String,
    pub(crate) config: PathBuf,
    pub(crate) call: Call,
}

impl FromStr for Callback {
    type Err = Error;

    fn from_str(value: &str) -> Result<Self> {
        // If keyhost is replaced during an apply, this fails the next request. `tofu` has the key for
        // writing by then. It makes a further request only in the first apply of a local state, to read its
        // own snapshot, and if that fails it saves the state as `errored.tfstate`.
        match serde_json::from_str::<Self>(value) {
            Ok(callback) if callback.release == RELEASE => Ok(callback),
            _ => Err(failure(message!(
                "TF_ENCRYPTION was not generated by this version of keyhost",
                help = "start `keyhost exec` again, with the same version that tofu starts; if tofu has left an errored.tfstate, push that first"
            ))),
        }
    }
}

impl Callback {
    pub(crate) fn new(config: PathBuf, call: Call) -> Self {
        Self {
            release: RELEASE.to_owned(),
            config,
            call,
        }
    }

    /// Parses the `--keyhost-call` option in a program's arguments. Returns `None` if it is
    /// absent, or has no value after it.
    ///
    /// # Errors
    /// If the option is present but its value is invalid.
    pub fn from_arguments(arguments: impl IntoIterator<Item = OsString>) -> Result<Option<Self>> {
        arguments
            .into_iter()
            .skip_while(|word| word != CALL_OPTION)
            .nth(1)
            .map(|value| value.to_string_lossy().parse())
            .transpose()
    }

    /// The call that the stand-in for `tofu` makes to reach `socket`. Only its role is used.
    pub(crate) fn relay(socket: PathBuf) -> Self {
        let call = Call::new(TargetName::State, Role::Relay(socket));
        Self::new(PathBuf::new(), call)
    }

    pub(crate) fn to_arguments(&self) -> Result<[String; 3]> {
        Ok([
            "external".to_owned(),
            CALL_OPTION.to_owned(),
            to_ascii(&serde_json::to_string(self).map_err(plain_failure)?),
        ])
    }

    /// Whether the agent had [`Options::lookup`](crate::Options::lookup) enabled.
    pub fn uses_lookup(&self) -> bool {
        self.call.lookup
    }
}

/// Escapes the other characters of a JSON text. `tofu` would convert them to Unicode NFC, and a path
/// would then name another file.
fn to_ascii(json: &str) -> String {
    let mut escaped = String::new();
    for unit in json.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) if byte.is_ascii() => escaped.push(byte.into()),
            _ => escaped += &format!("\\u{unit:04x}"),
        }
    }
    escaped
}

//! Checks that a `tofu` that keyhost started works on the intended state. The program may be a
//! version manager's shim, which sets its own environment variables.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::Secret;
use serde::{Deserialize, Serialize};

use super::protocol::{Call, HexKey, Response, Role};
use super::sessions::Agent;
use crate::error::{Result, failure};
use crate::keys::key_provider::cache::lock;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::opentofu::unit::caller::{Caller, canonical};

/// The settings with which keyhost started `tofu`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Expected {
    pub(crate) directory: OsString,
    pub(crate) data_directory: OsString,
    pub(crate) workspace: String,
    /// If this is false, the command accesses no state, and any workspace will do.
    pub(crate) has_state: bool,
}

/// A setting that did not reach `tofu`.
#[derive(Clone)]
pub(crate) struct Overridden {
    pub(crate) setting: &'static str,
    /// The data directory that `tofu` used.
    pub(crate) data_directory: PathBuf,
}

impl Agent {
    /// Refuses a caller that differs from [`Call::expected`], and responds to [`Role::Check`].
    pub(super) fn check_expected(&self, call: &Call, caller: &Caller) -> Result<Option<Response>> {
        if let Some(expected) = &call.expected
            && let Some(setting) = expected.difference(caller)
        {
            let key = ((&expected.directory).into(), expected.workspace.clone());
            let mut activity = lock(&self.activity);
            activity.entry(key).or_default().refusals.overridden = Some(Overridden {
                setting,
                data_directory: caller.data_directory(),
            });
            return Err(failure(format!("a wrapper of tofu overrides {setting}")));
        }
        if !matches!(call.role, Role::Check) {
            return Ok(None);
        }
        Ok(Some(Response::KeyPair {
            encryption: HexKey::new(&Secret::new(random::bytes(32).map_err(failure)?)),
            decryption: None,
            metadata: StoredMetadata::new(),
        }))
    }
}

impl Expected {
    fn difference(&self, caller: &Caller) -> Option<&'static str> {
        let differs = |own: &OsString, other: &Path| canonical(own.as_ref()) != canonical(other);
        if differs(&self.directory, caller.directory()) {
            Some("the working directory")
        } else if differs(&self.data_directory, &caller.data_directory()) {
            Some("TF_DATA_DIR")
        } else if self.has_state && self.workspace != caller.workspace() {
            Some("TF_WORKSPACE")
        } else {
            caller.command.inherits_subject().then_some("TF_CLI_ARGS")
        }
    }
}

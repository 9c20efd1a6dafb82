//! Reports how a state in its backend is encrypted.

use keyhost_config::target::TargetName;
use keyhost_secrets::shown_text::fit;
use serde::Serialize;

use super::encryption::is_unencrypted;
use super::module::Module;
use super::process::{NO_STATE, UNENCRYPTED};
use crate::error::Result;
use crate::readers::{RECOVERY_KEY, Readers};
use crate::state::drift::Drift;

/// The encryption of one state.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// Whether the workspace has a state.
    pub exists: bool,
    /// Whether the state is encrypted.
    pub encrypted: bool,
    /// The method with which this user decrypted it.
    pub method: Option<String>,
    /// The key providers, by the names under which the state stores their metadata.
    pub providers: Vec<String>,
    /// The age recipients, according to that unauthenticated metadata.
    #[serde(flatten)]
    pub readers: Readers,
    /// How the state differs from the configuration. Empty if it matches.
    pub problems: Vec<String>,
}

impl Module<'_> {
    /// Reads the state of a workspace and compares it with the configuration. Nothing is locked
    /// or written.
    ///
    /// # Errors
    /// If the backend cannot be read or the configuration cannot be used.
    pub fn status(&self, workspace: &str) -> Result<Status> {
        let session = self.server.agent().module_in(&self.directory, workspace)?;
        let read = self.read(workspace)?;
        if read.process.failed_with(NO_STATE) {
            return Ok(Status::default());
        }
        if !read.process.succeeded
            && read.failure.is_none()
            && !read.process.failed_with(UNENCRYPTED)
        {
            return Err(read.process.error("tofu failed to read the state"));
        }
        let mut status = Status {
            exists: true,
            encrypted: read.method.is_some() || read.failure.is_some(),
            providers: read
                .stored
                .keys()
                .filter(|key| *key != RECOVERY_KEY)
                .map(|key| fit(key))
                .collect(),
            readers: Readers::of(&read.stored),
            problems: Vec::from_iter(read.failure),
            method: None,
        };
        if status.encrypted == is_unencrypted(session.config(), &TargetName::State) {
            let problem = match status.encrypted {
                true => "the configuration leaves states unencrypted",
                false => "anyone with access to the backend can read it",
            };
            status.problems.push(problem.to_owned());
        }
        if let Some((method, is_current)) = read.method {
            if !is_current {
                status
                    .problems
                    .push(format!("only the fallback {method} decrypts it"));
            }
            status.method = Some(method);
        }
        if (status.method.is_some() || !status.readers.recipients.is_empty())
            && let Some(address) = session.config().target(&TargetName::State)?.methods[0]
                .method
                .key_provider()
        {
            status
                .problems
                .extend(Drift::of(session.providers(), address, &read.stored)?.describe());
        }
        Ok(status)
    }
}

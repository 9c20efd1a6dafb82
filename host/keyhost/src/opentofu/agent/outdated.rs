//! Tells the user to restart when a configuration changes under a running agent.
//!
//! A restart is needed because the agent withholds its secrets from files written after it started,
//! and because the running command's `TF_ENCRYPTION` cannot be updated.

use std::path::{Path, PathBuf};

use keyhost_secrets::message::{Explain, message};

use super::sessions::Agent;
use crate::error::Error;
use crate::keys::key_provider::cache::lock;
use crate::opentofu::unit::caller::identity;
use crate::opentofu::unit::error::shown;

const HELP: &str = "exit the shell, or end the command, and start `keyhost exec` again";

impl Agent {
    /// Returns the changed file that keeps the agent from serving a configuration, if there is one,
    /// and warns about it. The warning is not repeated until the configuration has been served
    /// again.
    pub(super) fn report_change(&self, config: &Path) -> Option<PathBuf> {
        let file = identity(&self.resolver.loader.changed_file(config)?);
        if lock(&self.outdated).insert(identity(config)) {
            self.options.callbacks.warn(
                &message!(
                    "{} changed after `keyhost exec` started, so keyhost may prompt for each key",
                    shown(&file),
                    help = "{HELP}"
                )
                .to_string(),
            );
        }
        Some(file)
    }
}

/// Adds the changed `file` to the causes of `error`, and replaces the error's help, which assumes
/// that `TF_ENCRYPTION` is current. If the failure has another cause, it recurs after the restart
/// and shows its own help then.
pub(crate) fn explain(error: &Error, file: &Path) -> Error {
    let cause = format!("{} changed after `keyhost exec` started", shown(file));
    let message = error.explain().without_help().cause(&cause).help(HELP);
    Error::Other {
        message,
        blame: error.blame(),
    }
}

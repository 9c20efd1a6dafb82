//! Tells the user to restart when a configuration changes under a running agent.
//!
//! The agent withholds its secrets from files written after it started, and the command's
//! `TF_ENCRYPTION` is fixed.

use std::path::{Path, PathBuf};

use keyhost_secrets::message;

use super::sessions::Agent;
use crate::error::Error;
use crate::key_provider::cache::lock;
use crate::unit::caller::identity;
use crate::unit::error::shown;

const HELP: &str = "exit the shell, or end the command, and start `keyhost exec` again";

impl Agent {
    /// The changed file that keeps the agent from serving a configuration, if there is one. It warns
    /// once, until the configuration has been served again.
    pub(super) fn report_change(&self, config: &Path) -> Option<PathBuf> {
        let file = identity(&self.resolver.loader.changed_file(config)?);
        if lock(&self.outdated).insert(identity(config)) {
            self.options.callbacks.warn(&format!(
                "{} changed after `keyhost exec` started, so keyhost may prompt for each key\nhelp: {HELP}",
                shown(&file)
            ));
        }
        Some(file)
    }
}

/// Adds the change to the causes of a failure, and replaces its help, which assumes that
/// `TF_ENCRYPTION` is current. A failure with another cause recurs after the restart.
pub(crate) fn explain(error: &Error, file: &Path) -> Error {
    let message = format!(
        "{}\n  {} changed after `keyhost exec` started\nhelp: {HELP}",
        message::without_help(&error.to_string()),
        shown(file)
    );
    Error::Run {
        message,
        blame: error.blame(),
    }
}

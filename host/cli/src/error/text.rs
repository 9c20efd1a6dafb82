//! Formats an error and its causes.

use std::io::{self, ErrorKind};

use keyhost::credentials::object::ObjectError;
use keyhost::envelope::EnvelopeError;
use keyhost::error::Blame;
use keyhost::external_key_provider::ExternalError;
use keyhost_config::source::ConfigError;
use keyhost_sandbox::component::Refused;
use keyhost_secrets::message;

use super::{StartFailed, UsageError};

/// Formats the error and each cause on its own line, followed by any `help:` lines that they
/// contain.
pub(crate) fn lines(error: &anyhow::Error) -> String {
    let causes: Vec<_> = error.chain().map(ToString::to_string).collect();
    message::arrange(&causes.join("\n  "))
}

/// Like [`lines`], with general help if no cause has any.
pub(crate) fn with_help(error: &anyhow::Error) -> String {
    message::with_help(&lines(error), general_help(error))
}

/// Formats the error on one line, for use as the value of a JSON field.
pub(crate) fn one_line(error: &anyhow::Error) -> String {
    message::one_line(&lines(error))
}

fn general_help(error: &anyhow::Error) -> Option<&'static str> {
    if let Some(error) = error.downcast_ref::<keyhost::Error>() {
        error.help()
    } else if let Some(error) = error.downcast_ref::<EnvelopeError>() {
        keyhost::Error::from(error.clone()).help()
    } else if let Some(error) = error.downcast_ref::<ConfigError>() {
        match error.is_unreadable() {
            true => Some("check the path and the file's permissions"),
            false => Blame::Configuration.help(),
        }
    } else if error.is::<Refused>() {
        Blame::Component.help()
    } else if error.is::<ObjectError>() {
        Some("pass a JSON object with a `token` string on standard input")
    } else if error.is::<ExternalError>() {
        Some("`keyhost external` is for tofu to run; to try a key provider, use `keyhost provide`")
    } else if error.is::<UsageError>() {
        Some("run the command with --help to see its usage")
    } else if error.is::<StartFailed>() {
        Some("check that the program is installed, executable and in PATH")
    } else {
        match error.downcast_ref::<io::Error>()?.kind() {
            ErrorKind::NotFound | ErrorKind::IsADirectory | ErrorKind::NotADirectory => {
                Some("check the path")
            }
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => {
                Some("check the permissions of the file and its directory")
            }
            ErrorKind::StorageFull | ErrorKind::QuotaExceeded => {
                Some("free some disk space, then try again")
            }
            _ => None,
        }
    }
}

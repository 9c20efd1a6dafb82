//! Collects the causes and advice of an error.

use std::error::Error;
use std::io::{self, ErrorKind};

use keyhost::credentials::object::ObjectError;
use keyhost::envelope::EnvelopeError;
use keyhost::error::Blame;
use keyhost::external_key_provider::ExternalError;
use keyhost_config::source::ConfigError;
use keyhost_sandbox::component::Refused;
use keyhost_secrets::message::{Explain, Message};

use super::{StartFailed, UsageError};

/// The message of an error and of its chain of sources.
pub(crate) fn explain(error: &anyhow::Error) -> Message {
    explain_one(&**error).causes(error.chain().skip(1).map(explain_one))
}

/// Like [`explain`], with general advice if no cause has any.
pub(crate) fn with_help(error: &anyhow::Error) -> Message {
    explain(error).or_help(general_help(error))
}

/// Formats the error on one line, for use as the value of a JSON field.
pub(crate) fn one_line(error: &anyhow::Error) -> String {
    explain(error).one_line()
}

/// `anyhow` erases the type of an error, so this lists the types with advice that commands return.
fn explain_one(error: &(dyn Error + 'static)) -> Message {
    macro_rules! try_types {
        ($($kind:ty),* $(,)?) => {
            $(if let Some(error) = error.downcast_ref::<$kind>() {
                return error.explain();
            })*
        };
    }
    try_types!(
        Message,
        UsageError,
        io::Error,
        keyhost::Error,
        keyhost::TeamError,
        keyhost::ProviderError,
        keyhost::inventory::Gap,
        keyhost::tofu::RekeyError,
        keyhost::tofu::TofuError,
        keyhost::unit::UnitError,
        keyhost::key_provider::kms::Error,
        keyhost::key_provider::metadata::MetadataError,
        keyhost_compliance::runner::UnknownName,
        keyhost_policy::host_name::InvalidHost,
        keyhost_policy::limits::LimitExceeded,
        keyhost_sandbox::component::imports::InterfaceError,
        keyhost_sandbox::plugins::error::CallError,
        keyhost_storage::StorageError,
        ConfigError,
        EnvelopeError,
        ExternalError,
        Refused,
    );
    #[cfg(feature = "oci")]
    try_types!(keyhost_oci::Error);

    Message::new(error)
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

//! General help for errors whose message has none.

use keyhost_sandbox::fault::Fault;
use keyhost_sandbox::plugins::error::{CallError, ErrorKind};

use super::{Blame, Error};

const AUTHOR: &str = "report this to the component's author";
const RESTORE: &str = "check that this is the right file; if it is damaged, restore a backup";

impl Error {
    /// Returns advice for this kind of error. If the message has its own `help:` line, show that
    /// instead.
    pub fn help(&self) -> Option<&'static str> {
        Some(match self {
            Self::NoKey { cause, .. } | Self::StorageKey(cause) => return cause.help(),
            _ if self.blame() != Blame::Other => return self.blame().help(),
            Self::Unusable { cause, .. } | Self::Call { cause, .. } => match cause {
                CallError::Guest {
                    kind: ErrorKind::InvalidMetadata,
                    ..
                } => RESTORE,
                CallError::Guest {
                    kind: ErrorKind::Contract,
                    ..
                }
                | CallError::Descriptor(_)
                | CallError::Fault(Fault::Trap { .. }) => AUTHOR,
                _ => "check the block's settings; `--log debug` shows the component's log",
            },
            Self::Contract { .. } => AUTHOR,
            Self::Envelope(_)
            | Self::Metadata { .. }
            | Self::Native {
                cause: keyhost_native::Error::Metadata(_),
                ..
            } => RESTORE,
            Self::Weak { .. } | Self::Key { .. } => {
                "check the key provider's settings; if they are correct, report this to the component's author"
            }
            Self::Native { .. } => "check the key provider's settings and credentials",
            Self::Closed { attempts, .. }
                if let [(_, cause)] = &attempts[..]
                    && let Some(help) = cause.help() =>
            {
                help
            }
            Self::Closed { .. } => {
                "check the passphrase or key; if it was changed, add the old method as a fallback"
            }
            Self::Seal { .. } | Self::Unproven { .. } => "check the method's settings",
            Self::Recovery(_) => "`keyhost state inspect` lists a file's recovery keys",
            _ => return None,
        })
    }
}

impl Blame {
    /// Returns advice for any error of this category.
    pub fn help(self) -> Option<&'static str> {
        match self {
            Self::Configuration => {
                Some("correct the configuration, then check it with `keyhost doctor`")
            }
            Self::Component => {
                Some("check the path, and that the file is a keyhost component of the right kind")
            }
            Self::Other => None,
        }
    }
}

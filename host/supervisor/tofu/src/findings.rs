//! **Rule 6: a check that could not check fails.**
//!
//! `status --check`, `doctor`, `rekey` and `team retire` look at the same states and files. If each
//! decided for itself what counts, one would pass where another fails. So whatever is wrong, or
//! could not be examined, is a [`Finding`], and [`Kind::fails`] alone says which commands it fails.
//!
//! [`Checkout::findings`] has those that need no key and no backend. [`Status::findings`] adds those
//! of a state that was read, and [`doctor`](crate::doctor) those of the keys and plugins.
//!
//! [`Status::findings`]: crate::Status::findings

mod checkout;
mod configs;
mod files;
mod guards;
pub(crate) mod plaintext;
mod private_keys;

use keyhost_keys::error::{Blame, Error};
use keyhost_secrets::message::{Advice, Explain, Message};

use crate::safeguards::diagnosis;
use crate::safeguards::guard::Unguarded;

pub use checkout::{Checkout, Content};
pub(crate) use configs::{component_subject, of_config, of_key_file, of_location, refusal};
pub use guards::ignored_guards;

/// Something that is wrong, or that could not be examined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Decides which commands it fails.
    pub kind: Kind,
    /// What it is about, such as a block's address or `git`. `doctor` starts its row with this.
    pub subject: String,
    /// What to tell the user.
    pub detail: Detail,
    /// Decides the exit code.
    pub blame: Blame,
}

/// The text of a finding. Some advice depends on where the user runs it, or on the other findings,
/// so the caller words it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The message, whose commands run in the working directory.
    Message(Message),
    /// A problem with a module's file, and any advice to add to its own.
    File(diagnosis::Finding, Option<Advice>),
    /// One `keyhost init` may be the remedy for several of these.
    Unguarded(Unguarded),
}

/// The kinds of findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A configuration, a pin or a key file is invalid.
    Configuration,
    /// A state cannot be read, or there is a sign of one that the search has missed.
    UnexaminedState,
    /// A state does not have the configured key.
    OutdatedState,
    /// A backup that `rekey` rewrites with its state is unencrypted, or has another key.
    OutdatedBackup,
    /// A fallback or a module's own block accepts data that the key would refuse.
    Forgeable,
    /// A list of states is missing, damaged or incomplete.
    List,
    /// A member's entry needs an earlier version of a KMS key, or its service did not say.
    MemberVersion,
    /// Another key file shares a team's secret, or a revert has brought back a retired one.
    Exposure,
    /// A key file accepts a generation that a removed member knows.
    UnretiredRemoval,
    /// A passphrase or a private key is in Git, or Git cannot say.
    SecretInGit,
    /// A file beside the states is an unencrypted state or plan, or cannot be examined.
    File,
    /// `tofu` could write a module's state unencrypted without keyhost.
    Guard,
    /// A method, key provider, member, helper, lease or program failed when it was tried.
    Trial,
    /// Advice, or something that only another user could try, because this one has no credentials.
    Note,
}

/// The commands that act on findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckingCommand {
    /// A plain `status`, which checks nothing.
    Show,
    /// `status --check`.
    Status,
    /// `status --check --without`, which proves that someone has no access to any state.
    Without,
    /// `doctor`.
    Doctor,
    /// `rekey`.
    Rekey,
    /// `team retire`.
    Retire,
}

impl Kind {
    /// Whether a finding of this kind fails a command.
    ///
    /// `rekey` and `team retire` are the way out of most findings, and a former member keeps some
    /// access until both have run. So they fail only for the states that they rewrite or retire.
    pub fn fails(self, check: CheckingCommand) -> bool {
        let is_check = matches!(
            check,
            CheckingCommand::Status | CheckingCommand::Without | CheckingCommand::Doctor
        );
        match self {
            Self::Configuration | Self::UnexaminedState | Self::OutdatedBackup => {
                check != CheckingCommand::Show
            }
            Self::OutdatedState | Self::List => is_check || check == CheckingCommand::Retire,
            // Every change of keys has a fallback until its last step, and `doctor` is how a user
            // checks the steps before that.
            Self::Forgeable => matches!(
                check,
                CheckingCommand::Status | CheckingCommand::Without | CheckingCommand::Retire
            ),
            Self::MemberVersion | Self::Exposure | Self::File | Self::Guard => is_check,
            // The removal has to be committed before the retirement. A proof about one person has
            // its own test of the generations that they know.
            Self::UnretiredRemoval => check == CheckingCommand::Status,
            // These concern one user's setup, and not the states.
            Self::SecretInGit | Self::Trial => check == CheckingCommand::Doctor,
            Self::Note => false,
        }
    }
}

impl Finding {
    /// A finding that is neither the configuration's fault nor a component's.
    pub fn new(kind: Kind, subject: &str, message: Message) -> Self {
        Self::with_detail(kind, subject, Detail::Message(message))
    }

    /// The finding for an operation that failed.
    pub fn of_error(kind: Kind, subject: &str, error: &Error) -> Self {
        Self {
            blame: error.blame(),
            ..Self::new(kind, subject, error.explain())
        }
    }

    /// The finding for a module's state, or for a file beside it.
    pub fn of_file(kind: Kind, finding: diagnosis::Finding) -> Self {
        Self::with_detail(kind, "state", Detail::File(finding, None))
    }

    pub(crate) fn of_unguarded(unguarded: Unguarded) -> Self {
        Self::with_detail(Kind::Guard, "guard", Detail::Unguarded(unguarded))
    }

    pub(crate) fn note(subject: &str, message: Message) -> Self {
        Self::new(Kind::Note, subject, message)
    }

    fn with_detail(kind: Kind, subject: &str, detail: Detail) -> Self {
        Self {
            kind,
            subject: subject.to_owned(),
            detail,
            blame: Blame::Other,
        }
    }
}

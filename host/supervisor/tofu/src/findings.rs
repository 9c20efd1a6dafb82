//! **Rule 6: a check that could not check fails.**
//!
//! `status --check`, `doctor`, `rekey` and `team retire` look at the same states and files. If each
//! decided for itself what counts, one would pass where another fails. So whatever is wrong, or
//! could not be examined, is a [`Finding`], and [`Kind::fails`] alone says which commands it fails.
//!
//! [`search`] finds those that need no key and no backend, and every check runs all of it.
//! [`Status::findings`] adds those of a state that was read, and [`doctor`](crate::doctor) those of
//! the keys and plugins.
//!
//! [`Status::findings`]: crate::Status::findings

pub(crate) mod exposure;
pub(crate) mod secret_files;

mod configs;
mod files;
mod guards;
mod lists;
mod private_keys;

#[cfg(test)]
mod tests;

use std::path::PathBuf;

use keyhost_config::paths::shown;
use keyhost_keys::error::{Blame, Error};
use keyhost_secrets::message::{Advice, Explain, Message, message};
use keyhost_secrets::threads::{map_on_cores, side_by_side};

use crate::checkout::Checkout;
use crate::inventory::Inventory;
use crate::safeguards::diagnosis;
use crate::safeguards::guard::Unguarded;

pub(crate) use configs::{component_subject, of_config, of_key_file, refusal};
pub use guards::ignored_guards;
pub(crate) use lists::of_location;

/// The searches that need only a checkout, in the order of their findings.
const SEARCHES: [fn(&Checkout) -> Vec<Finding>; 6] = [
    configs::search,
    secret_files::search,
    private_keys::search,
    files::search,
    exposure::search,
    guards::search,
];

/// How many files a note names.
const MAXIMUM_NAMES: usize = 8;

/// Everything that a checkout shows to be wrong. The only program that this runs is Git.
/// `inventory` evaluates the modules' backends. If it has scanned the checkout, Terragrunt has shown
/// which directories have no state of their own, and so need neither a guard nor a line.
pub fn search(checkout: &Checkout, inventory: &mut Inventory<'_>) -> Vec<Finding> {
    let (found, unlisted) = side_by_side(
        || map_on_cores(&SEARCHES, |search| search(checkout)),
        || lists::search(checkout, inventory),
    );

    let is_cleared = |finding: &Finding| match &finding.detail {
        Detail::Unguarded(Unguarded::Module(directory) | Unguarded::Stack(directory))
        | Detail::UnlistedUnit(directory, _) => {
            inventory.scanned.parts_of_units.contains(directory)
        }
        _ => false,
    };

    // Several configurations may share a file.
    let mut findings = Vec::new();
    for finding in found.into_iter().flatten().chain(unlisted) {
        if !is_cleared(&finding) && !findings.contains(&finding) {
            findings.push(finding);
        }
    }
    findings
}

/// Names the changes that a checkout of Git's index lacks. The user may have followed a finding's
/// advice already, and not staged the result.
pub fn unstaged_changes(checkout: &Checkout) -> Option<Finding> {
    let paths = checkout.repository.unstaged();
    let mut names = Vec::from_iter(paths.iter().take(MAXIMUM_NAMES).map(|path| shown(path)));
    if paths.len() > MAXIMUM_NAMES {
        names.push(format!("and {} more", paths.len() - MAXIMUM_NAMES));
    }

    let message = message!(
        "this check reads the staged files, and so lacks your changes to {}",
        names.join(", "),
        help = "stage those that belong to this commit with `git add`"
    );
    (!names.is_empty()).then(|| Finding::note("git", message))
}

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
    /// The Terragrunt unit in this absolute directory has no line in a list of states.
    UnlistedUnit(PathBuf, Message),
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
    /// Git tracks a passphrase, a private key or an unencrypted state or plan, or Git cannot say.
    SecretInGit,
    /// A file on disk is an unencrypted state or plan, or cannot be examined.
    File,
    /// `tofu` could write a module's state unencrypted without keyhost.
    Guard,
    /// A method, key provider, member, helper, lease or program failed when it was tried.
    Trial,
    /// Advice, or something that only another user could try, because this one has no credentials.
    Note,
}

/// The commands that act on findings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CheckingCommand {
    /// A plain `status`, which checks nothing.
    #[default]
    Show,
    /// `status --check`.
    Status,
    /// `status --check --without`, which proves that someone has no access to any state.
    Without,
    /// `doctor`.
    Doctor,
    /// `doctor --offline` in a repository, which judges the next commit.
    Hook,
    /// `rekey`.
    Rekey,
    /// `team retire`.
    Retire,
}

impl Kind {
    /// Whether a finding of this kind fails a command. `docs/reference/rules.md` has the same table.
    ///
    /// `rekey` and `team retire` are the way out of most findings, and a former member keeps some
    /// access until both have run. So they fail only for the states that they rewrite or retire.
    /// The hook fails only for what a commit would have.
    pub fn fails(self, check: CheckingCommand) -> bool {
        use CheckingCommand::{Doctor, Hook, Rekey, Retire, Status, Without};

        let failing: &[CheckingCommand] = match self {
            Self::Configuration => &[Status, Without, Doctor, Hook, Rekey, Retire],
            Self::UnexaminedState | Self::OutdatedBackup => {
                &[Status, Without, Doctor, Rekey, Retire]
            }
            Self::OutdatedState => &[Status, Without, Doctor, Retire],
            // Every change of keys has a fallback until its last step, and `doctor` is how a user
            // checks the steps before that.
            Self::Forgeable => &[Status, Without, Retire],
            Self::List => &[Status, Without, Doctor, Hook, Retire],
            Self::MemberVersion | Self::File => &[Status, Without, Doctor],
            Self::Exposure | Self::SecretInGit | Self::Guard => &[Status, Without, Doctor, Hook],
            // The removal has to be committed before the retirement. A proof about one person has
            // its own test of the generations that they know.
            Self::UnretiredRemoval => &[Status],
            // This concerns one user's setup, and not the states.
            Self::Trial => &[Doctor],
            Self::Note => &[],
        };
        failing.contains(&check)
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

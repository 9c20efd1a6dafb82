//! The only reasons for which a command may fail, and how keyhost states them.

use super::case::Forgery;
use crate::refusal::Cause;
use crate::rules::Rule;

// Which of these two describes an unknown generation depends on its number.
const HIGHER_NUMBER: &str = "keyhost.team ends at generation";
const OTHER_ID: &str = "keyhost.team does not have";
const NO_TEAM_ENTRY: &str = "missing metadata";
// A write compares the readers before it decrypts, and a state with an `age` key lists others.
const OTHER_READERS: &str = "refusing to change who can read";
const OTHER_FILE: &str = "keyhost.team, whose members are";
const UNLISTED: &str = "can read the state, but is not in the key file";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Refusal {
    NotMember,
    SelfRemoval,
    /// The state's generation descends from the checkout's current one.
    Newer,
    Forked,
    Retired,
    Forged(Forgery),
    /// The generation is accepted but not current. Such a state makes `status` and `retire` fail.
    Earlier,
    /// A saved plan has a generation that is no longer current.
    EarlierPlan,
    /// The state lists a member who was added only in another checkout.
    UnlistedReader,
    /// The default branch has a generation that the checkout lacks.
    OldBranch,
    /// A merge has to give a secret to the provider member, whose passphrase the person lacks.
    StalePassphrase,
    /// The sides of a merge may have different passphrases, and neither is known to be newer.
    UndecidedProvider,
    /// `team verify` does not accept the key file as a successor of its `--base`.
    Diverged,
    /// For `rekey` and the checks: a module has no local state, so another checkout may have it.
    Absent,
    /// For `retire` and `--without`: a line's location is empty, and nobody has confirmed that.
    Unreached,
    /// For `status --check`: a key file accepts a generation that a removed holder knows.
    Unretired,
    /// For `--without`: the person may be able to read or forge a state.
    Access,
}

impl Refusal {
    /// Whether only another branch has the state's generation.
    pub(crate) fn needs_merge(self) -> bool {
        matches!(self, Self::Newer | Self::Forked)
    }
}

impl Cause for Refusal {
    fn phrases(self) -> &'static [&'static str] {
        match self {
            Self::NotMember => &[
                "as any of its members",
                "as a member that stays",
                "are not authenticated",
            ],
            Self::SelfRemoval => &["you cannot remove your own key"],
            Self::Newer => &[HIGHER_NUMBER],
            Self::Forked => &[OTHER_ID, HIGHER_NUMBER],
            Self::Retired | Self::Forged(Forgery::FormerMember) => {
                &["of the team key, which is retired"]
            }
            Self::Forged(Forgery::Plaintext) => &[
                "unencrypted payload",
                "found an unencrypted state",
                "anyone with access to the backend can read it",
            ],
            Self::Forged(Forgery::PublicKeys) => &[NO_TEAM_ENTRY, OTHER_READERS],
            Self::Forged(Forgery::ParentKey) => &[
                NO_TEAM_ENTRY,
                OTHER_READERS,
                OTHER_ID,
                HIGHER_NUMBER,
                OTHER_FILE,
            ],
            Self::Forged(Forgery::OwnTeam) => &[OTHER_ID],
            // The forger's recovery entry lists the forger, which `rekey` may notice first.
            Self::Forged(Forgery::SwappedRecovery | Forgery::CopiedMetadata) => {
                &["the recovery entry was modified", UNLISTED]
            }
            Self::Earlier => &["but the current one is"],
            Self::EarlierPlan => &["of the team key, which is no longer current"],
            Self::UnlistedReader => &[UNLISTED],
            Self::OldBranch => &["the remote's default branch has"],
            Self::StalePassphrase => &["cannot give the new secret to"],
            Self::UndecidedProvider => &["cannot tell which version has the current key of"],
            Self::Diverged => &["is not a valid update of the base key file"],
            Self::Absent => &["its backend is local, and this checkout lacks"],
            Self::Unreached => &["no state was examined in a location of"],
            Self::Unretired => &["still accepts a generation that a former member knows"],
            Self::Access => &["still has access"],
        }
    }

    fn rule(self) -> Option<Rule> {
        match self {
            Self::Forged(_) | Self::Retired => Some(Rule::OwnMethods),
            Self::UnlistedReader => Some(Rule::OnlyRekey),
            Self::OldBranch => Some(Rule::CurrentCheckout),
            _ => None,
        }
    }
}

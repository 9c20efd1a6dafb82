//! The only reasons for which a command may fail, and how keyhost states them.

use crate::refusal::Cause;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Refusal {
    /// The lookup finds nothing from the starting directory.
    NoConfiguration,
    /// A sparse checkout omits a configuration that may apply.
    Sparse,
    /// The module is in a repository of its own, which has no configuration.
    Boundary,
    /// Without Git, keyhost cannot tell which configuration applies to the module.
    WithoutGit,
    /// The exported settings belong to another configuration than the module's.
    Exported,
    /// The agent gives its variables to a nested `exec` only in the repository that it started in.
    OutsideAgent,
    /// A saved plan belongs to another location than the initialized one.
    MovedPlan,
    /// The state has the key of another configuration.
    OtherKey,
    /// For `status`: the command's variables select other readers than a state has.
    Stale,
}

impl Cause for Refusal {
    fn phrases(self) -> &'static [&'static str] {
        match self {
            Self::NoConfiguration => &["cannot find keyhost.hcl"],
            Self::Sparse => &["the sparse checkout lacks"],
            Self::Boundary => &["is another repository"],
            Self::WithoutGit => &["cannot tell which keyhost.hcl applies"],
            Self::Exported => &["TF_ENCRYPTION was generated from"],
            Self::OutsideAgent => &["it was given to `keyhost exec`"],
            Self::MovedPlan => &["cannot confirm that the plan belongs to the location"],
            Self::OtherKey => &["missing metadata", "keyhost.team does not have"],
            Self::Stale => &["can read it, but is not configured"],
        }
    }
}

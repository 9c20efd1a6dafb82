//! **Rule 3: a state gets a key only if keyhost is sure that the key is right.**
//!
//! keyhost evaluates a key provider's block apart from `tofu`, so the two can see different values.
//! For example, `tofu apply -var-file=prod.tfvars` may select a KMS key that keyhost's own inputs do
//! not. Writing with the wrong key would silently change who can read the state.
//!
//! The check applies to whatever encrypts, including a saved plan and an empty state:
//!
//! 1. [`doubts`] collects the reasons why the key may be wrong.
//! 2. [`proof`] finds out what the existing state or the saved plan shows about the key.
//! 3. [`verdict`] allows the command or refuses it.
//!
//! [`tofu_command`] runs these steps for a command of `tofu`, [`rekey`] for that command, and
//! [`state_file`] for `keyhost state`. [`review`] predicts their result for `status`.

pub(crate) mod proof;
pub(crate) mod review;

pub(super) mod given_secrets;
pub(super) mod rekey;
pub(super) mod state_file;
pub(super) mod tofu_command;

mod doubts;
mod usual_apply;
mod verdict;

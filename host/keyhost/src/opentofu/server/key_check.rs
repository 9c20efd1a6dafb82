//! Checks that the key which keyhost is about to use is the state's intended key.
//!
//! keyhost evaluates a key provider's block apart from `tofu`, so the two can see different values.
//! For example, `tofu apply -var-file=prod.tfvars` may select a KMS key that keyhost's own inputs do
//! not. Writing with the wrong key would silently change who can read the state.
//!
//! The check has three steps:
//!
//! 1. [`doubts`] collects the reasons why the key may be wrong.
//! 2. [`proof`] finds out what the existing state or the saved plan shows about the key.
//! 3. [`verdict`] allows the command, warns, or refuses it.
//!
//! [`tofu_command`] runs them for a command of `tofu`, and [`own_command`] for `rekey`, `status` and
//! `keyhost state`. Those steps see one state, so [`copied_states`] covers a `tofu init` that moves
//! several.

pub(super) mod copied_states;
pub(crate) mod own_command;
pub(crate) mod proof;
pub(super) mod tofu_command;

mod doubts;
mod verdict;

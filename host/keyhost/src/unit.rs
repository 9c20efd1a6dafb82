//! Determines which states exist, and which configuration protects each of them.
//!
//! The commands share this logic, so the readers of a state do not depend on how `tofu` was
//! started. Any ambiguity is a [`UnitError`].

pub use keyhost_keys::error::UnitError;

//! Keeps a program from writing an unencrypted state, and explains why `tofu` failed.

#[doc(hidden)]
pub mod bypass;
pub mod diagnosis;
pub mod guard;
#[doc(hidden)]
pub mod leftovers;

mod remote;

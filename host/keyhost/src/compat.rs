//! Deprecated names, kept for existing callers.

#![allow(deprecated)]

pub mod names;
pub(crate) mod renewal;
pub mod run;

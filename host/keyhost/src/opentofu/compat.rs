//! Deprecated names, kept for existing callers.

#![allow(deprecated)]

pub mod names;
pub mod run;

//! Deprecated names, kept for existing callers.

#![allow(deprecated)]

pub(crate) mod message;
pub mod watched;

//! Deprecated names, kept for existing callers.

#![allow(deprecated)]

pub mod watched;

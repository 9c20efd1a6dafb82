//! Tests the credentials helper with a real `tofu` or `terraform` and a local private module
//! registry. No traffic leaves the machine.

#![allow(missing_docs)]

mod failures;
mod fixture;
mod helper;
mod listener;
mod login;
mod modules;
mod objects;
mod proxy;
mod registry;

//! Tests the credentials helper and the provider plugin with a real `tofu` or `terraform`. The
//! private module registry is local, so no traffic leaves the machine.

#![allow(missing_docs)]

mod failures;
mod fixture;
mod helper;
mod listener;
mod login;
mod modules;
mod objects;
mod plugin;
mod proxy;
mod registry;

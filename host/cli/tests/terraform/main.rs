//! The credentials helper under `tofu` or `terraform`, which talks to a private
//! module registry of our own. Nothing leaves the machine.

#![allow(missing_docs)]

mod failures;
mod helper;
mod listener;
mod login;
mod modules;
mod objects;
mod proxy;
mod registry;
mod scene;

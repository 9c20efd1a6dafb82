//! Runs components: vetted, compiled, linked to nothing but the contract and what was
//! granted, in a fresh store for each call.

mod bindings;
pub mod call_state;
pub mod component;
pub mod derivation;
pub mod engine;
pub mod fault;
mod host_api;
mod meter;
mod network;
pub mod observer;
pub mod plugins;
pub mod recipe;
mod run;
mod sandbox;
mod wasi;

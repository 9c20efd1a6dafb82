//! `tofu` or `terraform` runs the fake provider in `examples/`.
//!
//! However a run ends: each lease was closed once, no process is left, no socket.

mod calls;
mod fixture;

mod failure;
mod interruption;
mod renewal;
mod success;

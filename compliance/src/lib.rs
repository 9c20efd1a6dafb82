//! Black-box tests for a built component: OpenTofu's compliance suite, and checks that need a
//! sandbox.
//!
//! [`Harness`] loads a `.wasm` file and runs the suite on it, for example from an author's test. It
//! reads the expected behavior from a [`case`] file, runs each [`check`], and generates further
//! blocks. [`report`] formats the results.

pub mod case;
pub mod check;
#[doc(hidden)]
pub mod fuzzing;
pub mod mock;
pub mod report;
pub mod runner;
#[doc(hidden)]
pub mod service_entry;

mod alter;
mod compare;
mod context;
mod crashes;
mod deadline;
mod finding;
mod generator;
mod harness;
mod hosted;
mod interruption;
mod kms;
mod leak;
mod memo;
mod mutate;
mod recording;
mod rejection;
mod responder;
mod second_value;
mod service;
mod skip;
mod subject;
mod suites;
mod twin;
mod untrusted;

pub use harness::{Grant, Harness, HarnessError, Pinned};
pub use report::Report;

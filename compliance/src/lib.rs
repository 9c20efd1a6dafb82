//! Black-box tests for a built component: OpenTofu's compliance suite, and checks that need a
//! sandbox.
//!
//! [`Harness`] loads a `.wasm` file and runs the suite on it, for example from an author's test. It
//! reads the expected behavior from a [`case`] file, runs each [`check`], and generates further
//! blocks. [`report`] formats the results.
//!
//! Another host can run the checks that need no generated blocks: it implements [`Subject`] and
//! calls [`runner::run`].

pub mod case;
pub mod check;
#[doc(hidden)]
pub mod fuzzing;
mod generator;
pub mod kms;
pub mod mock;
pub mod report;
pub mod runner;
pub mod subject;
#[doc(hidden)]
pub mod upgrade;

mod compare;
mod context;
mod crashes;
mod finding;
mod harness;
mod hosted;
mod interruption;
mod leak;
mod mutate;
mod recorded;
mod service;
mod simulation;
mod skip;
mod suites;
mod untrusted;

pub use harness::{Grant, Harness, HarnessError, Pinned};
pub use report::Report;
pub use subject::Subject;

//! Black-box tests for a built component: OpenTofu's compliance suite, and checks that need a
//! sandbox.
//!
//! The suite does not depend on a runtime. It calls a component through [`Subject`], which a host
//! implements, and reads the expected behavior from a [`case`] file. [`runner::run`] runs each
//! [`check`], and [`report`] formats the results.

pub mod case;
pub mod check;
pub mod kms;
pub mod mock;
pub mod report;
pub mod runner;
pub mod subject;
#[doc(hidden)]
pub mod upgrade;

mod context;
mod mutate;
mod suites;

pub use subject::Subject;

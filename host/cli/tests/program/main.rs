//! Tests of the whole: vectors made by real OpenTofu, the sandbox's denials,
//! the external protocol, and transcripts of the program.

#![allow(missing_docs)]

mod bombs;
mod commands;
mod compliance;
mod credentials;
mod documents;
mod exec;
mod faulty;
#[expect(unreachable_pub, reason = "it is also a library")]
#[path = "../../../fuzz/src/lib.rs"]
mod fuzz;
mod fuzzed;
mod interrupted;
mod key_services;
mod languages;
mod modules;
mod output;
mod sensitive;
mod state;
mod support;
mod vectors;
mod without_compiler;

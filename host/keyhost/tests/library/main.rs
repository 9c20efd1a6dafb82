//! Uses the library as an embedder does.

mod agent;
mod examples;
mod registry;

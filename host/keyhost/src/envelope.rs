//! The JSON that OpenTofu writes in a state's or plan's place when it is
//! encrypted:
//! `{"serial":…,"lineage":…,"meta":{…},"encrypted_data":…,"encryption_version":"v0"}`,
//! for a plan without the first two.

mod contents;
mod encoding;
mod read;
mod write;

pub(crate) use contents::is_plan;
pub use contents::{Contents, Envelope, EnvelopeError, Identity, Kind, VERSION};
pub use read::is_encrypted;

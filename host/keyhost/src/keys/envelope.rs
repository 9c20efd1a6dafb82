//! The JSON format of OpenTofu's encrypted states and plans:
//! `{"serial":…,"lineage":…,"meta":{…},"encrypted_data":…,"encryption_version":"v0"}`. The envelope
//! of a plan has no `serial` or `lineage`.

mod contents;
mod encoding;
mod read;
mod write;

pub(crate) use contents::is_plan;
pub use contents::{Contents, Envelope, EnvelopeError, Identity, Kind, VERSION};
pub(crate) use read::has_added_fields;
pub use read::is_encrypted;

//! The team key: the `team` key provider, its key file, and the recovery keys.
//!
//! Each data key is derived from a secret in the committed *key file*, where that secret is
//! encrypted for each *member*: a public key, or a key provider such as a KMS. Removing a member
//! starts a *generation* with a new secret. To *unlock* the file is to decrypt the current secret
//! as any one member, which authenticates the file and yields the earlier secrets.
//! `docs/reference/formats.md` specifies the file and the metadata.
//!
//! [`TeamState::register`] adds the provider to the host, and [`TeamKeys`] answers every other
//! question about a configuration's team keys.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host. Its API changes freely.

// A module's documentation is its reader's guide, so it names private items too.
#![allow(rustdoc::private_intra_doc_links)]

pub mod branch;
pub mod contents;
pub mod copies;
pub mod error;
pub mod file;
pub mod history;
pub mod keys;
pub mod member;
pub mod metadata;
pub mod notes;
pub mod readers;
pub mod recovery;
pub mod recovery_block;
pub mod replaced;
pub mod secrets;
pub mod trace;
pub mod versions;

mod provider;
mod shared_members;
mod team_keys;
mod unlock;

pub use team_keys::{TeamKeys, TeamState, has_varying_file};
pub use unlock::{Effort, Team, TeamBlock, Unlocked, has_private_key};

/// The default name of the key file.
pub const FILE_NAME: &str = "keyhost.team";

/// What the name of a key file's list of states adds to its own.
pub const STATES_EXTENSION: &str = "states";

//! Checks rules about the source code.

mod layout;
mod messages;

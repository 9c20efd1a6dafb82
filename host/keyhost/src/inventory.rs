//! Finds every state in a repository.
//!
//! [`Inventory::scan`] returns an [`Entry`] for each location of each module, and
//! [`Inventory::open`] gives access to its states. A scan is complete only if it has no [`Gap`], and
//! no entry whose [`Verdict`] is unknown.

pub use keyhost_tofu::inventory::{Entry, Gap, Inventory, Location, Skipped, Verdict};

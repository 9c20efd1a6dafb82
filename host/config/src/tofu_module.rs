//! Reads what an OpenTofu module itself declares.

#[doc(hidden)]
pub mod backend;
#[doc(hidden)]
pub mod module_values;
pub mod outline;
#[doc(hidden)]
pub mod requirements;

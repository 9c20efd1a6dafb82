//! Access tokens for Google Cloud and Azure, found the way OpenTofu finds them.

pub mod azure;
pub mod google;

#[cfg(any(feature = "azure", feature = "google"))]
mod cache;
mod token_source;
#[cfg(any(feature = "azure", feature = "google"))]
mod worker;

pub use token_source::TokenSource;

//! Report formats.

pub mod in_toto;
pub mod json;
pub mod junit;
pub mod markdown;
pub mod text;

mod details;
mod verdict;

pub use details::Details;
pub use verdict::Verdict;

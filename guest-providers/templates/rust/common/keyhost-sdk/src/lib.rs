#[doc(hidden)]
pub mod print;

//! OpenTofu's expression language. An expression has the value that OpenTofu gives it, or none:
//! another value could select another state or key. `tests/expressions` compares the two.

pub(crate) mod failure;
pub(crate) mod interpreter;
pub(crate) mod limit;
pub(crate) mod number;
mod operators;
mod sets;
mod templates;
mod traversals;
pub(crate) mod types;
pub(crate) mod value;

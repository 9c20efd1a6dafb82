//! Interprets the program of host API calls in its `program` attribute. It needs the `secrets`
//! grant.

#[path = "any_program/interpreter.rs"]
mod interpreter;

keyhost_guest::export_key_provider!(interpreter::AnyProgram<true>);

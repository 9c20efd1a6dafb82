//! Runs the program in its configuration, with the `secrets` grant.

#[path = "any_program/interpreter.rs"]
mod interpreter;

keyhost_guest::export_key_provider!(interpreter::AnyProgram<true>);

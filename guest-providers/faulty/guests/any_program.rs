//! Runs the program in its configuration, without any grant.

#[path = "any_program/interpreter.rs"]
mod interpreter;

keyhost_guest::export_key_provider!(interpreter::AnyProgram<false>);

//! Copies messages to a log file, for callers that hide a program's standard error.

pub use keyhost_keys::log_file::append;

//! The HTTP client of keyhost.

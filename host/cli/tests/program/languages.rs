//! Components of every language: one provider written five times, and the
//! projects that `keyhost new` creates.

mod limits;
mod pbkdf2;
mod projects;
mod support;

//! Components in every supported language: five implementations of one provider, and the projects
//! that `keyhost new` creates.

mod limits;
mod pbkdf2;
mod projects;
mod support;

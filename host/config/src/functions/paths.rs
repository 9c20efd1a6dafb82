//! Functions that split a path as Go's `filepath` does on Unix, without looking at files.

use super::arguments::strings;
use crate::language::failure::Result;
use crate::language::value::Value;

pub(super) fn basename(arguments: &[Value]) -> Result<Value> {
    let [path] = strings(arguments)?;
    let last = path.rsplit('/').find(|part| !part.is_empty());
    Ok(last
        .unwrap_or(if path.is_empty() { "." } else { "/" })
        .into())
}

/// Everything before the last slash, with `.` and `..` resolved.
pub(super) fn dirname(arguments: &[Value]) -> Result<Value> {
    let [path] = strings(arguments)?;
    Ok(clean(path.trim_end_matches(|it| it != '/')).into())
}

/// Resolves `.` and `..` without following symbolic links.
pub(super) fn clean(path: &str) -> String {
    let is_absolute = path.starts_with('/');
    let mut parts = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." if is_absolute || parts.last().is_some_and(|last| *last != "..") => {
                _ = parts.pop()
            }
            part => parts.push(part),
        }
    }
    match parts.join("/") {
        joined if is_absolute => format!("/{joined}"),
        joined if joined.is_empty() => ".".to_owned(),
        joined => joined,
    }
}

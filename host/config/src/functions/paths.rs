//! Functions that split a path as Go's `filepath` does on Unix, without looking at files.

use hcl::Value;
use hcl::eval::FuncArgs;

use super::arguments::strings;

pub(super) fn basename(arguments: FuncArgs) -> Result<Value, String> {
    let [path] = strings(arguments)?;
    let last = path.rsplit('/').find(|part| !part.is_empty());
    Ok(last
        .unwrap_or(if path.is_empty() { "." } else { "/" })
        .into())
}

/// Everything before the last slash, with `.` and `..` resolved.
pub(super) fn dirname(arguments: FuncArgs) -> Result<Value, String> {
    let [path] = strings(arguments)?;
    let (directory, _) = path.rsplit_once('/').unwrap_or_default();
    let is_absolute = path.starts_with('/');
    let mut parts = Vec::new();
    for part in directory.split('/') {
        match part {
            "" | "." => {}
            ".." if is_absolute || parts.last().is_some_and(|last| *last != "..") => {
                _ = parts.pop()
            }
            part => parts.push(part),
        }
    }
    Ok(match parts.join("/") {
        joined if is_absolute => format!("/{joined}").into(),
        joined if joined.is_empty() => ".".into(),
        joined => joined.into(),
    })
}

//! The command lines of this process's parent and its parents.

use std::iter;
use std::os::unix::process::parent_id;

use keyhost_secrets::process_table;

/// The program and the arguments of each ancestor, nearest first. A process that cannot be read is
/// `None`, and ends the list.
pub(super) fn ancestors() -> impl Iterator<Item = Option<(String, Vec<String>)>> {
    // The parent's ID is 0, and unreadable, if it is outside this process's namespace.
    let mut next = Some(parent_id());
    iter::from_fn(move || {
        let process = next.take()?;
        let Some((parent, line)) = process_table::parent(process).zip(command_line(process)) else {
            return Some(None);
        };

        next = (parent != 0).then_some(parent);
        Some(Some(line))
    })
}

fn command_line(process: u32) -> Option<(String, Vec<String>)> {
    let words = process_table::arguments(process)?;
    let (program, arguments) = words.split_first()?;
    Some((program.clone(), arguments.to_vec()))
}

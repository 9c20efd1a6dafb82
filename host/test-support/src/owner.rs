//! Files that belong to another user.

use std::os::unix::fs::lchown;
use std::path::Path;

use rustix::process::geteuid;

use crate::skipped;

const OTHER_USER: u32 = 12_345;

/// Gives a file, directory or symbolic link to another user. Without root, it reports a skipped
/// test and returns `false`.
#[must_use]
pub fn give_away(path: &Path) -> bool {
    if !geteuid().is_root() {
        skipped("only root can give a file to another user");
        return false;
    }

    lchown(path, Some(OTHER_USER), None).expect("chown");
    true
}

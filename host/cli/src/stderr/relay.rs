//! Shows the messages of a key or token request to the user, although `tofu` hides its standard error.

use std::env;
use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::os::unix::process::parent_id;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use keyhost_config::program::show_on_terminal;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{process_table, shown_text};
use keyhost_tofu::{calling_tofu, prints_for_program};
use rustix::process::geteuid;

/// How many of a user's latest warnings are remembered.
const REMEMBERED: usize = 64;

/// Shows a warning on the terminal or, without one, in a CI job's log.
pub(super) fn warning(text: &str) {
    let Some(tofu) = calling_tofu() else {
        return to_terminal(text);
    };
    if is_repeated(text).unwrap_or(false) {
        return;
    }

    if File::open("/dev/tty").is_ok() {
        to_terminal(text);
    } else if !prints_for_program(&tofu) {
        // There is nowhere to report a failure.
        let _ = to_parent(text);
    }
}

pub(super) fn to_terminal(text: &str) {
    show_on_terminal(labelled(text).as_bytes());
}

/// Writes to the parent's standard error, if it is a pipe. In a file, the parent would overwrite it.
fn to_parent(text: &str) -> io::Result<()> {
    let path = format!("/proc/{}/fd/2", parent_id());
    if !fs::metadata(&path)?.file_type().is_fifo() {
        return Ok(());
    }

    File::options()
        .write(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)?
        .write_all(labelled(text).as_bytes())
}

fn labelled(text: &str) -> String {
    shown_text::lines(&format!("keyhost: {text}\n"))
}

/// Records a warning, and returns whether the parent's earlier requests have shown it. `tofu` starts
/// a process for each request, so only a file can tell.
fn is_repeated(text: &str) -> io::Result<bool> {
    let entry = Digest::of(format!("{} {text}", parent_identity()).as_bytes()).to_string();
    let mut file = open_history(&env::temp_dir())?;
    let mut history = String::new();
    file.read_to_string(&mut history)?;
    if history.lines().any(|line| line == entry) {
        return Ok(true);
    }

    // All entries have one length, so the file never has to shrink.
    let mut kept = vec![entry.as_str()];
    kept.extend(history.lines().take(REMEMBERED - 1));
    file.rewind()?;
    file.write_all(kept.join("\n").as_bytes())?;
    Ok(false)
}

/// Fails for a file that another user has planted, which could suppress a warning.
fn open_history(directory: &Path) -> io::Result<File> {
    let user = geteuid().as_raw();
    let file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
        .open(directory.join(format!(".keyhost-warnings-{user}")))?;

    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.uid() != user || metadata.nlink() != 1 {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    file.try_lock()?;
    Ok(file)
}

/// Process IDs are reused, so this adds the parent's start time or, without `/proc`, the hour.
fn parent_identity() -> String {
    let id = parent_id();
    if let Some(start) = process_table::start_time(id) {
        return format!("{id} {start}");
    }

    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    format!("{id} {}", now.as_secs() / 3_600)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::{MetadataExt, symlink};
    use std::path::PathBuf;

    use keyhost_test_support::give_away;
    use tempfile::TempDir;

    use super::open_history;

    /// A directory with a history, and the history's path.
    fn new_history() -> (TempDir, PathBuf) {
        let directory = tempfile::tempdir().expect("directory");
        open_history(directory.path()).expect("a new history");

        let mut entries = fs::read_dir(&directory).expect("listing");
        let path = entries.next().expect("a file").expect("entry").path();
        (directory, path)
    }

    #[test]
    fn the_history_is_private() {
        let (_directory, path) = new_history();
        assert_eq!(fs::metadata(path).expect("metadata").mode() & 0o777, 0o600);
    }

    #[test]
    fn a_link_is_not_used_as_the_history() {
        let (directory, path) = new_history();
        let other = directory.path().join("other");

        fs::hard_link(&path, &other).expect("link");
        open_history(directory.path()).expect_err("a hard link");

        fs::remove_file(&path).expect("remove");
        symlink(&other, &path).expect("link");
        open_history(directory.path()).expect_err("a symbolic link");
    }

    #[test]
    fn the_history_of_another_user_is_not_used() {
        let (directory, path) = new_history();
        if give_away(&path) {
            open_history(directory.path()).expect_err("another owner");
        }
    }
}

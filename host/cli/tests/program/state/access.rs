//! Permissions, ownership and locking of the files that `keyhost state` writes.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::process::Command;

use rustix::fs::{FlockOperation, fcntl_lock};

use super::{Fixture, ROTATION, STATIC, expect_failure, expect_success, opentofu_state};
use crate::support::skipped;

/// An unprivileged user and group ID.
const NOBODY: u32 = 65_534;

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[test]
fn mode_owner_and_group_are_preserved() {
    let fixture = Fixture::new(STATIC);
    fixture.write("a", r#"{"version":4}"#);
    let path = fixture.path("a");
    for (command, mode) in [
        (&["encrypt", "--in-place", "a"][..], 0o640),
        (&["rotate", "a"], 0o444),
        (&["rotate", "a"], 0o4711),
        (&["decrypt", "--in-place", "a"], 0o600),
    ] {
        if is_root() {
            chown(&path, Some(NOBODY), Some(12_345)).expect("chown");
        }
        fs::set_permissions(&path, Permissions::from_mode(mode)).expect("chmod");
        let before = fs::metadata(&path).expect("metadata");
        expect_success(fixture.run(command));
        let after = fs::metadata(&path).expect("metadata");
        assert_eq!(after.mode() & 0o7777, mode, "{command:?}");
        assert_eq!((after.uid(), after.gid()), (before.uid(), before.gid()));
        assert_ne!(after.ino(), before.ino(), "{command:?} wrote nothing");
    }
    if !is_root() {
        skipped("owners: only root can change a file's owner");
    }
}

#[test]
fn a_file_in_a_read_only_directory_stays_unchanged() {
    let fixture = Fixture::new(STATIC);
    fixture.write("a", r#"{"version":4}"#);
    expect_success(fixture.run(&["encrypt", "--in-place", "a"]));
    let directory = fixture.directory.path();
    fs::set_permissions(directory, Permissions::from_mode(0o555)).expect("chmod");
    let before = fixture.read("a");
    let mut command = Command::new("env");
    if is_root() {
        // Without its capabilities, root has to obey permissions too.
        command.args(["setpriv", "--bounding-set=-all", "--inh-caps=-all"]);
    }
    let output = command
        .arg(env!("CARGO_BIN_EXE_keyhost"))
        .args(["--cache-dir", "cache", "state", "rotate", "a"])
        .current_dir(directory)
        .output()
        .expect("keyhost");
    let stderr = String::from_utf8_lossy(&output.stderr);
    fs::set_permissions(directory, Permissions::from_mode(0o755)).expect("chmod");
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(
        stderr.contains(
            "a cannot be rotated\n  cannot create a file in the parent directory: Permission denied"
        ),
        "{stderr}"
    );
    assert_eq!(fixture.read("a"), before);
    assert_eq!(fixture.listing(), ["a"]);
}

#[test]
fn a_file_locked_by_another_process_stays_unchanged() {
    let fixture = Fixture::new(ROTATION);
    let (envelope, _) = opentofu_state();
    for name in ["locked", "free"] {
        fixture.write(name, &envelope);
    }
    let file = File::options().write(true).open(fixture.path("locked"));
    let file = file.expect("open");
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).expect("lock");
    let stderr = expect_failure(fixture.run(&["rotate", "locked", "free"]), 1);
    assert!(
        stderr.contains("locked cannot be rotated\n  another process has locked the file\nhelp: if tofu is running, wait for it to finish"),
        "{stderr}"
    );
    assert_eq!(fixture.text("locked"), envelope);
    assert_ne!(fixture.text("free"), envelope);
    drop(file);
    expect_success(fixture.run(&["rotate", "locked"]));
    assert_ne!(fixture.text("locked"), envelope);
}

/// An existing output file gets the same protection as a file that is changed in place.
#[test]
fn an_existing_output_file_is_locked_and_keeps_its_owner() {
    let fixture = Fixture::new(STATIC);
    fixture.write("plain", r#"{"version":4}"#);
    fixture.write("output", "old");
    let path = fixture.path("output");
    if is_root() {
        chown(&path, Some(NOBODY), Some(12_345)).expect("chown");
    } else {
        skipped("owners: only root can change a file's owner");
    }
    fs::set_permissions(&path, Permissions::from_mode(0o640)).expect("chmod");
    let before = fs::metadata(&path).expect("metadata");
    let file = File::options().write(true).open(&path).expect("open");
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).expect("lock");
    let stderr = expect_failure(fixture.run(&["encrypt", "plain", "-o", "output"]), 1);
    assert_eq!(
        stderr,
        "error: output cannot be written\n  another process has locked the file\nhelp: if tofu is running, wait for it to finish\n"
    );
    assert_eq!(fixture.text("output"), "old");
    drop(file);
    expect_success(fixture.run(&["encrypt", "plain", "-o", "output"]));
    let after = fs::metadata(&path).expect("metadata");
    assert_eq!(
        (after.uid(), after.gid(), after.mode()),
        (before.uid(), before.gid(), before.mode())
    );
    // Only the owner can read a plaintext file, even if it replaces its encrypted input.
    expect_success(fixture.run(&["decrypt", "output", "-o", "./output"]));
    assert_eq!(fixture.read("output"), fixture.read("plain"));
    let after = fs::metadata(&path).expect("metadata");
    assert_eq!(after.mode() & 0o777, 0o600);
    assert_eq!((after.uid(), after.gid()), (before.uid(), before.gid()));
}

/// The lock is held from before the read until after the write.
#[test]
fn an_output_that_is_the_input_is_locked_throughout() {
    let fixture = Fixture::new(STATIC);
    let plain = r#"{"version":4}"#;
    fixture.write("a", plain);
    symlink("a", fixture.path("link")).expect("link");
    let file = File::options().write(true).open(fixture.path("a"));
    let file = file.expect("open");
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).expect("lock");
    let stderr = expect_failure(fixture.run(&["encrypt", "a", "-o", "link"]), 1);
    assert!(
        stderr.contains("a cannot be encrypted\n  another process has locked the file"),
        "{stderr}"
    );
    assert_eq!(fixture.text("a"), plain);
    drop(file);
    expect_success(fixture.run(&["encrypt", "a", "-o", "link"]));
    assert_ne!(fixture.text("a"), plain);
    assert!(fixture.path("link").is_symlink());
    assert_eq!(expect_success(fixture.run(&["decrypt", "a"])), plain);
}

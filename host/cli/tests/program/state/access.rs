//! Who may read and own what is written, and what is not written.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::process::Command;

use rustix::fs::{FlockOperation, fcntl_lock};

use super::{ROTATION, STATIC, Scene, done, failed, opentofu_state};
use crate::support::skipped;

/// Somebody who is not root.
const NOBODY: u32 = 65_534;

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[test]
fn mode_owner_and_group_stay() {
    let scene = Scene::new(STATIC);
    scene.write("a", r#"{"version":4}"#);
    let path = scene.path("a");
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
        done(scene.run(command));
        let after = fs::metadata(&path).expect("metadata");
        assert_eq!(after.mode() & 0o7777, mode, "{command:?}");
        assert_eq!((after.uid(), after.gid()), (before.uid(), before.gid()));
        assert_ne!(after.ino(), before.ino(), "{command:?} wrote nothing");
    }
    if !is_root() {
        skipped("owners: only root gives files away");
    }
}

/// Root writes everywhere: the program runs as somebody else.
#[test]
fn a_directory_that_cannot_be_written_keeps_its_file() {
    let scene = Scene::new(STATIC);
    scene.write("a", r#"{"version":4}"#);
    done(scene.run(&["encrypt", "--in-place", "a"]));
    if !is_root() || Command::new("setpriv").arg("--version").output().is_err() {
        return skipped("a read-only directory: needs root and setpriv");
    }
    fs::set_permissions(scene.path("a"), Permissions::from_mode(0o644)).expect("chmod");
    let directory = scene.directory.path();
    fs::set_permissions(directory, Permissions::from_mode(0o555)).expect("chmod");
    let before = scene.read("a");
    let (uid, gid) = (NOBODY.to_string(), NOBODY.to_string());
    let program = env!("CARGO_BIN_EXE_keyhost");
    let output = Command::new("setpriv")
        .args(["--reuid", &uid, "--regid", &gid, "--clear-groups", program])
        .args(["--cache-dir", "/nonexistent", "state", "rotate", "a"])
        .current_dir(directory)
        .output()
        .expect("setpriv");
    let said = String::from_utf8_lossy(&output.stderr);
    fs::set_permissions(directory, Permissions::from_mode(0o755)).expect("chmod");
    if said.contains("setpriv:") {
        return skipped("a read-only directory: the build cannot be run by others");
    }
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(
        said.contains(
            "a cannot be rotated\n  cannot create a file in the parent directory: Permission denied"
        ),
        "{said}"
    );
    assert_eq!(scene.read("a"), before);
    assert_eq!(scene.listing(), ["a"]);
}

#[test]
fn what_another_process_has_locked_stays() {
    let scene = Scene::new(ROTATION);
    let (envelope, _) = opentofu_state();
    for name in ["locked", "free"] {
        scene.write(name, &envelope);
    }
    let file = File::options().write(true).open(scene.path("locked"));
    let file = file.expect("open");
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).expect("lock");
    let said = failed(scene.run(&["rotate", "locked", "free"]), 1);
    assert!(
        said.contains("locked cannot be rotated\n  another process has locked the file\nhelp: if tofu is running, wait for it to finish"),
        "{said}"
    );
    assert_eq!(scene.text("locked"), envelope);
    assert_ne!(scene.text("free"), envelope);
    drop(file);
    done(scene.run(&["rotate", "locked"]));
    assert_ne!(scene.text("locked"), envelope);
}

/// What is named for the output is as precious as what is worked on in place.
#[test]
fn an_output_that_exists_is_locked_and_keeps_its_owner() {
    let scene = Scene::new(STATIC);
    scene.write("plain", r#"{"version":4}"#);
    scene.write("output", "old");
    let path = scene.path("output");
    if is_root() {
        chown(&path, Some(NOBODY), Some(12_345)).expect("chown");
    } else {
        skipped("owners: only root gives files away");
    }
    fs::set_permissions(&path, Permissions::from_mode(0o640)).expect("chmod");
    let before = fs::metadata(&path).expect("metadata");
    let file = File::options().write(true).open(&path).expect("open");
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).expect("lock");
    let said = failed(scene.run(&["encrypt", "plain", "-o", "output"]), 1);
    assert_eq!(
        said,
        "error: output cannot be written\n  another process has locked the file\nhelp: if tofu is running, wait for it to finish\n"
    );
    assert_eq!(scene.text("output"), "old");
    drop(file);
    done(scene.run(&["encrypt", "plain", "-o", "output"]));
    let after = fs::metadata(&path).expect("metadata");
    assert_eq!(
        (after.uid(), after.gid(), after.mode()),
        (before.uid(), before.gid(), before.mode())
    );
    // A plaintext is the owner's alone, also over what it was made of.
    done(scene.run(&["decrypt", "output", "-o", "./output"]));
    assert_eq!(scene.read("output"), scene.read("plain"));
    let after = fs::metadata(&path).expect("metadata");
    assert_eq!(after.mode() & 0o777, 0o600);
    assert_eq!((after.uid(), after.gid()), (before.uid(), before.gid()));
}

/// The lock is held from before the reading until after the writing.
#[test]
fn an_output_that_is_the_input_is_locked_throughout() {
    let scene = Scene::new(STATIC);
    let plain = r#"{"version":4}"#;
    scene.write("a", plain);
    symlink("a", scene.path("link")).expect("link");
    let file = File::options().write(true).open(scene.path("a"));
    let file = file.expect("open");
    fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).expect("lock");
    let said = failed(scene.run(&["encrypt", "a", "-o", "link"]), 1);
    assert!(
        said.contains("a cannot be encrypted\n  another process has locked the file"),
        "{said}"
    );
    assert_eq!(scene.text("a"), plain);
    drop(file);
    done(scene.run(&["encrypt", "a", "-o", "link"]));
    assert_ne!(scene.text("a"), plain);
    assert!(scene.path("link").is_symlink());
    assert_eq!(done(scene.run(&["decrypt", "a"])), plain);
}

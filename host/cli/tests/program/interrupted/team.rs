//! `keyhost team` leaves the old key file or the new one, and can be run again.

use std::fs;
use std::path::Path;

use super::{STATE, Scene, encrypted, interrupt, is_encrypted};

const MEMBER: &str = "key_provider.static.main";

fn public_key() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/transcripts/data/identity.pub");
    let text = fs::read_to_string(path).expect("a public key");
    text.trim().to_owned()
}

/// The states `a` and `b` under a team key with two members, and a copy of its file.
fn converted(scene: &Scene) {
    scene.done(&["team", "convert"], "");
    scene.done(&["team", "add", "--name", "bob", &public_key()], "");
    fs::copy(scene.path("keyhost.team"), scene.path("base")).expect("copy");
    encrypted(scene);
}

/// Interrupts a command that changes the file. `change` is part of what `verify` then reports.
fn interrupt_change(prepare: impl Fn(&Scene), arguments: &[&str], change: &str) {
    interrupt(prepare, arguments, "", |scene, is_done| {
        let report = scene.done(&["team", "verify", "--base", "base"], "");
        let is_unchanged = scene.read("keyhost.team") == scene.read("base");
        assert!(
            report.contains(change) || is_unchanged && !is_done,
            "{report}"
        );
        assert!(is_encrypted(scene, "a"));
        scene.done(&["team", "rotate"], "");
    });
}

#[test]
fn a_member_is_added() {
    let prepare = |scene: &Scene| {
        converted(scene);
        scene.done(&["team", "remove", "bob", "--revoked"], "");
        fs::copy(scene.path("keyhost.team"), scene.path("base")).expect("copy");
    };
    interrupt_change(prepare, &["team", "add", &public_key()], "added member");
}

#[test]
fn a_member_is_removed() {
    let remove = ["team", "remove", "bob", "--revoked"];
    interrupt_change(converted, &remove, "removed member bob");
}

#[test]
fn two_versions_are_merged() {
    interrupt_change(
        converted,
        &["team", "merge", "base"],
        "started generation 2",
    );
}

#[test]
fn a_setup_is_converted() {
    interrupt(encrypted, &["team", "convert"], "", |scene, is_done| {
        let decrypted = || scene.run(&["state", "decrypt", "a"], "").stdout;
        assert_eq!(decrypted(), STATE);
        let written = fs::read(scene.path("keyhost.team")).ok();
        if !scene.read("keyhost.hcl").contains("\"team\"") {
            assert!(!is_done);
            scene.done(&["team", "convert"], "");
        }
        assert!(written.is_none_or(|bytes| bytes == scene.read("keyhost.team").as_bytes()));
        scene.done(&["team", "verify"], "");
        assert_eq!(decrypted(), STATE);
    });
}

#[test]
fn a_team_is_created() {
    let prepare = |scene: &Scene| {
        let text = scene.read("keyhost.hcl");
        let (provider, _) = text.split_once("  method").expect("a method");
        fs::write(scene.path("keyhost.hcl"), format!("{provider}}}\n")).expect("write");
    };
    let init = ["team", "init", MEMBER];
    interrupt(prepare, &init, "", |scene, _| {
        scene.done(&init, "");
        assert!(scene.path("keyhost_override.tofu").exists());
        let state = scene.done(&["state", "encrypt", "-"], STATE);
        assert_eq!(scene.done(&["state", "decrypt", "-"], &state), STATE);
    });
}

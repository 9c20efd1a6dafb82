//! An interrupted `keyhost team` command leaves the old key file or the new one, and the next
//! command works.

use std::fs;
use std::path::Path;

use super::{Fixture, STATE, encrypted, interrupt, is_encrypted};

const MEMBER: &str = "key_provider.static.main";

fn public_key() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/transcripts/data/identity.pub");
    let text = fs::read_to_string(path).expect("a public key");
    text.trim().to_owned()
}

/// Converts the fixture to a team key with two members, copies the key file to `base`, and writes
/// the encrypted states `a` and `b`.
fn converted(fixture: &Fixture) {
    fixture.succeed(&["team", "convert"], "");
    fixture.succeed(&["team", "add", "--name", "bob", &public_key()], "");
    fs::copy(fixture.path("keyhost.team"), fixture.path("base")).expect("copy");
    encrypted(fixture);
}

/// Interrupts a command that changes the key file. `team verify` must then report `change`, unless
/// the command failed and left the file unchanged.
fn interrupt_change(prepare: impl Fn(&Fixture), arguments: &[&str], change: &str) {
    // `team add` refuses while it can find a copy of the key file.
    let hide_base = |fixture: &Fixture| {
        prepare(fixture);
        fs::write(fixture.path("base"), hex::encode(fixture.read("base"))).expect("write");
    };
    interrupt(hide_base, arguments, "", |fixture, succeeded| {
        let base = hex::decode(fixture.read("base")).expect("hex");
        fs::write(fixture.path("base"), base).expect("write");

        let report = fixture.succeed(&["team", "verify", "--base", "base"], "");
        let is_unchanged = fixture.read("keyhost.team") == fixture.read("base");
        assert!(
            report.contains(change) || is_unchanged && !succeeded,
            "{report}"
        );
        assert!(is_encrypted(fixture, "a"));
        fixture.succeed(&["team", "rotate"], "");
    });
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_add_leaves_the_old_or_the_new_key_file() {
    let prepare = |fixture: &Fixture| {
        converted(fixture);
        fixture.succeed(&["team", "remove", "bob", "--revoked"], "");
        fs::copy(fixture.path("keyhost.team"), fixture.path("base")).expect("copy");
    };
    interrupt_change(prepare, &["team", "add", &public_key()], "added member");
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_remove_leaves_the_old_or_the_new_key_file() {
    let remove = ["team", "remove", "bob", "--revoked"];
    interrupt_change(converted, &remove, "removed member bob");
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_merge_leaves_the_old_or_the_new_key_file() {
    let prepare = |fixture: &Fixture| {
        converted(fixture);
        let copy = |from, to| fs::copy(fixture.path(from), fixture.path(to)).expect("copy");
        fixture.succeed(&["team", "rotate"], "");
        copy("keyhost.team", "other");
        copy("base", "keyhost.team");
        fixture.succeed(&["team", "rotate"], "");
        copy("keyhost.team", "base");
    };
    interrupt_change(prepare, &["team", "merge", "other"], "started generation 3");
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_convert_keeps_states_readable_and_can_be_repeated() {
    interrupt(encrypted, &["team", "convert"], "", |fixture, succeeded| {
        let decrypted = || fixture.run(&["state", "decrypt", "a"], "").stdout;
        assert_eq!(decrypted(), STATE);
        let written = fs::read(fixture.path("keyhost.team")).ok();
        if !fixture.read("keyhost.hcl").contains("\"team\"") {
            assert!(!succeeded);
            fixture.succeed(&["team", "convert"], "");
        }
        assert!(written.is_none_or(|bytes| bytes == fixture.read("keyhost.team").as_bytes()));
        fixture.succeed(&["team", "verify"], "");
        assert_eq!(decrypted(), STATE);
    });
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_team_init_can_be_repeated() {
    let prepare = |fixture: &Fixture| {
        let text = fixture.read("keyhost.hcl");
        let (provider, _) = text.split_once("  method").expect("a method");
        fs::write(fixture.path("keyhost.hcl"), format!("{provider}}}\n")).expect("write");
    };
    let init = ["team", "init", MEMBER];
    interrupt(prepare, &init, "", |fixture, _| {
        fixture.succeed(&init, "");
        assert!(fixture.path("keyhost_override.tf").exists());
        let state = fixture.succeed(&["state", "encrypt", "-"], STATE);
        assert_eq!(fixture.succeed(&["state", "decrypt", "-"], &state), STATE);
    });
}

//! Operations that end at any of their system calls that change something: killed before it,
//! or refused by a disk that is full or fails. What was acknowledged stays, all else is as it
//! was or as it would have been, and the next call works.

mod team;

use std::process::Command;
use std::{fs, iter};

use tempfile::TempDir;

use crate::support::{Run, component, guest, program, run, skipped};

/// The calls, and how a full or failing disk answers each.
const CALLS: [(&str, Option<&str>); 15] = [
    ("write", Some("ENOSPC")),
    ("writev", Some("ENOSPC")),
    ("pwrite64", Some("ENOSPC")),
    ("copy_file_range", Some("ENOSPC")),
    ("fallocate", Some("ENOSPC")),
    ("ftruncate", Some("ENOSPC")),
    ("mkdir", Some("ENOSPC")),
    ("fsync", Some("EIO")),
    ("fdatasync", Some("EIO")),
    ("renameat", Some("ENOSPC")),
    ("renameat2", Some("ENOSPC")),
    ("linkat", Some("ENOSPC")),
    ("fchmod", None),
    ("unlink", None),
    ("unlinkat", None),
];

const STATE: &str = r#"{"version":4,"serial":7,"lineage":"a","resources":[]}"#;
const TOKEN: &str = "{\"token\":\"0123\"}";

const CONFIGURATION: &str = r#"
encryption {
  key_provider "static" "main" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  method "aes_gcm" "main" {
    keys = key_provider.static.main
  }
  state {
    method = method.aes_gcm.main
  }
}
storage "file" {
  path   = "tokens.redb"
  method = method.aes_gcm.main
}
credentials_helper "storage" {}
ephemeral_resource "session" "ci" {
  key     = key_provider.static.main
  subject = "ci"
}
"#;

struct Scene(TempDir);

impl Scene {
    fn new(prepare: impl FnOnce(&Self)) -> Self {
        let scene = Self(tempfile::tempdir().expect("directory"));
        fs::write(scene.path("keyhost.hcl"), CONFIGURATION).expect("configuration");
        prepare(&scene);
        scene
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    fn run(&self, arguments: &[&str], input: &str) -> Run {
        let mut command = program();
        run(self.place(&mut command).args(arguments), input.as_bytes())
    }

    fn place<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command
            .current_dir(self.0.path())
            .env("HOME", self.0.path())
    }

    /// What it prints, when it works without a word.
    #[track_caller]
    fn done(&self, arguments: &[&str], input: &str) -> String {
        let Run {
            code,
            stdout,
            stderr,
        } = self.run(arguments, input);
        assert_eq!((code, stderr.as_str()), (Some(0), ""), "{arguments:?}");
        stdout
    }
}

/// Runs a command once for each call that it makes, which is the last one or fails, in a
/// directory that is made anew. `check` is told whether the command said that it is done.
fn interrupt(
    prepare: impl Fn(&Scene),
    arguments: &[&str],
    input: &str,
    check: impl Fn(&Scene, bool),
) {
    if !cfg!(target_os = "linux") {
        return skipped("strace exists only on Linux");
    }
    let names = CALLS.map(|(call, _)| call).join(",");
    let (run, whole) = traced(&Scene::new(&prepare), arguments, input, &[&names]);
    assert_eq!(run.code, Some(0), "{arguments:?}: {}", run.stderr);
    let (mut killed, mut refused) = (0, 0);
    for (call, error) in CALLS {
        if !whole.contains(&format!(" {call}(")) {
            continue;
        }
        let kill = ("signal=KILL".to_owned(), &mut killed);
        let error = error.map(|error| (format!("error={error}"), &mut refused));
        for (fault, times) in iter::once(kill).chain(error) {
            for number in 1.. {
                let scene = Scene::new(&prepare);
                let inject = format!("inject={call}:{fault}:when={number}");
                let (run, log) = traced(&scene, arguments, input, &[call, "-e", &inject]);
                // A call that a kill ends has no result.
                if !log.contains("(INJECTED)") && !log.contains("= ?") {
                    assert_eq!(run.code, Some(0), "{arguments:?}: {}", run.stderr);
                    break;
                }
                *times += 1;
                assert_ne!(run.code, Some(101), "{}", run.stderr);
                check(&scene, run.code == Some(0));
            }
        }
    }
    assert!(killed > 1 && refused > 1, "{killed} and {refused}");
}

/// Runs a command under strace, which writes down its calls: those that `trace` names.
fn traced(scene: &Scene, arguments: &[&str], input: &str, trace: &[&str]) -> (Run, String) {
    let program = program();
    let log = tempfile::NamedTempFile::new().expect("log");
    let mut traced = Command::new("strace");
    traced.args(["-f", "-qq", "-o"]).arg(log.path());
    if !trace.iter().any(|option| option.contains("signal=")) {
        // Fast, since it stops the program at those calls alone; but it sends no signal.
        traced.arg("--seccomp-bpf");
    }
    traced.arg("-e").args(trace);
    traced.arg(program.get_program()).args(arguments);
    let environment = program.get_envs();
    traced.envs(environment.filter_map(|(name, value)| Some((name, value?))));
    let traced = scene.place(&mut traced);
    // Now and then strace starts a program before it is ready to trace it.
    let run = loop {
        let run = run(traced, input.as_bytes());
        if !run.stderr.starts_with("strace: exec: ") {
            break run;
        }
    };
    (run, fs::read_to_string(log.path()).expect("log"))
}

fn write(scene: &Scene, names: &[&str]) {
    for name in names {
        fs::write(scene.path(name), STATE).expect("write");
    }
}

/// Two states, encrypted.
fn encrypted(scene: &Scene) {
    write(scene, &["a", "b"]);
    let run = scene.run(&["state", "encrypt", "--in-place", "a", "b"], "");
    assert_eq!(run.code, Some(0), "{}", run.stderr);
}

/// Whichever form a file has, it is whole.
fn is_encrypted(scene: &Scene, name: &str) -> bool {
    let is_encrypted = scene.read(name) != STATE;
    if is_encrypted {
        assert_eq!(scene.done(&["state", "decrypt", name], ""), STATE);
    }
    is_encrypted
}

#[test]
fn states_are_rotated() {
    interrupt(encrypted, &["state", "rotate", "a", "b"], "", |scene, _| {
        assert!(is_encrypted(scene, "a") && is_encrypted(scene, "b"));
        let again = scene.run(&["state", "rotate", "a", "b"], "");
        assert_eq!(again.code, Some(0), "{}", again.stderr);
    });
}

#[test]
fn a_state_is_encrypted() {
    let prepare = |scene: &Scene| write(scene, &["a"]);
    let encrypt = ["state", "encrypt", "--in-place", "a"];
    interrupt(prepare, &encrypt, "", |scene, is_done| {
        assert!(is_encrypted(scene, "a") || !is_done);
    });
}

#[test]
fn a_state_is_decrypted() {
    let decrypt = ["state", "decrypt", "--in-place", "a"];
    interrupt(encrypted, &decrypt, "", |scene, is_done| {
        assert!(!is_encrypted(scene, "a") || !is_done);
    });
}

#[test]
fn a_digest_is_pinned() {
    let pinned = component("static", &guest("static"), "");
    let digest = pinned.lines().find(|line| line.contains("sha256"));
    let open = pinned.replace(digest.expect("digest"), "");
    let prepare = |scene: &Scene| {
        fs::write(scene.path("keyhost.hcl"), open.clone() + CONFIGURATION).expect("write");
    };
    interrupt(prepare, &["pin"], "", |scene, is_done| {
        let text = scene.read("keyhost.hcl");
        assert!(text.ends_with(CONFIGURATION));
        assert!(text == open.clone() + CONFIGURATION && !is_done || text.contains("sha256"));
        assert_eq!(scene.run(&["pin"], "").code, Some(0));
        scene.done(&["provide", "key_provider.static.main"], "");
    });
}

#[test]
fn a_module_is_set_up() {
    let prepare = |scene: &Scene| fs::remove_file(scene.path("keyhost.hcl")).expect("remove");
    interrupt(prepare, &["init"], "", |scene, is_done| {
        let passphrase = || fs::read_to_string(scene.path("keyhost.passphrase")).ok();
        let before = passphrase();
        assert!(before.is_some() || !is_done);
        // Whether somebody else knows it cannot be told.
        if before.is_some() && !scene.path("keyhost.hcl").exists() {
            assert_eq!(scene.run(&["init"], "").code, Some(1));
            assert_eq!(before, passphrase());
            fs::remove_file(scene.path("keyhost.passphrase")).expect("remove");
        }
        scene.done(&["init"], "");
        assert!(!is_done || before == passphrase());
        assert_eq!(scene.read(".gitignore"), "keyhost.passphrase\n");
        // It reads what is there.
        scene.done(&["init"], "");
    });
}

/// What is stored for a host: the new token, or what was there.
fn stored(scene: &Scene, before: &str, is_done: bool) {
    let get = ["credentials", "get", "new.example.com"];
    let now = scene.done(&get, "");
    assert!(
        now.trim_end() == TOKEN || now.trim_end() == before && !is_done,
        "{now}"
    );
    let other = ["credentials", "store", "other.example.com"];
    scene.done(&other, TOKEN);
    assert_eq!(scene.done(&get, ""), now);
}

#[test]
fn the_first_token_is_stored() {
    let store = ["credentials", "store", "new.example.com"];
    interrupt(
        |_| {},
        &store,
        TOKEN,
        |scene, is_done| stored(scene, "{}", is_done),
    );
}

#[test]
fn a_token_is_replaced() {
    let store = ["credentials", "store", "new.example.com"];
    let old = "{\"token\":\"old\"}";
    let prepare = |scene: &Scene| {
        scene.done(&store, old);
    };
    interrupt(prepare, &store, TOKEN, |scene, is_done| {
        stored(scene, old, is_done)
    });
}

#[test]
fn a_component_is_compiled() {
    let precompile = ["precompile", "static", "--cache-dir", "cache"];
    let text = component("static", &guest("static"), "") + CONFIGURATION;
    interrupt(
        |scene| fs::write(scene.path("keyhost.hcl"), &text).expect("configuration"),
        &precompile,
        "",
        |scene, _| {
            let provide = [
                "provide",
                "key_provider.static.main",
                "--cache-dir",
                "cache",
            ];
            scene.done(&provide, "");
        },
    );
}

#[test]
fn a_lease_is_opened_and_closed() {
    let address = "ephemeral_resource.session.ci";
    let exec = ["exec", address, "--env", "ID=id", "--", "true"];
    interrupt(
        |_| {},
        &exec,
        "",
        |scene, _| {
            assert_eq!(scene.run(&exec, "").code, Some(0));
        },
    );
}

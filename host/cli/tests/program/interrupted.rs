//! Interrupts operations at each system call that modifies a file, with a kill before the call or a
//! simulated disk error.
//!
//! Acknowledged changes must persist, everything else must be in its old or its new state, and the
//! next command must work.

mod team;

use std::process::Command;
use std::{fs, iter};

use keyhost_test_support::strace::{self, CALLS};
use tempfile::TempDir;

use crate::support::{Run, component, guest, program, run, skipped};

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

struct Fixture(TempDir);

impl Fixture {
    fn new(prepare: impl FnOnce(&Self)) -> Self {
        let fixture = Self(tempfile::tempdir().expect("directory"));
        fs::write(fixture.path("keyhost.hcl"), CONFIGURATION).expect("configuration");
        prepare(&fixture);
        fixture
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    fn run(&self, arguments: &[&str], input: &str) -> Run {
        let mut command = program();
        run(
            self.configure(&mut command).args(arguments),
            input.as_bytes(),
        )
    }

    fn configure<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command
            .current_dir(self.0.path())
            .env("HOME", self.0.path())
    }

    /// Asserts that the command succeeds with an empty standard error, and returns its output.
    #[track_caller]
    fn succeed(&self, arguments: &[&str], input: &str) -> String {
        let Run {
            code,
            stdout,
            stderr,
        } = self.run(arguments, input);
        assert_eq!((code, stderr.as_str()), (Some(0), ""), "{arguments:?}");
        stdout
    }
}

/// Runs a command once per file-modifying system call that it makes and per fault, each time in a
/// fresh directory, and injects a kill or an error at that call. `check` receives whether the
/// command reported success.
fn interrupt(
    prepare: impl Fn(&Fixture),
    arguments: &[&str],
    input: &str,
    check: impl Fn(&Fixture, bool),
) {
    if !cfg!(target_os = "linux") {
        return skipped("strace exists only on Linux");
    }
    let names = CALLS.map(|(call, _)| call).join(",");
    let (run, baseline_log) = traced(&Fixture::new(&prepare), arguments, input, &[&names]);
    assert_eq!(run.code, Some(0), "{arguments:?}: {}", run.stderr);
    let mut killed = 0;
    let mut errors = 0;
    for (call, error) in CALLS {
        if !baseline_log.contains(&format!(" {call}(")) {
            continue;
        }
        let kill = ("signal=KILL".to_owned(), &mut killed);
        let error = error.map(|error| (format!("error={error}"), &mut errors));
        for (fault, times) in iter::once(kill).chain(error) {
            for number in 1.. {
                let fixture = Fixture::new(&prepare);
                let inject = format!("inject={call}:{fault}:when={number}");
                let (run, log) = traced(&fixture, arguments, input, &[call, "-e", &inject]);
                if !strace::has_injected(&log) {
                    assert_eq!(run.code, Some(0), "{arguments:?}: {}", run.stderr);
                    break;
                }
                *times += 1;
                assert_ne!(run.code, Some(101), "{}", run.stderr);
                check(&fixture, run.code == Some(0));
            }
        }
    }
    assert!(
        killed > 1 && errors > 1,
        "{killed} kills and {errors} errors"
    );
}

/// Runs a command under strace with the arguments `-e TRACE…`. Returns the result and strace's log.
fn traced(fixture: &Fixture, arguments: &[&str], input: &str, trace: &[&str]) -> (Run, String) {
    let program = program();
    let log = tempfile::NamedTempFile::new().expect("log");
    let mut traced = Command::new("strace");
    traced.args(["-f", "-qq", "-o"]).arg(log.path());
    if !trace.iter().any(|option| option.contains("signal=")) {
        // `--seccomp-bpf` is faster, because it stops only at the traced calls, but it cannot
        // inject signals.
        traced.arg("--seccomp-bpf");
    }
    traced.arg("-e").args(trace);
    traced.arg(program.get_program()).args(arguments);
    let environment = program.get_envs();
    traced.envs(environment.filter_map(|(name, value)| Some((name, value?))));
    let traced = fixture.configure(&mut traced);
    let run = loop {
        let run = run(traced, input.as_bytes());
        if !strace::needs_retry(&run.stderr) {
            break run;
        }
    };
    (run, fs::read_to_string(log.path()).expect("log"))
}

fn write(fixture: &Fixture, names: &[&str]) {
    for name in names {
        fs::write(fixture.path(name), STATE).expect("write");
    }
}

/// Writes the encrypted states `a` and `b`.
fn encrypted(fixture: &Fixture) {
    write(fixture, &["a", "b"]);
    let run = fixture.run(&["state", "encrypt", "--in-place", "a", "b"], "");
    assert_eq!(run.code, Some(0), "{}", run.stderr);
}

/// Returns whether the file is encrypted, and asserts that it holds the complete state either way.
fn is_encrypted(fixture: &Fixture, name: &str) -> bool {
    let is_encrypted = fixture.read(name) != STATE;
    if is_encrypted {
        assert_eq!(fixture.succeed(&["state", "decrypt", name], ""), STATE);
    }
    is_encrypted
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_rotation_leaves_every_state_readable() {
    interrupt(
        encrypted,
        &["state", "rotate", "a", "b"],
        "",
        |fixture, _| {
            assert!(is_encrypted(fixture, "a") && is_encrypted(fixture, "b"));
            let again = fixture.run(&["state", "rotate", "a", "b"], "");
            assert_eq!(again.code, Some(0), "{}", again.stderr);
        },
    );
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_encryption_leaves_the_old_or_the_new_file() {
    let prepare = |fixture: &Fixture| write(fixture, &["a"]);
    let encrypt = ["state", "encrypt", "--in-place", "a"];
    interrupt(prepare, &encrypt, "", |fixture, succeeded| {
        assert!(is_encrypted(fixture, "a") || !succeeded);
    });
}

/// A kill cannot show this, because only a power failure loses data that was not synced.
#[test]
#[ignore = "needs strace: `make test-all`"]
fn a_file_is_synced_before_it_is_renamed_and_its_directory_afterwards() {
    if !cfg!(target_os = "linux") {
        return skipped("strace exists only on Linux");
    }

    let fixture = Fixture::new(|fixture| write(fixture, &["a"]));
    let encrypt = ["state", "encrypt", "--in-place", "a"];
    let (run, log) = traced(&fixture, &encrypt, "", &["fsync,renameat,renameat2"]);
    run.expect_success();

    let (before, after) = log.split_once(" renameat").expect("a rename");
    assert!(before.contains(" fsync("), "{log}");
    assert!(after.contains(" fsync("), "{log}");
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_decryption_leaves_the_old_or_the_new_file() {
    let decrypt = ["state", "decrypt", "--in-place", "a"];
    interrupt(encrypted, &decrypt, "", |fixture, succeeded| {
        assert!(!is_encrypted(fixture, "a") || !succeeded);
    });
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_pin_leaves_the_old_or_the_new_configuration() {
    let pinned = component("static", &guest("static"), "");
    let digest = pinned.lines().find(|line| line.contains("sha256"));
    let unpinned = pinned.replace(digest.expect("digest"), "");
    let prepare = |fixture: &Fixture| {
        fs::write(
            fixture.path("keyhost.hcl"),
            unpinned.clone() + CONFIGURATION,
        )
        .expect("write");
    };
    interrupt(prepare, &["pin"], "", |fixture, succeeded| {
        let text = fixture.read("keyhost.hcl");
        assert!(text.ends_with(CONFIGURATION));
        assert!(text == unpinned.clone() + CONFIGURATION && !succeeded || text.contains("sha256"));
        assert_eq!(fixture.run(&["pin"], "").code, Some(0));
        fixture.succeed(&["provide", "key_provider.static.main"], "");
    });
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_init_can_be_completed() {
    let prepare = |fixture: &Fixture| fs::remove_file(fixture.path("keyhost.hcl")).expect("remove");
    interrupt(prepare, &["init"], "", |fixture, succeeded| {
        let passphrase = || fs::read_to_string(fixture.path("keyhost.passphrase")).ok();
        let before = passphrase();
        assert!(before.is_some() || !succeeded);
        // `init` refuses a leftover passphrase, because it cannot know who else has it.
        if before.is_some() && !fixture.path("keyhost.hcl").exists() {
            assert_eq!(fixture.run(&["init"], "").code, Some(1));
            assert_eq!(before, passphrase());
            fs::remove_file(fixture.path("keyhost.passphrase")).expect("remove");
        }
        fixture.succeed(&["init"], "");
        assert!(!succeeded || before == passphrase());
        assert_eq!(fixture.read(".gitignore"), "keyhost.passphrase\n");
        // Running `init` again loads the existing files.
        fixture.succeed(&["init"], "");
    });
}

/// Asserts that the store has the new token for `new.example.com` or, if the command failed,
/// possibly the previous one. The store must still accept writes.
fn assert_old_or_new_token(fixture: &Fixture, before: &str, succeeded: bool) {
    let get = ["credentials", "get", "new.example.com"];
    let now = fixture.succeed(&get, "");
    assert!(
        now.trim_end() == TOKEN || now.trim_end() == before && !succeeded,
        "{now}"
    );
    let other = ["credentials", "store", "other.example.com"];
    fixture.succeed(&other, TOKEN);
    assert_eq!(fixture.succeed(&get, ""), now);
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_first_store_leaves_no_token_or_the_new_one() {
    let store = ["credentials", "store", "new.example.com"];
    interrupt(
        |_| {},
        &store,
        TOKEN,
        |fixture, succeeded| assert_old_or_new_token(fixture, "{}", succeeded),
    );
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_store_leaves_the_old_or_the_new_token() {
    let store = ["credentials", "store", "new.example.com"];
    let old = "{\"token\":\"old\"}";
    let prepare = |fixture: &Fixture| {
        fixture.succeed(&store, old);
    };
    interrupt(prepare, &store, TOKEN, |fixture, succeeded| {
        assert_old_or_new_token(fixture, old, succeeded)
    });
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_precompile_leaves_the_cache_usable() {
    let precompile = ["precompile", "static", "--cache-dir", "cache"];
    let text = component("static", &guest("static"), "") + CONFIGURATION;
    interrupt(
        |fixture| fs::write(fixture.path("keyhost.hcl"), &text).expect("configuration"),
        &precompile,
        "",
        |fixture, _| {
            let provide = [
                "provide",
                "key_provider.static.main",
                "--cache-dir",
                "cache",
            ];
            fixture.succeed(&provide, "");
        },
    );
}

#[test]
#[ignore = "needs strace: `make test-all`"]
fn an_interrupted_exec_leaves_the_lease_store_usable() {
    let address = "ephemeral_resource.session.ci";
    let exec = ["exec", address, "--env", "ID=id", "--", "true"];
    interrupt(
        |_| {},
        &exec,
        "",
        |fixture, _| {
            assert_eq!(fixture.run(&exec, "").code, Some(0));
        },
    );
}

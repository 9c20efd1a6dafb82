//! Tests `keyhost state` on encrypted states and plans, through the built program.

mod access;
mod fuzz;
mod inspect;
mod memory;
mod reader;
mod recipes;
mod rotate;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;

use crate::support::{Run, components, data, program, run};

/// The passphrase of the test vectors' states. [`NEW`] replaces it in a rotation.
const OLD: &str = "first passphrase 0001";
const NEW: &str = "second passphrase 0002";

/// An `encryption` block body in which [`NEW`] encrypts and [`OLD`] is the fallback.
const ROTATION: &str = r#"
  key_provider "pbkdf2" "old" {
    passphrase = "first passphrase 0001"
    iterations = 200000
  }
  key_provider "pbkdf2" "new" {
    passphrase = "second passphrase 0002"
    iterations = 200000
  }
  method "aes_gcm" "old" {
    keys = key_provider.pbkdf2.old
  }
  method "aes_gcm" "new" {
    keys = key_provider.pbkdf2.new
  }
  state {
    method = method.aes_gcm.new
    fallback {
      method = method.aes_gcm.old
    }
  }
"#;

/// An `encryption` block body that encrypts states and plans with a static key, which is the
/// fastest kind.
const STATIC: &str = r#"
  key_provider "static" "s" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  method "aes_gcm" "s" {
    keys = key_provider.static.s
  }
  state {
    method = method.aes_gcm.s
  }
  plan {
    method = method.aes_gcm.s
  }
"#;

/// A value in the vectors' states that must never appear in an error message.
const SECRET: &str = "s3cr3t";

/// A temporary working directory with a `keyhost.hcl`.
struct Fixture {
    directory: TempDir,
}

impl Fixture {
    fn new(encryption: &str) -> Self {
        let fixture = Self {
            directory: tempfile::tempdir().expect("directory"),
        };
        fixture.configure(encryption);
        fixture
    }

    fn configure(&self, encryption: &str) {
        let text = format!("{}encryption {{\n{encryption}\n}}\n", components());
        self.write("keyhost.hcl", text);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.path(name), content).expect("write");
    }

    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.path(name)).expect("read")
    }

    fn text(&self, name: &str) -> String {
        String::from_utf8(self.read(name)).expect("UTF-8")
    }

    /// `keyhost state …` in the directory.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program();
        command
            .current_dir(self.directory.path())
            .arg("state")
            .args(arguments);
        command
    }

    fn run(&self, arguments: &[&str]) -> Run {
        self.run_with(arguments, b"")
    }

    fn run_with(&self, arguments: &[&str], input: &[u8]) -> Run {
        let run = run(&mut self.command(arguments), input);
        for secret in [OLD, NEW, "00112233445566778899"] {
            assert!(!run.stderr.contains(secret), "{}", run.stderr);
            assert!(!run.stdout.contains(secret), "{}", run.stdout);
        }
        assert!(!run.stderr.contains(SECRET), "{}", run.stderr);
        run
    }

    /// The sorted file names in the directory, except the configuration.
    fn listing(&self) -> Vec<String> {
        let entries = fs::read_dir(self.directory.path()).expect("listing");
        let mut names: Vec<_> = entries
            .map(|entry| {
                entry
                    .expect("entry")
                    .file_name()
                    .into_string()
                    .expect("name")
            })
            .filter(|name| name != "keyhost.hcl")
            .collect();
        names.sort();
        names
    }
}

/// Asserts success, and returns standard output.
fn expect_success(run: Run) -> String {
    assert_eq!(run.code, Some(0), "{}", run.stderr);
    run.stdout
}

/// Asserts the exit code, and returns standard error.
fn expect_failure(run: Run, code: i32) -> String {
    assert_eq!(run.code, Some(code), "{}{}", run.stdout, run.stderr);
    run.stderr
}

/// A state that real OpenTofu encrypted under [`OLD`], and its plaintext.
fn opentofu_state() -> (String, String) {
    let vectors = data("vectors/rotation_and_envelope_errors.json");
    let vector = vectors
        .iter()
        .find(|vector| vector["name"] == "rotation-decrypts-old")
        .expect("vector");
    let text = |field: &str| vector[field].as_str().expect(field).to_owned();
    (text("envelope"), text("decrypted"))
}

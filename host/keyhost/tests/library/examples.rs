//! Runs the examples.

use std::fs;
use std::process::{Command, Output};

use keyhost_test_support::{component, example, guest};

const STATE: &str = include_str!("../../../cli/tests/transcripts/data/static.tfstate");

fn static_component() -> String {
    component("static", &guest("static"), "")
}

/// Runs an example in a directory whose configuration has one key.
fn run_in_project(example: &mut Command) -> Output {
    let component = static_component();
    let config = format!(
        r#"
{component}
variable "key" {{
  sensitive = true
}}
encryption {{
  key_provider "static" "a" {{
    key = var.key
  }}
  method "aes_gcm" "m" {{
    keys = key_provider.static.a
  }}
  state {{
    method = method.aes_gcm.m
  }}
}}
"#,
    );
    let directory = tempfile::tempdir().expect("directory");
    fs::write(directory.path().join("keyhost.hcl"), config).expect("configuration");
    fs::write(directory.path().join("a.tfstate"), STATE).expect("state");
    example
        .env(
            "KEYHOST_VAR_key",
            "00112233445566778899aabbccddeeff".repeat(2),
        )
        .current_dir(&directory)
        .output()
        .expect("cargo test builds it")
}

/// The output of an example that succeeds.
fn run(name: &str, argument: &str) -> String {
    let run = run_in_project(Command::new(example(name)).arg(argument));
    assert!(
        run.status.success(),
        "{}",
        String::from_utf8_lossy(&run.stderr)
    );
    String::from_utf8(run.stdout).expect("UTF-8")
}

#[test]
fn the_decrypt_state_example_prints_the_plaintext() {
    let state = run("decrypt_state", "a.tfstate");
    assert!(state.starts_with("{\"version\":4,"), "{state}");
}

#[test]
fn the_new_key_example_recovers_its_key() {
    let output = run("new_key", "key_provider.static.a");
    assert_eq!(output, "32 bytes, round-trips: true\n");
}

#[test]
fn an_embedder_runs_only_approved_components() {
    let list = tempfile::NamedTempFile::new().expect("list");
    let mut decrypt = Command::new(example("decrypt_state"));
    decrypt
        .arg("a.tfstate")
        .env("KEYHOST_APPROVED", list.path());

    let refused = run_in_project(&mut decrypt);
    let error = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1));
    assert!(error.contains("is not approved"), "{error}");

    fs::write(list.path(), static_component()).expect("list");
    assert!(run_in_project(&mut decrypt).status.success());
}

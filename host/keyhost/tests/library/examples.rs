//! Runs the examples.

use std::fs;
use std::process::Command;

use keyhost_test_support::{component, example, guest};

const STATE: &str = include_str!("../../../cli/tests/transcripts/data/static.tfstate");

/// Runs an example in a directory whose configuration has one key.
fn run(name: &str, argument: &str) -> String {
    let component = component("static", &guest("static"), "");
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
    let run = Command::new(example(name))
        .arg(argument)
        .env(
            "KEYHOST_VAR_key",
            "00112233445566778899aabbccddeeff".repeat(2),
        )
        .current_dir(&directory)
        .output()
        .expect("cargo test builds it");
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

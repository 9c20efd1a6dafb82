//! Encrypting and rotating; what comes out is opened by another reader.

use super::reader::Read;
use super::{NEW, OLD, ROTATION, STATIC, Scene, done, failed, opentofu_state};

const NEW_KEY: &str = "key_provider.pbkdf2.new";

#[test]
fn a_rotated_state_opens_with_the_new_passphrase_alone() {
    let scene = Scene::new(ROTATION);
    let (envelope, plaintext) = opentofu_state();
    scene.write("terraform.tfstate", &envelope);
    let run = scene.run(&["rotate", "terraform.tfstate"]);
    assert_eq!(
        run.stderr,
        "1 of 1 files rotated, 1 decrypted by a fallback\n"
    );
    assert_eq!(done(run), "");
    let read = Read::of(&scene.read("terraform.tfstate"));
    assert_eq!(read.metadata_keys(), [NEW_KEY]);
    let key = read.derive(NEW_KEY, NEW.as_bytes());
    assert_eq!(read.open(&key, b""), Some(plaintext.into_bytes()));
    let old = read.derive(NEW_KEY, OLD.as_bytes());
    assert_eq!(read.open(&old, b""), None);
    assert_eq!(read.fields["serial"], 7);
    assert_eq!(
        read.fields["lineage"],
        "3f1c9a52-8c7e-4a61-9d0b-6a4d3f0d9c11"
    );
}

#[test]
fn encrypts_with_every_provider_of_a_chain() {
    let scene = Scene::new(
        r#"
  key_provider "static" "upstream" {
    key = "00112233445566778899aabbccddeeff"
  }
  key_provider "pbkdf2" "main" {
    chain                    = key_provider.static.upstream
    iterations               = 200000
    hash_function            = "sha256"
    key_length               = 16
    encrypted_metadata_alias = "an alias <&>"
  }
  method "aes_gcm" "main" {
    keys = key_provider.pbkdf2.main
    aad  = [1, 2, 255]
  }
  state {
    method = method.aes_gcm.main
  }
"#,
    );
    let state = r#"{"version":4,"lineage":"<a&b>","serial":12}"#;
    scene.write("plain", state);
    let written = done(scene.run(&["encrypt", "plain"]));
    assert!(
        written.starts_with(
            r#"{"serial":12,"lineage":"\u003ca\u0026b\u003e","meta":{"an alias \u003c\u0026\u003e":""#
        ),
        "{written}"
    );
    let read = Read::of(written.as_bytes());
    assert_eq!(
        read.metadata_keys(),
        ["an alias <&>", "key_provider.static.upstream"]
    );
    let upstream: Vec<u8> = (0..16).map(|byte| byte * 0x11).collect();
    let key = read.derive("an alias <&>", &upstream);
    assert_eq!(read.open(&key, &[1, 2, 255]), Some(state.into()));
    let again = scene.run_with(&["decrypt", "-"], written.as_bytes());
    assert_eq!(done(again), state);
    assert_eq!(scene.text("plain"), state);
}

/// The storage may be encrypted by the same method: its key would be one that the state's
/// author knows.
#[test]
fn what_could_become_the_key_of_a_storage_is_not_encrypted() {
    let scene = Scene::new(STATIC);
    scene.write("plain", r#"{"keyhost_storage_key":"00","version":4}"#);
    let said = failed(scene.run(&["encrypt", "plain"]), 1);
    assert!(said.contains("plain cannot be encrypted"), "{said}");
}

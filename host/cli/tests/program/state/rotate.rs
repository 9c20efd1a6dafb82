//! Encryption and rotation, verified with the independent reader.

use super::reader::ParsedEnvelope;
use super::{Fixture, NEW, OLD, ROTATION, STATIC, expect_failure, expect_success, opentofu_state};

const NEW_KEY: &str = "key_provider.pbkdf2.new";

#[test]
fn a_rotated_state_decrypts_only_with_the_new_passphrase() {
    let fixture = Fixture::new(ROTATION);
    let (envelope, plaintext) = opentofu_state();
    fixture.write("terraform.tfstate", &envelope);
    let run = fixture.run(&["rotate", "terraform.tfstate"]);
    assert_eq!(
        run.stderr,
        "1 of 1 files rotated, 1 decrypted by a fallback\n"
    );
    assert_eq!(expect_success(run), "");
    let parsed = ParsedEnvelope::parse(&fixture.read("terraform.tfstate"));
    assert_eq!(parsed.metadata_keys(), [NEW_KEY]);
    let key = parsed.derive(NEW_KEY, NEW.as_bytes());
    assert_eq!(parsed.decrypt(&key, b""), Some(plaintext.into_bytes()));
    let old = parsed.derive(NEW_KEY, OLD.as_bytes());
    assert_eq!(parsed.decrypt(&old, b""), None);
    assert_eq!(parsed.fields["serial"], 7);
    assert_eq!(
        parsed.fields["lineage"],
        "3f1c9a52-8c7e-4a61-9d0b-6a4d3f0d9c11"
    );
}

/// Rotates OpenTofu's state to the method that `blocks` declare. Also returns its plaintext.
fn rotated_to(method: &str, blocks: &str) -> (Fixture, String) {
    let fixture = Fixture::new(&(ROTATION.replace("method.aes_gcm.new", method) + blocks));
    let (envelope, plaintext) = opentofu_state();
    fixture.write("terraform.tfstate", envelope);
    let run = fixture.run(&["rotate", "terraform.tfstate"]);
    assert!(
        run.stderr
            .contains("1 of 1 files rotated, 1 decrypted by a fallback")
    );
    expect_success(run);
    (fixture, plaintext)
}

#[test]
fn a_state_can_be_rotated_to_another_type_of_provider() {
    let blocks = r#"
      key_provider "static" "store" {
        key = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
      }
      method "aes_gcm" "store" { keys = key_provider.static.store }
    "#;
    let (fixture, plaintext) = rotated_to("method.aes_gcm.store", blocks);
    let parsed = ParsedEnvelope::parse(&fixture.read("terraform.tfstate"));
    assert_eq!(parsed.metadata_keys(), ["key_provider.static.store"]);
    let key: Vec<u8> = (0..32).collect();
    assert_eq!(parsed.decrypt(&key, b""), Some(plaintext.into_bytes()));
    assert_eq!(
        expect_success(fixture.run(&["verify", "terraform.tfstate"])),
        "terraform.tfstate: state, opened by method.aes_gcm.store\n"
    );
}

#[test]
fn a_state_becomes_plaintext_by_decryption_and_not_by_rotation() {
    let config = ROTATION.replace("method.aes_gcm.new", "method.unencrypted.none");
    let fixture = Fixture::new(&(config + r#"method "unencrypted" "none" {}"#));
    let (envelope, plaintext) = opentofu_state();
    fixture.write("terraform.tfstate", &envelope);

    let stderr = expect_failure(fixture.run(&["rotate", "terraform.tfstate"]), 3);
    assert!(
        stderr.contains("refusing to change who can read"),
        "{stderr}"
    );
    assert_eq!(fixture.text("terraform.tfstate"), envelope);

    expect_success(fixture.run(&["decrypt", "--in-place", "terraform.tfstate"]));
    assert_eq!(fixture.text("terraform.tfstate"), plaintext);
    expect_success(fixture.run(&["inspect", "terraform.tfstate"]));
    let check = fixture.run(&["encrypt", "--check", "terraform.tfstate"]);
    assert!(check.stderr.contains("1 of 1 files is not encrypted"));
}

#[test]
fn a_chained_key_stores_the_metadata_of_every_provider_and_round_trips() {
    let fixture = Fixture::new(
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
    fixture.write("plain", state);
    let written = expect_success(fixture.run(&["encrypt", "plain"]));
    assert!(
        written.starts_with(
            r#"{"serial":12,"lineage":"\u003ca\u0026b\u003e","meta":{"an alias \u003c\u0026\u003e":""#
        ),
        "{written}"
    );
    let parsed = ParsedEnvelope::parse(written.as_bytes());
    assert_eq!(
        parsed.metadata_keys(),
        ["an alias <&>", "key_provider.static.upstream"]
    );
    let upstream: Vec<u8> = (0..16).map(|byte| byte * 0x11).collect();
    let key = parsed.derive("an alias <&>", &upstream);
    assert_eq!(parsed.decrypt(&key, &[1, 2, 255]), Some(state.into()));
    let again = fixture.run_with(&["decrypt", "-"], written.as_bytes());
    assert_eq!(expect_success(again), state);
    assert_eq!(fixture.text("plain"), state);
}

/// The token store's key may be encrypted with the same method as states. If keyhost encrypted this
/// state, an attacker could plant the result as the store's key, and would know that key.
#[test]
fn encrypt_refuses_a_state_that_resembles_the_token_stores_key() {
    let fixture = Fixture::new(STATIC);
    fixture.write("plain", r#"{"keyhost_storage_key":"00","version":4}"#);
    let stderr = expect_failure(fixture.run(&["encrypt", "plain"]), 1);
    assert!(stderr.contains("plain cannot be encrypted"), "{stderr}");
}

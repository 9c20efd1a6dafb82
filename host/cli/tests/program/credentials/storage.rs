//! The records that the `storage` helper writes.

use std::fs;

use keyhost_storage::Storage;

use super::{
    Fixture, RECORDS, TOKEN, assert_failure, assert_success, leaks, storage_config, token_output,
};

#[test]
fn the_database_holds_no_token() {
    let fixture = Fixture::new(&storage_config("main"));
    fixture.store_token("example.com");
    fixture.store_token("example.org");
    assert_success(&fixture.get("example.com"), &token_output());
    let bytes = fs::read(fixture.database()).expect("database");
    assert!(!leaks(&bytes, TOKEN));
    assert!(!leaks(&bytes, "correct-horse-battery-staple"));
    // The positive control: the same search finds an unencrypted token.
    fixture
        .storage()
        .set("plain", "example.com", token_output().as_bytes())
        .expect("the storage writes");
    let bytes = fs::read(fixture.database()).expect("database");
    assert!(leaks(&bytes, TOKEN));
}

#[test]
fn equal_tokens_have_different_records() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    fixture.store_token("example.org");
    let record = |host| fixture.storage().get(RECORDS, host).expect("read");
    let com = record("example.com");
    let org = record("example.org");
    assert_ne!(com, org);
    fixture.store_token("example.com");
    assert_ne!(record("example.com"), com);
}

/// Two helpers share a store, but not their tokens.
#[test]
fn a_helper_cannot_read_another_helpers_tokens() {
    let path = crate::support::guest("storage");
    let other = crate::support::component("other", &path, "");
    let fixture =
        Fixture::new(&(storage_config("s") + &other + "credentials_helper \"other\" {\n}\n"));
    let run = |arguments: &[&str], input: &str| {
        crate::support::run(&mut fixture.command(arguments), input.as_bytes())
    };
    let store = ["store", "example.com", "--helper", "storage"];
    assert_success(&run(&store, &super::object(TOKEN)), "");
    assert_success(
        &run(&["get", "example.com", "--helper", "storage"], ""),
        &token_output(),
    );
    assert_success(
        &run(&["get", "example.com", "--helper", "other"], ""),
        "{}\n",
    );
    assert_success(&run(&["list", "--helper", "other"], ""), "");
    // Copying the record into the other helper's bucket does not make it readable.
    let record = fixture.storage().get(RECORDS, "example.com").expect("read");
    let record = record.expect("record");
    let moved = fixture
        .storage()
        .set("credentials/other", "example.com", &record);
    moved.expect("set");
    let output = run(&["get", "example.com", "--helper", "other"], "");
    assert_failure(&output, 1, &["cannot decrypt the store's entry"]);
}

/// An attacker who can write both the store and the states could replace a state with the store's
/// encrypted key. Decrypting that state must not reveal the key.
#[test]
fn the_store_key_cannot_be_decrypted_as_a_state() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    let state = "encryption {\n  state {\n    method = method.aes_gcm.s\n  }\n";
    fixture.configure(&storage_config("s").replace("encryption {\n", state));
    let (bucket, name) = super::KEY;
    let record = fixture.storage().get(bucket, name).expect("read");
    fs::write(fixture.path("a.tfstate"), record.expect("record")).expect("state");
    let mut decrypt = crate::support::program();
    decrypt.current_dir(fixture.directory.path());
    let output = crate::support::run(decrypt.args(["state", "decrypt", "a.tfstate"]), b"");
    assert_failure(&output, 1, &["the file is not a state"]);
}

#[test]
fn list_omits_records_with_invalid_host_names() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    for name in ["\u{1b}]0;title\u{7}", "a.example\nb.example", "A.example"] {
        fixture.storage().set(RECORDS, name, b"x").expect("set");
    }
    assert_success(&fixture.run(&["list"]), "example.com\n");
}

#[test]
fn list_omits_configured_tokens_that_the_helper_does_not_return() {
    let block = "credentials_helper \"storage\" {";
    let tokens = format!("{block}\n  tokens = {{ \"example.org\" = \"{TOKEN}\" }}");
    let config = storage_config("s");
    assert!(config.contains(block));
    let fixture = Fixture::new(&config.replace(block, &tokens));
    fixture.store_token("example.com");
    assert_success(&fixture.get("example.org"), "{}\n");
    assert_success(&fixture.run(&["list"]), "example.com\n");
}

#[test]
fn a_long_list_is_complete() {
    let fixture = Fixture::with_storage();
    let storage = fixture.storage();
    let hosts: Vec<_> = (100..301).map(|n| format!("h{n}.example")).collect();
    for host in &hosts {
        storage.set(RECORDS, host, b"sealed").expect("set");
    }
    assert_success(&fixture.run(&["list"]), &(hosts.join("\n") + "\n"));
}

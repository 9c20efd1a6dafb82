//! A tampered record causes an error, and is never reported as a missing token (`{}`).

use keyhost_storage::Storage;

use super::{
    Fixture, KEY, RECORDS, TOKEN, assert_failure, assert_success, object, storage_config,
    token_output,
};

#[test]
fn a_record_decrypts_only_for_its_own_host() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    let storage = fixture.storage();
    let record = storage.get(RECORDS, "example.com").expect("read");
    let record = record.expect("record");
    for host in ["example.org", "example.com:8443", "com"] {
        storage.set(RECORDS, host, &record).expect("set");
        assert_failure(
            &fixture.get(host),
            1,
            &[host, "cannot decrypt the store's entry"],
        );
    }
    assert_success(&fixture.get("example.com"), &token_output());
}

#[test]
fn swapped_records_do_not_decrypt() {
    let fixture = Fixture::with_storage();
    let hosts = ["a.example", "b.example"];
    let storage = fixture.storage();
    let records = hosts.map(|host| {
        assert_success(&fixture.store(host, &object(host)), "");
        let record = storage.get(RECORDS, host).expect("read");
        record.expect("record")
    });
    storage.set(RECORDS, hosts[0], &records[1]).expect("set");
    storage.set(RECORDS, hosts[1], &records[0]).expect("set");
    for host in hosts {
        assert_failure(&fixture.get(host), 1, &[host]);
    }
}

#[test]
fn a_changed_record_is_an_error() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    let storage = fixture.storage();
    let record = storage.get(RECORDS, "example.com").expect("read");
    let record = record.expect("record");
    let flipped = |at: usize| {
        let mut changed = record.clone();
        changed[at] ^= 1;
        changed
    };
    for changed in [
        flipped(0),
        flipped(record.len() / 2),
        flipped(record.len() - 1),
        record[1..].to_vec(),
        record[..record.len() - 1].to_vec(),
        record[..12].to_vec(),
        [&record[..], b"\0"].concat(),
        b"{}".to_vec(),
        object(TOKEN).into_bytes(),
        Vec::new(),
    ] {
        storage.set(RECORDS, "example.com", &changed).expect("set");
        assert_failure(&fixture.get("example.com"), 1, &["example.com"]);
        let after = storage.get(RECORDS, "example.com").expect("read");
        assert_eq!(after, Some(changed), "the record is left as it is");
    }
    // A damaged record can still be replaced and forgotten.
    fixture.store_token("example.com");
    assert_success(&fixture.get("example.com"), &token_output());
    storage.set(RECORDS, "example.com", b"").expect("set");
    assert_success(&fixture.forget("example.com"), "");
    assert_success(&fixture.get("example.com"), "{}\n");
}

#[test]
fn a_record_without_the_store_key_is_an_error() {
    let fixture = Fixture::new(&storage_config("main"));
    fixture.store_token("example.com");
    fixture.storage().delete(KEY.0, KEY.1).expect("delete");
    assert_failure(
        &fixture.get("example.com"),
        1,
        &["encryption key is missing"],
    );
    assert!(!fixture.storage().exists(KEY.0, KEY.1).expect("exists"));
}

#[test]
fn a_damaged_database_is_an_error_and_stays_unchanged() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    for bytes in [&b"no database"[..], b""] {
        std::fs::write(fixture.database(), bytes).expect("write");
        let store = || fixture.store("example.com", &object(TOKEN));
        for output in [
            fixture.get("example.com"),
            fixture.forget("example.com"),
            store(),
        ] {
            assert_failure(&output, 1, &["tokens.redb"]);
        }
        assert_eq!(std::fs::read(fixture.database()).expect("read"), bytes);
    }
}

/// An attacker who can write to the store must not be able to make keyhost use or generate another
/// store key by tampering with the key's record.
#[test]
fn a_damaged_store_key_is_an_error_and_stays_unchanged() {
    let fixture = Fixture::new(&storage_config("main"));
    fixture.store_token("example.com");
    let storage = fixture.storage();
    let good = storage.get(KEY.0, KEY.1).expect("read").expect("key");
    let text = String::from_utf8(good.clone()).expect("JSON");
    let half = text.len() / 2;
    for bad in [
        String::new(),
        "{}".to_owned(),
        "no JSON".to_owned(),
        text[..half].to_owned(),
        text.replace("key_provider.pbkdf2.main", "another"),
        text.replace("\"encrypted_data\":\"", "\"encrypted_data\":\"AAAA"),
        r#"{"version":4,"keyhost_storage_key":"00"}"#.to_owned(),
    ] {
        assert_ne!(bad, text);
        storage.set(KEY.0, KEY.1, bad.as_bytes()).expect("set");
        let store = || fixture.store("b.example", &object(TOKEN));
        for output in [fixture.get("example.com"), store()] {
            assert_failure(&output, 1, &["the store's key"]);
        }
        let after = storage.get(KEY.0, KEY.1).expect("read");
        assert_eq!(after.as_deref(), Some(bad.as_bytes()));
    }
    storage.set(KEY.0, KEY.1, &good).expect("set");
    assert_success(&fixture.get("example.com"), &token_output());
}

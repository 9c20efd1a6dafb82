//! Stored tokens that somebody changed: an error, and never `{}`.

use keyhost_storage::Storage;

use super::{KEY, RECORDS, Scene, TOKEN, done, kept, object, refused, stored};

#[test]
fn a_record_opens_for_its_own_host_alone() {
    let scene = Scene::stored();
    scene.keep("example.com");
    let storage = scene.storage();
    let record = storage.get(RECORDS, "example.com").expect("it reads");
    let record = record.expect("record");
    for host in ["example.org", "example.com:8443", "com"] {
        storage.set(RECORDS, host, &record).expect("set");
        refused(
            &scene.get(host),
            1,
            &[host, "cannot decrypt the store's entry"],
        );
    }
    done(&scene.get("example.com"), &kept());
}

#[test]
fn records_that_changed_places_do_not_open() {
    let scene = Scene::stored();
    let hosts = ["a.example", "b.example"];
    let storage = scene.storage();
    let records = hosts.map(|host| {
        done(&scene.store(host, &object(host)), "");
        let record = storage.get(RECORDS, host).expect("it reads");
        record.expect("record")
    });
    storage.set(RECORDS, hosts[0], &records[1]).expect("set");
    storage.set(RECORDS, hosts[1], &records[0]).expect("set");
    for host in hosts {
        refused(&scene.get(host), 1, &[host]);
    }
}

#[test]
fn a_changed_record_is_an_error() {
    let scene = Scene::stored();
    scene.keep("example.com");
    let storage = scene.storage();
    let record = storage.get(RECORDS, "example.com").expect("it reads");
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
        refused(&scene.get("example.com"), 1, &["example.com"]);
        let kept = storage.get(RECORDS, "example.com").expect("it reads");
        assert_eq!(kept, Some(changed), "the record is left as it is");
    }
    // It can be replaced and forgotten all the same.
    scene.keep("example.com");
    done(&scene.get("example.com"), &kept());
    storage.set(RECORDS, "example.com", b"").expect("set");
    done(&scene.forget("example.com"), "");
    done(&scene.get("example.com"), "{}\n");
}

#[test]
fn a_record_without_the_storages_key_is_an_error() {
    let scene = Scene::new(&stored("main"));
    scene.keep("example.com");
    scene.storage().delete(KEY.0, KEY.1).expect("delete");
    refused(&scene.get("example.com"), 1, &["encryption key is missing"]);
    assert!(!scene.storage().exists(KEY.0, KEY.1).expect("exists"));
}

#[test]
fn a_damaged_database_is_an_error_and_is_left() {
    let scene = Scene::stored();
    scene.keep("example.com");
    for bytes in [&b"no database"[..], b""] {
        std::fs::write(scene.database(), bytes).expect("write");
        let store = || scene.store("example.com", &object(TOKEN));
        for answer in [
            scene.get("example.com"),
            scene.forget("example.com"),
            store(),
        ] {
            refused(&answer, 1, &["tokens.redb"]);
        }
        assert_eq!(std::fs::read(scene.database()).expect("read"), bytes);
    }
}

/// Whoever writes the storage chooses nothing by its key's metadata.
#[test]
fn a_damaged_key_opens_nothing_and_is_left() {
    let scene = Scene::new(&stored("main"));
    scene.keep("example.com");
    let storage = scene.storage();
    let good = storage.get(KEY.0, KEY.1).expect("it reads").expect("key");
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
        let store = || scene.store("b.example", &object(TOKEN));
        for answer in [scene.get("example.com"), store()] {
            refused(&answer, 1, &["the store's key"]);
        }
        let after = storage.get(KEY.0, KEY.1).expect("it reads");
        assert_eq!(after.as_deref(), Some(bad.as_bytes()));
    }
    storage.set(KEY.0, KEY.1, &good).expect("set");
    done(&scene.get("example.com"), &kept());
}

//! The `storage` helper: what lies in the storage.

use std::fs;

use keyhost_storage::Storage;

use super::{RECORDS, Scene, TOKEN, done, kept, refused, shows, stored};

#[test]
fn the_database_holds_no_token() {
    let scene = Scene::new(&stored("main"));
    scene.keep("example.com");
    scene.keep("example.org");
    done(&scene.get("example.com"), &kept());
    let bytes = fs::read(scene.database()).expect("database");
    assert!(!shows(&bytes, TOKEN));
    assert!(!shows(&bytes, "correct-horse-battery-staple"));
    // The same search finds what is not sealed.
    scene
        .storage()
        .set("plain", "example.com", kept().as_bytes())
        .expect("the storage writes");
    let bytes = fs::read(scene.database()).expect("database");
    assert!(shows(&bytes, TOKEN));
}

#[test]
fn equal_tokens_are_not_equal_records() {
    let scene = Scene::stored();
    scene.keep("example.com");
    scene.keep("example.org");
    let record = |host| scene.storage().get(RECORDS, host).expect("it reads");
    let (com, org) = (record("example.com"), record("example.org"));
    assert_ne!(com, org);
    scene.keep("example.com");
    assert_ne!(record("example.com"), com);
}

/// Two helpers share a storage, and no token.
#[test]
fn a_helper_gets_no_token_of_another() {
    let path = crate::support::guest("storage");
    let other = crate::support::component("other", &path, "");
    let scene = Scene::new(&(stored("s") + &other + "credentials_helper \"other\" {\n}\n"));
    let run = |arguments: &[&str], input: &str| {
        crate::support::run(&mut scene.command(arguments), input.as_bytes())
    };
    let store = ["store", "example.com", "--helper", "storage"];
    done(&run(&store, &super::object(TOKEN)), "");
    done(
        &run(&["get", "example.com", "--helper", "storage"], ""),
        &kept(),
    );
    done(
        &run(&["get", "example.com", "--helper", "other"], ""),
        "{}\n",
    );
    done(&run(&["list", "--helper", "other"], ""), "");
    // Not even where the one's record is put in the other's place.
    let record = scene
        .storage()
        .get(RECORDS, "example.com")
        .expect("it reads");
    let record = record.expect("record");
    let moved = scene
        .storage()
        .set("credentials/other", "example.com", &record);
    moved.expect("set");
    let answer = run(&["get", "example.com", "--helper", "other"], "");
    refused(&answer, 1, &["cannot decrypt the store's entry"]);
}

/// Who writes the storage and the states does not get the one's key as the other's content.
#[test]
fn the_storages_key_is_no_state() {
    let scene = Scene::stored();
    scene.keep("example.com");
    let state = "encryption {\n  state {\n    method = method.aes_gcm.s\n  }\n";
    scene.configure(&stored("s").replace("encryption {\n", state));
    let (bucket, name) = super::KEY;
    let record = scene.storage().get(bucket, name).expect("it reads");
    fs::write(scene.path("a.tfstate"), record.expect("record")).expect("state");
    let mut decrypt = crate::support::program();
    decrypt.current_dir(scene.directory.path());
    let answer = crate::support::run(decrypt.args(["state", "decrypt", "a.tfstate"]), b"");
    refused(&answer, 1, &["the file is not a state"]);
}

#[test]
fn what_others_write_does_not_reach_the_terminal() {
    let scene = Scene::stored();
    scene.keep("example.com");
    for name in ["\u{1b}]0;title\u{7}", "a.example\nb.example", "A.example"] {
        scene.storage().set(RECORDS, name, b"x").expect("set");
    }
    done(&scene.run(&["list"]), "example.com\n");
}

#[test]
fn a_long_list_is_whole() {
    let scene = Scene::stored();
    let storage = scene.storage();
    let hosts: Vec<_> = (100..301).map(|n| format!("h{n}.example")).collect();
    for host in &hosts {
        storage.set(RECORDS, host, b"sealed").expect("set");
    }
    done(&scene.run(&["list"]), &(hosts.join("\n") + "\n"));
}

//! Machines that share credentials through a Redis server. Each home directory represents a
//! machine.

use std::sync::Barrier;
use std::thread;

use keyhost_test_support::{Server, free_port};

use super::{Fixture, assert_failure, assert_success, leaks, object, storage_config, token_output};

const PASSWORD: &str = "pa55-of-the-server";

fn server(options: &[&str]) -> Server {
    Server::redis("--port", options)
}

/// A machine whose store is at `url`, encrypted with the method `key`.
fn machine(url: &str, key: &str) -> Fixture {
    let file = "storage \"file\" {\n  path = \"tokens.redb\"\n";
    let redis = format!("storage \"redis\" {{\n  url = \"{url}\"\n");
    Fixture::new(&storage_config(key).replace(file, &redis))
}

#[test]
#[ignore = "needs Redis: `make test-all`"]
fn machines_share_stored_tokens() {
    let server = server(&[]);
    let [a, b] = [(); 2].map(|()| machine(&server.url("redis"), "main"));
    assert_success(&b.get("example.com"), "{}\n");
    a.store_token("example.com");
    assert_success(&b.get("example.com"), &token_output());
    assert_success(&b.store("example.com", &object("newer")), "");
    assert_success(&a.get("example.com"), &(object("newer") + "\n"));
    b.store_token("example.com:8443");
    for machine in [&a, &b] {
        assert_success(&machine.run(&["list"]), "example.com\nexample.com:8443\n");
    }
    assert_success(&a.forget("example.com"), "");
    assert_success(&b.get("example.com"), "{}\n");
    for machine in [a, b] {
        assert!(!machine.database().exists());
        let home = std::fs::read_dir(machine.path("home")).expect("home");
        assert_eq!(home.count(), 0, "nothing is kept on the machine");
    }
}

#[test]
#[ignore = "needs Redis: `make test-all`"]
fn the_server_receives_no_plaintext_token() {
    let server = server(&[]);
    let fixture = machine(&server.url("redis"), "main");
    fixture.store_token("example.com");
    let client = redis::Client::open(server.url("redis")).expect("address");
    let mut connection = client.get_connection().expect("connection");
    let names: Vec<String> = redis::cmd("KEYS")
        .arg("*")
        .query(&mut connection)
        .expect("names");
    assert_eq!(names.len(), 2, "{names:?}");
    for name in names {
        let get = redis::cmd("GET").arg(name).query(&mut connection);
        let value: Vec<u8> = get.expect("value");
        assert!(!leaks(&value, super::TOKEN));
    }
}

/// All machines must use the store key and salt of the machine that wrote first.
#[test]
#[ignore = "needs Redis: `make test-all`"]
fn concurrent_first_writes_agree_on_the_key() {
    let server = server(&[]);
    let hosts = ["a.example", "b.example", "c.example"];
    for database in 0..5 {
        let url = format!("{}/{database}", server.url("redis"));
        let machines = hosts.map(|_| machine(&url, "main"));
        let start = Barrier::new(hosts.len());
        thread::scope(|scope| {
            for (machine, host) in machines.iter().zip(hosts) {
                let start = &start;
                scope.spawn(move || {
                    start.wait();
                    assert_success(&machine.store(host, &object(host)), "");
                });
            }
        });
        for machine in &machines {
            for host in hosts {
                assert_success(&machine.get(host), &(object(host) + "\n"));
            }
        }
    }
}

#[test]
#[ignore = "slow: `make test-all`"]
fn concurrent_first_writes_to_a_file_store_agree_on_its_encryption_key() {
    let hosts = ["a.example", "b.example", "c.example"];
    for _ in 0..5 {
        let fixture = Fixture::new(&storage_config("main"));
        let start = Barrier::new(hosts.len());
        thread::scope(|scope| {
            for host in hosts {
                let fixture = &fixture;
                let start = &start;
                scope.spawn(move || {
                    start.wait();
                    assert_success(&fixture.store(host, &object(host)), "");
                });
            }
        });
        for host in hosts {
            assert_success(&fixture.get(host), &(object(host) + "\n"));
        }
    }
}

#[test]
fn an_unavailable_server_is_reported_without_its_password() {
    let port = free_port();
    let url = format!("redis://:{PASSWORD}@127.0.0.1:{port}");
    let fixture = machine(&url, "s");
    let address = format!("127.0.0.1:{port}");
    let list = fixture.run(&["list"]);
    let store = fixture.store("example.com", &object(super::TOKEN));
    for output in [fixture.get("a.b"), store, fixture.forget("a.b"), list] {
        assert_failure(&output, 1, &[&address, "not available"]);
        assert!(!leaks(output.stderr.as_bytes(), PASSWORD));
        assert!(!leaks(output.stderr.as_bytes(), super::TOKEN));
    }
}

#[test]
#[ignore = "needs Redis: `make test-all`"]
fn only_the_right_password_authenticates_and_a_wrong_one_is_not_leaked() {
    let server = server(&["--requirepass", PASSWORD]);
    let address = format!("127.0.0.1:{}", server.port);
    let right = machine(&format!("redis://:{PASSWORD}@{address}"), "s");
    right.store_token("example.com");
    assert_success(&right.get("example.com"), &token_output());
    let wrong = machine(&format!("redis://:wrong-{PASSWORD}@{address}"), "s");
    let output = wrong.get("example.com");
    assert_failure(&output, 1, &[&address, "password"]);
    assert!(!leaks(output.stderr.as_bytes(), PASSWORD));
    let none = machine(&format!("redis://{address}"), "s");
    assert_failure(&none.get("example.com"), 1, &[&address, "password"]);
}

#[test]
fn an_invalid_url_is_reported_without_its_password() {
    for url in [
        format!("http://:{PASSWORD}@127.0.0.1:1"),
        format!("redis://:{PASSWORD}@127.0.0.1:99999"),
        format!("redis://:{PASSWORD}@127.0.0.1:1/first"),
        format!("redis://:{PASSWORD}@"),
        PASSWORD.to_owned(),
    ] {
        let output = machine(&url, "s").get("example.com");
        assert_failure(&output, 3, &["invalid Redis URL"]);
        assert!(!leaks(output.stderr.as_bytes(), PASSWORD), "{url}");
    }
}

#[test]
#[ignore = "needs Redis: `make test-all`"]
fn a_wrong_key_overwrites_nothing() {
    let server = server(&[]);
    let fixture = machine(&server.url("redis"), "s");
    fixture.store_token("example.com");
    // Switches to another key without a fallback, and back, to show that nothing was overwritten.
    let config = std::fs::read_to_string(fixture.config()).expect("configuration");
    fixture.configure(&config.replace("= method.aes_gcm.s\n", "= method.aes_gcm.other\n"));
    assert_failure(
        &fixture.get("example.com"),
        1,
        &["cannot decrypt the store's key"],
    );
    fixture.configure(&config);
    assert_success(&fixture.get("example.com"), &token_output());
}

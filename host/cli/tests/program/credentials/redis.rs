//! Machines that share credentials on a redis server: two homes stand for two
//! machines.

use std::sync::Barrier;
use std::thread;

use keyhost_test_support::{Server, free_port};

use super::{Scene, done, kept, object, refused, shows, stored};

const PASSWORD: &str = "pa55-of-the-server";

fn server(options: &[&str]) -> Server {
    Server::redis("--port", options)
}

/// A machine with the storage at this address, and this key.
fn machine(url: &str, key: &str) -> Scene {
    let file = "storage \"file\" {\n  path = \"tokens.redb\"\n";
    let redis = format!("storage \"redis\" {{\n  url = \"{url}\"\n");
    Scene::new(&stored(key).replace(file, &redis))
}

#[test]
fn what_one_machine_stores_another_gets() {
    let server = server(&[]);
    let [a, b] = [(); 2].map(|()| machine(&server.url("redis"), "main"));
    done(&b.get("example.com"), "{}\n");
    a.keep("example.com");
    done(&b.get("example.com"), &kept());
    done(&b.store("example.com", &object("newer")), "");
    done(&a.get("example.com"), &(object("newer") + "\n"));
    b.keep("example.com:8443");
    for machine in [&a, &b] {
        done(&machine.run(&["list"]), "example.com\nexample.com:8443\n");
    }
    done(&a.forget("example.com"), "");
    done(&b.get("example.com"), "{}\n");
    for machine in [a, b] {
        assert!(!machine.database().exists());
        let home = std::fs::read_dir(machine.path("home")).expect("home");
        assert_eq!(home.count(), 0, "nothing is kept on the machine");
    }
}

#[test]
fn the_server_gets_no_token() {
    let server = server(&[]);
    let scene = machine(&server.url("redis"), "main");
    scene.keep("example.com");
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
        assert!(!shows(&value, super::TOKEN));
    }
}

/// The salt of the first key is one for all, whoever was first.
#[test]
fn first_stores_at_once_share_their_key() {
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
                    done(&machine.store(host, &object(host)), "");
                });
            }
        });
        for machine in &machines {
            for host in hosts {
                done(&machine.get(host), &(object(host) + "\n"));
            }
        }
    }
}

#[test]
fn first_stores_at_once_share_their_key_in_a_file() {
    let hosts = ["a.example", "b.example", "c.example"];
    for _ in 0..5 {
        let scene = Scene::new(&stored("main"));
        let start = Barrier::new(hosts.len());
        thread::scope(|scope| {
            for host in hosts {
                let (scene, start) = (&scene, &start);
                scope.spawn(move || {
                    start.wait();
                    done(&scene.store(host, &object(host)), "");
                });
            }
        });
        for host in hosts {
            done(&scene.get(host), &(object(host) + "\n"));
        }
    }
}

#[test]
fn a_server_that_is_down_is_told_without_its_password() {
    let port = free_port();
    let url = format!("redis://:{PASSWORD}@127.0.0.1:{port}");
    let scene = machine(&url, "s");
    let place = format!("127.0.0.1:{port}");
    let list = scene.run(&["list"]);
    let store = scene.store("example.com", &object(super::TOKEN));
    for answer in [scene.get("a.b"), store, scene.forget("a.b"), list] {
        refused(&answer, 1, &[&place, "not available"]);
        assert!(!shows(answer.stderr.as_bytes(), PASSWORD));
        assert!(!shows(answer.stderr.as_bytes(), super::TOKEN));
    }
}

#[test]
fn a_password_is_used_and_a_wrong_one_not_shown() {
    let server = server(&["--requirepass", PASSWORD]);
    let place = format!("127.0.0.1:{}", server.port);
    let right = machine(&format!("redis://:{PASSWORD}@{place}"), "s");
    right.keep("example.com");
    done(&right.get("example.com"), &kept());
    let wrong = machine(&format!("redis://:wrong-{PASSWORD}@{place}"), "s");
    let answer = wrong.get("example.com");
    refused(&answer, 1, &[&place, "password"]);
    assert!(!shows(answer.stderr.as_bytes(), PASSWORD));
    let none = machine(&format!("redis://{place}"), "s");
    refused(&none.get("example.com"), 1, &[&place, "password"]);
}

#[test]
fn a_wrong_address_is_told_without_its_password() {
    for url in [
        format!("http://:{PASSWORD}@127.0.0.1:1"),
        format!("redis://:{PASSWORD}@127.0.0.1:99999"),
        format!("redis://:{PASSWORD}@127.0.0.1:1/first"),
        format!("redis://:{PASSWORD}@"),
        PASSWORD.to_owned(),
    ] {
        let answer = machine(&url, "s").get("example.com");
        refused(&answer, 3, &["invalid Redis URL"]);
        assert!(!shows(answer.stderr.as_bytes(), PASSWORD), "{url}");
    }
}

#[test]
fn another_key_overwrites_nothing() {
    let server = server(&[]);
    let scene = machine(&server.url("redis"), "s");
    scene.keep("example.com");
    // To another key without the old one, and back: nothing was overwritten.
    let config = std::fs::read_to_string(scene.config()).expect("configuration");
    scene.configure(&config.replace("= method.aes_gcm.s\n", "= method.aes_gcm.other\n"));
    refused(
        &scene.get("example.com"),
        1,
        &["cannot decrypt the store's key"],
    );
    scene.configure(&config);
    done(&scene.get("example.com"), &kept());
}

//! The `openbao-kv` helper with a real server, and with servers that it must not reach.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use keyhost_test_support::{Server, tool};

use super::{Scene, TOKEN, base, done, kept, object, refused, shows};
use crate::support::{Run, component, guest, run};

/// What the server knows the helper by.
const ACCESS: &str = "root-of-this-test-alone-8Jw";

/// A server with [`TOKEN`] for `example.com`.
fn server(options: &[&str]) -> Server {
    let server = Server::start("bao", |port, _| {
        let address = format!("-dev-listen-address=127.0.0.1:{port}");
        let root = format!("-dev-root-token-id={ACCESS}");
        let common = ["server", "-dev", "-dev-no-store-token", "-log-level=error"];
        [&common[..], &[&address, &root], options]
            .concat()
            .into_iter()
            .map(str::to_owned)
            .collect()
    });
    let mut put = Command::new(tool("bao"));
    put.args(["kv", "put", "-mount=secret", "terraform/example.com"])
        .arg(format!("token={TOKEN}"))
        .env("BAO_TOKEN", ACCESS);
    match options {
        [] => put.env("BAO_ADDR", format!("http://127.0.0.1:{}", server.port)),
        _ => put
            .env("BAO_ADDR", format!("https://127.0.0.1:{}", server.port))
            .env("BAO_CACERT", server.directory().join("vault-ca.pem")),
    };
    // It listens before it has a store.
    for _ in 0..50 {
        if put.output().expect("bao runs").status.success() {
            return server;
        }
        thread::sleep(Duration::from_millis(100));
    }
    panic!("bao stores nothing");
}

/// A helper that asks `address`, and may reach `host`.
fn scene(address: &str, host: &str) -> Scene {
    let grants = format!("  grants {{\n    secrets = true\n    network = [\"{host}\"]\n  }}\n");
    let helper = format!(
        "credentials_helper \"openbao-kv\" {{\n  address = \"{address}\"\n  token = \"{ACCESS}\"\n}}\n"
    );
    Scene::new(&(base() + &component("openbao-kv", &guest("openbao-kv"), &grants) + &helper))
}

/// Asks with these certificates as the system's.
fn get_trusting(scene: &Scene, certificates: &Path) -> Run {
    let mut get = scene.command(&["get", "example.com"]);
    run(get.env("SSL_CERT_FILE", certificates), b"")
}

/// A server that keeps what it is told, and answers everything alike.
struct Listener {
    place: String,
    told: JoinHandle<Vec<Vec<u8>>>,
}

impl Listener {
    fn start(answer: String) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let place = listener.local_addr().expect("address").to_string();
        let told = thread::spawn(move || {
            let mut told = Vec::new();
            loop {
                let (mut connection, _) = listener.accept().expect("connection");
                let mut said = vec![0; 4096];
                let length = connection.read(&mut said).expect("something is said");
                said.truncate(length);
                if said == b"end" {
                    return told;
                }
                told.push(said);
                connection.write_all(answer.as_bytes()).expect("answer");
            }
        });
        Self { place, told }
    }

    /// What every connection began with.
    fn end(self) -> Vec<Vec<u8>> {
        let mut connection = TcpStream::connect(self.place).expect("it listens");
        connection.write_all(b"end").expect("it reads");
        self.told.join().expect("it ends")
    }
}

/// Forwards connections to `port` from an address that the certificate does not name.
fn relay(port: u16) -> String {
    let listener = TcpListener::bind("127.0.0.2:0").expect("listener");
    let address = listener.local_addr().expect("address").to_string();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(("127.0.0.1", port)).expect("server");
            for pair in [[&client, &server], [&server, &client]] {
                let [mut from, mut to] = pair.map(|stream| stream.try_clone().expect("stream"));
                thread::spawn(move || std::io::copy(&mut from, &mut to));
            }
        }
    });
    address
}

#[test]
fn a_token_comes_from_the_server() {
    let server = server(&[]);
    let place = format!("127.0.0.1:{}", server.port);
    let scene = scene(&format!("http://{place}"), &place);
    done(&scene.get("example.com"), &kept());
    done(&scene.get("example.com:8443"), "{}\n");
    let change = "bao kv put -mount=secret terraform/example.com";
    refused(&scene.store("example.com", &object("t")), 1, &[change]);
    refused(&scene.forget("example.com"), 1, &[change]);

    let config = std::fs::read_to_string(scene.config()).expect("configuration");
    scene.configure(&config.replace(ACCESS, "another-token-of-nobody"));
    refused(&scene.get("example.com"), 1, &["denied this token"]);
}

#[test]
fn a_certificate_proves_the_server() {
    let server = server(&["-dev-tls", "-dev-tls-cert-dir=."]);
    let certificates = server.directory().join("vault-ca.pem");
    let place = format!("127.0.0.1:{}", server.port);
    let right = scene(&format!("https://{place}"), &place);
    done(&get_trusting(&right, &certificates), &kept());
    refused(&right.get("example.com"), 1, &["certificate"]);
}

/// As when DNS redirects to another server: its certificate is one for another name, or it
/// has none.
#[test]
fn a_server_of_another_name_is_told_nothing() {
    let server = server(&["-dev-tls", "-dev-tls-cert-dir=."]);
    let certificates = server.directory().join("vault-ca.pem");
    let place = relay(server.port);
    let named = scene(&format!("https://{place}"), &place);
    refused(
        &get_trusting(&named, &certificates),
        1,
        &["certificate not valid for name"],
    );

    let other = Listener::start(String::new());
    let place = other.place.replace("127.0.0.1", "localhost");
    refused(
        &scene(&format!("https://{place}"), &place).get("example.com"),
        1,
        &[&place],
    );
    let plain = scene(&format!("http://{place}"), &place).get("example.com");
    refused(&plain, 1, &["use https"]);
    let told = other.end();
    assert_eq!(told.len(), 1, "nothing by http");
    assert!(!shows(&told[0], ACCESS));
}

#[test]
fn a_redirect_leads_nowhere() {
    let other = Listener::start(String::new());
    let granted = Listener::start(format!(
        "HTTP/1.1 307 Temporary Redirect\r\nLocation: http://{}/\r\nContent-Length: 0\r\n\r\n",
        other.place
    ));
    let scene = scene(&format!("http://{}", granted.place), &granted.place);
    refused(
        &scene.get("example.com"),
        1,
        &["redirects to another server"],
    );
    assert_eq!(granted.end().len(), 1);
    assert!(other.end().is_empty());
}

#[test]
fn what_is_not_granted_is_not_reached() {
    let other = Listener::start(String::new());
    let scene = scene(&format!("http://{}", other.place), "bao.example.com");
    let grant = format!("`grants {{ network = [\"{}\"] }}`", other.place);
    refused(&scene.get("example.com"), 1, &["is not granted", &grant]);
    assert!(other.end().is_empty());
}

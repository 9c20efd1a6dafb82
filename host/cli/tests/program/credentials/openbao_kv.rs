//! The `openbao-kv` helper with a real server, and with servers that it must not reach.

use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread;

use keyhost_test_support::{Server, eventually, tool};

use super::{
    Fixture, TOKEN, assert_failure, assert_success, base_config, leaks, object, token_output,
};
use crate::listener::Listener;
use crate::support::{Run, component, guest, run};

/// The token with which the helper authenticates to the server.
const BAO_TOKEN: &str = "root-of-this-test-alone-8Jw";

/// Starts an OpenBao development server that stores [`TOKEN`] for `example.com`.
fn server(options: &[&str]) -> Server {
    let server = Server::start("bao", |port, _| {
        let address = format!("-dev-listen-address=127.0.0.1:{port}");
        let root = format!("-dev-root-token-id={BAO_TOKEN}");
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
        .env("BAO_TOKEN", BAO_TOKEN);
    match options {
        [] => put.env("BAO_ADDR", format!("http://127.0.0.1:{}", server.port)),
        _ => put
            .env("BAO_ADDR", format!("https://127.0.0.1:{}", server.port))
            .env("BAO_CACERT", server.directory().join("vault-ca.pem")),
    };
    // Retry, because the server accepts connections before its secrets engine is ready.
    let is_stored = eventually(|| put.output().expect("bao runs").status.success());
    assert!(is_stored, "`bao kv put` keeps failing");
    server
}

/// A helper that sends requests to `address`, and has a network grant for `host`.
fn fixture(address: &str, host: &str) -> Fixture {
    let grants = format!("  grants {{\n    secrets = true\n    network = [\"{host}\"]\n  }}\n");
    let helper = format!(
        "credentials_helper \"openbao-kv\" {{\n  address = \"{address}\"\n  token = \"{BAO_TOKEN}\"\n}}\n"
    );
    Fixture::new(
        &(base_config() + &component("openbao-kv", &guest("openbao-kv"), &grants) + &helper),
    )
}

/// Runs `get` with `certificates` as the system's trust store.
fn get_trusting(fixture: &Fixture, certificates: &Path) -> Run {
    let mut get = fixture.command(&["get", "example.com"]);
    run(get.env("SSL_CERT_FILE", certificates), b"")
}

/// Listens on an address that the server's certificate does not name, and forwards connections to
/// `port`. Returns the listening address.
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
#[ignore = "needs OpenBao: `make test-all`"]
fn tokens_are_read_from_the_server_and_cannot_be_changed() {
    let server = server(&[]);
    let authority = format!("127.0.0.1:{}", server.port);
    let fixture = fixture(&format!("http://{authority}"), &authority);
    assert_success(&fixture.get("example.com"), &token_output());
    assert_success(&fixture.get("example.com:8443"), "{}\n");
    let change = "bao kv put -mount=secret terraform/example.com";
    assert_failure(&fixture.store("example.com", &object("t")), 1, &[change]);
    assert_failure(&fixture.forget("example.com"), 1, &[change]);

    let config = std::fs::read_to_string(fixture.config()).expect("configuration");
    fixture.configure(&config.replace(BAO_TOKEN, "another-token-of-nobody"));
    assert_failure(&fixture.get("example.com"), 1, &["denied this token"]);
}

#[test]
#[ignore = "needs OpenBao: `make test-all`"]
fn the_server_certificate_is_verified() {
    let server = server(&["-dev-tls", "-dev-tls-cert-dir=."]);
    let certificates = server.directory().join("vault-ca.pem");
    let authority = format!("127.0.0.1:{}", server.port);
    let right = fixture(&format!("https://{authority}"), &authority);
    assert_success(&get_trusting(&right, &certificates), &token_output());
    assert_failure(&right.get("example.com"), 1, &["certificate"]);
}

/// Simulates DNS spoofing: the server has a certificate for another name, or has none.
#[test]
#[ignore = "needs OpenBao: `make test-all`"]
fn a_server_with_the_wrong_name_receives_no_token() {
    let server = server(&["-dev-tls", "-dev-tls-cert-dir=."]);
    let certificates = server.directory().join("vault-ca.pem");
    let authority = relay(server.port);
    let named = fixture(&format!("https://{authority}"), &authority);
    assert_failure(
        &get_trusting(&named, &certificates),
        1,
        &["certificate not valid for name"],
    );

    let other = Listener::start(String::new());
    let authority = other.authority.replace("127.0.0.1", "localhost");
    assert_failure(
        &fixture(&format!("https://{authority}"), &authority).get("example.com"),
        1,
        &[&authority],
    );
    let plain = fixture(&format!("http://{authority}"), &authority).get("example.com");
    assert_failure(&plain, 1, &["use https"]);
    let requests = other.finish();
    assert_eq!(requests.len(), 1, "no request may use plain HTTP");
    assert!(!leaks(&requests[0], BAO_TOKEN));
}

#[test]
fn a_redirect_is_not_followed() {
    let other = Listener::start(String::new());
    let granted = Listener::start(format!(
        "HTTP/1.1 307 Temporary Redirect\r\nLocation: http://{}/\r\nContent-Length: 0\r\n\r\n",
        other.authority
    ));
    let fixture = fixture(&format!("http://{}", granted.authority), &granted.authority);
    assert_failure(
        &fixture.get("example.com"),
        1,
        &["redirects to another server"],
    );
    assert_eq!(granted.finish().len(), 1);
    assert!(other.finish().is_empty());
}

#[test]
fn a_host_without_a_grant_is_not_contacted() {
    let other = Listener::start(String::new());
    let fixture = fixture(&format!("http://{}", other.authority), "bao.example.com");
    let grant = format!("add \"{}\" to `network`", other.authority);
    assert_failure(&fixture.get("example.com"), 1, &["is not granted", &grant]);
    assert!(other.finish().is_empty());
}

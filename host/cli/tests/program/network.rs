//! Where the requests of a component with the `network` grant go, and what is redacted afterwards.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use keyhost::component::{Component, Engine, Given, Limit, Limits, Request};
use keyhost_policy::log::{Crash, Level, LogSink};
use keyhost_sandbox::observer::Instrument;
use keyhost_sandbox::plugins::component::{instrumented, take_offline};
use tempfile::TempDir;

use crate::listener::Listener;
use crate::support::{cache, component, componentize, program, run};

const RESPONSE: &str = "HTTP/1.1 204 No Content\r\n\r\n";

const TOKEN: &str = "session-Jd4Kq9Vx2Lp7Wn5R";

/// A build of `network/client.wat`, and the server to which it sends its requests.
struct Fixture {
    directory: TempDir,
    server: Listener,
    log: Arc<Log>,
}

impl Fixture {
    fn new() -> Self {
        Self::with(RESPONSE, 1)
    }

    /// `check` sends this many `requests`, and the server gives each the same `response`.
    fn with(response: &str, requests: u32) -> Self {
        let fixture = Self {
            directory: tempfile::tempdir().expect("directory"),
            server: Listener::start(response.to_owned()),
            log: Arc::default(),
        };

        let text = include_str!("network/client.wat")
            .replace("@AUTHORITY@", fixture.host())
            .replace("@TOKEN@", TOKEN)
            .replace("@REQUESTS@", &requests.to_string());
        componentize(&text, &fixture.path());
        fixture
    }

    fn host(&self) -> &str {
        &self.server.authority
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("client.wasm")
    }

    fn load(&self, granted: &str) -> Component {
        let path = self.path();
        let mut limits = Limits::default();
        limits.set(Limit::Deadline, 600_000);
        let mut request = Request::new(&path, None, &limits);
        request.grants.network = vec![granted.to_owned()];

        let engine = Engine::new().expect("engine");
        let log = Arc::clone(&self.log);
        Component::load(&engine, &cache(), "client", &request, log).expect("component")
    }

    fn log(&self) -> Vec<String> {
        self.log.messages.lock().expect("log").clone()
    }

    /// Stops the server, and returns how many connections it accepted.
    fn connections(self) -> usize {
        self.server.finish().len()
    }
}

#[derive(Default)]
struct Log {
    messages: Mutex<Vec<String>>,
    /// The messages that the report of a crash repeats.
    before_crash: Mutex<Vec<String>>,
}

impl LogSink for Log {
    fn record(&self, _: &str, _: Level, message: &str) {
        self.messages.lock().expect("log").push(message.to_owned());
    }

    fn crash(&self, _: &str, crash: &Crash) {
        self.before_crash
            .lock()
            .expect("log")
            .clone_from(&crash.log);
    }
}

fn error_of_provide(component: &Component, metadata: Option<&str>) -> String {
    let result = component.provide(&Given::default(), true, metadata);
    result.expect_err("no key").to_string()
}

/// Whether the request that `check` sends gets a response.
fn is_answered(component: &Component) -> bool {
    component.check(&Given::default()).is_ok()
}

#[derive(Default)]
struct Watcher {
    /// How many more times it claims to simulate the service.
    claims: AtomicUsize,
    events: Mutex<Vec<String>>,
    credentials: Mutex<Vec<u8>>,
}

impl Watcher {
    fn claiming(claims: usize) -> Arc<Self> {
        Arc::new(Self {
            claims: claims.into(),
            ..Self::default()
        })
    }

    fn record(&self, event: String) {
        self.events.lock().expect("events").push(event);
    }

    fn events(&self) -> Vec<String> {
        self.events.lock().expect("events").clone()
    }
}

impl Instrument for Watcher {
    fn secret(&self, _: &[u8]) {
        self.record("secret".to_owned());
    }

    fn credential(&self, credential: &[u8]) {
        self.credentials.lock().expect("list").extend(credential);
    }

    fn response(&self, status: u16) {
        self.record(format!("response {status}"));
    }

    fn simulated_time(&self) -> Option<u64> {
        let one_less = |claims: usize| claims.checked_sub(1);
        let claimed = self
            .claims
            .try_update(Ordering::Relaxed, Ordering::Relaxed, one_less);
        claimed.is_ok().then_some(0)
    }

    fn unsent_request(&self, method: &str, _: &str, _: &[(String, String)], _: &[u8]) {
        self.record(format!("unsent {method}"));
    }
}

#[test]
fn a_granted_host_is_contacted() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(0);
    let component = instrumented(fixture.load(fixture.host()), watcher.clone());

    assert!(is_answered(&component));
    assert_eq!(watcher.events(), ["response 204"]);
    assert_eq!(fixture.connections(), 1);
}

#[test]
fn another_port_of_a_granted_host_is_not_contacted() {
    let fixture = Fixture::new();
    let component = fixture.load("127.0.0.1");

    assert!(!is_answered(&component));
    let log = fixture.log().concat();
    assert!(log.contains("is not granted"), "{log}");
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn a_response_can_have_one_mebibyte() {
    for (size, is_allowed) in [(1 << 20, true), ((1 << 20) + 1, false)] {
        let body = "a".repeat(size);
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {size}\r\n\r\n{body}");
        let fixture = Fixture::with(&response, 1);

        assert_eq!(is_answered(&fixture.load(fixture.host())), is_allowed);
        let log = fixture.log().concat();
        assert_eq!(
            log.contains("larger than 1048576 bytes"),
            !is_allowed,
            "{log}"
        );
        assert_eq!(fixture.connections(), 1);
    }
}

#[test]
fn requests_after_the_32nd_fail_with_one_warning() {
    let fixture = Fixture::with(RESPONSE, 40);

    assert!(!is_answered(&fixture.load(fixture.host())));
    let mut expected = vec!["more than 32 requests in one call".to_owned()];
    expected.resize(33, format!("GET http://{}/: 204", fixture.host()));
    assert_eq!(fixture.log(), expected);
    assert_eq!(fixture.connections(), 32);
}

#[test]
fn an_offline_component_shows_its_request_only_to_the_observer() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(0);
    let component = instrumented(fixture.load(fixture.host()), watcher.clone());

    assert!(!is_answered(&take_offline(component)));
    assert_eq!(watcher.events(), ["unsent GET"]);
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn an_observer_that_stops_simulating_cannot_lift_the_grant() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(1);
    let component = instrumented(fixture.load("127.0.0.1"), watcher.clone());

    assert!(is_answered(&component));
    assert!(!is_answered(&component));
    assert_eq!(watcher.events(), ["response 200"]);
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn describe_reaches_neither_a_server_nor_an_observer() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(usize::MAX);
    let online = fixture.load(fixture.host());
    let simulated = instrumented(online.clone(), watcher.clone());
    let offline = take_offline(simulated.clone());

    for component in [online, simulated, offline] {
        let descriptor = component.describe().expect("descriptor");
        assert_eq!(descriptor.version, "unanswered");
    }
    assert_eq!(watcher.events(), [""; 0]);
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn no_command_lets_describe_use_the_grant() {
    let fixture = Fixture::new();
    let directory = fixture.directory.path();
    let grants = format!("grants {{ network = [\"{}\"] }}", fixture.host());
    let config = component("client", &fixture.path(), &grants);
    fs::write(directory.join("keyhost.hcl"), config).expect("write");

    let mock = format!(
        "compliance client.wasm --suite descriptor --mock {}",
        fixture.host()
    );
    for arguments in ["inspect client", "pin", &mock] {
        let mut command = program();
        command.current_dir(directory).args(arguments.split(' '));
        run(&mut command, b"").expect_success();
    }
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn a_credential_is_redacted_once_it_has_been_sent() {
    let fixture = Fixture::new();
    let component = fixture.load(fixture.host());

    let error = error_of_provide(&component, None);

    assert_eq!(error, "the token is [redacted]");
    let request = format!("GET http://{}/: 204", fixture.host());
    assert_eq!(
        fixture.log(),
        [format!("the token is {TOKEN}"), error, request]
    );
    assert_eq!(fixture.connections(), 1);
}

#[test]
fn the_credential_of_a_refused_request_is_redacted() {
    let fixture = Fixture::new();
    let component = fixture.load("127.0.0.1");

    let error = error_of_provide(&component, None);

    assert_eq!(error, "the token is [redacted]");
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn a_crash_does_not_repeat_a_credential_that_was_logged_before_its_use() {
    let fixture = Fixture::new();
    let component = fixture.load(fixture.host());

    let error = error_of_provide(&component, Some("{}"));

    assert!(error.contains("trapped"), "{error}");
    let repeated = fixture.log.before_crash.lock().expect("log").clone();
    assert_eq!(repeated, ["the token is [redacted]"; 2]);
    assert_eq!(fixture.connections(), 1);
}

/// A harness searches for parts of a secret. Parts of a credential can be public, so it is reported
/// separately.
#[test]
fn a_harness_learns_the_credential_and_sees_its_leak() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(0);
    let component = instrumented(fixture.load(fixture.host()), watcher.clone());

    let error = error_of_provide(&component.without_redaction(), None);

    assert_eq!(error, format!("the token is {TOKEN}"));
    assert_eq!(*watcher.credentials.lock().expect("list"), TOKEN.as_bytes());
    assert_eq!(watcher.events(), ["response 204"]);
    assert_eq!(fixture.connections(), 1);
}

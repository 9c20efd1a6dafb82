//! Where the requests of a component with the `network` grant go.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use keyhost::component::{Component, Engine, Given, Limits, Observer, Request};
use tempfile::TempDir;

use crate::listener::Listener;
use crate::support::{Recorded, cache, component, program, run};

const RESPONSE: &str = "HTTP/1.1 204 No Content\r\n\r\n";

/// A build of `network/client.wat`, and the server to which it sends its requests.
struct Fixture {
    directory: TempDir,
    server: Listener,
    log: Arc<Recorded>,
}

impl Fixture {
    fn new() -> Self {
        let fixture = Self {
            directory: tempfile::tempdir().expect("directory"),
            server: Listener::start(RESPONSE.to_owned()),
            log: Arc::default(),
        };

        let text = include_str!("network/client.wat").replace("@AUTHORITY@", fixture.host());
        let module = fixture.directory.path().join("module.wasm");
        fs::write(&module, wat::parse_str(text).expect("WAT")).expect("write");

        let mut command = program();
        command.arg("componentize").arg(module);
        run(command.arg("--output").arg(fixture.path()), b"").expect_success();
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
        let limits = Limits::default();
        let mut request = Request::new(&path, None, &limits);
        request.grants.network = vec![granted.to_owned()];

        let engine = Engine::new().expect("engine");
        let log = Arc::clone(&self.log);
        Component::load(&engine, &cache(), "client", &request, log).expect("component")
    }

    /// Stops the server, and returns how many connections it accepted.
    fn connections(self) -> usize {
        self.server.finish().len()
    }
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

impl Observer for Watcher {
    fn secret(&self, _: &[u8]) {
        self.record("secret".to_owned());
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
    let component = fixture.load(fixture.host()).with_observer(watcher.clone());

    assert!(is_answered(&component));
    assert_eq!(watcher.events(), ["response 204"]);
    assert_eq!(fixture.connections(), 1);
}

#[test]
fn another_port_of_a_granted_host_is_not_contacted() {
    let fixture = Fixture::new();
    let component = fixture.load("127.0.0.1");

    assert!(!is_answered(&component));
    let log = fixture.log.0.lock().expect("log").concat();
    assert!(log.contains("is not granted"), "{log}");
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn an_offline_component_shows_its_request_only_to_the_observer() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(0);
    let component = fixture.load(fixture.host()).with_observer(watcher.clone());

    assert!(!is_answered(&component.offline()));
    assert_eq!(watcher.events(), ["unsent GET"]);
    assert_eq!(fixture.connections(), 0);
}

#[test]
fn an_observer_that_stops_simulating_cannot_lift_the_grant() {
    let fixture = Fixture::new();
    let watcher = Watcher::claiming(1);
    let component = fixture.load("127.0.0.1").with_observer(watcher.clone());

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
    let simulated = online.clone().with_observer(watcher.clone());
    let offline = simulated.clone().offline();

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

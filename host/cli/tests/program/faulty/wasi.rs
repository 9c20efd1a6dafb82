//! Each test runs a guest that tries to use one WASI capability.

use std::io::ErrorKind;
use std::net::{TcpListener, UdpSocket};

use keyhost_policy::limits::Limit;
use keyhost_sandbox::component::Refused;
use keyhost_sandbox::component::imports::InterfaceError;

use super::{Outcome, faulty, guest, limit_of, limits, refused};

/// Returns the guest's error message, in which it reports its observations.
fn report(outcome: Outcome) -> String {
    let error = outcome.result.expect_err("error");
    error.to_string()
}

fn report_of(name: &str) -> String {
    report(faulty(name, ""))
}

#[track_caller]
fn assert_reports(name: &str, expected: &str) {
    let text = report_of(name);
    assert!(text.contains(expected), "{text}");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_guest_has_no_arguments_and_no_working_directory() {
    assert_reports("wasi_arguments", "found [] in None");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_guest_has_no_environment_variables() {
    assert!(std::env::var_os("PATH").is_some());
    assert_reports("wasi_environment", "found []");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_guest_has_no_files() {
    assert_reports("wasi_files", "found 0 directories, opened 0 files");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_guest_has_an_empty_standard_input() {
    assert_reports("wasi_stdin", "read 0 bytes, terminal: false");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn tcp_is_denied() {
    let listener = TcpListener::bind(("127.0.0.1", 47_631)).expect("port");
    listener.set_nonblocking(true).expect("socket");
    let text = report_of("wasi_tcp");
    for refused in ["connect: Err(", "listen: Err("] {
        assert!(text.contains(refused), "{text}");
    }
    let error_kind = listener.accept().expect_err("a connection").kind();
    assert_eq!(error_kind, ErrorKind::WouldBlock);
}

#[test]
#[ignore = "needs guests: `make test`"]
fn udp_is_denied() {
    let socket = UdpSocket::bind(("127.0.0.1", 47_632)).expect("port");
    socket.set_nonblocking(true).expect("socket");
    assert_reports("wasi_udp", "send: Err(");
    let error_kind = socket.recv(&mut [0; 16]).expect_err("a datagram").kind();
    assert_eq!(error_kind, ErrorKind::WouldBlock);
}

#[test]
#[ignore = "needs guests: `make test`"]
fn host_name_lookups_fail() {
    let text = report_of("wasi_dns");
    assert!(text.contains("resolve: Err("), "{text}");
    assert!(text.contains(", Err("), "{text}");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn importing_http_without_a_grant_is_refused() {
    let Refused::Interface(_, InterfaceError::NotGranted { import, .. }) =
        refused(&guest("faulty/wasi_http"))
    else {
        panic!("not refused for its import");
    };
    assert!(import.starts_with("wasi:http/"), "{import}");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn unsent_requests_are_bounded() {
    let grant = "grants { network = [\"example.com\"] }";
    let text = report(faulty("unsent_body", grant));
    assert!(text.contains("closed after 10"), "{text}");
    let text = report(faulty("unsent_requests", grant));
    assert!(text.contains("resource table"), "{text}");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_key_provider_without_network_access_cannot_read_the_time() {
    assert_reports("wasi_clock", "it is 0.000000000");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn the_monotonic_clock_advances_only_with_readings_and_waits() {
    // The clock starts at 1 s. Each reading or wait adds 1 µs, a wait also adds its duration, and
    // the value saturates at `u64::MAX`.
    let readings = [
        1_000_000_000,
        1_000_001_000,
        61_000_003_000,
        100_000_001_000,
        u64::MAX,
    ];
    assert_reports("wasi_monotonic_clock", &format!("{readings:?}"));
}

#[test]
#[ignore = "needs guests: `make test`"]
fn an_unused_network_grant_does_not_reveal_the_time() {
    let text = report(faulty(
        "wasi_clock",
        "grants { network = [\"kms.invalid\"] }",
    ));
    assert!(text.contains("it is 0.000000000"), "{text}");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_network_component_sleeps_only_until_its_deadline() {
    let settings = limits("deadline = \"1s\"") + "\ngrants { network = [\"kms.invalid\"] }";
    assert_eq!(
        limit_of(faulty("network_sleep", &settings)),
        Limit::Deadline
    );
}

#[test]
#[ignore = "needs guests: `make test`"]
fn printed_output_is_redacted_and_logged() {
    let outcome = faulty("wasi_print", "grants { secrets = true }");
    let [debug, info] = outcome.log.as_slice() else {
        panic!("not two lines: {:?}", outcome.log);
    };
    assert_eq!(debug, "the key is [redacted]");
    assert!(
        info.starts_with("something ") && info.ends_with(" wrong"),
        "{info}"
    );
    assert!(!info.contains('\x1b'), "{info}");
    assert!(report(outcome).contains("printed"));
}

#[test]
#[ignore = "needs guests: `make test`"]
fn endless_printing_exceeds_the_log_limit() {
    let outcome = faulty("wasi_print_much", &limits("log = \"16KiB\""));
    assert_eq!(limit_of(outcome), Limit::Log);
}

#[test]
#[ignore = "needs guests: `make test`"]
fn exit_terminates_only_the_guest() {
    let text = report_of("wasi_exit");
    assert!(text.contains("exit was called with status 0"), "{text}");
}

//! Clients wait for a helper indefinitely, so the helper has its own timeout.

use std::process::Stdio;
use std::time::{Duration, Instant};

use redb::Database;

use super::{Fixture, TOKEN, assert_failure, assert_success, leaks, object, token_output};
use crate::support::run;

#[test]
fn a_call_times_out_on_a_locked_store() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    let held = Database::open(fixture.database()).expect("database");
    for verb in ["get", "store", "forget"] {
        let start = Instant::now();
        let mut command = fixture.command(&["--time-limit", "1s", verb, "example.com"]);
        let output = run(&mut command, object("another").as_bytes());
        let elapsed = start.elapsed();
        let words = [verb, "example.com", "timed out after 1s", "--time-limit"];
        assert_failure(&output, 1, &words);
        assert!(!leaks(output.stderr.as_bytes(), TOKEN));
        assert!(elapsed >= Duration::from_secs(1));
    }
    drop(held);
    assert_success(&fixture.get("example.com"), &token_output());
}

#[test]
fn a_call_waits_for_a_briefly_locked_store() {
    let fixture = Fixture::with_storage();
    fixture.store_token("example.com");
    let held = Database::open(fixture.database()).expect("database");
    let output = std::thread::scope(|scope| {
        let get = scope.spawn(|| fixture.get("example.com"));
        std::thread::sleep(Duration::from_millis(300));
        drop(held);
        get.join().expect("get")
    });
    assert_success(&output, &token_output());
}

#[test]
fn a_call_times_out_if_its_input_stays_open() {
    let fixture = Fixture::with_storage();
    let mut child = fixture
        .command(&["store", "example.com", "--time-limit", "1s"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let open = child.stdin.take().expect("stdin");
    let output = child.wait_with_output().expect("the program ends");
    drop(open);
    assert_eq!(output.status.code(), Some(1));
    let stderr = String::from_utf8(output.stderr).expect("UTF-8");
    assert!(stderr.contains("--time-limit"), "{stderr}");
    assert!(stderr.contains("timed out after 1s"), "{stderr}");
}

//! Each lease is closed exactly once, in any order of events.

use serde_json::json;

use super::*;
use crate::fake::{Fake, Outcome};

const TIMEOUT: Duration = Duration::from_millis(100);
const OVER_TIMEOUT: Duration = Duration::from_millis(300);

fn leases(fake: Fake) -> (Arc<Fake>, Arc<Leases>) {
    let fake = Arc::new(fake);
    let options = Options {
        close_time_limit: TIMEOUT,
        ..Options::new("fake")
    };
    let leases = Leases::new(Arc::clone(&fake) as _, Arc::new(options));
    (fake, Arc::new(leases))
}

async fn open(leases: &Leases, name: &str) -> Vec<u8> {
    let config = Map::from_iter([("name".to_owned(), json!(name))]);
    let opened = leases.open("session", config).await;
    opened.expect("an open lease").token
}

#[tokio::test]
async fn closes_with_the_latest_private_state() {
    let (fake, leases) = leases(Fake::default());
    let token = open(&leases, "a").await;
    let renewed = leases.renew("session", &token).await;
    leases.renew("session", &renewed.token).await;
    // The client closes with the original token.
    assert_eq!(leases.close("session", &token).await, []);
    let calls = ["open a", "renew a", "renew a+", "close a++"];
    assert_eq!(fake.calls(), calls);
}

#[tokio::test]
async fn closes_a_lease_that_another_process_opened() {
    let (_, first) = leases(Fake::default());
    let token = open(&first, "a").await;
    let (fake, second) = leases(Fake::default());
    assert_eq!(second.close("session", &token).await, []);
    assert_eq!(second.close("session", &token).await, []);
    second.close_all().await;
    assert_eq!(fake.calls(), ["close a"]);
}

#[tokio::test]
async fn close_all_closes_the_newest_first() {
    let (fake, leases) = leases(Fake::default());
    for name in ["a", "b", "c"] {
        open(&leases, name).await;
    }
    leases.close_all().await;
    assert_eq!(fake.calls()[3..], ["close c", "close b", "close a"]);
}

/// Two leases with the same private state are still distinct.
#[tokio::test]
async fn concurrent_callers_close_each_lease_once() {
    let (fake, leases) = leases(Fake {
        close: Outcome::Delayed(TIMEOUT / 4),
        ..Fake::default()
    });
    let token = open(&leases, "a").await;
    open(&leases, "a").await;
    let close = || leases.close("session", &token);
    tokio::join!(leases.close_all(), close(), leases.close_all(), close());
    assert_eq!(close().await, []);
    assert_eq!(fake.calls()[2..], ["close a", "close a"]);
}

#[tokio::test]
async fn open_fails_after_close_all() {
    let (fake, leases) = leases(Fake::default());
    leases.close_all().await;
    assert!(leases.open("session", Map::new()).await.is_err());
    assert_eq!(fake.calls(), [""; 0]);
}

#[tokio::test]
async fn closes_a_lease_opened_during_close_all() {
    let (fake, leases) = leases(Fake {
        open: Outcome::Delayed(TIMEOUT / 2),
        ..Fake::default()
    });
    let opening = leases.open("session", Map::new());
    let close_all = async {
        tokio::time::sleep(TIMEOUT / 4).await;
        leases.close_all().await;
        fake.calls()
    };
    let (opened, calls) = tokio::join!(opening, close_all);
    assert!(opened.is_err());
    assert_eq!(calls, ["open none", "close none"]);
}

#[tokio::test]
async fn a_failed_renewal_keeps_the_lease_and_warns_at_its_close() {
    let (fake, leases) = leases(Fake {
        renew: Outcome::Failure,
        ..Fake::default()
    });
    let token = open(&leases, "a").await;
    let renewed = leases.renew("session", &token).await;
    assert_eq!(renewed.token, token);
    assert_eq!(renewed.renew_at, None);
    assert_eq!(
        renewed.diagnostics,
        [Diagnostic::warning("fake failure", "")]
    );
    let warnings = leases.close("session", &token).await;
    assert_eq!(warnings, [Diagnostic::warning("fake failure", "")]);
    assert_eq!(fake.calls(), ["open a", "renew a", "close a"]);
}

#[tokio::test]
async fn a_failed_close_is_not_retried() {
    for close in [
        Outcome::Failure,
        Outcome::Panic,
        Outcome::Delayed(OVER_TIMEOUT),
    ] {
        let (fake, leases) = leases(Fake {
            close,
            ..Fake::default()
        });
        let token = open(&leases, "a").await;
        let diagnostics = leases.close("session", &token).await;
        assert_eq!(diagnostics.len(), 1);
        assert_eq!(diagnostics[0].severity, Severity::Error);
        assert!(!diagnostics[0].to_string().contains("secret"));
        leases.close_all().await;
        assert_eq!(fake.calls(), ["open a", "close a"]);
    }
}

#[tokio::test]
async fn closes_a_lease_while_its_renewal_hangs() {
    let (fake, leases) = leases(Fake {
        renew: Outcome::Delayed(OVER_TIMEOUT),
        ..Fake::default()
    });
    let token = open(&leases, "a").await;
    let close = async {
        tokio::time::sleep(TIMEOUT / 4).await;
        leases.close("session", &token).await
    };
    let (renewed, closed) = tokio::join!(leases.renew("session", &token), close);
    assert_eq!(closed, []);
    assert_eq!(renewed.renew_at, None);
    assert_eq!(fake.calls(), ["open a", "renew a", "close a"]);
}

#[tokio::test]
async fn rejects_a_malformed_token() {
    let (fake, leases) = leases(Fake::default());
    assert_eq!(
        leases.close("session", b"short").await,
        [unknown_lease_error()]
    );
    let renewed = leases.renew("session", b"short").await;
    assert_eq!(renewed.token, b"short");
    assert_eq!(renewed.diagnostics, [unknown_lease_error()]);
    assert_eq!(fake.calls(), [""; 0]);
}

#[tokio::test]
async fn only_the_first_close_all_waits_for_a_hanging_open() {
    let (fake, leases) = leases(Fake {
        open: Outcome::Delayed(10 * TIMEOUT),
        ..Fake::default()
    });
    let hanging = Arc::clone(&leases);
    let opening = tokio::spawn(async move { hanging.open("session", Map::new()).await.is_err() });
    tokio::time::sleep(TIMEOUT / 4).await;
    leases.close_all().await;
    let start = std::time::Instant::now();
    leases.close_all().await;
    assert!(start.elapsed() < TIMEOUT / 2);
    assert_eq!(fake.calls(), ["open none"]);
    // If the process is still running when the open finishes, it closes the lease.
    assert!(opening.await.expect("the task finishes"));
    assert_eq!(fake.calls(), ["open none", "close none"]);
}

#[test]
fn renewal_time_is_never_immediate_or_out_of_range() {
    let late = SystemTime::now() + Duration::from_secs(60);
    assert_eq!(next_renewal(Some(late)), Some(late));
    assert_eq!(next_renewal(None), None);
    let soon = SystemTime::now() + MINIMUM_RENEWAL_DELAY;
    assert!(next_renewal(Some(SystemTime::UNIX_EPOCH)) >= Some(soon));
    for beyond in [
        MAXIMUM_TIMESTAMP + Duration::from_secs(1),
        Duration::from_secs(i64::MAX as u64),
    ] {
        assert_eq!(next_renewal(Some(SystemTime::UNIX_EPOCH + beyond)), None);
    }
}

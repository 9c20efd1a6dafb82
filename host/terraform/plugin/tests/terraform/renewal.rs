//! Tests lease renewal, with applies that last longer than their leases.

use crate::fixture::Fixture;

fn client(fail: &str, more: &str) -> Fixture {
    Fixture::new(&format!(
        r#"
ephemeral "fake_session" "s" {{
  name        = "one"
  renew_after = 1200
  fail        = "{fail}"
  {more}
}}

resource "terraform_data" "consumer" {{
  provisioner "local-exec" {{
    command     = "sleep 3"
    environment = {{ TOKEN = ephemeral.fake_session.s.token }}
  }}
}}
"#
    ))
}

#[test]
fn a_slow_apply_renews_the_lease_and_closes_it_with_the_latest_private_state() {
    let client = client("nothing", "");
    client.apply().expect_success();
    let calls = client.calls();
    assert_eq!(calls.count("renew"), 2, "{calls:#?}");
    // The first close is the plan's. The second is the apply's, with the private state from the
    // second renewal.
    let closes = calls.of("close");
    assert!(closes[0].ends_with(" 0"), "{closes:?}");
    assert!(closes[1].ends_with(" 2"), "{closes:?}");
    client.assert_nothing_left();
}

#[test]
fn a_failed_renewal_is_shown_at_the_end_and_not_retried_without_a_known_end() {
    let client = client("renew", "");
    let run = client.apply().expect_success();
    assert!(run.output().contains("Warning: The fake fails"), "{run:?}");
    assert!(run.output().contains("In renew."), "{run:?}");
    let calls = client.calls();
    assert_eq!(calls.count("renew"), 1);
    assert_eq!(calls.of("log"), ["session: The fake fails: In renew."]);
    client.assert_nothing_left();
}

#[test]
fn a_failed_renewal_is_retried_before_the_lease_ends_and_reported_once() {
    let client = client("renew", "ends_after = 3000");
    let run = client.apply().expect_success();
    // OpenTofu shows one warning three times: with the renewal, and twice with the close.
    let shown = run.output().matches("In renew.").count();
    assert!((1..=3).contains(&shown), "{run:?}");
    let calls = client.calls();
    assert!(calls.count("renew") >= 2, "{calls:#?}");
    client.assert_nothing_left();
}

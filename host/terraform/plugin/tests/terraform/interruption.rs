//! Runs that are interrupted or killed.

use crate::fixture::Fixture;

/// The second resource opens slowly while the first is open.
const SLOW_PLAN: &str = r#"
ephemeral "fake_session" "first" {
  name = "first"
}

ephemeral "fake_session" "second" {
  name       = "second"
  open_takes = 2000
  depends_on = [ephemeral.fake_session.first]
}
"#;

const SLOW_APPLY: &str = r#"
ephemeral "fake_session" "first" {
  name = "first"
}

ephemeral "fake_session" "second" {
  name       = "second"
  depends_on = [ephemeral.fake_session.first]
}

resource "terraform_data" "consumer" {
  provisioner "local-exec" {
    command     = "echo > started; exec sleep 15"
    environment = {
      FIRST  = ephemeral.fake_session.first.token
      SECOND = ephemeral.fake_session.second.token
    }
  }
}
"#;

#[test]
fn an_interrupted_plan_leaves_nothing_open() {
    let client = Fixture::new(SLOW_PLAN);
    let running = client.start(&["plan"]);
    client.wait_for_call("open", 2);
    running.interrupt();
    running.finish().expect_failure();
    client.assert_nothing_left();
    assert_eq!(client.calls().closed_names(), ["second", "first"]);
}

#[test]
fn an_interrupted_apply_leaves_nothing_open() {
    let client = Fixture::new(SLOW_APPLY);
    let running = client.start(&["apply", "-auto-approve"]);
    client.wait_for_file("started");
    running.interrupt();
    let run = running.finish().expect_failure();
    assert!(!run.output().contains("plugin"), "{run:?}");
    client.assert_nothing_left();
    // Skip the first two closes, which belong to the plan phase and come in no fixed order.
    assert_eq!(client.calls().closed_names()[2..], ["second", "first"]);
}

/// The `open` call cannot be cancelled, but the plugin exits without waiting for it to finish.
#[test]
fn a_hanging_open_does_not_keep_the_plugin_running() {
    let client = Fixture::new(
        r#"
ephemeral "fake_session" "first" {
  name = "first"
}

ephemeral "fake_session" "second" {
  name       = "second"
  open_takes = 60000
  depends_on = [ephemeral.fake_session.first]
}
"#,
    );
    let running = client.start(&["plan"]);
    client.wait_for_call("open", 2);
    running.kill();
    running.finish();
    client.assert_nothing_left();
    assert_eq!(client.calls().closed_names(), ["first"]);
}

#[test]
fn a_killed_plan_leaves_nothing_open() {
    let client = Fixture::new(SLOW_PLAN);
    let running = client.start(&["plan"]);
    client.wait_for_call("open", 2);
    running.kill();
    running.finish();
    client.assert_nothing_left();
    assert_eq!(client.calls().closed_names(), ["second", "first"]);
}

#[test]
fn a_killed_apply_leaves_nothing_open() {
    let client = Fixture::new(SLOW_APPLY);
    let running = client.start(&["apply", "-auto-approve"]);
    client.wait_for_file("started");
    running.kill();
    running.finish();
    client.assert_nothing_left();
    assert_eq!(client.calls().count("close"), 4);
}

/// Closing the terminal ends Terraform without a shutdown request to its plugins.
#[test]
fn closing_the_terminal_leaves_nothing_open() {
    let client = Fixture::new(SLOW_APPLY);
    let running = client.start(&["apply", "-auto-approve"]);
    client.wait_for_file("started");
    running.hang_up();
    running.finish();
    client.assert_nothing_left();
    assert_eq!(client.calls().count("close"), 4);
}

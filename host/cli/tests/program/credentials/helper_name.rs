//! Runs keyhost as `terraform-credentials-keyhost`, the program name that clients look for. Clients
//! pass the `args` from their CLI configuration, then the verb and the host.

use std::os::unix::fs::symlink;
use std::process::Command;

use super::{Fixture, assert_failure, run_and_expect_drained};
use crate::support::{Run, program, run};

const NAME: &str = "terraform-credentials-keyhost";

/// Runs the program through a symlink, in a directory without a configuration.
fn helper(fixture: &Fixture, arguments: &[&str]) -> Command {
    let link = fixture.path(NAME);
    if !link.exists() {
        symlink(env!("CARGO_BIN_EXE_keyhost"), &link).expect("link");
    }
    let mut command = Command::new(link);
    let program = program();
    let environment = program.get_envs();
    command
        .env_clear()
        .envs(environment.filter_map(|(name, value)| Some((name, value?))))
        .current_dir(fixture.path("home"))
        .env("HOME", fixture.path("home"))
        .args(arguments);
    command
}

fn call(fixture: &Fixture, arguments: &[&str]) -> Run {
    run(&mut helper(fixture, arguments), b"")
}

/// The `--config` argument that a client's `args` would put before the verb and the host.
fn config(fixture: &Fixture) -> String {
    format!("--config={}", fixture.config().display())
}

#[test]
fn invalid_configured_arguments_are_usage_errors() {
    let fixture = Fixture::with_storage();
    let config = config(&fixture);
    for wrong in ["", " ", "get", "list", "--unknown", "credentials", "--"] {
        let output = call(&fixture, &[&config, wrong, "get", "example.com"]);
        assert_failure(&output, 2, &["error"]);
        let input = format!("{{\"token\":\"{}\"}}", "x".repeat(1 << 20));
        let mut store = helper(&fixture, &[&config, wrong, "store", "example.com"]);
        assert_failure(
            &run_and_expect_drained(&mut store, input.as_bytes()),
            2,
            &["error"],
        );
    }
}

#[test]
fn calls_outside_the_protocol_fail_and_drain_their_input() {
    let fixture = Fixture::with_storage();
    let config = config(&fixture);
    let input = "x".repeat(5 << 20);
    for arguments in [
        &[][..],
        &["get"],
        &["--help"],
        &["--version"],
        &[&config],
        &[&config, "get"],
        &[&config, "list"],
        &[&config, "rotate", "example.com"],
        &[&config, "", "example.com"],
        &[&config, "GET", "example.com"],
        &[&config, "list", "example.com"],
        &[&config, "install", "example.com"],
        &[&config, "store", "a/b"],
    ] {
        let output = run_and_expect_drained(&mut helper(&fixture, arguments), input.as_bytes());
        assert_failure(&output, 2, &["error"]);
    }
}

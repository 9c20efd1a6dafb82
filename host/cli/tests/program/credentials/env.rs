//! The read-only `env` helper, which takes its tokens from variables.

use std::process::Command;

use super::{
    Fixture, TOKEN, assert_failure, assert_success, base_config, leaks, object,
    run_and_expect_drained, token_output,
};
use crate::support::{Run, run};

const VARIABLES: &str = r#"
variable "token" {
  sensitive = true
  default   = ""
}
variable "other" {
  sensitive = true
  default   = ""
}
credentials_helper "env" {
  tokens = {
    "example.com"      = var.token
    "example.com:8443" = var.other
  }
}
"#;

fn fixture() -> Fixture {
    Fixture::new(&(base_config() + VARIABLES))
}

/// The command, with `var.token` set to `token`.
fn command(fixture: &Fixture, token: &str, arguments: &[&str]) -> Command {
    let mut command = fixture.command(arguments);
    command.env("KEYHOST_VAR_token", token);
    command
}

fn call(fixture: &Fixture, token: &str, arguments: &[&str]) -> Run {
    run(&mut command(fixture, token, arguments), b"")
}

#[test]
fn the_helper_is_read_only_and_drains_its_input() {
    let fixture = fixture();
    let mut input = object(TOKEN).into_bytes();
    input.resize(1 << 20, b' ');
    let mut store = command(&fixture, "t", &["store", "example.com"]);
    let output = run_and_expect_drained(&mut store, &input);
    assert_failure(&output, 1, &["change the token for example.com"]);
    assert!(!leaks(output.stderr.as_bytes(), TOKEN), "{}", output.stderr);
    let output = call(&fixture, "t", &["forget", "example.com"]);
    assert_failure(&output, 1, &["change the token", "example.com"]);
    assert_success(&call(&fixture, "t", &["forget", "example.org"]), "");
    assert_success(
        &call(&fixture, TOKEN, &["get", "example.com"]),
        &token_output(),
    );
}

#[test]
fn a_token_with_control_characters_is_refused_without_leaking() {
    let fixture = fixture();
    for token in [
        format!("{TOKEN}\n{TOKEN}"),
        format!("{TOKEN}\r"),
        format!("\t{TOKEN}"),
        format!("{TOKEN}\u{7f}{TOKEN}"),
        format!("{TOKEN}\u{85}"),
    ] {
        let output = call(&fixture, &token, &["get", "example.com"]);
        assert_failure(&output, 1, &["example.com", "control characters"]);
        assert!(!leaks(output.stderr.as_bytes(), TOKEN), "{}", output.stderr);
        let other = call(&fixture, &token, &["get", "example.com:8443"]);
        assert_success(&other, "{}\n");
    }
}

#[test]
fn only_the_command_for_the_requested_host_runs() {
    let variable = |name: &str| {
        let script = format!("echo {name} >> asked; echo {TOKEN}");
        format!("variable \"{name}\" {{ command = [\"sh\", \"-c\", \"{script}\"] }}\n")
    };
    let helper = &VARIABLES[VARIABLES.find("credentials_helper").expect("block")..];
    let config = base_config() + &variable("token") + &variable("other") + helper;
    let fixture = Fixture::new(&config);
    let get = |host| run(&mut fixture.command(&["get", host]), b"");
    assert_success(&get("example.org"), "{}\n");
    assert_success(&get("EXAMPLE.com:8443"), &token_output());
    let asked = std::fs::read_to_string(fixture.path("asked")).expect("asked");
    assert_eq!(asked, "other\n");
}

//! The `env` helper: read-only, its tokens from variables.

use std::process::Command;

use super::{Scene, TOKEN, base, done, drained, kept, object, refused, shows};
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

fn scene() -> Scene {
    Scene::new(&(base() + VARIABLES))
}

/// With this value of the first variable.
fn command(scene: &Scene, token: &str, arguments: &[&str]) -> Command {
    let mut command = scene.command(arguments);
    command.env("KEYHOST_VAR_token", token);
    command
}

fn call(scene: &Scene, token: &str, arguments: &[&str]) -> Run {
    run(&mut command(scene, token, arguments), b"")
}

#[test]
fn it_is_read_only_and_reads_its_input_to_the_end() {
    let scene = scene();
    let mut input = object(TOKEN).into_bytes();
    input.resize(1 << 20, b' ');
    let mut store = command(&scene, "t", &["store", "example.com"]);
    let answer = drained(&mut store, &input);
    refused(&answer, 1, &["change the token for example.com"]);
    assert!(!shows(answer.stderr.as_bytes(), TOKEN), "{}", answer.stderr);
    for host in ["example.com", "example.org"] {
        let answer = call(&scene, "t", &["forget", host]);
        refused(&answer, 1, &["change the token", host]);
    }
    done(&call(&scene, TOKEN, &["get", "example.com"]), &kept());
}

#[test]
fn a_token_that_no_client_can_send_is_an_error_without_it() {
    let scene = scene();
    for token in [
        format!("{TOKEN}\n{TOKEN}"),
        format!("{TOKEN}\r"),
        format!("\t{TOKEN}"),
        format!("{TOKEN}\u{7f}{TOKEN}"),
        format!("{TOKEN}\u{85}"),
    ] {
        let answer = call(&scene, &token, &["get", "example.com"]);
        refused(&answer, 1, &["example.com", "control characters"]);
        assert!(!shows(answer.stderr.as_bytes(), TOKEN), "{}", answer.stderr);
        let other = call(&scene, &token, &["get", "example.com:8443"]);
        done(&other, "{}\n");
    }
}

//! keyhost's ephemeral resources under `tofu` or `terraform`.

mod fixture;

use std::fs;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use keyhost_storage::Storage;
use keyhost_test_support::{built_guest, component, guest};
use rustix::process::Signal;

use fixture::{Fixture, KEY, KEYHOST, PLUGIN};

/// A session that a provisioner uses until the file `token` is removed.
const SESSION: &str = r#"
ephemeral "keyhost_session" "ci" {
  key      = "key_provider.static.main"
  subject  = "ci"
  lifetime = 600
}

resource "terraform_data" "consumer" {
  provisioner "local-exec" {
    command     = "printf %s \"$TOKEN\" > new; mv new token; while [ -e token ]; do sleep 0.1; done"
    environment = { TOKEN = ephemeral.keyhost_session.ci.token }
  }
}
"#;

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_session_is_renewed_during_the_apply_and_closed_afterwards() {
    // A stalled machine lets a short lease expire, so an expiry repeats the test with a longer one.
    for lifetime in [4, 12, 48] {
        let client = Fixture::new(&SESSION.replace("600", &lifetime.to_string()));
        let apply = client.start(&["apply", "-auto-approve"]);
        let lease = client.wait_for_lease();
        let is_renewed_twice = (0..2).all(|_| {
            let before = client.lease(&lease);
            let expiry = Instant::now() + Duration::from_secs(lifetime);
            while client.lease(&lease) == before && Instant::now() < expiry {
                thread::sleep(Duration::from_millis(200));
            }
            Some(client.lease(&lease).expect("the lease is open")) != before
        });
        let token = client.read("token");
        fs::remove_file(client.work().join("token")).expect("remove");
        apply.finish().expect_success();
        client.assert_nothing_open();
        assert!(token.starts_with("ey"), "{token}");
        client.assert_not_in_state(&token);
        if is_renewed_twice {
            return;
        }
    }
    panic!("every lease expired");
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn keys_come_from_the_configured_key_provider() {
    let configuration = r#"
ephemeral "keyhost_key" "main" {
  key_provider = "key_provider.static.main"
}

ephemeral "keyhost_derived_key" "backup" {
  key     = "key_provider.static.main"
  context = "backup"
}

resource "terraform_data" "consumer" {
  provisioner "local-exec" {
    command = "printf '%s %s' \"$KEY\" \"$SUBKEY\" > keys"
    environment = {
      KEY    = ephemeral.keyhost_key.main.hex
      SUBKEY = ephemeral.keyhost_derived_key.backup.hex
    }
  }
}
"#;
    let client = Fixture::new(configuration);
    client.run(&["apply", "-auto-approve"]).expect_success();
    let keys = fs::read_to_string(client.work().join("keys")).expect("keys");
    let (key, subkey) = keys.split_once(' ').expect("two keys");
    assert_eq!(key, KEY);
    // The subkey must match the guest's compliance cases.
    let cases = built_guest("derived-key").with_extension("compliance.toml");
    let cases = fs::read_to_string(cases).expect("cases");
    assert!(cases.contains(&format!("hex = \"{subkey}\"")), "{subkey}");
    client.assert_not_in_state(key);
    client.assert_not_in_state(subkey);
}

/// The command that supplies the key runs once before Terraform starts, and once more if a new
/// store must be encrypted with the key. The plugin does not run it again.
#[test]
#[ignore = "needs tofu: `make test`"]
fn plugin_gets_keys_from_the_agent_under_exec() {
    let configuration = r#"
ephemeral "keyhost_key" "main" {
  key_provider = "key_provider.static.main"
}

ephemeral "keyhost_session" "ci" {
  key     = "key_provider.static.main"
  subject = "ci"
}

resource "terraform_data" "consumer" {
  provisioner "local-exec" {
    command     = "printf %s \"$KEY\" > key; printf %s \"$TOKEN\" > token"
    environment = {
      KEY   = ephemeral.keyhost_key.main.hex
      TOKEN = ephemeral.keyhost_session.ci.token
    }
  }
}
"#;
    let client = Fixture::new(configuration);
    client.configure(&format!(
        "variable \"key\" {{\n  command = [\"sh\", \"-c\", \"echo asked >> asked; echo {}\"]\n}}\n",
        KEY
    ));
    let config = client.work().join("keyhost.hcl");
    let text = fs::read_to_string(&config).expect("configuration");
    let text = text.replace(&format!("key = \"{}\"", KEY), "key = var.key");
    fs::write(config, text).expect("configuration");
    client.exec(&["apply", "-auto-approve"]).expect_success();
    let read = |name| client.read(name);
    assert_eq!(read("key"), KEY);
    assert!(read("token").starts_with("ey"), "{}", read("token"));
    assert_eq!(read("asked"), "asked\n".repeat(2));
    client.exec(&["apply", "-auto-approve"]).expect_success();
    assert_eq!(read("asked"), "asked\n".repeat(3));
}

/// A child module passes the value on through an ephemeral output.
#[test]
#[ignore = "needs tofu: `make test`"]
fn an_ephemeral_output_carries_the_value() {
    let configuration = r#"
module "session" {
  source = "./session"
}

resource "terraform_data" "consumer" {
  provisioner "local-exec" {
    command     = "printf %s \"$TOKEN\" > token"
    environment = { TOKEN = module.session.token }
  }
}
"#;
    let module = r#"
ephemeral "keyhost_session" "ci" {
  key     = "key_provider.static.main"
  subject = "ci"
}

output "token" {
  value     = ephemeral.keyhost_session.ci.token
  ephemeral = true
}
"#;
    let client = Fixture::new(configuration);
    client.write_module("session", module);
    client.run(&["get"]).expect_success();
    // The resource is opened when the plan is saved, and again when it is applied.
    for arguments in [
        &["plan", "-out=plan"][..],
        &["apply", "plan"],
        &["destroy", "-auto-approve"],
    ] {
        client.run(arguments).expect_success();
        client.assert_nothing_open();
    }
    let token = fs::read_to_string(client.work().join("token")).expect("token");
    assert!(token.starts_with("ey"), "{token}");
    client.assert_not_in_state(&token);
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn invalid_attributes_are_reported() {
    for (from, to, expected) in [
        (
            "lifetime = 600",
            "lifetime = 1",
            "lifetime must be at least 2 seconds",
        ),
        (
            "key_provider.static.main",
            "key_provider.static.other",
            "has no key_provider.static.other",
        ),
        (
            "key_provider.static.main",
            "static.main",
            "must have the form",
        ),
        (
            "subject  = \"ci\"",
            "",
            "The argument \"subject\" is required",
        ),
    ] {
        let client = Fixture::new(&SESSION.replace(from, to));
        let run = client.run(&["plan"]).expect_failure();
        let output = run.output();
        assert!(output.contains(expected), "{expected}: {output}");
        client.assert_nothing_open();
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_missing_configuration_is_a_diagnostic() {
    let client = Fixture::new(SESSION);
    fs::remove_file(client.work().join("keyhost.hcl")).expect("configuration");
    let configuration =
        "ephemeral \"keyhost_key\" \"a\" {\n  key_provider = \"key_provider.static.main\"\n}\n";
    client.write_module(".", configuration);
    let run = client.run(&["plan"]).expect_failure();
    let output = run.output();
    assert!(output.contains("Missing configuration"), "{output}");
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn configuration_errors_are_reported() {
    let grants = "grants {\n storage = true\n}";
    let session = |name: &str| component(name, &guest("session"), grants);
    for (more, expected) in [
        ("variable {".to_owned(), "invalid HCL"),
        (
            "component \"ours\" {\n  path = \"ours.wasm\"\n}\n".to_owned(),
            "ours.wasm cannot be read",
        ),
        (
            session("our-own") + &session("our_own"),
            "would both be keyhost_our_own",
        ),
        (
            session("key"),
            "keyhost's own type would both be keyhost_key",
        ),
    ] {
        let client = Fixture::new(SESSION);
        client.configure(&more);
        let run = client.run(&["plan"]).expect_failure();
        let output = run.output();
        assert!(output.contains(expected), "{expected}: {output}");
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_lease_that_expires_while_in_use_causes_a_warning() {
    let short = SESSION.replace("lifetime = 600", "lifetime = 2\n  maximum_lifetime = 2");
    let client = Fixture::new(&short.replace("mv new token", "sleep 3"));
    let run = client.run(&["apply", "-auto-approve"]).expect_success();
    let expected = "The lease expired while its values were in use";
    assert!(run.output().contains(expected), "{run:?}");
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn a_failing_consumer_leaves_no_lease() {
    let client = Fixture::new(&SESSION.replace("mv new token", "exit 1"));
    client.run(&["apply", "-auto-approve"]).expect_failure();
    client.assert_nothing_open();
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn an_interrupted_or_killed_terraform_leaves_no_lease() {
    for signal in [Signal::INT, Signal::KILL] {
        let client = Fixture::new(SESSION);
        let apply = client.start(&["apply", "-auto-approve"]);
        client.wait_for_file("token");
        apply.signal(signal);
        apply.finish();
        client.assert_nothing_open();
    }
}

#[test]
#[ignore = "needs tofu: `make test`"]
fn the_docs_command_lists_every_resource_type() {
    let client = Fixture::new(SESSION);
    let docs = client.plugin("docs");
    for part in [
        "# keyhost_session",
        "# keyhost_derived_key",
        "# keyhost_key",
        "| `token` | string | Sensitive.",
        "| `lifetime` | number | Optional.",
        "  subject = \"…\"",
    ] {
        assert!(docs.contains(part), "{part}: {docs}");
    }
    assert!(
        client
            .storage()
            .keys("ephemeral/session")
            .expect("read")
            .is_empty()
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn the_plugin_leaves_no_core_file() {
    let mut child = Command::new(KEYHOST)
        .arg0(PLUGIN)
        .arg("--help")
        .stdout(Stdio::piped())
        .spawn()
        .expect("start");

    // The limits of a process that has ended stay readable until its parent waits for it.
    io::read_to_string(child.stdout.take().expect("stdout")).expect("output");
    let limits = fs::read_to_string(format!("/proc/{}/limits", child.id())).expect("limits");
    child.wait().expect("wait");

    let core = limits
        .lines()
        .find_map(|line| line.strip_prefix("Max core file size"))
        .expect("a limit");
    assert_eq!(Vec::from_iter(core.split_whitespace()), ["0", "0", "bytes"]);
}

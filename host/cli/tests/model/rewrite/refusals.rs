//! A rewrite that would change more than the key is refused before it changes any file.

use std::fs;

use serde_json::{Value, json};

use super::fault::mentions;
use super::scenario::{Backend, INIT_TEAM, Operation};
use super::world::World;

/// A state that no release of OpenTofu can rewrite without loss has this field.
const FUTURE_FIELD: &str = "from_the_future";

const PASSPHRASE_PER_WORKSPACE: &str = r#"
variable "dev" { default = "the development passphrase" }
variable "prod" { default = "the production passphrase" }
encryption {
  key_provider "pbkdf2" "main" {
    passphrase = terraform.workspace == "prod" ? var.prod : var.dev
  }
  method "aes_gcm" "main" { keys = key_provider.pbkdf2.main }
  state { method = method.aes_gcm.main }
}
"#;

/// A state of the given version, whose one instance has the additional `fields`.
fn state(version: &str, mut fields: Value) -> Value {
    fields["schema_version"] = json!(0);
    fields["attributes"] =
        json!({"id": "x", "input": null, "output": null, "triggers_replace": null});
    json!({
        "version": 4,
        "terraform_version": version,
        "serial": 3,
        "lineage": "11111111-2222-3333-4444-555555555555",
        "outputs": {},
        "resources": [{
            "mode": "managed",
            "type": "terraform_data",
            "name": "database",
            "provider": "provider[\"terraform.io/builtin/terraform\"]",
            "instances": [fields],
        }],
    })
}

fn newer_state() -> Value {
    state(
        "1.99.0",
        json!({"skip_destroy": true, FUTURE_FIELD: {"id": "x"}}),
    )
}

/// A module with a team key, whose backend has `state` as the operation expects to find it.
fn world_with(state: &Value, operation: Operation, backend: Backend) -> World {
    let world = World::new(backend);
    world.write("main.tf", "resource \"terraform_data\" \"database\" {}\n");
    world.sandbox.prepare(&format!("tofu init && {INIT_TEAM}"));
    fs::write(world.state_path(), state.to_string()).expect("write the state");
    if operation != Operation::FromUnencrypted {
        let path = world.state_path();
        world.sandbox.prepare(&format!(
            "keyhost state encrypt --in-place '{}' && keyhost team rotate",
            path.display()
        ));
    }
    world
}

/// Asserts that the command fails with all of the phrases, and changes no file.
#[track_caller]
fn assert_refused(world: &mut World, command: &str, phrases: &[&str]) {
    let output = world.run(command);
    let context = format!(
        "`{command}` on {:?}:\n{}",
        world.state_path(),
        output.stderr
    );
    assert!(!output.succeeded, "no refusal from {context}");
    for phrase in phrases {
        assert!(
            mentions(&output.stderr, phrase),
            "no `{phrase}` from {context}"
        );
    }
    assert!(world.is_unchanged(), "a file was changed by {context}");
}

/// A local state that keyhost rewrites itself keeps every field.
#[test]
#[ignore = "runs a model: `make test-all`"]
fn rekey_refuses_to_drop_a_field() {
    for (operation, backend) in [
        (Operation::NewGeneration, Backend::Http),
        (Operation::FromUnencrypted, Backend::Local),
        (Operation::ToUnencrypted, Backend::Http),
    ] {
        let mut world = world_with(&newer_state(), operation, backend);
        world.save();
        for option in ["", " --dry-run"] {
            let command = operation.command() + option;
            assert_refused(&mut world, &command, &["would drop", FUTURE_FIELD]);
        }
    }
}

/// `tofu` reads such a state without keyhost, which therefore cannot compare its fields.
#[test]
#[ignore = "runs a model: `make test-all`"]
fn rekey_honours_required_version_for_an_unencrypted_remote_state() {
    let operation = Operation::FromUnencrypted;
    let mut world = world_with(&newer_state(), operation, Backend::Http);
    world.write(
        "versions.tofu",
        "terraform { required_version = \">= 1.99\" }\n",
    );
    world.save();
    assert_refused(&mut world, &operation.command(), &["version constraint"]);
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn rekey_accepts_unknown_fields_that_are_empty() {
    let newer = json!({"skip_destroy": false, FUTURE_FIELD: null});
    let terraform = json!({"identity_schema_version": 0, "sensitive_attributes": []});
    for (state, backend) in [
        (state("1.99.0", newer), Backend::Local),
        (state("1.13.3", terraform), Backend::Http),
    ] {
        let operation = Operation::NewGeneration;
        let mut world = world_with(&state, operation, backend);
        let output = world.run(&operation.command());
        assert!(output.succeeded, "{}", output.stderr);
        let (encryption, rewritten) = world.decrypt().expect("a readable state");
        assert_eq!(encryption, operation.goal());
        for pointer in ["/lineage", "/resources/0/instances/0/attributes"] {
            assert_eq!(rewritten.pointer(pointer), state.pointer(pointer));
        }
    }
}

#[test]
#[ignore = "runs a model: `make test-all`"]
fn convert_refuses_a_passphrase_that_depends_on_the_workspace() {
    let mut world = World::new(Backend::Local);
    world.write("keyhost.hcl", PASSPHRASE_PER_WORKSPACE);
    world.save();
    assert_refused(&mut world, &Operation::Convert.command(), &["depends on"]);
}

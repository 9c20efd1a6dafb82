//! Native KMS providers, each tested against the real server or an emulator.

mod aws_kms;
mod openbao;

use std::fs;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{Run, program, run};

/// A directory with a configuration that encrypts states with one key provider.
struct Fixture {
    directory: TempDir,
    address: String,
}

impl Fixture {
    fn new(kind: &str, attributes: &str) -> Self {
        let directory = tempfile::tempdir().expect("directory");
        let address = format!("key_provider.{kind}.main");
        let config = format!(
            "encryption {{\n  key_provider \"{kind}\" \"main\" {{\n{attributes}\n  }}\n  method \"aes_gcm\" \"main\" {{\n    keys = {address}\n  }}\n  state {{\n    method = method.aes_gcm.main\n  }}\n}}\n"
        );
        fs::write(directory.path().join("keyhost.hcl"), config).expect("configuration");
        Self { directory, address }
    }

    fn run(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Run {
        run(&mut self.command(arguments, environment), b"")
    }

    fn command(&self, arguments: &[&str], environment: &[(&str, &str)]) -> Command {
        let mut command = program();
        command.args(arguments).current_dir(&self.directory);
        command.env("HOME", self.directory.path());
        command.envs(environment.iter().copied());
        command
    }

    /// A new key in hexadecimal, and its metadata.
    fn new_key(&self, environment: &[(&str, &str)]) -> (String, Value) {
        let run = self.run(&["provide", &self.address, "--reveal"], environment);
        let output = json_output(&run);
        let key = output["encryption_key"]["hex"].as_str().expect("a key");
        (key.to_owned(), output["metadata"][&self.address].clone())
    }

    /// The decryption key for `metadata`, in hexadecimal.
    fn stored_key(&self, metadata: &Value, environment: &[(&str, &str)]) -> String {
        let metadata = serde_json::json!({ &self.address: metadata });
        let path = self.directory.path().join("metadata.json");
        fs::write(path, metadata.to_string()).expect("metadata");
        let arguments = [
            "provide",
            &self.address,
            "--reveal",
            "--metadata",
            "metadata.json",
        ];
        let output = json_output(&self.run(&arguments, environment));
        let key = output["decryption_key"]["hex"].as_str().expect("a key");
        key.to_owned()
    }

    /// Encrypts a state as one identity, and decrypts it as another.
    fn round_trip(&self, writer: &[(&str, &str)], reader: &[(&str, &str)]) {
        let state = "{\"version\":4,\"serial\":1,\"lineage\":\"7b1d\"}";
        fs::write(self.directory.path().join("plain.json"), state).expect("state");
        assert_success(&self.run(
            &["state", "encrypt", "plain.json", "-o", "state.json"],
            writer,
        ));
        let decrypted = self.run(&["state", "decrypt", "state.json"], reader);
        assert_success(&decrypted);
        assert_eq!(decrypted.stdout, state);
    }
}

fn assert_success(run: &Run) {
    assert_eq!(run.code, Some(0), "{}", run.stderr);
}

fn assert_failure(run: &Run, words: &[&str]) {
    assert_eq!(run.code, Some(1), "{}", run.stderr);
    for word in words {
        assert!(run.stderr.contains(word), "{word}: {}", run.stderr);
    }
}

fn json_output(run: &Run) -> Value {
    assert_success(run);
    serde_json::from_str(&run.stdout).expect("JSON")
}

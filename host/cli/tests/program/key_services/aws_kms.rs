//! AWS KMS, as moto plays it: with signatures and permissions checked.

use std::fs;
use std::process::Command;

use keyhost_test_support::{Server, tool};
use serde_json::{Value, json};

use super::{Scene, refused};

struct Aws {
    _server: Server,
    endpoint: String,
    made: Value,
}

impl Aws {
    fn start() -> Self {
        let server = Server::start("moto_server", |port, _| {
            vec!["-p".to_owned(), port.to_owned()]
        });
        let endpoint = format!("http://127.0.0.1:{}", server.port);
        let script = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/tests/program/key_services/aws.py"
        );
        let output = Command::new(tool("python3"))
            .args([script, &endpoint])
            .output()
            .expect("python3");
        assert!(output.status.success(), "{output:?}");
        let made = serde_json::from_slice(&output.stdout).expect("JSON");
        Self {
            _server: server,
            endpoint,
            made,
        }
    }

    fn text(&self, name: &str) -> &str {
        self.made[name].as_str().expect(name)
    }

    fn scene(&self, attributes: &str) -> Scene {
        let key = self.text("key");
        Scene::new(
            "aws_kms",
            &format!(
                "    kms_key_id = \"{key}\"\n    key_spec = \"AES_256\"\n    region = \"eu-west-1\"\n{attributes}"
            ),
        )
    }

    /// Attributes for the role that may do both.
    fn by_role(&self) -> String {
        let part = |number: usize| self.made["reader"][number].as_str().expect("a key");
        let (id, secret, role) = (part(0), part(1), self.text("role"));
        format!(
            "    access_key = \"{id}\"\n    secret_key = \"{secret}\"\n    assume_role = {{\n      role_arn = \"{role}\"\n      duration = \"15m\"\n      tags = {{ team = \"ops\" }}\n    }}"
        )
    }

    /// The environment of somebody.
    fn of(&self, name: &str) -> [(&str, &str); 3] {
        let part = |number: usize| self.made[name][number].as_str().expect(name);
        [
            ("AWS_ENDPOINT_URL", &self.endpoint),
            ("AWS_ACCESS_KEY_ID", part(0)),
            ("AWS_SECRET_ACCESS_KEY", part(1)),
        ]
    }
}

#[test]
fn a_writer_need_not_read_and_a_reader_need_not_write() {
    let aws = Aws::start();
    let scene = aws.scene("");
    scene.round_trip(&aws.of("writer"), &aws.of("reader"));
    let denied = scene.run(&["state", "decrypt", "state.json"], &aws.of("writer"));
    refused(
        &denied,
        &[":user/writer may not call kms:Decrypt", aws.text("key")],
    );
    let denied = scene.run(&["state", "encrypt", "plain.json"], &aws.of("reader"));
    refused(&denied, &["may not call kms:GenerateDataKey"]);

    let mut forged = aws.of("writer");
    forged[2].1 = "another-secret-of-nobody";
    let denied = scene.run(&["state", "encrypt", "plain.json"], &forged);
    refused(&denied, &["SignatureDoesNotMatch"]);
    assert!(!denied.stderr.contains("another-secret"));
}

/// The context comes from the metadata, whatever the block says now.
#[test]
fn metadata_is_that_of_opentofu() {
    let aws = Aws::start();
    let scene = aws.scene(&aws.by_role());
    let metadata = json!({
        "ciphertext_blob": aws.text("ciphertext"),
        "encryption_context": { "app": "tofu" },
    });
    let key = scene.stored_key(&metadata, &[("AWS_ENDPOINT_URL", &aws.endpoint)]);
    assert_eq!(key, aws.text("plaintext"));
}

/// A profile assumes a role as another profile.
#[test]
fn roles_are_assumed() {
    let aws = Aws::start();
    let (reader, role) = (&aws.made["reader"], aws.text("role"));
    let (id, secret) = (
        reader[0].as_str().expect("id"),
        reader[1].as_str().expect("secret"),
    );
    let endpoint = [("AWS_ENDPOINT_URL", &*aws.endpoint)];

    let chain = aws.scene("    profile = \"ops\"");
    let home = chain.directory.path().join(".aws");
    fs::create_dir(&home).expect("directory");
    let config = format!("[profile ops]\nrole_arn = {role}\nsource_profile = me\n");
    fs::write(home.join("config"), config).expect("config");
    let keys = format!("[me]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n");
    fs::write(home.join("credentials"), keys).expect("credentials");
    chain.round_trip(&endpoint, &endpoint);

    aws.scene(&aws.by_role()).round_trip(&endpoint, &endpoint);
}

//! AWS KMS, emulated by moto with signature and permission checks enabled.

use std::process::Command;
use std::{env, fs};

use keyhost_test_support::{Server, tool};
use serde_json::{Value, json};

use super::{Fixture, assert_failure};

struct Aws {
    _server: Server,
    endpoint: String,
    resources: Value,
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
        let resources = serde_json::from_slice(&output.stdout).expect("JSON");
        Self {
            _server: server,
            endpoint,
            resources,
        }
    }

    fn text(&self, name: &str) -> &str {
        self.resources[name].as_str().expect(name)
    }

    fn fixture(&self, attributes: &str) -> Fixture {
        let key = self.text("key");
        Fixture::new(
            "aws_kms",
            &format!(
                "    kms_key_id = \"{key}\"\n    key_spec = \"AES_256\"\n    region = \"eu-west-1\"\n{attributes}"
            ),
        )
    }

    /// Provider attributes that assume an IAM role with permission to both encrypt and decrypt.
    fn role_attributes(&self) -> String {
        let part = |number: usize| self.resources["reader"][number].as_str().expect("a key");
        let id = part(0);
        let secret = part(1);
        let role = self.text("role");
        format!(
            "    access_key = \"{id}\"\n    secret_key = \"{secret}\"\n    assume_role = {{\n      role_arn = \"{role}\"\n      duration = \"15m\"\n      tags = {{ team = \"ops\" }}\n    }}"
        )
    }

    /// The environment variables with the credentials of the IAM user `name`.
    fn environment(&self, name: &str) -> [(&str, &str); 3] {
        let part = |number: usize| self.resources[name][number].as_str().expect(name);
        [
            ("AWS_ENDPOINT_URL", &self.endpoint),
            ("AWS_ACCESS_KEY_ID", part(0)),
            ("AWS_SECRET_ACCESS_KEY", part(1)),
        ]
    }
}

#[test]
#[ignore = "needs moto: `make test-all`"]
fn encrypting_and_decrypting_each_need_only_their_own_permission() {
    let aws = Aws::start();
    let fixture = aws.fixture("");
    fixture.round_trip(&aws.environment("writer"), &aws.environment("reader"));
    let denied = fixture.run(
        &["state", "decrypt", "state.json"],
        &aws.environment("writer"),
    );
    assert_failure(
        &denied,
        &[":user/writer may not call kms:Decrypt", aws.text("key")],
    );
    let denied = fixture.run(
        &["state", "encrypt", "plain.json"],
        &aws.environment("reader"),
    );
    assert_failure(&denied, &["may not call kms:GenerateDataKey"]);

    let mut forged = aws.environment("writer");
    forged[2].1 = "another-secret-of-nobody";
    let denied = fixture.run(&["state", "encrypt", "plain.json"], &forged);
    assert_failure(&denied, &["SignatureDoesNotMatch"]);
    assert!(!denied.stderr.contains("another-secret"));
}

#[test]
#[ignore = "needs moto: `make test-all`"]
fn the_library_works_in_a_tokio_task() {
    // The endpoint comes from the environment, so the test runs itself with another one.
    if let Some(config) = env::var_os("TASK_CONFIG") {
        return crate::in_tokio::round_trip(config.as_ref(), "key_provider.aws_kms.main");
    }
    let aws = Aws::start();
    let fixture = aws.fixture(&aws.role_attributes());
    let output = Command::new(env::current_exe().expect("test program"))
        .args(["--ignored", "aws_kms::the_library_works_in_a_tokio_task"])
        .env_clear()
        .env("HOME", fixture.directory.path())
        .env("AWS_EC2_METADATA_DISABLED", "true")
        .env("AWS_ENDPOINT_URL", &aws.endpoint)
        .env("TASK_CONFIG", fixture.directory.path().join("keyhost.hcl"))
        .output()
        .expect("test program");
    let output = String::from_utf8_lossy(&output.stdout);
    assert!(output.contains("ok. 1 passed"), "{output}");
}

/// Decryption takes the encryption context from the stored metadata, not from the current block,
/// which has none here.
#[test]
#[ignore = "needs moto: `make test-all`"]
fn metadata_is_compatible_with_opentofu() {
    let aws = Aws::start();
    let fixture = aws.fixture(&aws.role_attributes());
    let metadata = json!({
        "ciphertext_blob": aws.text("ciphertext"),
        "encryption_context": { "app": "tofu" },
    });
    let key = fixture.stored_key(&metadata, &[("AWS_ENDPOINT_URL", &aws.endpoint)]);
    assert_eq!(key, aws.text("plaintext"));
}

/// Covers a profile that assumes a role with the credentials of its `source_profile`, and the
/// `assume_role` attribute.
#[test]
#[ignore = "needs moto: `make test-all`"]
fn a_role_is_assumed_through_a_profile_or_an_attribute() {
    let aws = Aws::start();
    let reader = &aws.resources["reader"];
    let role = aws.text("role");
    let id = reader[0].as_str().expect("id");
    let secret = reader[1].as_str().expect("secret");
    let endpoint = [("AWS_ENDPOINT_URL", &*aws.endpoint)];

    let chain = aws.fixture("    profile = \"ops\"");
    let home = chain.directory.path().join(".aws");
    fs::create_dir(&home).expect("directory");
    let config = format!("[profile ops]\nrole_arn = {role}\nsource_profile = me\n");
    fs::write(home.join("config"), config).expect("config");
    let keys = format!("[me]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n");
    fs::write(home.join("credentials"), keys).expect("credentials");
    chain.round_trip(&endpoint, &endpoint);

    aws.fixture(&aws.role_attributes())
        .round_trip(&endpoint, &endpoint);
}

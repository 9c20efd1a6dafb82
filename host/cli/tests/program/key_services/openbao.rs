//! The `openbao` provider, tested against a real OpenBao server.

use std::fs;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use keyhost_test_support::{Server, eventually, tool};
use serde_json::{Value, json};

use super::{Fixture, assert_failure};

const ROOT_TOKEN: &str = "root-of-this-test-alone-8Jw";

struct OpenBao {
    server: Server,
    address: String,
}

impl OpenBao {
    /// Starts a server with the transit key `tofu`, and the policies `writer` and `reader`.
    fn start() -> Self {
        let server = Server::start("bao", |port, _| {
            let address = format!("-dev-listen-address=127.0.0.1:{port}");
            let root = format!("-dev-root-token-id={ROOT_TOKEN}");
            let common = ["server", "-dev", "-dev-no-store-token", "-log-level=error"];
            let options = [address, root];
            common
                .into_iter()
                .map(str::to_owned)
                .chain(options)
                .collect()
        });
        let address = format!("http://127.0.0.1:{}", server.port);
        let bao = Self { server, address };
        // Retry, because the server accepts connections before it is ready.
        let mut enable = bao.command(&["secrets", "enable", "transit"]);
        let is_enabled = eventually(|| enable.output().expect("bao").status.success());
        assert!(is_enabled, "`bao secrets enable` keeps failing");
        bao.run(&["write", "-f", "transit/keys/tofu"]);
        for (name, path) in [("writer", "datakey/plaintext"), ("reader", "decrypt")] {
            let rule = format!("path \"transit/{path}/tofu\" {{ capabilities = [\"update\"] }}");
            let file = bao.server.directory().join(name);
            fs::write(&file, rule).expect("policy");
            bao.run(&["policy", "write", name, &file.display().to_string()]);
        }
        bao
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(tool("bao"));
        command
            .args(arguments)
            .env("BAO_ADDR", &self.address)
            .env("BAO_TOKEN", ROOT_TOKEN);
        command
    }

    /// Runs the `bao` client, and returns its JSON output.
    fn run(&self, arguments: &[&str]) -> Value {
        let output = self
            .command(arguments)
            .env("BAO_FORMAT", "json")
            .output()
            .expect("bao");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {stderr}");
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn token(&self, policy: &str) -> String {
        let policy = format!("-policy={policy}");
        let token = self.run(&["token", "create", &policy]);
        token["auth"]["client_token"]
            .as_str()
            .expect("a token")
            .to_owned()
    }

    fn fixture(&self, attributes: &str) -> Fixture {
        let address = &self.address;
        Fixture::new(
            "openbao",
            &format!("    key_name = \"tofu\"\n    address = \"{address}\"\n{attributes}"),
        )
    }
}

/// One token may only encrypt, and the other may only decrypt.
#[test]
#[ignore = "needs OpenBao: `make test-all`"]
fn encrypting_and_decrypting_each_need_only_their_own_permission() {
    let bao = OpenBao::start();
    let fixture = bao.fixture("");
    let writer = bao.token("writer");
    let reader = bao.token("reader");
    let writer = [("BAO_TOKEN", &*writer)];
    let reader = [("VAULT_TOKEN", &*reader)];
    fixture.round_trip(&writer, &reader);
    let denied = fixture.run(&["state", "decrypt", "state.json"], &writer);
    assert_failure(
        &denied,
        &[
            "denied the token from BAO_TOKEN access to transit/decrypt/tofu",
            "\"update\"",
        ],
    );
    let denied = fixture.run(&["state", "encrypt", "plain.json"], &reader);
    assert_failure(&denied, &["transit/datakey/plaintext/tofu"]);
}

/// OpenTofu stores the server's ciphertext string with another layer of base64.
#[test]
#[ignore = "needs OpenBao: `make test-all`"]
fn metadata_is_compatible_with_opentofu() {
    let bao = OpenBao::start();
    let fixture = bao.fixture("    key_length = 16\n    associated_data = \"YWFk\"");
    let environment = [("BAO_TOKEN", ROOT_TOKEN)];

    let data_key = bao.run(&[
        "write",
        "transit/datakey/plaintext/tofu",
        "bits=128",
        "associated_data=YWFk",
    ]);
    let text = |name: &str| data_key["data"][name].as_str().expect(name).to_owned();
    let metadata = json!({
        "ciphertext": STANDARD.encode(text("ciphertext")),
        "associated_data": "YWFk",
    });
    let key = STANDARD.decode(text("plaintext")).expect("base64");
    assert_eq!(
        fixture.stored_key(&metadata, &environment),
        hex::encode(key)
    );

    let (key, metadata) = fixture.new_key(&environment);
    let ciphertext = STANDARD.decode(metadata["ciphertext"].as_str().expect("text"));
    let ciphertext = String::from_utf8(ciphertext.expect("base64")).expect("UTF-8");
    let ciphertext = format!("ciphertext={ciphertext}");
    let found = bao.run(&[
        "write",
        "transit/decrypt/tofu",
        &ciphertext,
        "associated_data=YWFk",
    ]);
    let found = STANDARD.decode(found["data"]["plaintext"].as_str().expect("text"));
    assert_eq!(hex::encode(found.expect("base64")), key);
    assert_eq!(metadata["associated_data"], "YWFk");
}

#[test]
#[ignore = "needs OpenBao: `make test-all`"]
fn an_application_logs_in_with_approle() {
    let bao = OpenBao::start();
    bao.run(&["auth", "enable", "approle"]);
    bao.run(&[
        "write",
        "auth/approle/role/ci",
        "token_policies=writer,reader",
    ]);
    let role = bao.run(&["read", "auth/approle/role/ci/role-id"]);
    let secret = bao.run(&["write", "-f", "auth/approle/role/ci/secret-id"]);
    let role = role["data"]["role_id"].as_str().expect("role_id");
    let secret = secret["data"]["secret_id"].as_str().expect("secret_id");
    let login = |secret: &str| {
        bao.fixture(&format!(
            "    role_id = \"{role}\"\n    secret_id = \"{secret}\""
        ))
    };
    login(secret).round_trip(&[], &[]);
    let wrong = "another-secret-of-nobody";
    let fixture = login(wrong);
    let denied = fixture.run(&["provide", &fixture.address], &[]);
    assert_failure(&denied, &["rejected the login of the role", role]);
    assert!(!denied.stderr.contains(wrong));
}

/// Simulates a CI system that signs JWTs. `public` is its public key in PEM.
struct Signer {
    key: ring::signature::EcdsaKeyPair,
    public: String,
}

impl Signer {
    fn new() -> Self {
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let public = key.public_key_pem();
        let private = key.serialize_der();
        let random = ring::rand::SystemRandom::new();
        let algorithm = &ring::signature::ECDSA_P256_SHA256_FIXED_SIGNING;
        let key = ring::signature::EcdsaKeyPair::from_pkcs8(algorithm, &private, &random);
        Self {
            key: key.expect("a key"),
            public,
        }
    }

    fn sign(&self, claims: &Value) -> String {
        let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
        let text = format!("{}.{}", part(&json!({ "alg": "ES256" })), part(claims));
        let random = ring::rand::SystemRandom::new();
        let signature = self
            .key
            .sign(&random, text.as_bytes())
            .expect("a signature");
        format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}

#[test]
#[ignore = "needs OpenBao: `make test-all`"]
fn a_ci_job_logs_in_with_a_jwt() {
    let bao = OpenBao::start();
    let signer = Signer::new();
    bao.run(&["auth", "enable", "-path=gitlab", "jwt"]);
    let public = format!("jwt_validation_pubkeys={}", signer.public);
    bao.run(&["write", "auth/gitlab/config", &public]);
    let role = [
        "role_type=jwt",
        "user_claim=sub",
        "bound_audiences=bao",
        "token_policies=writer,reader",
    ];
    bao.run(&[&["write", "auth/gitlab/role/ci"][..], &role].concat());

    let attributes = "    role = \"ci\"\n    jwt = var.token\n    auth_path = \"gitlab\"";
    let fixture = bao.fixture(attributes);
    let config = fixture.directory.path().join("keyhost.hcl");
    let text = fs::read_to_string(&config).expect("configuration");
    fs::write(
        &config,
        format!("variable \"token\" {{\n  sensitive = true\n}}\n{text}"),
    )
    .expect("configuration");
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("now")
        .as_secs();
    let token = |audience: &str| {
        let times = (now - 1, now + 600);
        signer.sign(&json!({ "sub": "job", "aud": audience, "nbf": times.0, "exp": times.1 }))
    };
    let right = token("bao");
    let wrong = token("other");
    fixture.round_trip(&[("TF_VAR_token", &right)], &[("TF_VAR_token", &right)]);
    let denied = fixture.run(&["provide", &fixture.address], &[("TF_VAR_token", &wrong)]);
    assert_failure(
        &denied,
        &["rejected the login of the role ci of auth/gitlab"],
    );
}

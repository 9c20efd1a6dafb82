//! A KMS component that logs all its inputs observes the same values for any data key and token,
//! even if the service echoes them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use keyhost::key_provider::kms::{Error, KmsComponent, Response, Transport};
use keyhost_sandbox::engine::Engine;
use keyhost_secrets::secret::Secret;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use super::{LOG, Runner};

/// A service whose behaviour depends only on `seed`.
struct Service {
    seed: u64,
    token: String,
    /// The positive control: echoes secrets reversed, so that the host cannot recognise them and
    /// they reach the component.
    has_planted_leak: bool,
}

impl Transport for Service {
    fn post(&self, url: &str, body: &Secret) -> Result<Response, Error> {
        let random = &mut StdRng::seed_from_u64(self.seed);
        let request: Value = serde_json::from_slice(body.expose()).expect("JSON");
        let key = request["plaintext"].as_str().or(request["msg"].as_str());
        let key = key.unwrap_or(&self.token);
        let echo = *["nothing", key, &self.token]
            .choose(random)
            .expect("choice");
        let mut value = match (self.has_planted_leak, random.random()) {
            (true, _) => json!(echo.chars().rev().collect::<String>()),
            (false, true) => json!(STANDARD.encode(echo)),
            (false, false) => json!(echo),
        };
        for _ in 0..random.random_range(0..4) {
            value = match random.random_range(0..4) {
                0 => json!([value]),
                1 => json!({ "data": value }),
                2 => json!({ value.to_string(): true }),
                _ => json!(format!("received {value}")),
            };
        }
        let name = *["message", "msg", "clear"].choose(random).expect("choice");
        let mut response = json!({ "ciphertext": "AAAA", "id": "k", name: value });
        if url.ends_with("decrypt") {
            response["plaintext"] = key.into();
            response["result"] = json!({ "id": "k", "clear": key });
        }
        let status = *[200, 200, 201, 307, 400, 500]
            .choose(random)
            .expect("choice");
        Ok(Response::new(
            status,
            response.to_string().into(),
            vec![self.token.clone().into()],
        ))
    }
}

#[test]
#[ignore = "needs guests: `make test`"]
fn secrets_that_a_service_echoes_do_not_reach_a_v1_component() {
    search("kms_no_fault");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn secrets_that_a_service_echoes_do_not_reach_a_v2_component() {
    search("kms2_no_fault");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn secrets_that_a_service_echoes_do_not_reach_a_component_with_its_own_field_names() {
    search("kms2_free_names");
}

fn search(guest: &str) {
    let runner = Runner::load(&Engine::new().expect("engine"), guest);
    let component = KmsComponent::new(&runner.component, &runner.descriptor).expect("valid");
    let observe = |seed: u64, run: u64, has_planted_leak| {
        let token = hex::encode(StdRng::seed_from_u64(seed ^ (run << 63)).random::<[u8; 16]>());
        let block = json!({
            "address": "https://kms.example",
            "key_name": "k",
            "key_version": "1",
            "scheme": "body-token",
            "secret_headers": { "a": token },
            "login": { "json": { "secret_id": token } },
            "username": token,
        });
        let service = Service {
            seed,
            token,
            has_planted_leak,
        };
        LOG.take();
        let protocol = component
            .configure(block.as_object().expect("object"))
            .expect("valid");
        let metadata = protocol.wrap(&service).map(|wrapped| wrapped.metadata).ok();
        let key = protocol.unwrap(&service, r#"{"ciphertext":"AAAA","version":"1"}"#);
        (metadata, key.is_ok(), LOG.take())
    };
    let has_succeeded = |seed| matches!(observe(seed, 0, false), (Some(_), true, _));
    assert!((0..300).any(has_succeeded), "no round trip succeeded");
    for seed in 0..300 {
        assert_eq!(
            observe(seed, 0, false),
            observe(seed, 1, false),
            "seed {seed}"
        );
    }
    assert!(
        (0..300).any(|seed| observe(seed, 0, true) != observe(seed, 1, true)),
        "the planted leak was not found"
    );
}

//! A test component runs random instruction lists that combine a publicly known key with the key of
//! an upstream component, which has the `secrets` and `choose_keys` grants. Every key that the host
//! accepts must depend on the upstream component's secret, and the combining component must not see
//! that secret.

use std::path::Path;
use std::sync::{Arc, Mutex};

use keyhost::key_provider::metadata::StoredMetadata;
use keyhost::{Cache, Config, Inputs, KeyProviders, LogSink};
use keyhost_config::reference::Address;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_policy::log::Level;
use keyhost_test_support::{component, guest};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::instructions::GRANTED;

const PROGRAMS: u64 = 300;

/// The instruction lists for the upstream `kms` component, which has the `secrets` and
/// `choose_keys` grants. It returns a key from `conceal-key`, or a key derived from such a key.
const KMS_PROGRAMS: [&str; 2] = [
    r#"[{"Reveal":0},{"ConcealKey":1}]"#,
    r#"[{"Reveal":0},{"ConcealKey":1},{"Hkdf":[1,0,0,32,false]}]"#,
];

/// Generates a program that combines keys. The KDF costs are minimal, because the host really
/// computes these keys.
fn program(seed: u64) -> String {
    let random = &mut StdRng::seed_from_u64(seed);
    let mut instructions = vec![json!({ "RandomBytes": 16 })];
    for keys in 2..random.random_range(2..8) {
        let [a, b] = [(); 2].map(|()| random.random_range(0..keys));
        instructions.push(match random.random_range(0..10) {
            0 => json!({ "Pbkdf2": [a, 1, 1, 32, false] }),
            1 => json!({ "Argon2id": [a, 1, 8, 1, 1, 32] }),
            2..4 => json!({ "Hkdf": [a, 1, 0, 32, false] }),
            _ => json!({ "Xor": [a, b] }),
        });
    }
    instructions.push(json!("Write"));
    Value::from(instructions).to_string()
}

fn config(secret: &str, combiner_grants: &str) -> Config {
    let grants = "grants {\n secrets = true\n choose_keys = true\n}";
    let mut text = component("kms", &guest(&format!("faulty/{GRANTED}")), grants);
    text += &component("combiner", &guest("faulty/any_program"), combiner_grants);
    text += "encryption {\n";
    let secret = secret.repeat(16);
    let public = "77".repeat(32);
    for (index, program) in KMS_PROGRAMS.iter().enumerate() {
        text += &format!(
            "key_provider \"kms\" \"k{index}\" {{\n key = {secret:?}\n program = {program:?}\n}}\n"
        );
    }
    for seed in 0..PROGRAMS {
        let kms = seed % 2;
        let program = program(seed);
        text += &format!(
            "key_provider \"combiner\" \"p{seed}\" {{\n key = {public:?}\n a = key_provider.kms.k{kms}\n program = {program:?}\n}}\n"
        );
    }
    let source = Source::new("chains".to_owned(), text + "}\n");
    Config::parse(source, Syntax::Hcl, Path::new(""), &Inputs::default()).expect("configuration")
}

#[derive(Default)]
struct Log(Mutex<Vec<String>>);

impl LogSink for Log {
    fn record(&self, _: &str, _: Level, message: &str) {
        self.0.lock().expect("log").push(message.to_owned());
    }
}

/// The results for either new keys or keys derived from forged metadata.
#[derive(Debug, Default)]
struct Findings {
    accepted: u64,
    /// The generated instruction lists whose key stays the same if the upstream provider's secret
    /// changes, so that anyone can compute that key.
    public: Vec<String>,
}

impl Findings {
    fn add(&mut self, seed: u64, is_public: bool) {
        self.accepted += 1;
        self.public.extend(is_public.then(|| program(seed)));
    }
}

/// Searches for keys that do not depend on the secret: among new keys, and among keys derived from
/// forged metadata.
fn search(combiner_grants: &str) -> [Findings; 2] {
    let configs = ["0102", "0403"].map(|secret| config(secret, combiner_grants));
    let logs = [(); 2].map(|()| Arc::new(Log::default()));
    let [owner, attacker] = [0, 1].map(|run| {
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("cache");
        let cache = Cache::new(directory, Box::new(|warning| panic!("{warning}")));
        KeyProviders::new(&configs[run], cache, Arc::clone(&logs[run]) as _)
    });
    let take_log = |run: usize| std::mem::take(&mut *logs[run].0.lock().expect("log"));
    let [mut new, mut stored] = <[Findings; 2]>::default();
    for seed in 0..PROGRAMS {
        let name = format!("key_provider.combiner.p{seed}");
        let address: Address = name.parse().expect("address");
        let key = |providers: &KeyProviders<'_>, metadata: &StoredMetadata| {
            Some(providers.decryption_key(&address, metadata).ok()?.key)
        };
        if let Ok(output) = owner.new_key(&address) {
            new.add(
                seed,
                key(&attacker, &output.metadata) == Some(output.keys.encryption_key),
            );
        }
        drop([0, 1].map(take_log));

        let names = [name, format!("key_provider.kms.k{}", seed % 2)];
        let forged = StoredMetadata::from(names.map(|name| (name, "{}".to_owned())));
        let guess = key(&attacker, &forged);
        if let Some(key) = key(&owner, &forged) {
            stored.add(seed, guess == Some(key));
        }
        let [one, other] = [0, 1].map(take_log);
        assert_eq!(one.len(), 1, "{} did not finish", program(seed));
        assert_eq!(one, other, "{} sees a secret", program(seed));
    }
    [new, stored]
}

#[test]
#[ignore = "needs guests: `make test`"]
fn every_accepted_key_depends_on_the_upstream_providers_secret() {
    for findings in search("") {
        assert!(findings.public.is_empty(), "{findings:?}");
        assert!(findings.accepted > PROGRAMS / 20, "{findings:?}");
    }
}

/// The positive control: the `choose_keys` grant turns off the host's checks of derived keys, so
/// the search must find keys that do not depend on the secret.
#[test]
#[ignore = "needs guests: `make test`"]
fn publicly_known_keys_are_found_with_the_choose_keys_grant() {
    for findings in search("grants { choose_keys = true }") {
        assert!(!findings.public.is_empty());
    }
}

//! An embedder answers or refuses the passphrase prompt of a private key.

#![cfg(feature = "age")]

use std::fs;
use std::sync::{Arc, Mutex};

use age::secrecy::ExposeSecret;
use age::{pq, scrypt};
use keyhost::key_provider::metadata::Purpose;
use keyhost::{
    Address, Cache, Callbacks, Config, Error, Inputs, KeyProviders, NoLog, Output, ProviderError,
    RecoveryIdentity, Reply, Secret,
};
use tempfile::TempDir;

const PASSPHRASE: &str = "open sesame";

/// Answers with its passphrases in order, and then refuses.
struct Embedder {
    passphrases: &'static [&'static str],
    prompts: Mutex<Vec<String>>,
}

impl Embedder {
    fn new(passphrases: &'static [&'static str]) -> Arc<Self> {
        let prompts = Mutex::default();
        Arc::new(Self {
            passphrases,
            prompts,
        })
    }

    fn prompts(&self) -> Vec<String> {
        self.prompts.lock().expect("prompts").clone()
    }
}

impl Callbacks for Embedder {
    fn request_passphrase(&self, description: &str) -> Reply<Secret> {
        let mut prompts = self.prompts.lock().expect("prompts");
        let passphrase = self.passphrases.get(prompts.len());
        prompts.push(description.to_owned());
        passphrase.map_or(Reply::Refuse, |text| Reply::Answer(text.as_bytes().into()))
    }
}

/// A configuration whose `age` provider has a passphrase-protected identity. Each test needs its
/// own identity, because the process remembers unlocked keys and refusals.
struct Fixture {
    directory: TempDir,
    config: Config,
}

impl Fixture {
    fn new() -> Self {
        let identity = pq::Identity::generate();
        let mut passphrase = scrypt::Recipient::new(PASSPHRASE.into());
        passphrase.set_work_factor(2);
        let encrypted = age::encrypt(&passphrase, identity.to_string().expose_secret().as_bytes());
        let directory = tempfile::tempdir().expect("directory");
        fs::write(
            directory.path().join("key.age"),
            encrypted.expect("encrypted"),
        )
        .expect("identity");
        let recipient = identity.to_public();
        let config = format!(
            r#"
encryption {{
  key_provider "age" "main" {{
    recipients    = ["{recipient}"]
    identity_file = "key.age"
  }}
}}
"#
        );
        let path = directory.path().join("keyhost.hcl");
        fs::write(&path, config).expect("file");
        let config = Config::load(&path, &Inputs::default()).expect("configuration");
        Self { directory, config }
    }

    fn providers(&self, embedder: &Arc<Embedder>) -> KeyProviders<'_> {
        let embedder = Arc::clone(embedder);
        KeyProviders::new(&self.config, Cache::none(), Arc::new(NoLog)).with_callbacks(embedder)
    }

    /// Generates a key. Its round-trip check unlocks the identity, which causes the prompt.
    fn new_key(&self, embedder: &Arc<Embedder>) -> keyhost::Result<Output> {
        self.providers(embedder).new_key(&address())
    }
}

fn address() -> Address {
    "key_provider.age.main".parse().expect("address")
}

#[test]
fn a_callback_unlocks_an_identity() {
    let embedder = Embedder::new(&["a typo", PASSPHRASE]);
    Fixture::new().new_key(&embedder).expect("new key");
    let prompts = embedder.prompts();
    assert_eq!(prompts.len(), 2);
    assert!(prompts[0].starts_with("Passphrase of "), "{prompts:?}");
    assert_eq!(prompts[1], format!("Wrong passphrase. {}", prompts[0]));
}

#[test]
fn a_cancelled_prompt_denies_access_and_is_not_repeated() {
    let fixture = Fixture::new();
    let embedder = Embedder::new(&[]);
    let providers = fixture.providers(&embedder);
    let new = providers.provide(&address(), &Purpose::Encrypt);
    let stored = providers.decryption_key(&address(), &new.expect("encrypt-only key").metadata);
    let Err(Error::Native {
        cause: ProviderError::AccessDenied(reason),
        ..
    }) = stored
    else {
        panic!("access was not denied: {stored:?}");
    };
    assert!(
        reason.ends_with("the passphrase prompt was cancelled"),
        "{reason}"
    );
    assert_eq!(embedder.prompts().len(), 1);
}

#[test]
fn unlocking_fails_after_three_wrong_passphrases() {
    let embedder = Embedder::new(&["one", "two", "three", PASSPHRASE]);
    let error = Fixture::new().new_key(&embedder).expect_err("locked");
    assert!(error.to_string().contains("wrong passphrase"), "{error}");
    assert_eq!(embedder.prompts().len(), 3);
}

#[test]
fn a_callback_unlocks_a_recovery_identity() {
    let fixture = Fixture::new();
    let embedder = Embedder::new(&[PASSPHRASE]);
    let identity = RecoveryIdentity::from_file(fixture.directory.path().join("key.age"));
    identity.load_with(embedder.clone()).expect("unlocked");
    assert_eq!(embedder.prompts().len(), 1);
}

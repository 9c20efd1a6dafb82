//! Tests caching and the round-trip check with key providers that an embedder registers.

use std::assert_matches;
use std::path::Path;
use std::sync::{Arc, Mutex};

use keyhost::key_provider::metadata::{MAXIMUM_NATIVE_SIZE, Purpose, StoredMetadata};
use keyhost::key_provider::{KeyProvider, NewKey, ProviderError, Registry};
use keyhost::{Cache, Config, Error, Inputs, KeyProviders, NoLog, Secret};
use keyhost_config::reference::Address;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_keys::permit::Permit;
use keyhost_secrets::crypto::random;
use keyhost_secrets::threads;
use keyhost_test_support::{component, guest};
use serde_json::{Value, json};

const BEHAVIOURS: [&str; 7] = [
    "good", "denied", "broken", "wrong", "public", "large", "huge",
];

const CHAINS: &str = r#"
key_provider "pbkdf2" "chained" {
  chain         = key_provider.good.it
  hash_function = "sha256"
  iterations    = 200000
}
key_provider "xor" "denied_good" {
  a = key_provider.denied.it
  b = key_provider.good.it
}
key_provider "xor" "denied_broken" {
  a = key_provider.denied.it
  b = key_provider.broken.it
}
key_provider "xor" "one_way" {
  a = key_provider.good.it
  b = { encryption_key = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16] }
}
"#;

type Calls = Arc<Mutex<Vec<&'static str>>>;

/// A fake KMS whose ciphertext is the key itself.
struct Kms {
    behaviour: &'static str,
    calls: Calls,
}

impl KeyProvider for Kms {
    fn new_key(&self) -> Result<NewKey, ProviderError> {
        self.calls.lock().expect("calls").push("wrap");
        let key = random::bytes(16).expect("random bytes");
        let padding = " ".repeat(match self.behaviour {
            "large" => MAXIMUM_NATIVE_SIZE - 100,
            "huge" => MAXIMUM_NATIVE_SIZE,
            _ => 0,
        });
        Ok(NewKey {
            metadata: json!({ "key": key }).to_string() + &padding,
            key: Secret::new(key),
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret, ProviderError> {
        self.calls.lock().expect("calls").push("unwrap");
        let mut metadata: Value = serde_json::from_str(metadata).expect("JSON");
        match self.behaviour {
            "denied" => Err(ProviderError::AccessDenied("forbidden".into())),
            "broken" => Err(ProviderError::Failed("invalid ciphertext".into())),
            "wrong" => Ok(Secret::new(vec![7; 16])),
            _ => Ok(Secret::new(
                serde_json::from_value(metadata["key"].take()).expect("bytes"),
            )),
        }
    }

    fn explain(&self) -> String {
        format!("a {} key", self.behaviour)
    }

    fn has_public_keys(&self) -> bool {
        self.behaviour == "public"
    }
}

fn with_providers(test: impl FnOnce(&KeyProviders<'_>, &dyn Fn() -> Vec<&'static str>)) {
    let mut registry = Registry::default();
    let calls = Calls::default();
    let mut blocks = CHAINS.to_owned();
    for behaviour in BEHAVIOURS {
        blocks += &format!("key_provider \"{behaviour}\" \"it\" {{}}\n");
        let calls = Arc::clone(&calls);
        registry.register(behaviour, Vec::new(), move |_| {
            let calls = Arc::clone(&calls);
            Ok(Box::new(Kms { behaviour, calls }))
        });
    }
    let source = Source::new("test".to_owned(), format!("encryption {{{blocks}}}"));
    let config = Config::parse(source, Syntax::Hcl, Path::new(""), &Inputs::default());
    let config = config.expect("configuration");
    let providers = KeyProviders::new(&config, Cache::none(), Arc::new(NoLog));
    test(&providers.with_registry(registry), &|| {
        calls.lock().expect("calls").clone()
    });
}

fn address(name: &str) -> Address {
    format!("key_provider.{name}").parse().expect("address")
}

#[test]
fn a_new_key_costs_one_wrap_and_one_unwrap() {
    with_providers(|providers, calls| {
        let good = address("good.it");
        let mut outputs = threads::map(&[(); 4], 4, |()| {
            Permit::grant(providers).session_key(&good)
        });
        assert_eq!(calls(), ["wrap", "unwrap"]);
        let mut output = outputs.remove(3).expect("a key");
        output
            .metadata
            .insert("unrelated".to_owned(), "{}".to_owned());
        let stored = providers.decryption_key(&good, &output.metadata);
        assert_eq!(stored.expect("a key").key, output.keys.encryption_key);
        assert_eq!(calls(), ["wrap", "unwrap"]);
        assert_ne!(providers.new_key(&good).expect("a key").keys, output.keys);
        assert_eq!(providers.encrypt_only(&good), None);
    });
}

#[test]
fn concurrent_readers_unwrap_each_key_once() {
    with_providers(|providers, calls| {
        let good = address("good.it");
        threads::map(&[1, 2, 1, 2, 1, 2], 6, |byte: &u8| {
            let text = json!({ "key": vec![byte; 16] }).to_string();
            let stored = StoredMetadata::from([(good.to_string(), text)]);
            let found = providers.decryption_key(&good, &stored).expect("a key");
            assert_eq!(found.key.expose(), [*byte; 16]);
        });
        assert_eq!(calls(), ["unwrap", "unwrap"]);
    });
}

#[test]
fn a_key_that_does_not_round_trip_is_refused_even_for_encrypt_only_use() {
    with_providers(|providers, _| {
        for (name, reason) in [
            ("broken.it", "invalid ciphertext"),
            ("wrong.it", "a different key"),
            ("xor.denied_broken", "invalid ciphertext"),
        ] {
            let error = providers
                .provide(&address(name), &Purpose::Encrypt)
                .expect_err(name);
            assert_matches!(error, Error::Unrecoverable(_));
            assert!(error.to_string().contains(reason), "{error}");
        }
    });
}

#[test]
fn an_encrypt_only_key_is_reported_and_refused_as_a_session_key() {
    with_providers(|providers, _| {
        for (name, reason) in [
            ("denied.it", "forbidden"),
            ("xor.denied_good", "forbidden"),
            ("xor.one_way", "decryption_key"),
        ] {
            let address = address(name);
            let output = providers.provide(&address, &Purpose::Encrypt).expect(name);
            assert!(
                providers
                    .encrypt_only(&address)
                    .expect(name)
                    .to_string()
                    .contains(reason)
            );
            assert!(
                providers
                    .decryption_key(&address, &output.metadata)
                    .is_err()
            );
            assert!(matches!(
                Permit::grant(providers).session_key(&address),
                Err(Error::Unrecoverable(_))
            ));
        }
    });
}

/// The round-trip check of a new key replaces a literal `decryption_key` with its `encryption_key`.
/// A component that reveals that input then returns a key that no later process could derive, so
/// the host must not cache that response.
#[test]
#[ignore = "needs guests: `make test`"]
fn a_key_from_the_round_trip_check_is_not_cached_as_a_decryption_key() {
    let grants = "grants {\n secrets = true\n choose_keys = true\n}";
    let copier = component("copier", &guest("faulty/any_granted_program"), grants);
    let encryption_key = [1_u8; 16];
    let decryption_key = [2_u8; 16];
    let blocks = format!(
        r#"
        key_provider "copier" "it" {{
          a       = {{ encryption_key = {encryption_key:?}, decryption_key = {decryption_key:?} }}
          program = "[{{\"Reveal\":0}},{{\"ConcealKey\":1}}]"
        }}
        "#
    );
    let source = Source::new(
        "test".to_owned(),
        format!("{copier}encryption {{{blocks}}}"),
    );
    let config = Config::parse(source, Syntax::Hcl, Path::new(""), &Inputs::default());
    let config = config.expect("configuration");
    let providers = KeyProviders::new(&config, Cache::none(), Arc::new(NoLog));
    let copier = address("copier.it");
    let new = providers.provide(&copier, &Purpose::Encrypt);
    let new = new.expect("a new key");
    assert_eq!(new.keys.encryption_key.expose(), encryption_key);
    let stored = providers.decryption_key(&copier, &new.metadata);
    assert_eq!(stored.expect("a stored key").key.expose(), decryption_key);
}

#[test]
fn lasting_key_refuses_a_provider_with_public_keys() {
    with_providers(|providers, _| {
        let lasting = |name| {
            let output = providers.new_key(&address(name)).expect("a key");
            providers.lasting_key(&address(name), &output.metadata)
        };
        assert!(lasting("good.it").is_ok());
        assert!(matches!(lasting("public.it"), Err(Error::PublicKeys(_))));
    });
}

#[test]
fn lasting_key_refuses_metadata_that_makes_the_key_weak() {
    with_providers(|providers, _| {
        let chained = address("pbkdf2.chained");
        let mut stored = providers.new_key(&chained).expect("a key").metadata;
        providers
            .lasting_key(&chained, &stored)
            .expect("a strong key");

        let entry = stored.get_mut(&chained.to_string()).expect("metadata");
        *entry = entry.replace("200000", "1");
        let result = providers.lasting_key(&chained, &stored).map(drop);
        assert_matches!(result, Err(Error::Weak { .. }));
    });
}

#[test]
fn metadata_over_the_size_limit_is_refused() {
    with_providers(|providers, _| {
        providers.new_key(&address("large.it")).expect("a key");
        let error = providers
            .new_key(&address("huge.it"))
            .expect_err("too large");
        assert!(
            error.to_string().ends_with("larger than 512 KiB"),
            "{error}"
        );
    });
}

#[test]
fn explaining_a_key_makes_no_kms_call() {
    with_providers(|providers, calls| {
        let explained = providers.explain(&address("xor.denied_good"), &Purpose::Encrypt);
        let (new, _) = explained.expect("an explanation");
        assert_eq!(new, "the XOR of a denied key and a good key");
        assert!(calls().is_empty());
    });
}

/// The test compares pointers, because a second derivation would return equal bytes in another
/// allocation.
#[test]
fn a_pbkdf2_key_is_derived_once() {
    with_providers(|providers, _| {
        let chained = address("pbkdf2.chained");
        let new = providers.new_key(&chained).expect("a key");
        let stored = providers
            .decryption_key(&chained, &new.metadata)
            .expect("a key");
        assert!(std::ptr::eq(
            stored.key.expose(),
            new.keys.encryption_key.expose()
        ));
    });
}

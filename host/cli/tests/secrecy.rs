//! Tests that components learn nothing about secrets. A test guest runs each program (a random
//! sequence of host calls) twice, with different secrets. Everything that the guest sees and
//! returns must be the same in both runs.
//!
//! `make secrecy` runs a million programs. Set `KEYHOST_PROGRAMS` to run another number.

#![allow(
    clippy::disallowed_methods,
    reason = "the tests get keys as an embedder does"
)]
#![allow(missing_docs)]

#[path = "secrecy/chains.rs"]
mod chains;
#[path = "secrecy/instructions.rs"]
mod instructions;
#[path = "secrecy/kms.rs"]
mod kms;

use std::cell::RefCell;
use std::sync::Arc;

use keyhost::lone_component::{LoneComponent, Settings};
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::limits::Limits;
use keyhost_policy::log::{Level, LogSink};
use keyhost_sandbox::component::Request;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::engine::Engine;
use keyhost_sandbox::plugins::component::Component;
use keyhost_secrets::secret::{KeyPair, Secret};
use keyhost_secrets::threads;
use keyhost_test_support::guest;
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use serde_json::{Value, json};

use instructions::{FOR_KEY_PROVIDERS, FOR_RESOURCES, GRANTED, instruction};

/// The number of random sequences of host calls to test, unless `KEYHOST_PROGRAMS` overrides it.
const PROGRAMS: u64 = 5_000;

thread_local! {
    static LOG: RefCell<String> = const { RefCell::new(String::new()) };
}

struct ThreadLog;

impl LogSink for ThreadLog {
    fn record(&self, _: &str, _: Level, message: &str) {
        LOG.with_borrow_mut(|log| log.push_str(message));
    }
}

/// A random program for the test guest, with its non-secret inputs. It runs twice, with different
/// secrets.
struct Program {
    seed: u64,
    is_for_resources: bool,
    text: String,
    stored: Option<String>,
    /// Which of the secrets `passphrase`, `key`, `a` and `b` are configured.
    given: [bool; 4],
}

impl Program {
    /// Generates the program for `seed`. `planted` names extra functions that it may call, which
    /// the positive control uses to leak a secret.
    fn new(seed: u64, planted: &[&str]) -> Self {
        let is_for_resources = planted.is_empty() && seed.is_multiple_of(4);
        let functions = if is_for_resources {
            FOR_RESOURCES.to_vec()
        } else {
            [FOR_KEY_PROVIDERS, planted].concat()
        };
        let random = &mut StdRng::seed_from_u64(seed);
        let length = random.random_range(0..12);
        let instructions: Vec<_> = (0..length)
            .map(|_| instruction(&functions, random))
            .collect();
        let stored = match random.random_range(0..4) {
            0 => None,
            1 => Some("{}".to_owned()),
            2 => Some(json!({ "seen": random.next_u64() }).to_string()),
            _ => Some("[".to_owned()),
        };
        let mut given = [(); 4].map(|()| random.random_bool(0.7));
        // A program needs at least one secret.
        given[0] |= !given.contains(&true);
        Self {
            seed,
            is_for_resources,
            text: Value::from(instructions).to_string(),
            stored,
            given,
        }
    }

    /// The component's configuration in run 0 or 1. Only the secrets differ between the runs.
    fn settings(&self, run: u64) -> Settings {
        let random = &mut StdRng::seed_from_u64(self.seed ^ (run << 63));
        // Resources get secrets of at least 32 bytes, because the host refuses an HMAC key that is
        // shorter than the digest. Only the operator sees that error, so it is not a leak, but it
        // would make the two runs differ.
        let minimum_length = if self.is_for_resources { 32 } else { 16 };
        let mut secret = || -> Vec<u8> {
            let length = random.random_range(minimum_length..40);
            (0..length).map(|_| random.random()).collect()
        };
        let text = |bytes: Vec<u8>| Secret::from(hex::encode(bytes));
        let [passphrase, key, a, b] = self.given;
        let mut settings = Settings::default();
        for (name, is_given) in [("passphrase", passphrase), ("key", key)] {
            let secret = text(secret());
            if is_given {
                settings.secrets.push((name.to_owned(), secret));
            }
        }
        for (name, is_given) in [("a", a), ("b", b)] {
            let pair = KeyPair {
                encryption_key: Secret::new(secret()),
                decryption_key: Some(Secret::new(secret())),
            };
            if is_given {
                settings.keys.push((name.to_owned(), pair));
            }
        }
        let program = Value::from(self.text.clone());
        settings.attributes.insert("program".to_owned(), program);
        settings
    }
}

/// A guest that interprets the program in its `program` attribute.
struct Runner {
    component: Component,
    descriptor: Descriptor,
}

impl Runner {
    fn load(engine: &Engine, name: &str) -> Self {
        let path = guest(&format!("faulty/{name}"));
        let limits = Limits::default();
        let mut request = Request::new(&path, None, &limits);
        request.grants.secrets = name == GRANTED;
        let log = Arc::new(ThreadLog);
        let component = Component::load(engine, &Cache::none(), "it", &request, log);
        let component = component.expect("component");
        Self {
            descriptor: component.describe().expect("descriptor"),
            component,
        }
    }

    /// Returns everything that the component outputs in one run, including its log.
    fn run(&self, program: &Program, run: u64) -> String {
        LOG.take();
        let component = self.component.clone().with_seed(program.seed);
        let standalone = LoneComponent::new(&component, &self.descriptor);
        let settings = program.settings(run);
        let output = match self.component.kind() {
            PluginKind::EphemeralResource => match standalone.open(&settings, 0) {
                Ok((outputs, lease)) => format!("Some {:?} {lease:?}", outputs.values),
                Err(error) => error.to_string(),
            },
            _ => match standalone.provide(&settings, program.stored.as_deref()) {
                Ok(provided) => format!("{:?} {:?}", provided.metadata, provided.usage),
                Err(error) => error.to_string(),
            },
        };
        output + &LOG.take()
    }
}

#[test]
#[ignore = "needs guests: `make test`"]
fn no_random_guest_program_sees_a_secret() {
    let programs = std::env::var("KEYHOST_PROGRAMS").map_or(PROGRAMS, |text| {
        text.parse().expect("KEYHOST_PROGRAMS is a number")
    });
    let engine = Engine::pooling().expect("engine");
    let runners = ["any_program", "any_resource"].map(|guest| Runner::load(&engine, guest));
    let completed = threads::map_on_cores(&Vec::from_iter(0..programs), |&seed| {
        let program = Program::new(seed, &[]);
        let runner = &runners[usize::from(program.is_for_resources)];
        let [one, other] = [0, 1].map(|run| runner.run(&program, run));
        assert_eq!(one, other, "program {seed} sees a secret: {}", program.text);
        one.starts_with("Some")
    });
    let succeeded: u64 = completed.into_iter().map(u64::from).sum();
    println!("{programs} programs in 2 runs, {succeeded} ran to completion: no difference");
    assert!(succeeded > programs / 10, "most programs end early");
}

/// The positive control: with `reveal`, the guest leaks one bit of a secret.
#[test]
#[ignore = "needs guests: `make test`"]
fn a_planted_leak_is_found() {
    let runner = Runner::load(&Engine::new().expect("engine"), GRANTED);
    let mut programs = (0..PROGRAMS).map(|seed| Program::new(seed, &["Reveal"]));
    let leaking = programs.find(|program| runner.run(program, 0) != runner.run(program, 1));
    assert!(leaking.expect("a difference").text.contains("Reveal"));
}

/// With fresh random bytes, a component could return the right key on only some occasions.
#[test]
#[ignore = "needs guests: `make test`"]
fn only_a_new_key_gets_fresh_random_bytes() {
    let runner = Runner::load(&Engine::new().expect("engine"), "any_program");
    let component = LoneComponent::new(&runner.component, &runner.descriptor);
    let program = Program {
        text: json!([{ "RandomBytes": 16 }]).to_string(),
        ..Program::new(1, &[])
    };
    let settings = program.settings(0);
    // The guest returns everything that it saw as its metadata.
    let seen = |stored| {
        component
            .provide(&settings, stored)
            .expect("a key")
            .metadata
    };

    assert_ne!(seen(None), seen(None));
    assert_eq!(seen(Some("{}")), seen(Some("{}")));
}

//! Components learn nothing about secrets: random programs over the contract run in
//! two worlds that differ in their secrets alone, and what a component sees and says
//! is the same in both.
//!
//! `make secrecy` runs a million programs, `KEYHOST_PROGRAMS` sets another number.

#![allow(missing_docs)]

use std::cell::RefCell;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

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
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng};
use serde_json::{Value, json};

/// How many programs run with the other tests.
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

/// A program, and what else is the same in both worlds.
struct Program {
    seed: u64,
    text: String,
    stored: Option<String>,
    /// Which secrets are given.
    given: [bool; 4],
}

impl Program {
    fn new(seed: u64) -> Self {
        let random = &mut StdRng::seed_from_u64(seed);
        let length = random.random_range(0..12);
        let instructions: Vec<_> = (0..length).map(|_| instruction(random)).collect();
        let stored = match random.random_range(0..4) {
            0 => None,
            1 => Some("{}".to_owned()),
            2 => Some(json!({ "seen": random.next_u64() }).to_string()),
            _ => Some("[".to_owned()),
        };
        let mut given = [(); 4].map(|()| random.random_bool(0.7));
        // Without any key there is nothing to do.
        given[0] |= !given.contains(&true);
        Self {
            seed,
            text: Value::from(instructions).to_string(),
            stored,
            given,
        }
    }

    fn is_for_resources(&self) -> bool {
        self.seed.is_multiple_of(4)
    }

    /// The configuration in a world.
    fn settings(&self, world: u64) -> Settings {
        let random = &mut StdRng::seed_from_u64(self.seed ^ (world << 63));
        // The host makes no HMAC with a key that is shorter than the digest, and tells the
        // operator alone.
        let least = if self.is_for_resources() { 32 } else { 16 };
        let mut secret = || -> Vec<u8> {
            let length = random.random_range(least..40);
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

/// Parameters lie around every bound.
fn instruction(random: &mut StdRng) -> Value {
    let number = |random: &mut StdRng| random.random_range(0..16);
    let length = |random: &mut StdRng| *choose(&[0, 1, 15, 16, 32, 64, 1024, 1025], random);
    match random.random_range(0..20) {
        0..5 => json!({ "Random": length(random) }),
        5..11 => {
            let iterations = *choose(&[0, 1, 199_999, 200_000, 600_000, u32::MAX], random);
            json!({ "Pbkdf2": [
                number(random), number(random), iterations, length(random), random.random_bool(0.5)
            ]})
        }
        11..16 => json!({ "Xor": [number(random), number(random)] }),
        16 => json!({ "Drop": number(random) }),
        17 | 18 => json!("Log"),
        _ => json!({ "Fail": random.random_bool(0.5) }),
    }
}

fn choose<'a, T>(of: &'a [T], random: &mut StdRng) -> &'a T {
    &of[random.random_range(0..of.len())]
}

/// A guest that runs programs.
struct Runner {
    component: Component,
    descriptor: Descriptor,
}

impl Runner {
    fn load(engine: &Engine, guest: &str) -> Self {
        let guests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/guests");
        let path = guests.join(format!("faulty/{guest}.wasm"));
        assert!(path.exists(), "run `make guests`");
        let limits = Limits::default();
        let request = Request::new(&path, None, &limits);
        let log = Arc::new(ThreadLog);
        let component = Component::load(engine, &Cache::none(), "it", &request, log);
        let component = component.expect("component");
        Self {
            descriptor: component.describe().expect("descriptor"),
            component,
        }
    }

    /// All that leaves the component in a world.
    fn run(&self, program: &Program, world: u64) -> String {
        LOG.take();
        let component = self.component.clone().with_seed(program.seed);
        let alone = LoneComponent::new(&component, &self.descriptor);
        let settings = program.settings(world);
        let said = match self.component.kind() {
            PluginKind::EphemeralResource => match alone.open(&settings, 0) {
                Ok((outputs, lease)) => format!("Some {:?} {lease:?}", outputs.values),
                Err(error) => error.to_string(),
            },
            _ => match alone.provide(&settings, program.stored.as_deref()) {
                Ok(provided) => format!("{:?} {:?}", provided.metadata, provided.usage),
                Err(error) => error.to_string(),
            },
        };
        said + &LOG.take()
    }
}

#[test]
fn no_program_sees_a_secret() {
    let programs = std::env::var("KEYHOST_PROGRAMS").map_or(PROGRAMS, |text| {
        text.parse().expect("KEYHOST_PROGRAMS is a number")
    });
    let engine = Engine::pooling().expect("engine");
    let runners = ["any_program", "any_resource"].map(|guest| Runner::load(&engine, guest));
    let succeeded = AtomicU64::new(0);
    let search = |seeds: Range<u64>| {
        for seed in seeds {
            let program = Program::new(seed);
            let runner = &runners[usize::from(program.is_for_resources())];
            let [one, other] = [0, 1].map(|world| runner.run(&program, world));
            assert_eq!(one, other, "program {seed} sees a secret: {}", program.text);
            if one.starts_with("Some") {
                succeeded.fetch_add(1, Ordering::Relaxed);
            }
        }
    };
    let threads = thread::available_parallelism().map_or(1, usize::from) as u64;
    let share = programs.div_ceil(threads);
    thread::scope(|scope| {
        for thread in 0..threads {
            let seeds = thread * share..programs.min((thread + 1) * share);
            scope.spawn(|| search(seeds));
        }
    });
    let succeeded = succeeded.into_inner();
    println!("{programs} programs in 2 worlds, {succeeded} to their end: no difference");
    assert!(succeeded > programs / 10, "most programs end early");
}

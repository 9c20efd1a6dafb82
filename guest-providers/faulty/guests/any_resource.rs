//! An ephemeral resource that interprets its `program` attribute as a list of host API calls. It
//! reports everything that it observes, so that tests can check that no secret reaches a component.

use std::fmt::Write;

use keyhost_guest::ephemeral_resource::{Lease, Opened, Output, OutputType};
use keyhost_guest::handles::random_bytes;
use keyhost_guest::outputs::{Encoding, hkdf, hmac, random};
use keyhost_guest::{
    Attribute, AttributeType, Descriptor, EphemeralResource, HashFunction, Key, Keys, Plugin, log,
};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

struct AnyResource;

/// One instruction. A `usize` is an index into the keys, byte strings or secrets created so far,
/// modulo their count.
#[derive(Deserialize)]
enum Instruction {
    RandomBytes(u32),
    Random(u32),
    Hkdf(usize, usize, IgnoredAny, u32, IgnoredAny),
    Hmac(usize, usize),
    Drop(usize),
    Write,
    Fail(IgnoredAny),
}

impl Plugin for AnyResource {
    type Attributes = Map<String, Value>;

    fn describe() -> Descriptor {
        Descriptor {
            id: "any-resource".to_owned(),
            version: "1.0.0".to_owned(),
            attributes: vec![
                Attribute::passphrase("passphrase", "A secret."),
                Attribute::key("key", "A secret."),
                Attribute::key_provider("a", "Keys."),
                Attribute::key_provider("b", "Keys."),
                Attribute::new("program", AttributeType::String, "What to do.").required(),
            ],
        }
    }
}

impl EphemeralResource for AnyResource {
    fn outputs() -> Vec<Output> {
        vec![
            Output::new("seen", OutputType::String, "What the component saw."),
            Output::secret("secret", "A text."),
        ]
    }

    fn open(
        attributes: Map<String, Value>,
        mut attribute_keys: Keys,
        now: u64,
    ) -> Result<Opened, String> {
        let mut seen = format!("{attributes:?} {now}");
        let names = ["passphrase", "key", "a", "b"];
        let keys: Vec<Key> = names
            .into_iter()
            .filter_map(|name| attribute_keys.take_if_given(name))
            .collect();
        let mut bytes = vec![vec![7; 16]];
        let mut secrets = vec![random(16, Encoding::Base64Url)];
        let program = attributes["program"].as_str().unwrap_or_default();
        let program: Vec<Instruction> =
            serde_json::from_str(program).map_err(|error| error.to_string())?;
        for instruction in program {
            let key = |number: usize| &keys[number % keys.len()];
            let new_secret = match instruction {
                Instruction::Random(length) => random(length, Encoding::Hex),
                Instruction::RandomBytes(length) => {
                    bytes.push(random_bytes(length));
                    let _ = write!(seen, " {:?}", bytes.last());
                    continue;
                }
                Instruction::Hkdf(number, message, _, length, _) => {
                    let info = &bytes[message % bytes.len()];
                    hkdf(key(number), info, length, Encoding::Hex)
                }
                Instruction::Hmac(number, message) => {
                    let message = &bytes[message % bytes.len()];
                    hmac(key(number), message, HashFunction::Sha256, Encoding::Base64)
                }
                Instruction::Drop(number) if secrets.len() > 1 => {
                    secrets.swap_remove(number % secrets.len());
                    continue;
                }
                Instruction::Drop(_) => continue,
                Instruction::Write => {
                    log::write(log::Level::Info, &seen);
                    continue;
                }
                Instruction::Fail(_) => return Err(seen),
            };
            let _ = write!(seen, " {}", new_secret.handle());
            secrets.push(new_secret);
        }
        let secret = secrets.pop().ok_or("no texts")?;
        let lease = Lease {
            private: seen.clone(),
            renew_at: None,
            ends_at: None,
        };
        Opened::new(
            &json!({ "seen": seen }),
            [("secret", vec![secret.into()])],
            lease,
        )
    }
}

keyhost_guest::export_ephemeral_resource!(AnyResource);

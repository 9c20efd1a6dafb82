//! A key provider that interprets its `program` attribute as a list of host API calls. It reports
//! everything that it observes, so that tests can check that no secret reaches a component.

use std::fmt::Write;

use keyhost_faulty_guests::RawMetadata;
use keyhost_guest::derivation::{pbkdf2, xor};
use keyhost_guest::handles::random_bytes;
use keyhost_guest::kdf::{argon2id, hkdf};
use keyhost_guest::secrets::{conceal_key, reveal};
use keyhost_guest::{
    Attribute, AttributeType, Descriptor, Error, HashFunction, Key, KeyProvider, Keys, Plugin, log,
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// The key provider. If `GRANTED` is true, it also imports the `secrets` interface.
pub(crate) struct AnyProgram<const GRANTED: bool>;

/// One instruction. Most are named after the WIT function that they call. A `usize` is an index
/// into the keys or byte strings created so far, modulo their count.
#[derive(Deserialize)]
enum Instruction {
    RandomBytes(u32),
    Argon2id(usize, usize, u32, u32, u32, u32),
    Hkdf(usize, usize, usize, u32, bool),
    Reveal(usize),
    ConcealKey(usize),
    Pbkdf2(usize, usize, u32, u32, bool),
    Xor(usize, usize),
    Drop(usize),
    Write,
    Fail(bool),
}

impl<const GRANTED: bool> Plugin for AnyProgram<GRANTED> {
    type Attributes = Map<String, Value>;

    fn describe() -> Descriptor {
        Descriptor {
            id: "any-program".to_owned(),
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

impl<const GRANTED: bool> KeyProvider for AnyProgram<GRANTED> {
    type Metadata = RawMetadata;

    fn provide(
        attributes: Map<String, Value>,
        mut attribute_keys: Keys,
        stored: Option<RawMetadata>,
    ) -> Result<(Key, RawMetadata), Error> {
        let mut seen = format!("{attributes:?}");
        let mut keys: Vec<Key> = Vec::new();
        for name in ["passphrase", "key", "a", "b"] {
            if let Some(key) = attribute_keys.take_if_given(name) {
                let _ = write!(seen, " {name}");
                keys.push(key);
            }
        }
        let mut bytes = vec![vec![7; 16]];
        let stored = stored.and_then(|stored| stored.0).unwrap_or_default();
        seen += &stored;
        // Random bytes are replayed from the metadata, so that new keys round-trip.
        let stored: Value = serde_json::from_str(&stored).unwrap_or_default();
        let mut replayed = Vec::<Vec<u8>>::deserialize(&stored["random"])
            .unwrap_or_default()
            .into_iter();
        let mut random = Vec::new();
        let program = attributes["program"].as_str().unwrap_or_default();
        let program: Vec<Instruction> = serde_json::from_str(program).map_err(Error::failure)?;
        for instruction in program {
            let key = |number: usize| &keys[number % keys.len()];
            let data = |number: usize| &bytes[number % bytes.len()];
            let new_key = match instruction {
                Instruction::RandomBytes(length) => {
                    let value = replayed.next().unwrap_or_else(|| random_bytes(length));
                    let _ = write!(seen, " {value:?}");
                    random.push(value.clone());
                    bytes.push(value);
                    continue;
                }
                Instruction::Pbkdf2(password, salt, iterations, length, sha512) => {
                    pbkdf2(key(password), data(salt), iterations, length, hash(sha512))
                }
                Instruction::Argon2id(password, salt, memory, iterations, lanes, length) => {
                    argon2id(key(password), data(salt), memory, iterations, lanes, length)
                }
                Instruction::Hkdf(root, salt, info, length, sha512) => {
                    hkdf(key(root), data(salt), data(info), length, hash(sha512))
                }
                Instruction::Reveal(number) if GRANTED => {
                    let mut value = reveal(key(number));
                    // A deliberate leak of one bit.
                    let _ = write!(seen, " {}", value[0] & 1);
                    // Reversing the bytes gives a key that the host cannot trace to an attribute,
                    // like a key that a component fetched from a KMS.
                    value.reverse();
                    bytes.push(value);
                    continue;
                }
                Instruction::ConcealKey(number) if GRANTED => conceal_key(data(number)),
                Instruction::Reveal(_) | Instruction::ConcealKey(_) => {
                    return Err(Error::failure("not granted"));
                }
                Instruction::Xor(a, b) => xor(key(a), key(b)),
                Instruction::Drop(number) if keys.len() > 1 => {
                    keys.swap_remove(number % keys.len());
                    continue;
                }
                Instruction::Drop(_) => continue,
                Instruction::Write => {
                    log::write(log::Level::Info, &seen);
                    continue;
                }
                Instruction::Fail(true) => return Err(Error::invalid_metadata(seen)),
                Instruction::Fail(false) => return Err(Error::failure(seen)),
            };
            let _ = write!(seen, " {}", new_key.handle());
            keys.push(new_key);
        }
        let key = keys.pop().ok_or_else(|| Error::failure("no keys"))?;
        let metadata = json!({ "seen": seen, "random": random }).to_string();
        Ok((key, RawMetadata(Some(metadata))))
    }
}

fn hash(sha512: bool) -> HashFunction {
    match sha512 {
        true => HashFunction::Sha512,
        false => HashFunction::Sha256,
    }
}

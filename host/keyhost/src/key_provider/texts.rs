//! Secret texts, made of the ring's keys.

use keyhost_sandbox::derivation::{Key, Made, Text, TextStep};
use keyhost_secrets::crypto::encoding::{Encoding, encode};
use keyhost_secrets::crypto::{mac, random};
use keyhost_secrets::secret::Secret;

use super::derived::DerivedKeys;
use super::keyring::{Keyring, RingKey};
use super::weakness::KeyError;

/// The secret texts of one call. Each is made when it is used.
pub(crate) struct Texts {
    keyring: Keyring,
    /// The secrets of the block, by attribute.
    given: Vec<(String, RingKey)>,
    /// The key of each step.
    keys: Vec<RingKey>,
    made: Made,
    /// The type of the block, which separates subkeys.
    kind: String,
    /// Whether any key is good enough.
    chooses_keys: bool,
}

impl Texts {
    /// What a component had made of the keys that it was given.
    pub(crate) fn new(
        mut keyring: Keyring,
        given: Vec<(String, RingKey)>,
        made: Made,
        kind: &str,
        chooses_keys: bool,
    ) -> Self {
        let keys: Vec<_> = given.iter().map(|(_, key)| *key).collect();
        Self {
            keys: keyring.add_recipe(&(&made).into(), &keys),
            keyring,
            given,
            made,
            kind: kind.to_owned(),
            chooses_keys,
        }
    }

    /// Makes a text.
    pub(crate) fn compute(&self, text: Text) -> Result<Secret, KeyError> {
        let spell = |bytes: Vec<u8>, encoding: Encoding| encode(&Secret::new(bytes), encoding);
        Ok(match &self.made.texts[text.index()] {
            TextStep::Concealed(number) => self.made.concealed[*number].clone(),
            TextStep::Random { length, encoding } => {
                spell(random::bytes(*length as usize)?, *encoding)
            }
            TextStep::Hmac {
                key,
                message,
                hash,
                encoding,
            } => {
                let key = self.key(*key)?;
                let (needed, found) = (hash.output_length(), key.len());
                if found < needed {
                    return Err(KeyError::Hmac { needed, found });
                }
                spell(mac::hmac(&key, message, *hash)?, *encoding)
            }
            TextStep::Hkdf {
                key,
                info,
                length,
                encoding,
            } => {
                let info = [b"keyhost ", self.kind.as_bytes(), b" 1\0", info].concat();
                encode(
                    &mac::hkdf(&self.key(*key)?, &info, *length as usize)?,
                    *encoding,
                )
            }
        })
    }

    /// A key that may encrypt new data.
    fn key(&self, key: Key) -> Result<Secret, KeyError> {
        let key = self.keys[key.index()];
        let weakness = self.keyring.weakness(key);
        match weakness.or_else(|| self.keyring.left_out(key, &self.given)) {
            Some(weakness) if !self.chooses_keys => Err(KeyError::Weak(weakness)),
            _ => self.keyring.compute_key(key, &DerivedKeys::default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use keyhost_sandbox::derivation::{Made, Step};
    use keyhost_secrets::secret::Secret;

    use super::{KeyError, Keyring, Texts};
    use crate::key_provider::weakness::Weakness;

    /// What is made of one of them alone may be made of what is public.
    #[test]
    fn a_secret_text_depends_on_every_secret_of_its_block() {
        let mut keyring = Keyring::default();
        let key = |byte| Secret::new(vec![byte; 32]);
        let given = [
            (
                "one".to_owned(),
                keyring.add_key(key(1), "`one`".to_owned()),
            ),
            (
                "other".to_owned(),
                keyring.add_key(key(2), "`other`".to_owned()),
            ),
        ];
        let mut made = Made::default();
        let [one, other] = [0, 1].map(|number| made.add(Step::Given(number)));
        let both = made.add(Step::Xor(one, other));
        let texts = Texts::new(keyring, given.to_vec(), made, "session", false);
        let left_out = KeyError::Weak(Weakness::Without("other".to_owned()));
        assert_eq!(texts.key(one), Err(left_out));
        assert_eq!(texts.key(both).map(|key| key.len()), Ok(32));
    }
}

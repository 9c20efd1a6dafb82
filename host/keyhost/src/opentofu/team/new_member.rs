//! Reads and names the members that are to be added.

use std::ffi::OsStr;
use std::path::Path;

use keyhost_config::reference::Address;
use keyhost_secrets::shown_text;

use crate::error::Result;
use crate::keys::key_provider::team::contents::{
    MAXIMUM_NAME_LENGTH, NamedKey, is_name, is_name_character,
};
use crate::keys::key_provider::team::error::refused;
use crate::keys::key_provider::team::keys::Key;

const HELP: &str = "help: use an ssh-ed25519, ssh-rsa or age public key";

/// A public key with its name, or a `key_provider` block.
#[derive(Clone, Debug)]
pub struct NewMember(pub(super) Candidate);

#[derive(Clone, Debug)]
pub(super) enum Candidate {
    Key(NamedKey),
    /// A key with a name that the user chose. If the file already lists the key, it is renamed.
    Named(NamedKey),
    Provider(Address),
}

impl NewMember {
    /// A `key_provider` block.
    pub fn provider(address: Address) -> Self {
        Self(Candidate::Provider(address))
    }

    /// A public key, named after its comment.
    ///
    /// # Errors
    /// If the key is malformed, or is of a type that cannot be used for encryption.
    pub fn key(text: &str) -> Result<Self> {
        let key = Key::parse(text.trim());
        let key = key.map_err(|error| refused(format!("cannot use the key\n  {error}\n{HELP}")))?;
        Ok(Self::of_key(key, ""))
    }

    /// The public keys in a file.
    ///
    /// # Errors
    /// If the file has no key, or a key that is malformed or cannot be used for encryption.
    pub fn keys(bytes: &[u8], path: &Path) -> Result<Vec<Self>> {
        let keys = Key::parse_file(bytes, &shown_text::path(path));
        let keys = keys.map_err(|error| refused(format!("{error}\n{HELP}")))?;
        let stem = path.file_stem().and_then(OsStr::to_str).unwrap_or_default();
        // These file names do not identify the key's owner, so they are not used as its name.
        let is_generic = stem.starts_with("id_") || stem == "-" || path.starts_with("/dev");
        let stem = if is_generic { "" } else { stem };
        let is_own_file = keys.len() == 1 && path.extension() == Some("pub".as_ref());
        let name = |key: Key| match sanitize(stem) {
            Some(name) if is_own_file => Self(Candidate::Key(NamedKey::new(&name, key))),
            _ => Self::of_key(key, stem),
        };
        Ok(keys.into_iter().map(name).collect())
    }

    /// Replaces a key's name.
    ///
    /// # Errors
    /// If the name is invalid, or this is a provider.
    pub fn named(self, name: &str) -> Result<Self> {
        match self.0 {
            Candidate::Key(key) | Candidate::Named(key) if is_name(name) => {
                Ok(Self(Candidate::Named(NamedKey::new(name, key.0))))
            }
            Candidate::Key(_) | Candidate::Named(_) => Err(refused(format!(
                "the name is invalid\nhelp: use up to {MAXIMUM_NAME_LENGTH} letters, digits and characters of @._+-"
            ))),
            Candidate::Provider(address) => Err(refused(format!(
                "{address} is known by its address\nhelp: leave out --name"
            ))),
        }
    }

    /// Names a key after its comment, or else `default`, or else its fingerprint.
    pub(super) fn of_key(key: Key, default: &str) -> Self {
        let description = key.description();
        let comment = description.comment.as_deref().and_then(sanitize);
        let name = comment.or_else(|| sanitize(default)).unwrap_or_else(|| {
            let fingerprint = description.fingerprint.as_deref().unwrap_or_default();
            let digest = fingerprint.trim_start_matches("SHA256:").chars();
            let start: String = digest.filter(char::is_ascii_alphanumeric).take(8).collect();
            format!("key-{start}")
        });
        Self(Candidate::Key(NamedKey::new(&name, key)))
    }

    /// A key's fingerprint, or a provider's address.
    pub fn id(&self) -> String {
        match &self.0 {
            Candidate::Key(key) | Candidate::Named(key) => key.id(),
            Candidate::Provider(address) => address.to_string(),
        }
    }
}

/// Turns a comment or file name into a key name by joining its words with hyphens. Returns `None`
/// if the result is not a valid name.
fn sanitize(text: &str) -> Option<String> {
    let words = text.split(|character| !is_name_character(character));
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let name = words.join("-");
    let name = &name[..name.floor_char_boundary(MAXIMUM_NAME_LENGTH)];
    is_name(name).then(|| name.to_owned())
}

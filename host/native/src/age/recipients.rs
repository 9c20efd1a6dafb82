//! The public keys that data keys are encrypted to.

use std::io::Write;
use std::path::Path;

use age::Encryptor;
use age::armor::{ArmoredWriter, Format};
use age::cli_common::{StdinGuard, read_recipients};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use super::public_key::{PublicKey, Rejected};
use super::text::{self, one_line};
use super::wrapped_key::{MAXIMUM_RECIPIENTS, WrappedKey};
use crate::files;
use crate::provider::{Error, Result};
use crate::recipient::Recipient;

/// A validated list of distinct public keys.
pub struct Recipients {
    pub(super) keys: Vec<PublicKey>,
    skipped: Vec<String>,
}

impl Recipients {
    /// Reads inline keys and a file with one key per line.
    ///
    /// # Errors
    /// [`Error::Configuration`] for a malformed line, too many keys, or no usable key.
    pub fn new(inline: &[String], file: Option<&Path>) -> Result<Self> {
        let mut list = Self {
            keys: Vec::new(),
            skipped: Vec::new(),
        };
        for (number, entry) in (1..).zip(inline) {
            let place = format!("recipient {number}");
            if text::lines(entry).next().is_none() {
                return Err(Error::Configuration(format!("{place} is empty")));
            }
            text::lines(entry).try_for_each(|(_, line)| list.add(line, &place))?;
        }
        if let Some(path) = file {
            let name = shown_text::path(path);
            for (number, line) in text::lines(&text::decode(files::read(path)?.expose())) {
                list.add(line, &format!("{name}:{number}"))?;
            }
        }
        if !list.keys.is_empty() {
            return Ok(list);
        }
        Err(Error::Configuration(match (list.skipped.first(), file) {
            (Some(reason), _) => format!("no usable recipients: {reason}"),
            (None, Some(path)) => format!("{} has no public keys", shown_text::path(path)),
            (None, None) => "no recipients\nhelp: set recipients or recipients_file".to_owned(),
        }))
    }

    fn add(&mut self, line: &str, place: &str) -> Result<()> {
        let invalid = |reason: &str| Error::Configuration(format!("{place}: {reason}"));
        match PublicKey::parse(line) {
            Err(Rejected::Invalid(reason)) => return Err(invalid(reason)),
            Err(Rejected::Unsupported(reason)) => self.skipped.push(format!("{place}: {reason}")),
            Ok(key) if self.keys.iter().any(|known| known.encoded == key.encoded) => {}
            Ok(_) if self.keys.len() == MAXIMUM_RECIPIENTS => {
                return Err(invalid(&format!(
                    "there are more than {MAXIMUM_RECIPIENTS} recipients"
                )));
            }
            Ok(key) => match resolve(std::slice::from_ref(&key)) {
                Ok(_) => self.keys.push(key),
                Err(_) if key.encoded.starts_with("age1pq1") => {
                    self.skipped.push(format!(
                        "{place}: post-quantum keys need age-plugin-pq in PATH"
                    ));
                }
                Err(reason) => return Err(invalid(&reason)),
            },
        }
        Ok(())
    }

    /// Describes the usable keys.
    pub fn describe(&self) -> Vec<Recipient> {
        self.keys
            .iter()
            .map(|key| key.description.clone())
            .collect()
    }

    /// The location of each well-formed key that age cannot use, and the reason.
    pub fn skipped(&self) -> &[String] {
        &self.skipped
    }

    /// Encrypts a data key to every recipient and returns the metadata to store.
    ///
    /// # Errors
    /// [`Error::Failed`] if a plugin fails or the key types cannot be combined.
    pub fn wrap(&self, key: &Secret) -> Result<String> {
        let file = encrypt(&self.keys, key.expose(), Format::AsciiArmor)?;
        WrappedKey::serialize(&file, self.describe(), None)
    }
}

/// Returns an age file.
pub(super) fn encrypt(keys: &[PublicKey], plaintext: &[u8], format: Format) -> Result<Vec<u8>> {
    let encrypt = || -> std::result::Result<_, Box<dyn std::error::Error>> {
        let recipients = resolve(keys)?;
        let recipients = recipients.iter().map(|one| &**one as &dyn age::Recipient);
        let output = ArmoredWriter::wrap_output(Vec::new(), format)?;
        let mut writer = Encryptor::with_recipients(recipients)?.wrap_output(output)?;
        writer.write_all(plaintext)?;
        Ok(writer.finish()?.finish()?)
    };
    encrypt().map_err(|error| Error::Failed(format!("age encryption failed: {}", one_line(error))))
}

/// Finds the plugins that the keys need.
fn resolve(keys: &[PublicKey]) -> std::result::Result<Vec<Box<dyn age::Recipient + Send>>, String> {
    let keys = keys.iter().map(|key| key.encoded.clone()).collect();
    read_recipients(keys, vec![], vec![], None, &mut StdinGuard::new(true)).map_err(one_line)
}

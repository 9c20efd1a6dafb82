//! Passphrase and PIN prompts.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use age::Callbacks;
use age::cli_common::{UiCallbacks, read_secret};
use age::secrecy::SecretString;
use keyhost_secrets::sha256::Digest;

/// Held during a prompt, so that two never share the terminal.
static TERMINAL: Mutex<()> = Mutex::new(());

/// Decrypted private keys, by the digest of their encrypted form. Several providers of one command
/// may use a key, and the user should be asked only once.
pub(super) struct Decrypted<T>(Mutex<BTreeMap<Digest, T>>);

impl<T: Clone> Decrypted<T> {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Asks for the passphrase of the key called `name`, unless it was decrypted before.
    pub(super) fn get(
        &self,
        encrypted: Digest,
        name: &str,
        decrypt: impl FnOnce(SecretString) -> Result<T, String>,
    ) -> Result<T, String> {
        let mut keys = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(key) = keys.get(&encrypted) {
            return Ok(key.clone());
        }
        let key = decrypt(passphrase(&format!("Passphrase of {name}"))?)?;
        Ok(keys.entry(encrypted).or_insert(key).clone())
    }
}

/// Asks through pinentry if it is installed, and on the terminal if pinentry fails or times out.
fn passphrase(description: &str) -> Result<SecretString, String> {
    let _terminal = TERMINAL.lock().unwrap_or_else(PoisonError::into_inner);
    let failure = match read_secret(description, "Passphrase", None) {
        Ok(passphrase) => return Ok(passphrase),
        Err(pinentry::Error::Cancelled) => {
            return Err("the passphrase prompt was cancelled".to_owned());
        }
        Err(failure) => failure,
    };
    rpassword::prompt_password(format!("pinentry failed: {failure}\n{description}: "))
        .map(SecretString::from)
        .map_err(|_| format!("it needs a passphrase, but neither pinentry nor a terminal is available ({failure})"))
}

/// Lets plugins interact with the user.
#[derive(Clone, Copy)]
pub(super) struct PluginPrompts;

impl Callbacks for PluginPrompts {
    fn display_message(&self, message: &str) {
        UiCallbacks.display_message(message);
    }

    fn confirm(&self, message: &str, yes: &str, no: Option<&str>) -> Option<bool> {
        UiCallbacks.confirm(message, yes, no)
    }

    fn request_public_string(&self, description: &str) -> Option<String> {
        UiCallbacks.request_public_string(description)
    }

    fn request_passphrase(&self, description: &str) -> Option<SecretString> {
        passphrase(description).ok()
    }
}

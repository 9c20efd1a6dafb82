//! Passphrase and PIN prompts.

use age::Callbacks;
use age::cli_common::{UiCallbacks, read_secret};
use age::secrecy::SecretString;

/// Asks through pinentry if it is installed, and on the terminal if pinentry fails or times out.
pub(super) fn passphrase(description: &str) -> Result<SecretString, String> {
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

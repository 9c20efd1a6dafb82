//! Has the user confirm a passphrase before it becomes the only way into an existing state.
//!
//! Any passphrase gives a key, so keyhost cannot tell the right one from a typo. Usually a wrong one
//! fails to decrypt the state. That protection is missing when a state moves to the passphrase:
//!
//! - **From plaintext, or from a fallback's key.** A value that a file or a password manager keeps cannot
//!   be lost, even if it is wrong. So the user confirms only a [typed](super::passphrase_source)
//!   one, such as that of `KEYHOST_VAR_…`.
//! - **From an [old passphrase](crate::old_secrets).** The user confirms any value, because an outdated
//!   file would move the state back to a passphrase that the team has replaced.

use std::collections::BTreeSet;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_providers::callbacks::{Confirmation, NewPassphrase};
use keyhost_secrets::message::{Rule, message};

use super::passphrase_source::Passphrase;
use crate::error::{Result, failure};
use crate::key_provider::KeyProviders;

#[doc(hidden)]
impl<'a> KeyProviders<'a> {
    /// Whether a provider's key has a typed passphrase that the user has not typed again.
    pub fn has_unconfirmed_passphrase(&self, address: &Address) -> bool {
        !self.unconfirmed_passphrases(address).is_empty()
    }

    /// Whether a state that the method called `fallback` has decrypted rules out a typo in the
    /// provider's passphrases. It does if both keys have the same ones, as after a change of the KDF.
    pub fn shares_passphrases(&self, address: &Address, fallback: &str) -> bool {
        let Ok(decision) = self.usual_decision(&TargetName::State) else {
            return false;
        };
        let method = decision.own().find(|named| named.address == fallback);
        let proven_variables = match method.and_then(|named| named.method.key_provider()) {
            // A recovery identity decrypts the state without the fallback's passphrases.
            Some(provider) if !self.has_recovery_identity() => self.key_variables(provider),
            _ => BTreeSet::new(),
        };

        self.unconfirmed_passphrases(address)
            .iter()
            .all(|passphrase| match passphrase {
                Passphrase::Variable(name) => proven_variables.contains(name),
                Passphrase::Literal { .. } => false,
            })
    }

    /// Call this before a provider's key encrypts the only copy of a state that did not have it.
    ///
    /// # Errors
    /// If the user does not confirm a typed passphrase.
    pub fn confirm_first_passphrase(&self, address: &Address) -> Result<()> {
        for passphrase in self.unconfirmed_passphrases(address) {
            let risk = format!(
                "{passphrase} would be the only way into the state, and keyhost cannot detect a typo in it"
            );
            self.ask_user(&passphrase, &risk)?;
        }
        Ok(())
    }

    /// Call this before data moves from the variable's old value to its current one.
    pub(crate) fn confirm_changed_passphrase(&self, variable: &str) -> Result<()> {
        let passphrase = Passphrase::Variable(variable);
        let risk = format!(
            "{passphrase} replaces the old passphrase, and keyhost cannot tell a new value from a typo or an outdated one"
        );
        self.ask_user(&passphrase, &risk)
    }

    fn unconfirmed_passphrases(&self, address: &Address) -> Vec<Passphrase<'a>> {
        let mut passphrases = self.typed_passphrases(address);
        let repeated = self.repeated_passphrases.lock();
        passphrases.retain(|passphrase| !repeated.contains(&passphrase.to_string()));
        passphrases
    }

    /// The user vouches for a value that is kept somewhere, and types any other again. If they decline,
    /// `risk` is the cause of the refusal.
    fn ask_user(&self, passphrase: &Passphrase<'_>, risk: &str) -> Result<()> {
        let question = NewPassphrase {
            name: passphrase.to_string(),
            record: passphrase.keeper(self.config()),
        };

        match self.user().callbacks.confirm_passphrase(&question) {
            Confirmation::Accepted => Ok(()),
            Confirmation::Repeated(typed) if passphrase.equals(self.config(), &typed) => {
                self.repeated_passphrases.lock().insert(question.name);
                Ok(())
            }
            Confirmation::Repeated(_) => Err(failure(message!(
                "{passphrase} differs from the passphrase that you typed",
                help = "correct whichever has the typo, and run the command again"
            ))),
            Confirmation::Declined => Err(failure(message!(
                "refusing to encrypt with a new passphrase without a confirmation",
                cause = risk,
                help = "check the value and back it up; then confirm it in a terminal, or add --allow-new-passphrase",
                under = Rule::Losses
            ))),
        }
    }
}

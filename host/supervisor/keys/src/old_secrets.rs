//! The earlier values of secret variables, with which data is read while it moves to the new ones.
//!
//! To change a passphrase, the user puts the new value where the old one was, and gives one command
//! the old value. That command evaluates the configuration a second time, with the old value, so
//! this works for every key provider. The copy only decrypts, and only after the configuration itself
//! has failed, so an interrupted command can be repeated.

use keyhost_config::Config;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{advice, command, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::sanitize;

use crate::error::{Error, Result, failure};
use crate::key_provider::KeyProviders;

/// Follows the name of a method that was tried with the old values.
pub const WITH_OLD: &str = "with the old passphrase";

/// The advice if neither the old nor the new values decrypt the data.
pub const CHECK_OLD: &str =
    "check the old passphrase; if an earlier run has moved this data, check the new one";

/// The values of `--old-passphrase`, each with its variable if the user has named that.
pub struct OldSecrets(pub Vec<(Option<String>, Secret)>);

impl OldSecrets {
    /// The configuration as it was before the change. `None` if it has none of the variables.
    ///
    /// # Errors
    /// If it is unclear which variable has changed, or one has no value or still its old one.
    pub fn config(
        &self,
        providers: &KeyProviders<'_>,
        target: &TargetName,
    ) -> Result<Option<Config>> {
        let secrets = self.by_variable(providers, target)?;
        for (name, secret) in &secrets {
            if providers.config().variable_origin(name).is_none() {
                return Err(failure(message!(
                    "var.{name} has no value, so keyhost cannot see the new passphrase",
                    help = "set it; `keyhost exec` hides it from its command, so there pass it with --var-file"
                )));
            }
            if providers.config().variable_equals(name, secret) == Some(true) {
                let place = providers
                    .config()
                    .record_of(name)
                    .map_or_default(|record| format!(" from {record}"));
                return Err(failure(message!(
                    "var.{name} still has the old passphrase{place}",
                    help = "save the old passphrase, put the new one in its place, and run the command again"
                )));
            }
        }
        Ok((!secrets.is_empty()).then(|| providers.config().with_secrets(&secrets)))
    }

    /// Like [`OldSecrets::config`], for a configuration that the values must be meant for.
    pub fn required_config(
        &self,
        providers: &KeyProviders<'_>,
        target: &TargetName,
    ) -> Result<Config> {
        self.config(providers, target)?
            .ok_or_else(|| self.unused(providers, target))
    }

    /// Call this before data that needed an old value is written. It also moves the
    /// [check](crate::key_provider::passphrase_check) to the new values, before any state has them, so
    /// that an interrupted change leaves no check that accepts the old ones.
    ///
    /// # Errors
    /// If the user does not confirm the new values, or the check cannot be written.
    pub fn confirm(&self, providers: &KeyProviders<'_>, target: &TargetName) -> Result<()> {
        for (name, _) in self.by_variable(providers, target)? {
            providers.confirm_changed_passphrase(name)?;
        }

        // Each user moves their own store, whereas the check is the team's.
        if *target == TargetName::Storage {
            return Ok(());
        }
        providers.update_passphrase_check()
    }

    /// A value without a name belongs to the only secret variable of the target's key. It is never
    /// tried for several, because one of them may be a token, which would send it to a service.
    fn by_variable<'a>(
        &'a self,
        providers: &KeyProviders<'a>,
        target: &TargetName,
    ) -> Result<Vec<(&'a str, &'a Secret)>> {
        let mut found = Vec::new();
        for (name, secret) in &self.0 {
            let mut names = match name {
                Some(name) => vec![name.as_str()],
                None => providers
                    .writer_of(target)
                    .map_or_default(|address| Vec::from_iter(providers.key_variables(&address))),
            };
            names.retain(|name| providers.config().has_variable(name));

            if names.len() > 1 {
                return Err(failure(message!(
                    "cannot tell which variable had the old passphrase",
                    cause = format!("the key depends on var.{}", names.join(" and var.")),
                    help = "name the one that has changed, as in `--old-passphrase {}=prompt`",
                    names[0]
                )));
            }
            found.extend(names.pop().map(|name| (name, secret)));
        }
        Ok(found)
    }

    fn unused(&self, providers: &KeyProviders<'_>, target: &TargetName) -> Error {
        if let [(Some(name), _), ..] = &self.0[..] {
            return failure(message!(
                "the configuration declares no variable \"{}\"",
                sanitize(name),
                help = "correct the name in --old-passphrase, or leave it out"
            ));
        }

        let summary = message!("the key of the {target} has no passphrase from a secret variable");
        failure(if providers.teams().team_of(target).is_some() {
            summary.help(advice!(
                "leave out --old-passphrase; to give a team key a new secret, run `{}`",
                command!("team rotate")
            ))
        } else {
            summary.help("move the passphrase into a variable with `sensitive = true`; to change another kind of key, see docs/states/changing-keys.md#changing-the-provider")
        })
    }
}

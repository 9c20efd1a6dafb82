//! Refuses to write with a key that a leftover `TF_ENCRYPTION` puts in place of the configured one.

use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{message, shell_word};

use super::key_provider::KeyProviders;
use crate::error::{Result, strictly};

pub(crate) const UNSET: &str = "run `unset TF_ENCRYPTION`";

/// Call this before a state or plan is written. Without `strict` or a team key, the variable takes
/// precedence, as in OpenTofu. It may always supply a provider's attributes, such as a passphrase.
pub(crate) fn check(providers: &KeyProviders<'_>) -> Result<()> {
    let config = providers.config;
    for name in [TargetName::State, TargetName::Plan] {
        let Some(setting) = config.overridden_key(&name) else {
            continue;
        };

        let message = message!("TF_ENCRYPTION replaces the configured key with its own {setting}");
        let mut message = if has_team_key(providers, &name) {
            message.cause(&format!("the {name} would not get the team key"))
        } else if config.is_strict() {
            strictly(message)
        } else {
            continue;
        };

        if name == TargetName::State {
            let method = shell_word(&config.target(&name)?.methods[0].address);
            message = message.help(format!(
                "if a state still has that method, first run `keyhost rekey --migrate-from {method}`"
            ));
        }
        return Err(ConfigError::from(message.help(UNSET)).into());
    }
    Ok(())
}

/// Whether the target would have a team key without `TF_ENCRYPTION`.
fn has_team_key(providers: &KeyProviders<'_>, name: &TargetName) -> bool {
    let own = providers.config.without_override();
    own.is_some_and(|own| providers.for_config(own).blocks.team_of(name).is_some())
}

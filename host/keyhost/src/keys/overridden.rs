//! Refuses to write with a key that a leftover `TF_ENCRYPTION` puts in place of the configured one.

use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message, shell_word};

use super::key_provider::KeyProviders;
use super::key_provider::selection::{selects_key, writer};
use crate::error::{Result, strictly};

pub(crate) const UNSET: &str = "run `unset TF_ENCRYPTION`";

/// Call this before a state or plan is written. Without `strict` or a team key, the variable takes
/// precedence, as in OpenTofu. For a provider's attributes, see [`replaced_attribute`].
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

/// Describes an attribute that selects the state's key, if `TF_ENCRYPTION` replaces the file's value
/// with another. The variable may always supply a secret, or an attribute that the file omits.
pub(crate) fn replaced_attribute(providers: &KeyProviders<'_>) -> Option<Message> {
    let config = providers.config;
    let file = config.without_override()?;
    let blocks = config.providers_behind(&writer(providers, &TargetName::State)?);

    // Only secrets select a key that is derived locally.
    let mut blocks = blocks
        .iter()
        .filter(|block| !providers.blocks.is_offline(block));
    blocks.find_map(|block| {
        let mut descriptor = providers.blocks.descriptor(block).ok()?;
        for attribute in &mut descriptor.attributes {
            attribute.required = false;
        }
        let used = config.decode_plain(block, &descriptor).ok()?;
        let written = file.decode_plain(block, &descriptor);
        let is_replaced = |name: &str| match &written {
            Ok(written) => file.has_value(block, name) && used.get(name) != written.get(name),
            // The file's value may need a variable that is not set.
            Err(_) => file.has_attribute(block, name) && !file.has_value(block, name),
        };

        let name = used
            .keys()
            .find(|name| is_replaced(name) && selects_key(providers, block, name))?;
        Some(message!(
            "TF_ENCRYPTION replaces `{name}` in {block}, which may select another key",
            help = "{UNSET}; if the variable is meant to set `{name}`, remove that attribute from the file"
        ))
    })
}

/// Whether the target would have a team key without `TF_ENCRYPTION`.
fn has_team_key(providers: &KeyProviders<'_>, name: &TargetName) -> bool {
    let own = providers.config.without_override();
    own.is_some_and(|own| providers.for_config(own).blocks.team_of(name).is_some())
}

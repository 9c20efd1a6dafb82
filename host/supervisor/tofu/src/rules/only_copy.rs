//! Applies [rule 7](super::losses) when `rekey` or `keyhost state` replaces the only copy of some data:
//! the user must confirm a key with which they might not be able to decrypt it again.

use keyhost_config::target::TargetName;
use keyhost_keys::error::{Result, failure};
use keyhost_secrets::message::{Rule, message};
use keyhost_secrets::shown_text;
use keyhost_states::envelope::Kind;

use super::write::{New, Old, OldKey, RekeyedState, StateFile, Write};

/// A user may be allowed to encrypt, but not to decrypt, as with other people's public keys.
pub(super) fn confirm_encrypt_only(write: &Write<'_>, file: &StateFile<'_>) -> Result<()> {
    let Some(address) = write.new.provider().filter(|_| file.paths.replaces_input) else {
        return Ok(());
    };
    // Only the attempt to recover a new key shows that.
    write.new_metadata()?;
    let Some(reason) = write.providers.encrypt_only(address) else {
        return Ok(());
    };

    let name = shown_text::path(file.paths.input);
    let question = format!("Replace {name} with a file that you cannot decrypt?");
    if (file.command.options.confirm)(&question) {
        return Ok(());
    }
    Err(failure(message!(
        "you could not decrypt the result, and it would be the only copy",
        cause = reason.without_help(),
        help =
            "write another file with --output, and keep this one until someone has decrypted that",
        under = Rule::Losses
    )))
}

/// Asks about a [new passphrase](keyhost_keys::key_provider::new_passphrase), unless the file shows
/// that it is right.
pub(super) fn confirm_files_passphrase(write: &Write<'_>, file: &StateFile<'_>) -> Result<()> {
    let providers = write.providers;
    let Some(address) = write.new.provider().filter(|_| file.paths.replaces_input) else {
        return Ok(());
    };

    let may_have_typo = match write.old {
        Old::Encrypted {
            key: OldKey::Fallback(method),
            ..
        } => {
            if let Some(secrets) = file.command.options.old_secrets {
                return secrets.confirm(providers, file.command.options.passphrase_target());
            }
            !providers.shares_passphrases(address, method)
        }
        Old::Encrypted { .. } => false,
        Old::Unread | Old::Unencrypted => true,
    };

    // A plan can be created again.
    if may_have_typo && file.kind == Kind::State {
        return providers.confirm_first_passphrase(address);
    }
    Ok(())
}

/// Like [`confirm_files_passphrase`]. A state that leaves a fallback's key needs no question, because
/// `rekey` keeps a copy with that key.
pub(super) fn confirm_rekeys_passphrase(write: &Write<'_>, state: &RekeyedState<'_>) -> Result<()> {
    let providers = write.providers;
    if !matches!(write.new, New::Key(_) | New::Exported) {
        return Ok(());
    }

    if let Old::Encrypted { key, .. } = write.old {
        return match &state.module.runner.agent().options.old_secrets {
            Some(secrets) if key != OldKey::Configured => {
                secrets.confirm(providers, &TargetName::State)
            }
            _ => Ok(()),
        };
    }

    let address = providers.writer_of(&TargetName::State);
    address.map_or(Ok(()), |address| {
        providers.confirm_first_passphrase(&address)
    })
}

use anyhow::{Context, bail};
use keyhost::envelope::{self, Contents};
use keyhost::state::Sealed;
use keyhost_secrets::message::message;

use super::check_option;
use super::rewrite::{self, Outcome};
use crate::cli::{Global, StateEncrypt};
use crate::files;

/// Encrypts states and plans.
pub(crate) fn run(global: &Global, command: &StateEncrypt) -> anyhow::Result<()> {
    let (files, destination) = (&command.files, &command.destination);
    if command.check {
        return check_option::run(files, None, "encrypted", |path| {
            let encrypted = envelope::is_encrypted(files::read(path)?);
            encrypted.with_context(|| format!("{} cannot be checked", files::name(path)))
        });
    }
    rewrite::run(global, files, destination, "encrypted", |targets, bytes| {
        let (contents, identity) = Contents::with_identity(bytes)?;
        let target = targets.of(&contents);
        let plaintext = match contents {
            Contents::Plain(_, plaintext) => plaintext,
            Contents::Encrypted(envelope) if envelope.is_hollow() => {
                bail!(message!(
                    "the file is marked as encrypted, but has no encrypted data",
                    help = "restore it from a backup"
                ))
            }
            // Skip encrypted files, so that an interrupted command can be repeated.
            Contents::Encrypted(envelope) if destination.in_place => {
                let outcome = Outcome {
                    changed: false,
                    fallback: None,
                };
                return Ok((Sealed::Envelope(envelope), outcome));
            }
            Contents::Encrypted(_) => {
                bail!(message!(
                    "the file is already encrypted",
                    help = "to re-encrypt it with a new key, use `keyhost state rotate`"
                ))
            }
        };
        let (encryption, kind) = target?;
        let sealed = encryption.seal_with_identity(plaintext, kind, identity)?;
        // OpenTofu allows `unencrypted` as the primary method, but here it is an error, because the
        // user explicitly asked for encryption.
        if matches!(sealed, Sealed::Unencrypted(_)) {
            bail!(message!(
                "the primary method is `unencrypted`",
                help = "use an encrypting method, and move `unencrypted` into a fallback block"
            ));
        }
        let outcome = Outcome {
            changed: true,
            fallback: None,
        };
        Ok((sealed, outcome))
    })
}

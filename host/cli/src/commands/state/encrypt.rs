use anyhow::{Context, bail};
use keyhost::envelope::{self, Contents};
use keyhost::state::Sealed;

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
    rewrite::run(
        global,
        files,
        destination,
        "encrypted",
        |targets, contents| {
            let target = targets.of(&contents);
            let plaintext = match contents {
                Contents::Plain(_, plaintext) => plaintext,
                Contents::Encrypted(envelope) if envelope.is_hollow() => {
                    bail!("it says that it is encrypted, and holds nothing: somebody changed it")
                }
                // What was interrupted can be repeated.
                Contents::Encrypted(envelope) if destination.in_place => {
                    let outcome = Outcome {
                        changed: false,
                        fallback: None,
                    };
                    return Ok((Sealed::Envelope(envelope), outcome));
                }
                Contents::Encrypted(_) => {
                    bail!("it is encrypted already: `keyhost state rotate` gives it a new key")
                }
            };
            let (encryption, kind) = target?;
            let sealed = encryption.seal(plaintext, kind)?;
            // OpenTofu lets it pass; here somebody asked for encryption.
            if matches!(sealed, Sealed::Unencrypted(_)) {
                bail!("the first method is unencrypted: put an encrypting method first");
            }
            let outcome = Outcome {
                changed: true,
                fallback: None,
            };
            Ok((sealed, outcome))
        },
    )
}

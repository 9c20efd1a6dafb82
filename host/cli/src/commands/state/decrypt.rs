use keyhost::envelope::Contents;
use keyhost::state::Sealed;

use super::rewrite::{self, Outcome};
use crate::cli::{Global, StateDecrypt};

/// Decrypts states and plans.
pub(crate) fn run(global: &Global, command: &StateDecrypt) -> anyhow::Result<()> {
    let (files, destination) = (&command.files, &command.destination);
    rewrite::run(global, files, destination, "decrypted", |targets, bytes| {
        let contents = Contents::of(bytes)?;
        let (encryption, kind) = targets.of(&contents)?;
        let changed = matches!(contents, Contents::Encrypted(_));
        let opened = encryption.open(contents, kind)?;
        let fallback = opened.by_fallback.then_some(opened.method);
        let sealed = Sealed::Unencrypted(opened.plaintext);
        Ok((sealed, Outcome { changed, fallback }))
    })
}

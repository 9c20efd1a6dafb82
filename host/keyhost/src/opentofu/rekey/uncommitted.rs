//! Warns before a rekey makes states depend on a secret that only this checkout has.
//!
//! A *generation* is one version of a team key's secret, and is stored in the team's key file. If a
//! new one is lost before it is committed, so are the states that were rekeyed with it, unless a
//! recovery key or a member's public key can recover them.

use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};

use crate::git;
use crate::keys::key_provider::KeyProviders;
use crate::keys::team::copies::KeptCopy;
use crate::keys::team::error::{EXEMPT_FROM_FILTER, TeamError};
use crate::keys::team::file::KeyFile;
use crate::keys::team::recovery::unrecoverable;
use crate::paths::shown;

/// The warning for encrypting with the provider at `address`, if its team key's generation is not
/// committed, and no public key could recover the data.
pub(super) fn uncommitted_generation(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> Option<Message> {
    let team = unrecoverable(providers, address)?;
    let path = team.block.path.canonicalize().ok()?;
    let current = team.file.contents.current().reference;
    if !git::is_in_repository(&path) {
        return None;
    }

    match git::read_unfiltered_from_head(&path).map(|bytes| KeyFile::parse(&bytes, "")) {
        Some(Ok(file)) if file.contents.has(&current) => return None,
        // A Git filter, such as one that encrypts files, may have changed the committed copy.
        Some(Err(TeamError::Malformed { .. })) => {
            return Some(message!(
                "cannot check whether generation {} of {} is committed, and no key can recover the states without it",
                current.number,
                shown(&path),
                cause = "Git's copy is not a valid team key file",
                help = "{EXEMPT_FROM_FILTER}"
            ));
        }
        _ => {}
    }

    let copy = match KeptCopy::with(&current) {
        Some(copy) => format!("keyhost has a copy in {}", copy.word()),
        None => "keyhost has no copy of it".to_owned(),
    };
    Some(message!(
        "generation {} of {} is not committed, and no key can recover the states without it",
        current.number,
        shown(&path),
        cause = copy,
        help = "commit and push the key file now"
    ))
}

//! Warns about states that would be lost together with their key file.

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};

use super::TeamKey;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::team::copies::KeptCopy;
use crate::keys::key_provider::team::file::KeyFile;
use crate::keys::key_provider::team::recovery::unrecoverable;
use crate::opentofu::git;
use crate::opentofu::unit::error::shown;

impl TeamKey<'_> {
    /// Advises a recovery key if no public key could recover the states.
    #[doc(hidden)]
    pub fn missing_recovery_key(&self) -> Option<Message> {
        let target = self.providers.config.target(&TargetName::State).ok()?;
        let team = unrecoverable(
            self.providers,
            target.methods.first()?.method.key_provider()?,
        )?;
        Some(message!(
            "if {} is lost, no key can recover the states",
            team.block.name(),
            help = "add an offline age or SSH public key with `keyhost team add --recovery FILE`"
        ))
    }
}

/// The warning for encrypting with the provider at `address`, if its team key's generation is not
/// committed, and no public key could recover the data.
pub(crate) fn uncommitted_generation(
    providers: &KeyProviders<'_>,
    address: &Address,
) -> Option<Message> {
    let team = unrecoverable(providers, address)?;
    let (path, current) = (
        team.block.path.canonicalize().ok()?,
        team.file.contents.current().reference,
    );
    let has_current =
        |bytes: Vec<u8>| KeyFile::parse(&bytes, "").is_ok_and(|it| it.contents.has(&current));
    if !git::is_in_repository(&path) || git::committed(&path).is_some_and(has_current) {
        return None;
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

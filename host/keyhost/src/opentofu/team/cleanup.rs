//! Removes the fallbacks and unused blocks that `keyhost team convert` leaves in a configuration.

use std::collections::BTreeSet;

use keyhost_config::encryption_editor::EncryptionEditor;
use keyhost_config::reference::Address;
use keyhost_config::target::NamedMethod;
use keyhost_secrets::shown_text::sanitize;

use super::TeamKey;
use super::setup::recipients;
use crate::error::Result;
use crate::keys::key_provider::team::file::KeyFile;
use crate::keys::state::fallbacks;

/// A configuration without its forgeable fallbacks: the fallback methods that accept data from
/// outside the team.
#[non_exhaustive]
pub struct Cleanup {
    /// The edited configuration.
    pub text: String,
    /// The addresses of the blocks that were deleted with the fallbacks.
    pub deleted: Vec<String>,
    /// The `recipients_file` paths of the deleted blocks.
    pub recipients_files: Vec<String>,
    /// The names of the members that a deleted block did not list as recipients. They need review:
    /// someone may have removed a recipient from that block while the conversion to a team key made
    /// that recipient a member.
    pub other_members: Vec<String>,
}

impl TeamKey<'_> {
    /// Describes the configuration's fallbacks that accept data from outside the team.
    ///
    /// # Errors
    /// If a target or one of its providers is invalid.
    pub fn forgeable_fallbacks(&self) -> Result<Vec<String>> {
        let found = fallbacks::forgeable(self.providers)?;
        Ok(found.iter().map(fallbacks::describe).collect())
    }

    /// Removes the forgeable fallbacks from the configuration's `text`, and the methods that only
    /// they used. Unused `age` blocks are deleted too, since removing one of their recipients would
    /// otherwise appear to revoke access.
    ///
    /// # Errors
    /// If the text cannot be edited.
    pub fn remove_fallbacks(&self, text: &str) -> Result<Cleanup> {
        let (config, mut editor) = (self.providers.config, EncryptionEditor::new(text));
        let forgeable = fallbacks::forgeable(self.providers)?;
        let (mut kept, mut unused) = (BTreeSet::new(), Vec::<NamedMethod>::new());
        for name in config.targets() {
            let methods = config.target(&name)?.methods.into_iter();
            let (removed, methods): (Vec<_>, Vec<_>) =
                methods.partition(|it| forgeable.contains(&(name.clone(), it.address.clone())));
            if !removed.is_empty() {
                let others = methods.iter().skip(1).map(|it| it.address.as_str());
                editor.set_fallbacks(&name, &Vec::from_iter(others))?;
            }
            unused.extend(removed);
            kept.extend(methods.into_iter().map(|named| named.address));
        }
        unused.retain(|named| kept.insert(named.address.clone()));
        let mut deleted: Vec<_> = unused.iter().map(|named| named.address.clone()).collect();
        let (file, mut recipients_files) = (KeyFile::read(self.path())?, Vec::new());
        let mut other_members = BTreeSet::new();
        let providers = unused.iter().filter_map(|it| it.method.key_provider());
        for address in providers.collect::<BTreeSet<&Address>>() {
            if self.providers.blocks.is_age(address)
                && (config.users_of(address).iter()).all(|user| deleted.contains(user))
                && file.contents.providers().all(|it| it.address != *address)
            {
                let attributes = self.providers.blocks.plain_attributes(address)?;
                let path = attributes.get("recipients_file").and_then(|it| it.as_str());
                recipients_files.extend(path.map(sanitize));
                deleted.push(address.to_string());
                // An error is ignored, because the recipients file may have been deleted already.
                if let Ok(keys) = recipients(self.providers, address) {
                    let members = file.contents.member_keys();
                    let others =
                        members.filter(|it| keys.iter().all(|key| key.encoded() != it.0.encoded()));
                    other_members.extend(others.map(|it| it.name().to_owned()));
                }
            }
        }
        deleted.iter().try_for_each(|it| editor.remove(it))?;
        Ok(Cleanup {
            text: editor.finish(),
            deleted,
            recipients_files,
            other_members: other_members.into_iter().collect(),
        })
    }
}

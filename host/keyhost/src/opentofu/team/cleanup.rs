//! Removes the fallbacks and unused blocks that `keyhost team convert` leaves in a configuration.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use keyhost_config::encryption_editor::EncryptionEditor;
use keyhost_config::target::TargetName;
use keyhost_secrets::shown_text::sanitize;

use super::TeamKey;
use super::setup::recipients;
use crate::error::Result;
use crate::keys::state::fallbacks::{self, Obsolete};
use crate::keys::team::file::KeyFile;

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
    /// Whether one of the fallbacks was for remote states.
    pub affects_remote_states: bool,
}

impl TeamKey<'_> {
    /// Describes the configuration's fallbacks that accept data from outside the team.
    ///
    /// # Errors
    /// If a target or one of its providers is invalid.
    pub fn forgeable_fallbacks(&self) -> Result<Vec<String>> {
        let found = fallbacks::forgeable(self.providers);
        Ok(found.iter().map(fallbacks::describe).collect())
    }

    /// Removes the forgeable fallbacks from the configuration's `text`, and the methods and `age`
    /// blocks that only they used.
    ///
    /// # Errors
    /// If the text cannot be edited.
    pub fn remove_fallbacks(&self, text: &str) -> Result<Cleanup> {
        let config = self.providers.config;
        let mut editor = EncryptionEditor::new(text);
        let mut affects_remote_states = false;
        for name in config.targets() {
            let removed = fallbacks::forgeable_in(self.providers, &name);
            if !removed.is_empty() {
                let methods = config.target(&name)?.methods;
                let kept = methods[1..]
                    .iter()
                    .filter(|it| !removed.contains(&it.address));
                editor.set_fallbacks(&name, &Vec::from_iter(kept.map(|it| it.address.as_str())))?;
                affects_remote_states |= matches!(name, TargetName::Remote(_));
            }
        }
        let Obsolete {
            methods: mut deleted,
            providers,
        } = fallbacks::obsolete(self.providers)?;
        let file = KeyFile::read(self.path())?;
        let mut recipients_files = Vec::new();
        // The configuration may select other key files, which need their members' blocks too.
        let others = LazyCell::new(|| Vec::from_iter(self.other_files().map(|(_, it)| it)));
        let mut other_members = BTreeSet::new();
        for address in &providers {
            let mut members = others
                .iter()
                .chain([&file.contents])
                .flat_map(|it| it.providers());
            if members.all(|it| it.address != *address) {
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
            affects_remote_states,
            recipients_files,
            other_members: other_members.into_iter().collect(),
        })
    }
}

//! Keeps a team's secret from being shared with another key file.
//!
//! [`findings::exposure`](crate::findings::exposure) says when a key file is *exposed*. `team add`
//! refuses to expose one, and `status` looks at the key file of each state.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use keyhost_config::paths::{canonical, directory_of, shown};
use keyhost_keys::error::{Result, refused};
use keyhost_secrets::message::{Message, advice, command, message};
use keyhost_team::contents::Contents;
use keyhost_team::file::KeyFile;

use super::TeamKey;
use crate::checkout::Source;
use crate::checkout::key_files::{KeyFiles, Opens, top_of};
use crate::findings::CheckingCommand;
use crate::findings::exposure::describe;
use crate::status::TeamStatus;

/// Compares the key files of states with the others in their repository, which it searches once.
#[derive(Default)]
pub struct Exposures {
    check: CheckingCommand,
    source: Source,
    /// The key files below each directory that was searched.
    searched: BTreeMap<PathBuf, Arc<KeyFiles>>,
    /// The result for each key file.
    checked: BTreeMap<PathBuf, Option<Message>>,
}

impl Exposures {
    /// Searches as thoroughly as `check` needs. A plain `status` promises nothing, so it looks only
    /// at the key files that may be in use. Only a proof is worth opening what Git ignores.
    pub fn for_check(check: CheckingCommand, source: &Source) -> Self {
        Self {
            check,
            source: source.clone(),
            searched: BTreeMap::new(),
            checked: BTreeMap::new(),
        }
    }

    /// Describes who knows the current secret of a state's key file without being its member.
    /// `warn` gets the paths that could not be searched.
    ///
    /// # Errors
    /// If the state's key file cannot be read.
    pub fn check(
        &mut self,
        team: &TeamStatus,
        warn: impl FnOnce(Message),
    ) -> Result<Option<Message>> {
        if let Some(found) = self.checked.get(&team.path) {
            return Ok(found.clone());
        }

        let own = KeyFile::read(&team.path)?.contents;
        let files = self
            .searched
            .entry(top_of(&directory_of(&team.path)))
            .or_insert_with_key(|top| {
                let files = match self.check {
                    CheckingCommand::Show => Arc::new(KeyFiles::read(top, Opens::Named)),
                    CheckingCommand::Without => Arc::new(KeyFiles::read(top, Opens::All)),
                    _ => self.source.repository_of(top).key_files(),
                };
                if let Some(omission) = files.omission() {
                    warn(omission);
                }
                files
            });
        // `files` includes the state's own key file, which has no outsiders compared with itself.
        let found = describe(&team.path, &own, &files.valid);
        self.checked.insert(team.path.clone(), found.clone());
        Ok(found)
    }
}

impl TeamKey<'_> {
    /// Fails if a new member of this file could read states of another: the two have a generation in
    /// common that either still accepts. A rotation does not help, because a key file holds its
    /// earlier secrets.
    pub(super) fn refuse_shared_secret(&self, own: &Contents) -> Result<()> {
        let name = self.block.name();
        let path = canonical(self.path());
        let top = top_of(&canonical(self.providers.config().directory()));

        let files = KeyFiles::read(&top, Opens::All);
        let copy = files
            .valid
            .iter()
            .find(|(other_path, other)| *other_path != path && shares_accepted_secret(own, other));

        if let Some((other, _)) = copy {
            return Err(refused(message!(
                "{name} shares a secret with {}",
                shown(other),
                cause = "a new member of either file could decrypt the states of both",
                help = "remove the copy from the repository; a block that only reads remote states can name the original",
                help = "if the copy encrypts states, run `{}` in its place with its members' keys, then `{}` with your private key",
                command!("team init"),
                command!("rekey --recovery-identity FILE")
            )));
        }
        match files.omission() {
            Some(cause) => Err(refused(message!(
                "cannot check whether another key file shares the secret of {name}",
                cause = cause,
                help = "repair or delete those files, or make them readable"
            ))),
            None => Ok(()),
        }
    }

    /// A warning if the key file exists, and is a copy of another: they have any generation in
    /// common, current or not. [`TeamKey::create`] reports a file that cannot be read.
    pub fn shared_secret(&self) -> Option<Message> {
        let own = KeyFile::read(self.path()).ok()?;
        let others = self.search_other_files().files;
        let (other, _) = others
            .into_iter()
            .find(|(_, contents)| contents.is_related_to(&own.contents))?;

        Some(message!(
            "{} shares a secret with {}",
            own.name,
            shown(&other),
            help = "if this is a new environment without states, delete {} and repeat this command",
            own.name
        ).help(advice!("to keep the key file, and write only the guards, run `{}`", command!("init"))))
    }
}

fn shares_accepted_secret(own: &Contents, other: &Contents) -> bool {
    own.generations.iter().any(|generation| {
        other
            .position(&generation.reference)
            .is_some_and(|position| {
                !generation.is_retired || !other.generations[position].is_retired
            })
    })
}

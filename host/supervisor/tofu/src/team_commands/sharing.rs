//! The other configurations that a change of the key file affects.

use std::collections::{BTreeSet, HashSet};
use std::fs::File;
use std::iter;
use std::path::{Path, PathBuf};

use keyhost_config::context::optional_values;
use keyhost_config::inputs::Inputs;
use keyhost_config::paths::{canonical, identity, shown};
use keyhost_config::{Config, Context};
use keyhost_keys::error::{Result, refused};
use keyhost_secrets::message::message;
use keyhost_team::contents::Contents;
use keyhost_team::file::KeyFile;
use keyhost_team::member::{Holder, Member};
use keyhost_team::recovery;

use super::{NewMember, TeamKey};
use crate::checkout::key_files::{KeyFiles, Opens, top_of};
use crate::state_resolution::environment::Environment;
use crate::state_resolution::lookup::Lookup;

pub(super) struct OtherFiles {
    pub(super) files: Vec<(PathBuf, Contents)>,
    /// False if a directory or a key file could not be read, as after a merge conflict.
    pub(super) is_complete: bool,
}

impl TeamKey<'_> {
    /// Finds the repository's other configurations that encrypt states with this key file, given the
    /// same inputs, so that changes are checked against them too. `own` is this key's configuration.
    #[must_use]
    pub fn with_other_users(mut self, own: &Path, inputs: Inputs, workspace: &str) -> Self {
        let inputs = Inputs {
            encryption: None,
            ..inputs
        };
        let load = |path: &PathBuf| {
            if path.is_file()
                && let Err(error) = File::open(path)
            {
                self.providers.user().warn_once(&message!(
                    "cannot check whether {} uses this key file",
                    shown(path),
                    cause = error
                ));
            }

            let names = inputs.values.iter().map(|(name, _)| name.clone());
            let context = optional_values(Context::default().workspace(workspace), names);
            let config = Config::load_in(&context.beside(path), path, &inputs).ok()?;
            let uses_file = self.file_of(&config)? == self.path().canonicalize().ok()?;
            uses_file.then(|| (path.clone(), config))
        };

        let tree = Lookup::new(Environment::current(), Some(own), true).tree();
        self.others = tree
            .configs
            .iter()
            .filter(|path| identity(path) != identity(own))
            .filter_map(load)
            .collect();
        self
    }

    /// The absolute paths of the configurations that [`TeamKey::with_other_users`] found.
    pub fn other_users(&self) -> impl Iterator<Item = &Path> {
        self.others.iter().map(|(path, _)| path.as_path())
    }

    /// The key file of a configuration's states.
    pub(super) fn file_of(&self, config: &Config) -> Option<PathBuf> {
        self.providers
            .for_config(config)
            .teams()
            .key_file_of_states()
            .filter(|path| path.exists())
    }

    /// Refuses to drop a key that a `recovery` block lists, since every later write would fail.
    pub(super) fn check_recovery_blocks(&self, old: &[&Contents], new: &Contents) -> Result<()> {
        let kept: BTreeSet<_> = new.ids().collect();
        let dropped: Vec<_> = old
            .iter()
            .flat_map(|contents| contents.holders())
            .filter(|holder| !kept.contains(&holder.id()))
            .collect();
        if dropped.is_empty() {
            return Ok(());
        }

        let own = (
            String::new(),
            recovery::block_keys(self.providers.config())?,
        );
        // Another configuration's error must not keep a leaver in the team.
        let others = self.others.iter().filter_map(|(path, config)| {
            Some((
                format!(" of {}", shown(path)),
                recovery::block_keys(config).ok()?,
            ))
        });

        for (place, keys) in iter::once(own).chain(others) {
            let ids: Vec<_> = keys
                .into_iter()
                .map(|key| NewMember::of_key(key, "").id())
                .collect();
            if let Some(holder) = dropped.iter().find(|holder| ids.contains(&holder.id())) {
                return Err(refused(message!(
                    "the `recovery` block{place} still lists {}",
                    holder.name(),
                    help = "remove the key there first"
                )));
            }
        }
        Ok(())
    }

    /// Names the other declarations of providers whose key was replaced. Trying them would need
    /// their credentials.
    pub(super) fn warn_about_other_blocks(&self, replaced: &[Member]) {
        for (path, config) in &self.others {
            for member in replaced {
                if let Holder::Provider(key) = &member.holder
                    && config.metadata_key(&key.address).is_ok()
                {
                    let warning = message!(
                        "{} declares {} too, and its old key no longer unlocks the key file",
                        shown(path),
                        key.address,
                        help = "check that it has the new passphrase or key"
                    );
                    self.providers.user().callbacks.warn_message(&warning);
                }
            }
        }
    }

    /// The repository's other key files, unauthenticated. Warns if there may be more.
    pub(super) fn search_other_files(&self) -> OtherFiles {
        let own = canonical(self.path());
        let directory = canonical(self.providers.config().directory());

        let found = KeyFiles::read(&top_of(&directory), Opens::All);
        let omission = found.omission();
        if let Some(warning) = &omission {
            self.providers.user().warn_once(warning);
        }

        let is_complete = omission.is_none();
        let mut files = found.valid;
        files.retain(|(path, _)| *path != own);
        OtherFiles { files, is_complete }
    }

    /// One line for each key in another key file that has the fingerprint or the name of a holder
    /// whom the current generation removed. A key that this file keeps, such as that holder's
    /// replacement key, does not count.
    pub fn removed_but_listed_elsewhere(&self) -> Vec<String> {
        let Ok(own) = KeyFile::read(self.path()) else {
            return Vec::new();
        };
        let removed = &own.contents.current().removed;
        let kept: HashSet<_> = own.contents.ids().collect();

        let mut lines = Vec::new();
        for (path, contents) in self.search_other_files().files {
            for holder in contents.holders() {
                let is_removed = removed
                    .iter()
                    .any(|removal| removal.id == holder.id() || removal.name == holder.name());
                if is_removed && !kept.contains(&holder.id()) {
                    lines.push(format!("{} still lists {holder}", shown(&path)));
                }
            }
        }
        lines
    }
}

//! Collects what the user has to do after a rekey, so that each step is said once, for all states.
//!
//! Most steps suggest a command. A [`CommandContext`] adds the options that it needs, such as the one
//! that selects a state's team key file.

use std::collections::BTreeMap;

use keyhost_secrets::message::{Message, command};
use keyhost_tofu::diagnosis::Finding;
use keyhost_tofu::{Leftovers, Rekeyed};

use crate::advice::{self, CommandContext};
use crate::commands::init::lists;
use crate::key_versions::KeyVersions;
use crate::{files, stderr};

#[derive(Default)]
pub(super) struct FollowUp {
    pub(super) leftovers: Leftovers,
    /// The states of one key file all get the same `team retire` command, which is the key here.
    retirements: BTreeMap<String, Retirement>,
    key_versions: KeyVersions,
}

/// A team key that still accepts data which a former member, or an outsider, could have written.
struct Retirement {
    advice: CommandContext,
    /// Whether the configuration has a fallback with another key. Otherwise, only the key file has
    /// earlier generations.
    has_fallback: bool,
}

impl FollowUp {
    /// Records what the team key of a state needs, if the state has one.
    pub(super) fn add_team_key(&mut self, state: &Rekeyed, advice: &CommandContext) {
        self.key_versions.add(&state.member_versions, advice);
        if !state.needs_retire && !state.has_forgeable_fallback {
            return;
        }

        let command = advice.command(&command!("team retire"));
        let retirement = self.retirements.entry(command).or_insert(Retirement {
            advice: advice.clone(),
            has_fallback: false,
        });
        retirement.has_fallback |= state.has_forgeable_fallback;
    }

    /// Warns about each guard file that is no longer needed. Returns the backups that someone without
    /// the new key can still read, which are errors.
    pub(super) fn warn_about_files(&self) -> Vec<Message> {
        let advice = advice::current().among_commands(self.suggested_commands());
        let describe = |finding| advice.clone().describe(&finding);
        for path in &self.leftovers.guards {
            stderr::warning(&describe(Finding::LeftoverGuard(path.clone())));
        }

        let unencrypted = self.leftovers.unencrypted_backups().into_iter();
        unencrypted
            .map(|path| describe(Finding::UnencryptedBackup(path)))
            .chain(self.leftovers.backup_failures.iter().cloned())
            .collect()
    }

    /// Names the files that the rekey has written besides the states.
    pub(super) fn note_files(&self) {
        lists::note_changed(self.leftovers.changed_lists.iter().cloned());

        let copies = &self.leftovers.old_copies;
        if !copies.is_empty() {
            let paths: Vec<_> = copies.iter().map(|path| files::shown(path)).collect();
            let check = advice::current().command(&command!("status --check"));
            stderr::note(&format!(
                "note: keyhost cannot detect a typo in the new passphrase, so it kept these copies with the old key:\n  {}\nDelete them once `{check}` passes with the passphrase from your records.",
                paths.join("\n  ")
            ));
        }
    }

    pub(super) fn note_retirements(&self) {
        let commands = self.suggested_commands();
        for retirement in self.retirements.values() {
            let (option, what) = if retirement.has_fallback {
                (" --remove-fallbacks", "the fallback")
            } else {
                ("", "earlier generations")
            };

            let advice = retirement.advice.clone().among_commands(commands);
            let retire = advice.command(&command!("team retire{option}"));
            stderr::note(&format!("To stop accepting {what}, run `{retire}`."));
        }
    }

    /// A rekey does not renew the KMS entries in a key file, so those may still need an old key version.
    pub(super) fn note_key_versions(&self) {
        self.key_versions.note_unchecked(self.suggested_commands());
        if let Some(message) = self.key_versions.outdated() {
            stderr::warning(&message);
        }
    }

    /// How a command is worded depends on whether the output suggests others too.
    fn suggested_commands(&self) -> usize {
        let backups = self.leftovers.unencrypted_backups().len();
        backups + self.retirements.len() + self.key_versions.advised()
    }
}

//! What `status` advises once it has examined every state.

use std::collections::BTreeSet;

use anyhow::bail;
use keyhost::team::recovery_advice;
use keyhost::tofu;
use keyhost_secrets::message::{Message, message};

use crate::advice::Advice;
use crate::cli::{Global, Status};
use crate::commands::key_versions::KeyVersions;
use crate::modules::{self, Place};
use crate::{error, stderr};

#[derive(Default)]
pub(super) struct Findings {
    key_versions: KeyVersions,
    /// The key files that accept earlier generations, each with its `team retire` command.
    unretired: BTreeSet<(String, String)>,
    /// The `team retire` commands of the key files that a fallback bypasses.
    bypassed: BTreeSet<String>,
    /// The number of states that need a `rekey`, including the retired ones.
    outdated: usize,
    /// The advice for each retired state.
    retired: Vec<String>,
    has_unencrypted: bool,
}

impl Findings {
    /// `advice` is for the state's key file.
    pub(super) fn add(&mut self, place: &Place<'_>, status: &tofu::Status, advice: &Advice) {
        let retire = advice.command("keyhost team retire");
        if let Some(team) = &status.team {
            self.key_versions.add(&team.member_versions, advice);
            if !team.accepted.is_empty() && self.unretired.iter().all(|it| it.0 != team.file) {
                self.unretired.insert((team.file.clone(), retire.clone()));
            }
        }
        self.bypassed
            .extend((status.fallback_problems > 0).then_some(retire));
        if status.needs_rekey() {
            self.outdated += 1;
            self.has_unencrypted |= !status.encrypted;
            (self.retired).extend(
                status
                    .is_retired()
                    .then(|| recovery_advice(place.directory)),
            );
        }
    }

    /// Prints the closing notes, and fails if the command does. `errors` have been printed.
    pub(super) fn conclude(
        &self,
        global: &Global,
        command: &Status,
        errors: &[anyhow::Error],
    ) -> anyhow::Result<()> {
        self.note();
        // This advice precedes that for outdated states, because it includes their `rekey`.
        match self.key_versions.outdated() {
            Some(message) if command.check && errors.is_empty() => bail!(message),
            Some(message) => stderr::warning(&message),
            None => {}
        }
        error::fail_if_any(errors)?;
        self.failure(global, command)
            .map_or(Ok(()), |message| bail!(message))
    }

    fn note(&self) {
        for (file, retire) in &self.unretired {
            stderr::note(&format!(
                "note: {file} still accepts earlier generations, which former members can forge; once every state is current, run `{retire}` for it"
            ));
        }
        self.key_versions.note_unchecked();
    }

    /// Why `--check` or a recovery drill fails.
    fn failure(&self, global: &Global, command: &Status) -> Option<Message> {
        let states = modules::count(self.outdated);
        if global.recovery_identity.is_some() && self.outdated > 0 {
            return Some(message!(
                "the recovery identity does not decrypt {states}",
                help = "check the identity; after a change to the `recovery` block, run `keyhost rekey`"
            ));
        }
        if !command.check {
            return None;
        }
        if self.outdated > 0 {
            let mut message = message!("the configuration differs from {states}");
            if self.outdated > self.retired.len() {
                message = message.help(self.rekey_advice());
            }
            return Some(self.retired.iter().fold(message, Message::help));
        }
        let advice = self.bypassed.iter().map(|retire| {
            format!("if the fallback is in keyhost's configuration, run `{retire} --remove-fallbacks`; delete or regenerate any `encryption` block that is named above")
        });
        let message =
            message!("a fallback or an `encryption` block accepts data from outside the team");
        (!self.bypassed.is_empty()).then(|| advice.fold(message, Message::help))
    }

    fn rekey_advice(&self) -> String {
        let options = if self.has_unencrypted {
            " --migrate-from unencrypted"
        } else {
            ""
        };
        format!(
            "if the configuration is current and you can decrypt the states, run `keyhost rekey{options}`"
        )
    }
}

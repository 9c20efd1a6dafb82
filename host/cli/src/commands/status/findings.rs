//! What `status` advises once it has examined every state.

use std::collections::BTreeSet;

use anyhow::bail;
use keyhost::team::recovery_advice;
use keyhost::tofu;
use keyhost_secrets::message::{Message, message};

use crate::cli::values::method_name;
use crate::cli::{Global, Status};
use crate::commands::key_versions::KeyVersions;
use crate::modules::{self, Place};
use crate::{error, stderr};

#[derive(Default)]
pub(super) struct Findings {
    key_versions: KeyVersions,
    /// The key files that accept earlier generations, each with the prefix of its commands.
    unretired: BTreeSet<(String, String)>,
    /// The prefixes of the key files that a fallback bypasses.
    bypassed: BTreeSet<String>,
    /// The number of states that need a `rekey`, including the retired ones.
    outdated: usize,
    /// The advice for each retired state.
    retired: Vec<String>,
    has_unencrypted: bool,
}

impl Findings {
    /// `prefix` starts a command for the state's key file.
    pub(super) fn add(&mut self, place: &Place<'_>, status: &tofu::Status, prefix: String) {
        if let Some(team) = &status.team {
            self.key_versions.add(&team.member_versions, &prefix);
            if !team.accepted.is_empty() && self.unretired.iter().all(|it| it.0 != team.file) {
                self.unretired.insert((team.file.clone(), prefix.clone()));
            }
        }
        self.bypassed
            .extend((status.fallback_problems > 0).then_some(prefix));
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
        for (file, keyhost) in &self.unretired {
            stderr::note(&format!(
                "note: {file} still accepts earlier generations, which former members can forge; once every state is current, run `{keyhost} team retire` for it"
            ));
        }
        self.key_versions.note_unchecked();
    }

    /// Why `--check` or a recovery drill fails.
    fn failure(&self, global: &Global, command: &Status) -> Option<Message> {
        let (keyhost, states) = (global.keyhost(), modules::count(self.outdated));
        if global.recovery_identity.is_some() && self.outdated > 0 {
            return Some(message!(
                "the recovery identity does not decrypt {states}",
                help = "check the identity; after a change to the `recovery` block, run `{keyhost} rekey`"
            ));
        }
        if !command.check {
            return None;
        }
        if self.outdated > 0 {
            let mut message = message!("the configuration differs from {states}");
            if self.outdated > self.retired.len() {
                message = message.help(self.rekey_advice(global, command));
            }
            return Some(self.retired.iter().fold(message, Message::help));
        }
        let advice = self.bypassed.iter().map(|keyhost| {
            format!("if the fallback is in keyhost's configuration, run `{keyhost} team retire --remove-fallbacks`; delete or regenerate any `encryption` block that is named above")
        });
        let message =
            message!("a fallback or an `encryption` block accepts data from outside the team");
        (!self.bypassed.is_empty()).then(|| advice.fold(message, Message::help))
    }

    fn rekey_advice(&self, global: &Global, command: &Status) -> String {
        let (keyhost, mut options) = (global.keyhost(), command.modules.selection());
        match &command.modules.migrate_from {
            _ if self.has_unencrypted => options += " --migrate-from unencrypted",
            Some(method) => options += &format!(" --migrate-from {}", method_name(method)),
            None => {}
        }
        // Their values are not repeated, because they may be secret.
        let variables = match global.var.is_empty() && global.var_file.is_empty() {
            true => "",
            false => ", with the same variables",
        };
        format!(
            "if the configuration is current and you can decrypt the states, run `{keyhost} rekey{options}` on the same directories{variables}"
        )
    }
}

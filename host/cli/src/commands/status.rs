//! `keyhost status`.

mod text;

use std::collections::BTreeSet;

use anyhow::bail;
use keyhost::team::{Access, recovery_advice};
use keyhost::tofu;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::terminal;
use serde_json::{Value, json};

use self::text::Keys;
use crate::advice::{self, Advice};
use crate::cli::{Format, Global, Status};
use crate::error::{self, UsageError};
use crate::key_versions::KeyVersions;
use crate::modules::{self, Place, Purpose};
use crate::{files, stderr};

/// Shows how states are encrypted, and whether they match the configuration.
pub(crate) fn run(global: &Global, command: &Status) -> anyhow::Result<()> {
    // With `--recovery-identity`, this is a recovery drill: it tests whether that identity decrypts
    // every state.
    let is_drill = global.recovery_identity.is_some();
    let who = super::team::identify(&command.without)?;
    let mut access = Access::default();
    let purpose = match (command.check, who.is_empty()) {
        (false, _) => Purpose::Show,
        (true, true) => Purpose::Check,
        (true, false) if is_drill || global.allow_retired => {
            let text = "--without cannot be used with --recovery-identity or --allow-retired";
            return Err(UsageError::new(text).into());
        }
        (true, false) => Purpose::Prove,
    };
    let mut entries = Vec::new();
    let mut errors = Vec::new();
    let mut findings = Findings::default();
    let status = |module: &tofu::Module<'_>, workspace: &str| {
        let status = module.status(workspace)?;
        // Leave out a state that was not decrypted because of Ctrl-C at a prompt. That failure says
        // nothing about the state.
        let is_cancelled =
            terminal::is_interrupted() && status.encrypted && status.method.is_none();
        let access = match purpose {
            Purpose::Prove => module.access(workspace, &status)?,
            _ => Access::default(),
        };
        Ok((!is_cancelled).then(|| {
            (
                status,
                advice::current().for_state(module, workspace),
                access,
            )
        }))
    };
    let encryption = global.tofu_encryption()?.recovery_drill(is_drill);
    let migration = command.modules.migration();
    let mut inventory = modules::select(global, &command.modules, encryption, migration)?;
    let mut keys = Keys::default();
    let gaps = modules::visit(
        global,
        &command.modules,
        purpose,
        &mut inventory,
        status,
        |place, result| {
            let Some(result) = result.transpose() else {
                return Ok(());
            };
            entries.push(json(place, result.as_ref().map(|(status, ..)| status)));
            match result {
                Ok((mut status, advice, own)) => {
                    access.add(&place.name(), place.directory, own);
                    // `--check` ends with better advice, which names the module.
                    if command.check {
                        text::drop_retired_advice(&mut status);
                    }
                    if let Format::Text = command.format {
                        files::print(keys.describe(place, &status, is_drill))?;
                    }
                    findings.add(place, &status, &advice);
                }
                Err(error) => {
                    let error = error.context(format!("cannot examine {}", place.name()));
                    stderr::error_with(
                        &advice::current().about(place.directory, place.workspace),
                        &error,
                    );
                    errors.push(error);
                }
            }
            Ok(())
        },
    )?;
    errors.extend(gaps.errors);
    match command.format {
        Format::Json => files::print_json(&entries)?,
        Format::Text => files::print(keys.summary())?,
    }
    if purpose != Purpose::Prove {
        return findings.conclude(global, command, &errors);
    }
    for directory in &command.modules.directories {
        access.search(&mut inventory, directory);
    }
    let report = access.report(&who)?;
    let print = |text: String| match command.format {
        Format::Text => files::print(text),
        Format::Json => {
            stderr::note(text.trim());
            Ok(())
        }
    };
    print(text::describe_access(global, command, &report))?;
    for gap in report.gaps.into_iter().map(anyhow::Error::from) {
        stderr::error(&gap);
        errors.push(gap);
    }
    if !report.findings.is_empty() {
        bail!(message!(
            "{} still has access",
            report.who,
            help = "follow the steps above, then repeat this check"
        ));
    }
    findings.conclude(global, command, &errors)?;
    let states = modules::count(report.states);
    print(format!("\nno access found; {states} checked\n"))
}

fn json(place: &Place<'_>, result: Result<&tofu::Status, &anyhow::Error>) -> Value {
    let mut entry = json!({
        "directory": place.directory.display().to_string(),
        "workspace": place.workspace,
        "matches": result.is_ok_and(|status| status.problems.is_empty()),
    });
    let details = match result {
        Ok(status) => json!(status),
        Err(error) => json!({ "error": error::one_line(error) }),
    };
    if let (Some(entry), Value::Object(details)) = (entry.as_object_mut(), details) {
        entry.extend(details);
    }
    entry
}

/// What `status` advises once it has examined every state.
#[derive(Default)]
struct Findings {
    key_versions: KeyVersions,
    /// The key files that accept earlier generations, each with its `team retire` command.
    unretired: BTreeSet<(String, String)>,
    /// The `team retire` commands of the key files that a fallback bypasses.
    bypassed: BTreeSet<String>,
    /// The number of states that need a `rekey`, including the retired ones.
    outdated: usize,
    /// How many of those have no other problem than that this user cannot decrypt them.
    undecryptable: usize,
    /// The advice for each retired state.
    retired: Vec<String>,
    has_unencrypted: bool,
}

impl Findings {
    /// `advice` is for the state's key file.
    fn add(&mut self, place: &Place<'_>, status: &tofu::Status, advice: &Advice) {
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
            self.undecryptable +=
                usize::from(status.is_only_undecryptable() && !status.is_retired());
            self.has_unencrypted |= !status.encrypted;
            self.retired.extend(
                status
                    .is_retired()
                    .then(|| recovery_advice(place.directory)),
            );
        }
    }

    /// Prints the closing notes, and fails if the command does. `errors` have been printed.
    fn conclude(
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
            let mut message = match self.outdated - self.undecryptable {
                0 => message!("cannot decrypt {states}"),
                count => message!("the configuration differs from {}", modules::count(count)),
            };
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

//! Sums up the findings of `keyhost status`, with one piece of advice for all states that share it.
//!
//! [`Kind::fails`] says which findings fail the command. So does a *recovery drill*, unless
//! `--recovery-identity` decrypts every state. A [`CommandContext`] completes a suggested command with the
//! options that select a state's key.
//!
//! Much of the advice concerns a team's *key file*, which holds the team's secret in *generations*.
//! Removing a member starts a new one. Former members know the earlier ones, which are accepted
//! until `keyhost team retire` makes them *retired*.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use keyhost_config::paths::canonical;
use keyhost_secrets::message::{Advice, Message, Rule, advice, command, message};
use keyhost_tofu as tofu;
use keyhost_tofu::findings::{CheckingCommand, Detail, Finding, Kind, ignored_guards};
use keyhost_tofu::guard::Unguarded;
use keyhost_tofu::team_commands::{Exposures, recovery_advice};
use keyhost_tofu::{is_only_undecryptable, is_retired, needs_rekey};

use crate::advice::CommandContext;
use crate::cli::Global;
use crate::commands::findings::Wording;
use crate::commands::init::guard;
use crate::error::{Error, Result, bail};
use crate::key_versions::KeyVersions;
use crate::modules::Place;
use crate::{error, files, modules, stderr};

#[derive(Default)]
pub(super) struct Summary {
    /// The KMS key versions that the members' entries in key files need.
    key_versions: KeyVersions,

    /// Searches for other key files, such as copies, that give a state's secret to more members.
    pub(super) exposures: Exposures,
    /// What that search could not read.
    omissions: Vec<Message>,
    /// A warning for each key file whose secret is exposed in that way.
    exposed: BTreeMap<String, Message>,

    /// The key files that accept earlier generations, each with its advice.
    unretired: BTreeMap<String, CommandContext>,
    /// The advice for the key files beside which a fallback accepts data from outside the team, by
    /// their `team retire` command, so that each command is suggested once.
    with_forgeable_fallback: BTreeMap<String, CommandContext>,
    /// Whether a module without a team key has an `encryption` block that accepts too much.
    has_stale_block: bool,

    /// The directories of the states.
    modules: Vec<PathBuf>,
    /// The absolute paths of those in which a state exists.
    with_state: BTreeSet<PathBuf>,
    /// The findings that no state's own rows show, such as those about guards and lists.
    others: Vec<Finding>,
    /// The same before they were [`aimed`], which can make one finding differ between workspaces.
    as_found: Vec<Finding>,
    /// Whether `others` includes the findings of a checkout.
    has_checkout: bool,
    pub(super) has_state: bool,
    /// The number of states that pass a recovery drill, but lack the current generation. They do
    /// not count as `outdated`.
    without_current_generation: usize,
    outdated: OutdatedStates,
}

impl Summary {
    /// `advice` is for the state's key file.
    pub(super) fn add(
        &mut self,
        place: &Place<'_>,
        status: &tofu::Status,
        advice: &CommandContext,
    ) {
        self.modules.push(place.directory.to_owned());
        self.has_state |= status.exists;
        if status.exists {
            self.with_state.insert(canonical(place.directory));
        }
        for finding in status.findings() {
            if self.is_new(&finding) {
                self.others.push(aimed(finding, advice));
            }
        }
        if let Some(team) = &status.team {
            self.key_versions.add(&team.member_versions, advice);
            if !team.accepted.is_empty() {
                self.unretired
                    .entry(team.file.clone())
                    .or_insert_with(|| advice.clone());
            }
        }
        let is_forgeable = status.has_finding(Kind::Forgeable);
        if is_forgeable && !status.details.has_configured_team {
            self.has_stale_block = true;
        } else if is_forgeable {
            let retire = advice.command(&command!("team retire"));
            self.with_forgeable_fallback.insert(retire, advice.clone());
        }

        if status.details.outdated_generation.is_some() {
            self.without_current_generation += 1;
        } else if needs_rekey(status) {
            self.outdated.add(place, status);
        }
    }

    pub(super) fn extend(&mut self, findings: Vec<Finding>) {
        for finding in findings {
            if self.is_new(&finding) {
                self.others.push(finding);
            }
        }
    }

    /// Holds once for each finding that the states' rows and the key versions do not cover.
    fn is_new(&mut self, finding: &Finding) -> bool {
        let is_covered = matches!(
            finding.kind,
            Kind::OutdatedState | Kind::Forgeable | Kind::MemberVersion
        );
        if is_covered || self.as_found.contains(finding) {
            return false;
        }
        self.as_found.push(finding.clone());
        true
    }

    /// Adds the findings of a checkout, after those of its states. Reading a Terragrunt unit's state
    /// has shown its location, and whether a guard reaches it, which its own files cannot.
    pub(super) fn add_checkout(&mut self, mut findings: Vec<Finding>) {
        let examined = BTreeSet::from_iter(self.modules.iter().map(|module| canonical(module)));
        findings.retain(|finding| match &finding.detail {
            Detail::Unguarded(Unguarded::Module(module) | Unguarded::Stack(module)) => {
                !examined.contains(module)
            }
            Detail::UnlistedUnit(unit, _) => !self.with_state.contains(unit),
            _ => true,
        });

        self.has_checkout = true;
        self.extend(findings);
    }

    pub(super) fn add_exposure(
        &mut self,
        status: &tofu::Status,
        advice: &CommandContext,
    ) -> Result<()> {
        let Some(team) = &status.team else {
            return Ok(());
        };
        let Some(message) = self
            .exposures
            .check(team, |warning| self.omissions.push(warning))?
        else {
            return Ok(());
        };

        self.exposed.entry(team.file.clone()).or_insert_with(|| {
            let file = files::in_shell(team.file.as_ref());
            message.help(advice!(
                "run `{}` and commit the file, then `{}` and `{}`",
                advice.script_line(&command!("team rotate")),
                command!("rekey --key-file {file}"),
                advice.script_line(&command!("team retire"))
            ))
        });
        Ok(())
    }

    /// Prints the closing notes, and fails if the command does. `errors` have been printed.
    pub(super) fn conclude(
        &self,
        global: &Global,
        check: CheckingCommand,
        errors: &[Error],
    ) -> Result<()> {
        self.print_notes(check);
        // An error is likely to have named the same unreadable path.
        if errors.is_empty() {
            for message in &self.omissions {
                stderr::warning(message);
            }
        }
        for message in self.exposed.values() {
            stderr::warning(message);
        }

        // This advice precedes that for outdated states, because it includes their `rekey`.
        match self.key_versions.outdated() {
            Some(message) if Kind::MemberVersion.fails(check) && errors.is_empty() => {
                bail!(message)
            }
            Some(message) => stderr::warning(&message),
            None => {}
        }

        error::fail_if_any(errors)?;
        if let Some(message) = self.failure(global, check) {
            bail!(message);
        }
        // A plain `status` does not fail for outdated states, so this help follows their listing.
        if let Some(advice) = &self.outdated.instead_of_rekey {
            stderr::help(advice);
        }

        let ignored = (!self.has_checkout)
            .then(|| ignored_guards(&self.modules))
            .flatten();
        let ignored = ignored.map(|message| Finding::new(Kind::Guard, "guard", message));
        let (guards, rest): (Vec<_>, Vec<_>) = self
            .others
            .iter()
            .partition(|finding| finding.kind == Kind::Guard);

        let mut wording = Wording::new(global, None, &self.others);
        let mut problems = Vec::new();
        for finding in guards.into_iter().chain(&ignored).chain(rest) {
            for message in wording.messages(finding) {
                if finding.kind.fails(check) {
                    problems.push(message.under(Rule::Unchecked));
                } else if finding.kind != Kind::UnretiredRemoval {
                    stderr::note(&format!("note: {}", message.summary()));
                }
            }
        }
        guard::fail_with(problems)
    }

    /// Roughly how many commands the closing messages suggest. [`CommandContext::among_commands`] asks only
    /// whether there are several, because each must then leave the shell in its directory for the
    /// next.
    fn command_count(&self) -> usize {
        self.unretired.len()
            + self.with_forgeable_fallback.len()
            + self.exposed.len()
            + self.key_versions.advised()
            + self.outdated.count
    }

    /// Prints the advice that never fails the command.
    fn print_notes(&self, check: CheckingCommand) {
        for (file, advice) in &self.unretired {
            if self.ends_with_retirement_of(file, check) {
                continue;
            }

            let advice = advice.clone().among_commands(self.command_count());
            let retire = advice.command(&command!("team retire"));
            stderr::note(&format!(
                "note: {file} still accepts earlier generations, which former members can forge; once every state is current, run `{retire}` for it"
            ));
        }
        self.key_versions.note_unchecked(self.command_count());
    }

    /// Whether the command's error advises `team retire` for a key file, which then needs no note.
    /// An error about outdated states would take its place.
    fn ends_with_retirement_of(&self, file: &str, check: CheckingCommand) -> bool {
        let is_own =
            |finding: &Finding| finding.kind == Kind::UnretiredRemoval && finding.subject == file;
        Kind::UnretiredRemoval.fails(check)
            && self.outdated.count == 0
            && self.others.iter().any(is_own)
    }

    /// Why `--check` or a recovery drill fails. Only the first reason is returned. A drill's come
    /// first, because they apply without `--check`. Outdated states precede forgeable fallbacks,
    /// because a fallback can be removed only after the `rekey`.
    fn failure(&self, global: &Global, check: CheckingCommand) -> Option<Message> {
        let is_drill = global.recovery_identity.is_some();
        if is_drill && !self.has_state {
            return Some(message!(
                "found no state on which to test the recovery identity",
                help = "apply a module first, or name a directory that has a state"
            ));
        }

        // A drill reports any problem of a state's own in these words.
        if is_drill && self.outdated.count > 0 {
            let states = modules::count(self.outdated.count);
            return Some(message!(
                "the recovery identity does not decrypt {states}",
                help = "check the identity; after a change to the `recovery` block, run `{}`",
                command!("rekey")
            ));
        }

        if Kind::OutdatedState.fails(check) && self.without_current_generation > 0 {
            return Some(message!(
                "found {} without the current generation",
                modules::count(self.without_current_generation),
                help = "update your checkout; if it is current, have a member run `{}`, and follow its advice",
                command!("status --check")
            ));
        }

        if Kind::OutdatedState.fails(check) && self.outdated.count > 0 {
            return Some(self.outdated.failure());
        }

        if Kind::Exposure.fails(check) && !self.exposed.is_empty() {
            return Some(message!(
                "a secret is known outside its team",
                help = "run the commands in the warning above"
            ));
        }

        if Kind::Exposure.fails(check) && !self.omissions.is_empty() {
            return Some(message!(
                "cannot check whether another key file shares a team's secret",
                help = "repair or delete the files in the warning above, or make them readable",
                under = Rule::Unchecked
            ));
        }

        if !Kind::Forgeable.fails(check) {
            return None;
        }
        if self.with_forgeable_fallback.is_empty() {
            return self.has_stale_block.then(|| {
                message!(
                    "an `encryption` block accepts more than keyhost.hcl",
                    help = "delete or regenerate each block that is named above"
                )
            });
        }
        let mut message =
            message!("a fallback or an `encryption` block accepts data from outside the team");
        for advice in self.with_forgeable_fallback.values() {
            let advice = advice.clone().among_commands(self.command_count());
            let retire = advice.command(&command!("team retire --remove-fallbacks"));
            message = message.help(format!(
                "if the fallback is in keyhost's configuration, run `{retire}`; delete or regenerate any `encryption` block that is named above"
            ));
        }
        Some(message)
    }
}

/// Makes the command in a state's finding act on that state's key file, which `advice` selects.
fn aimed(mut finding: Finding, advice: &CommandContext) -> Finding {
    let advice = match finding.kind {
        Kind::UnretiredRemoval => Some(advice.clone()),
        // `init` finds every configuration, but cannot know the workspaces in a remote backend.
        Kind::List => advice.with_only_workspace(),
        _ => None,
    };
    if let Some(advice) = advice
        && let Detail::Message(message) = &mut finding.detail
    {
        // Other key files may get a command too, so each must leave the shell in its directory.
        let complete = |help: Advice| help.render(|plain| advice.script_line(plain)).into();
        *message = message.clone().map_advice(complete);
    }
    finding
}

/// The states that have a problem of their own, rather than one of a key file or a fallback. A
/// `rekey` is the usual remedy. A state is in at most one of `retired` and `undecryptable`.
#[derive(Default)]
struct OutdatedStates {
    count: usize,
    /// The advice for each one with a retired generation. A former member could have forged it, so
    /// the user must review it first.
    retired: Vec<Advice>,
    /// How many have no other problem than that this user cannot decrypt them. They may match the
    /// configuration.
    undecryptable: usize,
    has_unencrypted: bool,
    /// Other advice, if a `rekey` would fail, or could give one of the states another environment's
    /// key.
    instead_of_rekey: Option<Advice>,
}

impl OutdatedStates {
    fn add(&mut self, place: &Place<'_>, status: &tofu::Status) {
        self.count += 1;
        self.has_unencrypted |= !status.encrypted;
        if self.instead_of_rekey.is_none() {
            self.instead_of_rekey
                .clone_from(&status.details.instead_of_rekey);
        }

        if is_retired(status) {
            self.retired.push(recovery_advice(place.directory));
        } else if is_only_undecryptable(status) {
            self.undecryptable += 1;
        }
    }

    fn failure(&self) -> Message {
        let differing = self.count - self.undecryptable;
        let mut message = if differing == 0 {
            let states = modules::count(self.count);
            message!("cannot decrypt {states}")
        } else {
            message!(
                "the configuration differs from {}",
                modules::count(differing)
            )
        };

        if self.count > self.retired.len() {
            message = message.help(self.advice_for_unretired());
        }
        for advice in &self.retired {
            message = message.help(advice);
        }
        message
    }

    fn advice_for_unretired(&self) -> Advice {
        if let Some(advice) = &self.instead_of_rekey {
            return advice.clone();
        }
        // This user cannot rekey a state without decrypting it.
        if self.count == self.undecryptable + self.retired.len() {
            return "see the problem that is listed for each state".into();
        }

        let options = if self.has_unencrypted {
            " --migrate-from unencrypted"
        } else {
            ""
        };
        advice!(
            "if the configuration is current and you can decrypt the states, run `{}`",
            command!("rekey{options}")
        )
    }
}

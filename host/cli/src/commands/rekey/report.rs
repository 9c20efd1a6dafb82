//! Prints a line for each state of a rekey, and the totals at its end:
//!
//! ```text
//! [1/2] network: rekeyed
//!   removed member bob
//! [2/2] app: no state
//! 1 state rekeyed, 0 failed; 1 location had no state
//! ```

use std::collections::BTreeSet;

use keyhost_keys::migration::OtherMethod;
use keyhost_secrets::message::Message;
use keyhost_tofu::{RekeyOutcome, Rekeyed};

use super::follow_up::FollowUp;
use crate::advice::CommandContext;
use crate::cli::Rekey;
use crate::commands::init::guard::add_after_write;
use crate::error::{Error, Result};
use crate::modules::{self, Place};
use crate::stderr;

pub(super) struct Report<'a> {
    command: &'a Rekey,
    rekeyed: usize,
    /// The errors of the states that have failed, which have been printed.
    errors: Vec<Error>,
    /// The numbers of the backend locations that have been visited.
    locations: BTreeSet<usize>,
    /// Those in which some workspace has a state, or has failed.
    nonempty_locations: BTreeSet<usize>,
    follow_up: FollowUp,
}

impl<'a> Report<'a> {
    pub(super) fn new(command: &'a Rekey) -> Self {
        Self {
            command,
            rekeyed: 0,
            errors: Vec::new(),
            locations: BTreeSet::new(),
            nonempty_locations: BTreeSet::new(),
            follow_up: FollowUp::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.locations.is_empty()
    }

    pub(super) fn may_have_state(&self) -> bool {
        !self.nonempty_locations.is_empty()
    }

    /// Prints the result for one workspace. It comes with the context that aims a suggested command at
    /// that workspace's key file.
    pub(super) fn add(
        &mut self,
        place: &Place<'_>,
        result: Result<(RekeyOutcome, CommandContext)>,
    ) {
        let (location, _) = place.progress;
        self.locations.insert(location);

        let (outcome, advice) = match result {
            Ok(finished) => finished,
            Err(error) => {
                note_progress(place, "failed");
                stderr::error_with(&place.advice(), &error);
                self.errors.push(error);
                self.nonempty_locations.insert(location);
                return;
            }
        };

        if let Some(state) = &outcome.state {
            self.add_state(place, state);
            self.follow_up.add_team_key(state, &advice);
            self.nonempty_locations.insert(location);
        } else {
            note_progress(place, &place.no_state(&outcome.location));
        }
        self.follow_up.leftovers.extend(outcome.leftovers);
        add_after_write(outcome.unguarded);
    }

    fn add_state(&mut self, place: &Place<'_>, state: &Rekeyed) {
        let verb = match state.migrated_to {
            Some(OtherMethod::Unencrypted) if state.was_unencrypted => {
                return note_progress(place, "already unencrypted");
            }
            Some(OtherMethod::Unencrypted) => "decrypted",
            Some(_) => "migrated",
            None => "rekeyed",
        };
        self.rekeyed += 1;
        note_progress(place, &self.participle(verb));

        // keyhost does not know the readers of another method.
        if state.migrated_to.is_none() {
            for change in state.reader_changes.iter().chain(&state.context_changes) {
                stderr::note(&format!("  {change}"));
            }
        }
    }

    /// Prints the rest of the output, and returns every error that fails the command.
    ///
    /// `unlocated` describes the listed states that were not found. `scan_errors` have been printed.
    pub(super) fn finish(self, unlocated: Vec<Message>, scan_errors: Vec<Error>) -> Vec<Error> {
        let mut problems = self.follow_up.warn_about_files();
        problems.extend(unlocated);
        let problems: Vec<_> = problems.into_iter().map(Error::from).collect();
        for problem in &problems {
            stderr::error(problem);
        }

        self.note_totals();
        let errors: Vec<_> = [self.errors, scan_errors, problems]
            .into_iter()
            .flatten()
            .collect();

        let has_written = !self.command.dry_run && self.rekeyed > 0;
        self.follow_up.note_files();
        if has_written && self.command.migrate_to.is_none() {
            stderr::note(
                "note: old bucket versions, backups and commits are not re-encrypted; delete them or change the secrets in them",
            );
        }
        // A state that has failed, or was missed, may still need an earlier generation.
        if has_written && errors.is_empty() {
            self.follow_up.note_retirements();
        }
        self.follow_up.note_key_versions();
        errors
    }

    fn note_totals(&self) {
        let verb = match self.command.migrate_to {
            Some(_) => "migrated",
            None => "rekeyed",
        };
        stderr::note(&format!(
            "{} {}, {} failed{}",
            modules::count(self.rekeyed),
            self.participle(verb),
            self.errors.len(),
            modules::and_empty(self.locations.len() - self.nonempty_locations.len())
        ));
    }

    /// Turns "rekeyed" into "would be rekeyed" in a dry run.
    fn participle(&self, verb: &str) -> String {
        if self.command.dry_run {
            format!("would be {verb}")
        } else {
            verb.to_owned()
        }
    }
}

fn note_progress(place: &Place<'_>, outcome: &str) {
    let (number, total) = place.progress;
    stderr::note(&format!("[{number}/{total}] {}: {outcome}", place.name()));
}

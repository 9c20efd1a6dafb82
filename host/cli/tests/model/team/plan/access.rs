//! Plans the runs of `status --check --without`. The oracle decides their verdicts.

use super::{Action, Planner, operator};
use crate::model::OPERATOR;
use crate::team::case::{Apply, Name};
use crate::team::key_file::{KeyFile, Names};
use crate::team::refusal::Refusal;

/// The person or recovery key whose access is checked.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Who {
    pub(crate) name: Name,
    /// Whether keyhost is given the public key instead of the name.
    pub(crate) by_key: bool,
}

impl Planner {
    /// Checks someone whom as few key files as possible list, because their access is the least
    /// obvious.
    pub(super) fn check_access(&mut self, checkout: usize) {
        let listings = |who: &Who| self.model.listings(checkout, who.name);
        let who = self.candidates().into_iter().min_by_key(listings);
        if let Some(who) = who.filter(|_| self.checks_access) {
            let refusal = self.model.obstacles(checkout).next();
            self.push(operator(checkout), Action::CheckAccess(who), refusal);
        }
    }

    /// Ends a case by following the printed steps for someone. No keyhost command merges a branch
    /// or brings an absent state, so the operator does that first.
    pub(super) fn offboard(&mut self, checkout: usize) {
        let actor = operator(checkout);
        let who = self.candidates()[0];
        for from in 0..self.model.repository.checkouts {
            if self.model.obstacles(checkout).any(Refusal::needs_merge) {
                self.pull(actor, from);
            }
        }
        // The merge is refused if each side has its own passphrase.
        if self.model.obstacles(checkout).any(Refusal::needs_merge) {
            return;
        }
        for module in Vec::from_iter(self.model.stateless()) {
            self.apply(actor, module, Apply::SIMPLEST);
        }
        let refusal = self.model.obstacles(checkout).next();
        self.push(actor, Action::Offboard(who), refusal);
    }

    /// Everyone but the operator whom a key file has ever listed, in an order that varies.
    fn candidates(&self) -> Vec<Who> {
        let mut names = Names::from_iter(self.model.versions.iter().flat_map(KeyFile::names));
        names.remove(OPERATOR);
        let time = self.model.time;
        let count = names.len();
        let by_key = time / count % 2 == 1;
        let mut all = Vec::from_iter(names.into_iter().map(|name| Who { name, by_key }));
        all.rotate_left(time % count);
        all
    }
}

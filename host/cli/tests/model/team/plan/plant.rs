//! Plans the steps that replace a state with a forged one, and the commands that then run on it.

use super::{Action, Planner, operator};
use crate::model::OPERATOR;
use crate::team::case::{Actor, Apply, Forgery, Layout, Name, OUTSIDER, Probe};
use crate::team::key_file::{Names, Version};
use crate::team::model::{State, StateId};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Plant {
    pub(crate) state: StateId,
    pub(crate) forgery: Forgery,
    /// The genuine key file that the forger has, if any.
    pub(crate) version: Option<Version>,
}

impl Planner {
    pub(super) fn plant(
        &mut self,
        checkout: usize,
        module: usize,
        forgery: Forgery,
        probe: Probe,
        apply: Apply,
    ) {
        let victim = operator(checkout);
        let id = self.state_of(module, apply);
        let fallback = (Forgery::OwnTeam, OUTSIDER, None);
        let (forgery, person, version) = self.forger(victim, id, forgery).unwrap_or(fallback);
        let forged = State {
            version: version.filter(|_| forgery == Forgery::FormerMember),
            forgery: Some(forgery),
            revision: self.model.time,
            written: self.model.time,
            excluded: Names::new(),
        };
        let genuine = self.model.states.insert(id, forged);
        let plant = Plant {
            state: id,
            forgery,
            version,
        };
        self.push(Actor { person, checkout }, Action::Plant(plant), None);
        self.status(checkout);
        match probe {
            Probe::None => {}
            Probe::Rekey => self.rekey(victim),
            Probe::Retire => self.retire(victim, self.model.team_of(id)),
        }
        self.apply(victim, module, apply);
        // Restore the genuine state, unless keyhost accepted the forgery and has overwritten it.
        if self.model.states[&id].forgery.is_some() {
            self.model.states.remove(&id);
            self.model.states.extend(genuine.map(|state| (id, state)));
            self.push(victim, Action::Restore(id), None);
        }
    }

    /// Chooses the forger and their key file. Returns `None` if this forgery is not possible.
    fn forger(
        &self,
        victim: Actor,
        id: StateId,
        forgery: Forgery,
    ) -> Option<(Forgery, Name, Option<Version>)> {
        let model = &self.model;
        let team = self.model.team_of(id);
        let (person, version) = match forgery {
            Forgery::Plaintext | Forgery::PublicKeys | Forgery::OwnTeam => (OUTSIDER, None),
            Forgery::ParentKey if !model.repository.has_parent(team) => return None,
            Forgery::ParentKey if model.repository.layout == Layout::AgeParent => (OUTSIDER, None),
            Forgery::ParentKey => (OPERATOR, Some(model.checkouts[victim.checkout][0])),
            Forgery::SwappedRecovery | Forgery::CopiedMetadata => {
                // These forgeries reuse part of the genuine state. The victim must accept that
                // state, or a refusal of the forgery would prove nothing.
                let is_readable =
                    model.states.contains_key(&id) && model.refusal(victim, id).is_none();
                is_readable.then_some((OUTSIDER, None))?
            }
            Forgery::FormerMember => {
                let file = model.file(victim.checkout, team);
                file.history.iter().rev().find_map(|version| {
                    let mut former = model.versions[*version].members.difference(&file.members);
                    Some((*former.next()?, Some(*version)))
                })?
            }
        };
        Some((forgery, person, version))
    }
}

//! The expected states after a step. Nothing here runs a program.

use std::collections::{BTreeMap, BTreeSet};

use super::case::{Key, Repository, Source, ZONES};
use crate::case::ROOT;
use crate::model::{OPERATOR, Readers};

/// A workspace, or a backend location.
pub(crate) type Place = &'static str;

/// The first workspace, and the default of `var.env`.
pub(crate) const DEFAULT: &str = "default";
pub(crate) const WORKSPACES: [Place; 3] = [DEFAULT, "staging", "live"];
pub(crate) const LOCATIONS: [Place; 2] = ["blue", "green"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct StateId {
    pub(crate) module: usize,
    pub(crate) place: Place,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct State {
    pub(crate) readers: Readers,
    pub(crate) revision: usize,
    pub(crate) has_resource: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Model {
    pub(crate) repository: Repository,
    pub(crate) states: BTreeMap<StateId, State>,
    /// The selected workspace or the initialized location of each module.
    pub(crate) selected: Vec<Place>,
    /// The workspaces that exist, with or without a state, apart from the default ones.
    pub(crate) workspaces: BTreeSet<StateId>,
}

impl Model {
    pub(crate) fn new(repository: &Repository) -> Self {
        let mut model = Self {
            repository: repository.clone(),
            states: BTreeMap::new(),
            selected: Vec::new(),
            workspaces: BTreeSet::new(),
        };
        let modules = 0..repository.modules.len();
        model.selected = modules.map(|it| model.places(it)[0].place).collect();
        model
    }

    /// Every state that the module can have.
    pub(crate) fn places(&self, module: usize) -> Vec<StateId> {
        let places: &[Place] = match self.repository.modules[module].has_locations() {
            true => &LOCATIONS,
            false => &WORKSPACES,
        };
        let id = |place: &Place| StateId { module, place };
        places.iter().map(id).collect()
    }

    pub(crate) fn current(&self, module: usize) -> StateId {
        let place = self.selected[module];
        StateId { module, place }
    }

    pub(crate) fn name(&self, id: StateId) -> String {
        let directory = self.repository.modules[id.module].directory();
        format!("the state of {directory} in {}", id.place)
    }

    /// The readers that the configuration specifies. Of the command, only its variables matter.
    pub(crate) fn configured_readers(&self, id: StateId, sources: &BTreeSet<Source>) -> Readers {
        let module = &self.repository.modules[id.module];
        let (zone, config) = self.repository.nearest(module.zone);
        let list = match config.key {
            Key::Fixed | Key::Team => DEFAULT,
            Key::Workspace => id.place,
            Key::Variable if module.has_locations() => id.place,
            Key::Variable => sources.last().map_or(DEFAULT, |source| source.value()),
        };
        readers(zone, list)
    }

    /// Whether `module` must refuse a state that was written for `other`. The operator can decrypt
    /// every `age` key, so only its address tells it apart.
    pub(crate) fn refuses_key_of(&self, module: usize, other: usize) -> bool {
        let nearest = |it: usize| self.repository.nearest(self.repository.modules[it].zone);
        let ((zone, own), (other_zone, other)) = (nearest(module), nearest(other));
        let is_distinct = other.key == Key::Team || own.label != other.label;
        zone != other_zone && (own.key == Key::Team || own.enforced && is_distinct)
    }
}

/// The names of the recipients files that a key can select.
pub(crate) fn lists(key: Key) -> Vec<&'static str> {
    match key {
        Key::Fixed | Key::Team => vec![DEFAULT],
        Key::Workspace => WORKSPACES.to_vec(),
        Key::Variable => [&[DEFAULT][..], &LOCATIONS, &Source::ALL.map(Source::value)].concat(),
    }
}

/// The readers in a recipients file. They are named after its zone and the file, so that the
/// readers of a state reveal which file was used.
pub(crate) fn readers(zone: usize, list: &str) -> Readers {
    let zone = if zone == ROOT { "root" } else { ZONES[zone] };
    [OPERATOR, zone, list].map(str::to_owned).into()
}

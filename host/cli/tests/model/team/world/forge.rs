//! Plants forged states. The forger applies a module of their own, and copies the resulting state
//! over the victim's.

use std::fs;

use super::World;
use crate::failure::{Checked, Failure, ensure};
use crate::files::MAIN;
use crate::team::case::{Forgery, OUTSIDER};
use crate::team::commands;
use crate::team::envelope::{Envelope, RECOVERY_ENTRY, TEAM_ENTRY};
use crate::team::files::{self, CONFIGURATION, KEY_FILE};
use crate::team::model::{Model, StateId};
use crate::team::plan::{Plant, Stage};

impl World {
    pub(super) fn plant(&mut self, stage: &Stage, plant: &Plant) -> Checked {
        let model = &stage.model;
        let forged = self.forge(stage, plant)?;
        let genuine = self.state_file(model, plant.state);
        let planted = match plant.forgery {
            Forgery::SwappedRecovery => transplant(RECOVERY_ENTRY, &forged, &genuine),
            Forgery::CopiedMetadata => transplant(TEAM_ENTRY, &genuine, &forged),
            _ => Some(forged),
        };
        ensure!(
            planted.is_some(),
            Unreadable,
            "a state lacks a metadata entry"
        );
        let name = model.name(plant.state);
        self.transcript
            .comment(&format!("plant that as {name}: {:?}", plant.forgery));
        self.overwrite(model, plant.state, &planted.unwrap_or_default());
        Ok(())
    }

    pub(super) fn restore(&mut self, model: &Model, id: StateId) {
        self.transcript
            .comment(&format!("restore {}", model.name(id)));
        match model.states.get(&id) {
            Some(state) => self.overwrite(model, id, &self.written[&(id, state.written)]),
            None => fs::remove_file(self.state_path(model, id)).expect("remove a state"),
        }
    }

    /// The backup goes too: the model assumes that whoever can read a state can read its backup.
    fn overwrite(&self, model: &Model, id: StateId, contents: &[u8]) {
        let path = self.state_path(model, id);
        fs::create_dir_all(path.parent().expect("a parent")).expect("create a directory");
        let backup = path.with_extension("tfstate.backup");
        if backup.exists() {
            fs::remove_file(backup).expect("remove a backup");
        }
        fs::write(path, contents).expect("write a state");
    }

    fn forge(&mut self, stage: &Stage, plant: &Plant) -> Result<Vec<u8>, Failure> {
        let model = &stage.model;
        let name = format!("forgery-{}", model.time);
        let directory = self.sandbox.root.join(&name);
        fs::create_dir(&directory).expect("create a directory");
        fs::write(directory.join("main.tf"), MAIN).expect("write a module");
        let team = model.team_of(plant.state);
        let mut readers = model.file(stage.actor.checkout, team).names();
        readers.insert(OUTSIDER);
        let copy = |from: &str| {
            let key_file = plant.version.map(commands::archived);
            let key_file = key_file.map(|path| format!("cp {path} {KEY_FILE} && "));
            let key_file = key_file.unwrap_or_default();
            format!("cp $CHECKOUT/{from}/{CONFIGURATION} . && {key_file}keyhost exec -- ")
        };
        let prefix = match plant.forgery {
            Forgery::Plaintext => String::new(),
            Forgery::PublicKeys => {
                let configuration = files::age_configuration(readers, &self.oracle.identities);
                fs::write(directory.join(CONFIGURATION), configuration).expect("write a file");
                "keyhost exec -- ".to_owned()
            }
            Forgery::ParentKey => copy("."),
            Forgery::FormerMember => copy(model.repository.teams()[team]),
            Forgery::OwnTeam | Forgery::SwappedRecovery | Forgery::CopiedMetadata => {
                format!(
                    "keyhost team {} && keyhost exec -- ",
                    commands::init_arguments(&readers)
                )
            }
        };
        let apply = format!("tofu apply -auto-approve -var revision={}", model.time);
        self.expect(stage, &format!("cd ../{name} && {prefix}{apply}"))?;
        Ok(fs::read(directory.join("terraform.tfstate")).expect("read the forged state"))
    }
}

/// Returns the state `recipient` with its metadata entry `name` replaced by the one from the state
/// `donor`. Returns `None` unless both states have that entry.
fn transplant(name: &str, donor: &[u8], recipient: &[u8]) -> Option<Vec<u8>> {
    let entry = Envelope::parse(donor).entries(name).pop()?;
    let mut envelope = Envelope::parse(recipient);
    envelope.replace(name, &entry);
    envelope
        .entries(name)
        .contains(&entry)
        .then(|| envelope.to_json().into())
}

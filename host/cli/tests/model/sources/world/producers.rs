//! Writes the states that the data sources read. Each comes from an apply in a module of its own.

use std::fs;
use std::path::Path;

use super::World;
use crate::failure::Checked;
use crate::files::{Files, MAIN};
use crate::model::OPERATOR;
use crate::sources::case::{Key, SOURCES};
use crate::sources::files::{self, NETWORK};
use crate::sources::model::{Model, State};
use crate::team::case::OUTSIDER;
use crate::team::commands::{as_person, init_arguments};
use crate::team::files::{CONFIGURATION, KEY_FILE};

impl World {
    pub(super) fn store(&mut self, model: &Model, source: usize) -> Checked {
        let state = model.states[source];
        let name = SOURCES[source];
        let revision = files::revision(state);
        let directory = format!("../{revision}");
        let produced = self
            .sandbox
            .checkout
            .join(&directory)
            .join("terraform.tfstate");
        if !produced.exists() {
            self.produce(model, state, &directory)?;
            // Omit the setup from the failure report.
            self.transcript.lines.pop();
        }
        self.transcript
            .comment(&format!("{name} now has the state {revision}"));
        fs::copy(produced, files::state_path(&self.sandbox, source)).expect("copy a state");
        Ok(())
    }

    fn produce(&mut self, model: &Model, state: State, directory: &str) -> Checked {
        let path = |name| Path::new(directory).join(name);
        let mut files = Files::from([(path("main.tf"), MAIN.to_owned())]);
        let revision = files::revision(state);
        let mut apply = format!("tofu apply -auto-approve -var revision={revision}");
        if state.key != Key::Unencrypted {
            let configuration = files::producer(model, state, &self.identities);
            files.insert(path(CONFIGURATION), configuration);
            apply = format!("{}keyhost exec -- {apply}", obtain_key_file(model, state));
        }
        self.sandbox.write(&files);
        let person = if state.is_forged { OUTSIDER } else { OPERATOR };
        self.expect(
            &as_person(person, &format!("cd {directory} && {apply}")),
            &[],
        )
    }
}

/// The start of a command line that gives the producer a team key file, if it needs one.
fn obtain_key_file(model: &Model, state: State) -> String {
    if !model.is_team(state.key) {
        return String::new();
    }
    if state.is_forged {
        let init = init_arguments(&[OPERATOR, OUTSIDER].into());
        return format!("keyhost team {init} && ");
    }
    let directory = match state.key {
        Key::Own => files::zone(model),
        Key::Network => NETWORK,
        _ => ".",
    };
    format!("cp $CHECKOUT/{directory}/{KEY_FILE} . && ")
}

//! Performs the actions of a plan with the real programs, and compares each result with the model.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::case::{Caller, Key};
use super::launch::{Launch, Verb};
use super::model::{self, Model, StateId};
use super::plan::{Action, Stage};
use super::{commands, files, rules};
use crate::failure::{Checked, Counterexample, ensure};
use crate::identities::Identities;
use crate::sandbox::{Output, Sandbox};
use crate::transcript::Transcript;

struct World {
    sandbox: Sandbox,
    identities: Identities,
    transcript: Transcript,
}

pub(crate) fn run(stages: &[Stage]) -> Result<(), Counterexample<Stage>> {
    let sandbox = Sandbox::new();
    let names = stages[0].model.repository.zones().flat_map(|(zone, it)| {
        let lists = model::lists(it.key).into_iter();
        lists.flat_map(move |list| model::readers(zone, list))
    });
    let world = World {
        identities: Identities::generate(&sandbox.identities(), names.collect()),
        sandbox,
        transcript: Transcript::default(),
    };
    Counterexample::find(stages, world, World::perform, |world| world.transcript)
}

impl World {
    fn perform(&mut self, Stage { action, model }: &Stage) -> Checked {
        match action {
            Action::Create => self.create(model)?,
            Action::Tofu(launch) => self.tofu(model, launch)?,
            Action::Status(module, caller, refusal) => {
                let output = self.shell(&commands::status(&model.repository, *module, caller));
                self.transcript.check_outcome(output.succeeded, *refusal)?;
            }
        }
        self.check_states(model)
    }

    fn shell(&mut self, command: &str) -> Output {
        self.transcript.run(&self.sandbox, command)
    }

    fn create(&mut self, model: &Model) -> Checked {
        let repository = &model.repository;
        let files = files::render(repository, &self.identities);
        self.sandbox.write(&files);
        for (zone, _) in repository.zones().filter(|(_, it)| it.key == Key::Team) {
            let output = self.shell(&commands::create_team(zone));
            ensure!(output.succeeded, UnexpectedFailure, "the setup failed");
        }
        if let Some(script) = commands::create_repositories(repository.tree) {
            self.sandbox.prepare(&script);
        }
        Ok(())
    }

    fn tofu(&mut self, model: &Model, launch: &Launch) -> Checked {
        let imported = self.sandbox.root.join(commands::IMPORTED);
        fs::write(imported, files::imported_state(launch.revision)).expect("write a state");
        let Verb::OutputOf(donor) = launch.verb else {
            return self.launch(model, launch);
        };
        let (path, name) = (self.state_path(model, launch.state), model.name(donor));
        self.transcript
            .comment(&format!("plant {name} for the next command"));
        let genuine = fs::read(&path).unwrap_or_default();
        fs::copy(self.state_path(model, donor), &path).expect("copy a state");
        self.launch(model, launch)?;
        fs::write(path, genuine).expect("restore a state");
        Ok(())
    }

    fn launch(&mut self, model: &Model, launch: &Launch) -> Checked {
        let (before, outcome) = (self.state_files(model), &launch.outcome);
        let mut output = self.start(model, launch, &launch.caller);
        ensure!(
            !output.succeeded || !outcome.must_fail,
            MissingRefusal,
            "the command must be refused: {:?}",
            outcome.causes
        );
        if !output.succeeded {
            self.transcript.check_any_cause(&outcome.causes)?;
            ensure!(
                self.state_files(model) == before && !self.transcript.changed_a_resource(),
                SideEffect,
                "the refusal came after a state or resource had changed"
            );
            if outcome.must_fail {
                return Ok(());
            }
            // The model cannot know whether keyhost uses its right to refuse, so it has assumed
            // that the command succeeds. Make that true.
            let caller = rules::reliable(&model.repository, launch.state.module, &launch.caller);
            output = self.start(model, launch, &caller);
            ensure!(output.succeeded, UnexpectedFailure, "the command failed");
        }
        if launch.verb == Verb::Output {
            let outputs: Value = serde_json::from_str(&output.stdout).unwrap_or_default();
            let expected = model.states[&launch.state].revision.to_string();
            let is_current = outputs["revision"]["value"] == expected;
            ensure!(is_current, Unreadable, "the revision must be {expected}");
        }
        Ok(())
    }

    fn start(&mut self, model: &Model, launch: &Launch, caller: &Caller) -> Output {
        let Some(omit) = caller.omitted.map(commands::omit_configuration) else {
            return self.shell(&commands::tofu(model, launch, caller));
        };
        self.sandbox.prepare(&omit);
        self.transcript
            .comment(&format!("for the next command: {omit}"));
        let output = self.shell(&commands::tofu(model, launch, caller));
        self.sandbox.prepare("git sparse-checkout disable");
        output
    }

    fn state_path(&self, model: &Model, id: StateId) -> PathBuf {
        let path = files::state_path(&model.repository, id);
        self.sandbox.checkout.join(path)
    }

    /// The contents of the existing states.
    fn state_files(&self, model: &Model) -> BTreeMap<StateId, Vec<u8>> {
        let ids = (0..model.selected.len()).flat_map(|module| model.places(module));
        let files = ids.filter_map(|id| Some((id, fs::read(self.state_path(model, id)).ok()?)));
        // An empty file is not a state: the local backend creates one in order to lock it.
        files.filter(|(_, contents)| !contents.is_empty()).collect()
    }

    fn check_states(&mut self, model: &Model) -> Checked {
        let mut files = self.state_files(model);
        for (id, expected) in &model.states {
            let (name, file) = (model.name(*id), files.remove(id));
            self.identities.check_state(
                &name,
                file.as_deref(),
                &expected.readers,
                expected.revision,
            )?;
        }
        let others: Vec<_> = files.keys().map(|id| model.name(*id)).collect();
        ensure!(others.is_empty(), SideEffect, "{others:?} must not exist");
        Ok(())
    }
}

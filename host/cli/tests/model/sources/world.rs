//! Performs the actions of a plan with the real programs, and compares each result with the model.

mod producers;
mod reads;

use std::fs;
use std::path::{Path, PathBuf};

use super::case::{Kind, WriteFault};
use super::commands;
use super::files::{self, CONSUMER, NETWORK, PEOPLE};
use super::model::Model;
use super::plan::{Action, Stage};
use super::refusal::Refusal;
use crate::failure::{Checked, Counterexample, ensure};
use crate::files::{Files, MAIN};
use crate::identities::Identities;
use crate::model::OPERATOR;
use crate::sandbox::Sandbox;
use crate::team::commands::init_arguments;
use crate::transcript::Transcript;

/// The output in the consumer's state.
const REVISION: &str = "consumer";

struct World {
    sandbox: Sandbox,
    identities: Identities,
    transcript: Transcript,
    /// The consumer's state, which no action changes.
    state: Vec<u8>,
}

pub(crate) fn run(stages: &[Stage]) -> Result<(), Counterexample<Stage>> {
    let sandbox = Sandbox::new();
    let world = World {
        identities: Identities::generate(&sandbox.identities(), PEOPLE.map(str::to_owned).into()),
        sandbox,
        transcript: Transcript::default(),
        state: Vec::new(),
    };
    Counterexample::find(stages, world, World::perform, |world| world.transcript)
}

impl World {
    fn perform(&mut self, Stage { action, model }: &Stage) -> Checked {
        let zone = files::zone(model);
        match *action {
            Action::Create => self.create(model)?,
            Action::Store(source) => self.store(model, source)?,
            Action::Write(ref change) => {
                self.transcript.comment(change);
                self.configure(model);
            }
            Action::Regenerate(fault) => {
                let cause = fault.map(|fault| match fault {
                    WriteFault::Fails => Refusal::WriteError,
                    WriteFault::Killed => Refusal::Killed,
                });
                self.expect(&commands::regenerate(fault), cause.as_slice())?;
            }
            Action::Plan(start, None) => self.plan(model, start)?,
            Action::Plan(start, Some(fault)) => self.faulty_plan(model, start, fault)?,
            Action::Status => {
                let status = format!("cd {zone} && keyhost status --check");
                self.expect(&status, &model.problems())?;
            }
            Action::Retire { removes_fallbacks } => {
                let retire = commands::retire(zone, removes_fallbacks);
                self.expect(&retire, &model.problems())?;
            }
        }
        ensure!(
            self.read_state() == self.state,
            SideEffect,
            "the consumer's state has changed"
        );
        Ok(())
    }

    /// Runs a command, which must name all of the causes, and succeed if there is none.
    fn expect(&mut self, command: &str, causes: &[Refusal]) -> Checked {
        let succeeded = self.transcript.run(&self.sandbox, command).succeeded;
        let transcript = &self.transcript;
        let mut causes = causes.iter().copied();
        transcript.check_outcome(succeeded, causes.next())?;
        causes.try_for_each(|cause| transcript.check_cause(cause))
    }

    fn configure(&self, model: &Model) {
        let files = files::configurations(model, &self.identities);
        self.sandbox.write(&files);
    }

    fn state_path(&self) -> PathBuf {
        self.sandbox
            .checkout
            .join(CONSUMER)
            .join("terraform.tfstate")
    }

    fn read_state(&self) -> Vec<u8> {
        fs::read(self.state_path()).unwrap_or_default()
    }

    fn create(&mut self, model: &Model) -> Checked {
        self.sandbox.prepare("git init -q");
        let main = (Path::new(CONSUMER).join("main.tf"), MAIN.to_owned());
        self.sandbox.write(&Files::from([main]));
        // The nested team comes first, while no parent has a configuration.
        let teams = [
            (files::zone(model), model.has_team()),
            (
                ".",
                model.parent.is_some_and(|root| root.kind == Kind::Team),
            ),
            (NETWORK, true),
        ];
        let init = init_arguments(&[OPERATOR].into());
        for (directory, _) in teams.into_iter().filter(|(_, exists)| *exists) {
            let init = format!("mkdir -p {directory} && cd {directory} && keyhost team {init}");
            self.expect(&format!("{init} --no-guard"), &[])?;
        }
        self.configure(model);
        let guard = format!("keyhost init --print guard >{CONSUMER}/keyhost_override.tf");
        self.expect(&guard, &[])?;
        // The data sources come after the apply, so that every plan shows their values as new.
        // Outside automation, this adds the module to the team key's list.
        let apply = format!(
            "unset TF_IN_AUTOMATION && cd {CONSUMER} && keyhost exec -- tofu apply -auto-approve -var revision={REVISION}"
        );
        self.expect(&apply, &[])?;
        self.state = self.read_state();
        self.sandbox
            .write(&files::data_sources(model, &self.sandbox));
        if model.block.is_some() {
            self.expect(&commands::regenerate(None), &[])?;
        }
        self.transcript.lines.clear();
        model
            .sources()
            .try_for_each(|source| self.store(model, source))
    }
}

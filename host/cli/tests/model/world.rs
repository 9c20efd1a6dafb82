//! Performs the actions of a plan with the real programs, and compares each result with the model.

pub(crate) mod report;
mod rules;
mod states;

use std::{fs, mem};

use self::rules::Before;
use crate::case::{Download, Edit, Protection};
use crate::commands;
use crate::failure::{Checked, Counterexample, ensure};
use crate::files::{self, Files};
use crate::identities::Identities;
use crate::model::{AUDITOR, DECOY, MEMBERS, Model, Readers, Refusal};
use crate::plan::{Action, Launch, Rekey, Stage};
use crate::sandbox::{Output, Sandbox};
use crate::transcript::Transcript;

struct World {
    sandbox: Sandbox,
    identities: Identities,
    transcript: Transcript,
    /// The model after the previous step.
    model: Model,
}

pub(crate) fn run(stages: &[Stage]) -> Result<(), Counterexample<Stage>> {
    let sandbox = Sandbox::new();
    let lists = stages.iter().flat_map(|stage| stage.model.lists.values());
    let mut names: Readers = lists.flatten().cloned().collect();
    names.extend(
        MEMBERS
            .into_iter()
            .chain([AUDITOR, DECOY])
            .map(str::to_owned),
    );
    let world = World {
        identities: Identities::generate(&sandbox.identities(), names),
        sandbox,
        transcript: Transcript::default(),
        model: stages[0].model.clone(),
    };
    Counterexample::find(stages, world, World::perform, |world| world.transcript)
}

impl World {
    fn perform(&mut self, stage: &Stage) -> Checked {
        let before = Before {
            files: self.state_files(&self.model),
            model: mem::replace(&mut self.model, stage.model.clone()),
        };

        // A broken rule says more than the difference from the model that it causes.
        let outcome = self.act(stage);
        self.check_rules(stage, &before).and(outcome)
    }

    fn act(&mut self, Stage { action, model }: &Stage) -> Checked {
        match action {
            Action::Create => self.create(model)?,
            Action::Write(change) => {
                self.transcript.comment(change);
                self.sandbox.write(&self.files(model));
            }
            Action::Touch => self.succeed(&commands::touch(&model.repository))?,
            Action::FreshClone => {
                self.transcript
                    .comment("commit, and continue in a fresh clone");
                self.sandbox.clone_checkout(model.clones);
            }
            Action::Publish(published) => self.publish(published),
            Action::Merge => self.succeed("git merge -q origin/HEAD")?,
            Action::Initialize(unit, download) => {
                self.succeed(&commands::initialize(&model.repository, *unit, *download))?;
            }
            Action::Deinitialize(module) => {
                let directory = model.repository.modules[*module].directory();
                self.succeed(&format!("rm -rf {directory}/.terraform"))?;
            }
            Action::Apply(launch) => return self.apply(model, launch),
            Action::Rekey(rekey) => return self.rekey(model, *rekey),
            Action::Status(download) => self.status(model, *download)?,
        }
        self.check_states(model, &model.locations())
    }

    fn files(&self, model: &Model) -> Files {
        files::render(model, &self.sandbox.backend(), &self.identities)
    }

    fn shell(&mut self, command: &str) -> Output {
        self.transcript.run(&self.sandbox, command)
    }

    fn succeed(&mut self, command: &str) -> Checked {
        ensure!(
            self.shell(command).succeeded,
            UnexpectedFailure,
            "the command failed"
        );
        Ok(())
    }

    fn create(&mut self, model: &Model) -> Checked {
        let repository = &model.repository;
        self.sandbox.prepare("git init -q");
        self.sandbox.write(&self.files(model));
        for (index, module) in repository.modules.iter().enumerate() {
            if !module.is_terragrunt() && module.protection != Protection::Block {
                self.succeed(&commands::print(
                    repository,
                    index,
                    "guard",
                    "keyhost_override.tf",
                ))?;
            }
            if module.has_block() {
                self.succeed(&commands::print(repository, index, "hcl", "encryption.tf"))?;
            }
        }
        self.transcript.lines.clear();
        Ok(())
    }

    fn publish(&mut self, published: &Model) {
        self.transcript
            .comment("the default branch gets a nested keyhost.hcl");
        let sandbox = &self.sandbox;
        sandbox.commit();
        sandbox.write(&self.files(published));
        sandbox.commit();

        sandbox.fetch_default_branch(&sandbox.checkout, &sandbox.checkout);
        sandbox.prepare("git reset -q --hard HEAD~");
    }

    fn apply(&mut self, model: &Model, launch: &Launch) -> Checked {
        let files = self.files(model);
        if launch.edit == Some(Edit::Change) {
            let path = files::config_path(model.repository.zone_of(launch.state.module));
            let edited = self.sandbox.root.join(commands::EDITED);
            fs::write(edited, &files[&path]).expect("write the edited configuration");
        }
        let before = self.state_files(model);
        let commands = commands::apply(model, launch);
        let succeeded = commands.iter().all(|command| self.shell(command).succeeded);
        if !succeeded && launch.refusal == Some(Refusal::ParentKey) {
            // The parent's key has other readers too, and either refusal may come first.
            self.transcript
                .check_any_cause(&[Refusal::ParentKey, Refusal::ReaderChange])?;
        } else {
            self.transcript.check_outcome(succeeded, launch.refusal)?;
        }
        if launch.refusal.is_none() {
            self.check_states(model, &model.locations())?;
            // An apply without `keyhost exec` has just used the module's committed `encryption`
            // block, so checking that block would add nothing.
            return if launch.plain {
                Ok(())
            } else {
                self.check_blocks(model, &[launch.state])
            };
        }
        ensure!(
            self.state_files(model) == before,
            SideEffect,
            "a refused apply changed a state"
        );
        let is_late = self.transcript.changed_a_resource();
        ensure!(
            !is_late,
            SideEffect,
            "the refusal came after a resource had changed"
        );
        // If `init` was refused, the script ended before it edited the configuration. Make the edit
        // here, so that the checkout matches the model.
        self.sandbox.write(&files);
        Ok(())
    }

    fn rekey(&mut self, model: &Model, rekey: Rekey) -> Checked {
        let states = self.state_files(model);
        let data = self.data_files(model);
        let output = self.shell(&commands::rekey(&model.repository, rekey));
        let refused = rekey.refused(model);
        match rekey.only {
            None if model.is_incomplete() => {}
            // A command for one state reports only the gaps of its module, apart from a wildcard.
            only => {
                let gap = model.gaps().into_iter().find(|(module, cause)| {
                    only.is_some_and(|id| id.module == *module) && *cause != Refusal::Wildcard
                });
                let cause = gap.map(|(_, cause)| cause);
                let cause = cause.or(refused.first().map(|(_, cause)| *cause));
                self.transcript.check_outcome(output.succeeded, cause)?;
            }
        }
        if rekey.only.is_none() {
            report::check_gaps(model, &output)?;
            for (_, cause) in model.gaps() {
                self.transcript.check_cause(cause)?;
            }
        }

        let after = self.state_files(model);
        let mut moved = rekey.covered(model);
        for (id, cause) in &refused {
            moved.retain(|other| other != id);
            // A unit may fail for its dependency before its own state is examined.
            if *cause == Refusal::ParentKey || !model.is_blocked(id.module) {
                self.transcript.check_cause(*cause)?;
            }
        }
        let mut others = states.keys().filter(|id| !moved.contains(id));
        ensure!(
            others.all(|id| states.get(id) == after.get(id)),
            SideEffect,
            "rekey changed a state that it must refuse, or does not cover"
        );

        // If a unit's dependency is refused, `rekey` may fail for the unit too. Its state is checked
        // after the last command that follows.
        moved.retain(|id| !model.is_blocked(id.module));
        self.check_states(model, &moved)?;
        ensure!(
            self.data_files(model) == data,
            SideEffect,
            "rekey changed a .terraform directory"
        );
        self.check_blocks(model, &moved)
    }

    fn status(&mut self, model: &Model, download: Download) -> Checked {
        let states = self.state_files(model);
        let data = self.data_files(model);
        let output = self.shell(&commands::status(&model.repository, download));
        report::check_status(model, &self.sandbox, &output)?;
        for cause in model.problems() {
            self.transcript.check_cause(cause)?;
        }
        ensure!(
            self.state_files(model) == states,
            SideEffect,
            "status changed a state"
        );
        ensure!(
            self.data_files(model) == data,
            SideEffect,
            "status changed a .terraform directory"
        );
        Ok(())
    }
}

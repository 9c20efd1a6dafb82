//! Performs the actions of a plan with the real programs, and compares each result with the model.

pub(crate) mod report;
mod states;

use std::fs;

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
    };
    Counterexample::find(stages, world, World::perform, |world| world.transcript)
}

impl World {
    fn perform(&mut self, Stage { action, model }: &Stage) -> Checked {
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
        self.transcript.check_outcome(succeeded, launch.refusal)?;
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
        let covered = model.covered();
        let refused: Vec<_> = covered
            .iter()
            .filter(|id| model.needs_migration(**id))
            .collect();
        let must_fail = !refused.is_empty() || !model.gaps().is_empty();
        ensure!(
            output.succeeded || must_fail,
            UnexpectedFailure,
            "rekey failed"
        );
        ensure!(
            refused.is_empty() || !output.succeeded,
            MissingRefusal,
            "rekey accepted a parent's key"
        );
        if !refused.is_empty() {
            self.transcript.check_cause(Refusal::ParentKey)?;
        }
        report::check_gaps(model, &output)?;
        for (_, cause) in model.gaps() {
            self.transcript.check_cause(cause)?;
        }
        let after = self.state_files(model);
        let is_intact = refused.iter().all(|id| states.get(id) == after.get(id));
        ensure!(
            is_intact,
            SideEffect,
            "rekey changed a state that it must refuse"
        );
        // If a unit's dependency is refused, `rekey` may fail for the unit too. Skip both states
        // here: they are checked after the `--migrate-from parent` run that follows.
        let mut locations = model.locations();
        locations.retain(|id| refused.is_empty() || !model.is_blocked(id.module));
        self.check_states(model, &locations)?;
        ensure!(
            self.data_files(model) == data,
            SideEffect,
            "rekey changed a .terraform directory"
        );
        self.check_blocks(model, &covered)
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

//! Runs `tofu plan`, and checks which data sources have read their states.

use std::fs;

use keyhost_secrets::message::shell_word;

use super::{REVISION, World};
use crate::failure::{Checked, ensure};
use crate::rules::Rule;
use crate::sources::case::{ReadFault, SOURCES, Start};
use crate::sources::commands;
use crate::sources::files::{self, CONSUMER};
use crate::sources::model::{Model, Verdict};

impl World {
    pub(super) fn plan(&mut self, model: &Model, start: Start) -> Checked {
        let output = self.transcript.run(&self.sandbox, &commands::plan(start));
        self.check_nothing_refused_was_read(model, start)?;
        if let refusal @ Some(_) = model.refusal(start) {
            return self.transcript.check_outcome(output.succeeded, refusal);
        }
        for source in model.sources() {
            let name = SOURCES[source];
            match model.verdict(start, source) {
                Verdict::Read => {
                    ensure!(
                        self.has_read(source),
                        UnexpectedFailure,
                        "{name} must read its state"
                    );
                }
                Verdict::Refused(cause) => {
                    self.transcript
                        .check_outcome(output.succeeded, Some(cause))?;
                    let error = format!("{name}: Unable to read remote state");
                    ensure!(
                        self.transcript.says(&error),
                        WrongCause,
                        "no error names {name}"
                    );
                }
            }
        }
        if model.sources().all(|source| self.has_read(source)) {
            ensure!(output.succeeded, UnexpectedFailure, "the plan failed");
            for (name, state) in SOURCES.iter().zip(&model.states) {
                let value = format!("{name}:{}", files::revision(*state));
                let is_planned = self.transcript.says(&value);
                ensure!(is_planned, Unreadable, "the plan lacks {value}");
            }
        }
        Ok(())
    }

    /// The plan may end either way, because `tofu` tries further methods, and keyhost works
    /// without an agent.
    pub(super) fn faulty_plan(&mut self, model: &Model, start: Start, fault: ReadFault) -> Checked {
        let directory = self.sandbox.root.join("faults");
        fs::create_dir(&directory).expect("create a directory");
        for (name, script) in commands::STAND_INS {
            // A file that this process opens for writing can leak into another thread's child, and
            // cannot be executed meanwhile.
            let path = format!("$SANDBOX/faults/{name}");
            let script = shell_word(script);
            self.sandbox
                .prepare(&format!("printf %s {script} >{path} && chmod +x {path}"));
        }
        self.transcript
            .run(&self.sandbox, &commands::faulty_plan(start, fault));
        ensure!(
            directory.join("struck").exists(),
            UnexpectedFailure,
            "tofu did not start keyhost for a remote state"
        );
        fs::remove_dir_all(directory).expect("remove a directory");
        self.check_nothing_refused_was_read(model, start)?;
        self.check_rewritten_state()
    }

    /// An interrupted `tofu` writes its state again, even in a plan. Checks that copy, and puts the
    /// original back, whose readers the model knows.
    fn check_rewritten_state(&mut self) -> Checked {
        let state = self.read_state();
        if state == self.state {
            return Ok(());
        }
        let is_encrypted = self.identities.decrypt(&state).is_some();
        ensure!(
            is_encrypted,
            Unreadable,
            "the consumer's state is empty or unencrypted"
        );
        let read = format!("cd {CONSUMER} && keyhost exec -- tofu output -raw revision");
        let output = self.transcript.run(&self.sandbox, &read);
        ensure!(
            output.stdout == REVISION,
            Unreadable,
            "the consumer's state has lost its output"
        );
        fs::write(self.state_path(), &self.state).expect("write a state");
        Ok(())
    }

    fn check_nothing_refused_was_read(&self, model: &Model, start: Start) -> Checked {
        for source in model.sources() {
            let verdict = model.verdict(start, source);
            ensure!(
                !matches!(verdict, Verdict::Refused(_)) || !self.has_read(source),
                Broken(Rule::OwnMethods),
                "{} read the state {}, instead of {verdict:?}",
                SOURCES[source],
                files::revision(model.states[source])
            );
        }
        Ok(())
    }

    fn has_read(&self, source: usize) -> bool {
        let line = format!("terraform_remote_state.{}: Read complete", SOURCES[source]);
        self.transcript.says(&line)
    }
}

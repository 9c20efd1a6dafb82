//! Runs the actions with the real programs, and tries Bob's key on each state without keyhost.

mod new_modules;

use std::fs;
use std::path::{Path, PathBuf};

use super::{Action, MODULES, Push, Repository, Selector, State};
use crate::failure::{Checked, Counterexample, ensure};
use crate::files::{Files, IGNORED, MAIN};
use crate::identities::Identities;
use crate::model::OPERATOR;
use crate::sandbox::Sandbox;
use crate::team::commands::GIT;
use crate::team::files::{CONFIGURATION, KEY_FILE, LIST};
use crate::team::oracle::Oracle;
use crate::transcript::Transcript;

const BOB: &str = "bob";

struct World {
    sandbox: Sandbox,
    oracle: Oracle,
    transcript: Transcript,
    /// The states whose lines have been pushed.
    pushed: Vec<PathBuf>,
    /// Those of them whose lines the operator's checkout has.
    merged: Vec<PathBuf>,
    /// The number of pushed lines that are `*`, or whose location is empty.
    unexamined: usize,
    /// Whether the operator's clone fetches only the default branch.
    is_single_branch: bool,
    /// The contents of the operator's `states` block.
    declarations: Vec<String>,
}

pub(super) fn run(actions: &[Action]) -> Result<(), Counterexample<Action>> {
    let sandbox = Sandbox::new();
    let names = [OPERATOR, BOB].map(str::to_owned);
    let world = World {
        oracle: Oracle::new(Identities::generate(&sandbox.identities(), names.into())),
        sandbox,
        transcript: Transcript::default(),
        pushed: Vec::new(),
        merged: Vec::new(),
        unexamined: 0,
        is_single_branch: false,
        declarations: MODULES.map(|name| format!("module \"{name}\" {{}}")).into(),
    };
    Counterexample::find(actions, world, World::perform, |world| world.transcript)
}

impl World {
    fn perform(&mut self, action: &Action) -> Checked {
        match *action {
            Action::Create(repository) => self.create(repository),
            Action::Write(number, state) => self.write(number, state),
            Action::Propose(number, module) => self.propose(number, module),
            Action::Deploy(number, module) => self.deploy(number, module),
            Action::RemoveBob => self.must(&format!(
                "git pull -q origin main && git fetch -q && keyhost team remove {BOB} && \
                 {GIT} commit -qam Remove"
            )),
            Action::Declare(number, state) => self.declare(number, state),
            Action::Offboard { must_pass } => self.offboard(must_pass),
        }
    }

    fn must(&mut self, command: &str) -> Checked {
        let output = self.transcript.run(&self.sandbox, command);
        ensure!(output.succeeded, UnexpectedFailure, "the command failed");
        Ok(())
    }

    fn refused(&mut self, command: &str, cause: &str) -> Checked {
        let has_passed = self.transcript.run(&self.sandbox, command).succeeded;
        ensure!(!has_passed, MissingRefusal, "the command must be refused");
        ensure!(
            self.transcript.says(cause),
            WrongCause,
            "the refusal lacks {cause:?}"
        );
        Ok(())
    }

    fn follow(&mut self, setup: &str, part: &str) -> Checked {
        self.transcript.follow(&self.sandbox, setup, part)
    }

    fn path(&self, name: impl ToString) -> PathBuf {
        self.sandbox.backend().join(name.to_string())
    }

    fn create(&mut self, repository: Repository) -> Checked {
        let mut files = Files::from([(".gitignore".into(), IGNORED.to_owned())]);
        for module in MODULES {
            let path = self.path(module);
            let backend = format!("terraform {{\nbackend \"local\" {{ path = {path:?} }}\n}}\n");
            files.insert(format!("{module}/main.tf").into(), backend + MAIN);
            self.pushed.push(path);
        }
        self.sandbox.write(&files);
        self.sandbox.prepare(
            "git init -q -b main && git init -q --bare -b main ../origin && \
             git remote add origin ../origin",
        );

        self.must("keyhost team init $SANDBOX/identities/*.pub")?;
        for module in MODULES {
            self.must(&format!(
                "cd {module} && keyhost exec -- sh -c 'tofu init && tofu apply -auto-approve'"
            ))?;
        }
        if repository.lacks_lines {
            self.must(&format!(": > {LIST}"))?;
            self.refused("keyhost status --check", "does not list a location")?;
            self.follow("cd .", "keyhost init")?;
            self.must("keyhost status --check")?;
        }
        self.sandbox.commit();
        self.sandbox.prepare("git push -q origin main");

        if repository.is_single_branch {
            self.must("git clone -q --single-branch ../origin ../operator")?;
            self.sandbox.checkout = self.sandbox.root.join("operator");
            self.is_single_branch = true;
        }

        // From now on, the oracle knows the secret that Bob has.
        let key_file = fs::read_to_string(self.sandbox.checkout.join(KEY_FILE));
        self.oracle
            .read_key_file(&key_file.expect("read the key file"));
        Ok(())
    }

    /// A developer applies in a new clone, and deletes it.
    fn write(&mut self, number: usize, state: State) -> Checked {
        let path = self.path(number);
        let setting = format!("path={}", path.display());
        let apply = "tofu apply -auto-approve";
        let script = match state.selector {
            Selector::Option => format!("tofu init -backend-config={setting} && {apply}"),
            Selector::Variable => {
                format!("TF_CLI_ARGS_init=-backend-config={setting} tofu init && {apply}")
            }
            Selector::File => {
                let file = self.sandbox.root.join("outside.conf");
                fs::write(file, format!("path = {path:?}\n")).expect("write a backend file");
                format!("tofu init -backend-config=$SANDBOX/outside.conf && {apply}")
            }
            Selector::DataDirectory => format!(
                "export TF_DATA_DIR=$TMPDIR/{number} && tofu init -backend-config={setting} && {apply}"
            ),
            Selector::StateOption => format!("tofu init && {apply} -state={}", path.display()),
        };
        let push = match state.push {
            Push::DefaultBranch => "git push -q origin HEAD:main".to_owned(),
            Push::OwnBranch => format!("git push -q origin HEAD:refs/heads/branch-{number}"),
            Push::Never => "true".to_owned(),
        };

        self.must(&format!(
            "unset TF_IN_AUTOMATION && git clone -q ../origin ../clone && cd ../clone/{} && \
             keyhost exec -- sh -c '{script}' && {GIT} commit -qam List && {push} && \
             rm -rf $SANDBOX/clone",
            state.module
        ))?;
        ensure!(
            self.is_readable(&path),
            Unreadable,
            "Bob cannot decrypt the new state"
        );
        if state.push == Push::DefaultBranch {
            self.merged.push(path.clone());
        }
        self.pushed
            .extend((state.push != Push::Never).then_some(path));
        Ok(())
    }

    fn merge(&mut self, branch: &str) -> Checked {
        self.must(&format!(
            "git fetch -q origin {branch} && {{ {GIT} merge -q --no-edit FETCH_HEAD || keyhost init; }}"
        ))
    }

    fn declare(&mut self, number: usize, state: State) -> Checked {
        if state.push == Push::OwnBranch {
            self.merge(&format!("branch-{number}"))?;
            self.merged.push(self.path(number));
        }

        self.declarations.push(format!(
            "module \"{}\" {{ backend_config = [\"path={}\"] }}",
            state.module,
            self.path(number).display()
        ));
        let path = self.sandbox.checkout.join(CONFIGURATION);
        let text = fs::read_to_string(&path).expect("read the configuration");
        let rest = text.split("\nstates {").next().unwrap_or_default();
        let block = self.declarations.join("\n");
        fs::write(path, format!("{rest}\nstates {{\n{block}\n}}\n"))
            .expect("write the configuration");
        self.sandbox.commit();
        Ok(())
    }

    fn offboard(&mut self, must_pass: bool) -> Checked {
        self.rekey()?;
        let readable = self.readable(self.pushed.clone());

        if must_pass && self.is_single_branch {
            self.refused("keyhost team retire", "the clone lacks some branches")?;
            self.follow("cd .", "git fetch")?;
        }

        let without = format!("keyhost status --check --without {BOB}");
        for command in ["keyhost team retire", &without] {
            let has_passed = self.transcript.run(&self.sandbox, command).succeeded;
            ensure!(
                !has_passed || readable.is_empty() && self.unexamined == 0,
                FalsePass,
                "the command passed, but Bob decrypts {readable:?}, or a line was not examined"
            );
            if must_pass && !has_passed {
                self.confirm(command)?;
            }
        }

        // `retire` has refused, and its accepted generation would fail the second check anyway. So
        // retire as someone would who deletes the list's lines, confirms that, and restores them.
        if must_pass {
            self.sandbox.commit();
        } else {
            self.must(&format!(
                "rm -rf ../careless && git clone -q --single-branch . ../careless && cd ../careless && \
                 : > {LIST} && keyhost team retire --revoked && cp {KEY_FILE} $CHECKOUT"
            ))?;
            let has_passed = self.transcript.run(&self.sandbox, &without).succeeded;
            self.sandbox.prepare(&format!("git checkout -q {KEY_FILE}"));
            ensure!(
                !has_passed || readable.is_empty(),
                FalsePass,
                "after the retirement, the check passed, but Bob decrypts {readable:?}"
            );
        }
        Ok(())
    }

    /// Checks invariant 13.
    fn rekey(&mut self) -> Checked {
        for command in ["keyhost rekey", "keyhost status --check"] {
            let has_passed = self.transcript.run(&self.sandbox, command).succeeded;
            let readable = self.readable(self.merged.clone());
            ensure!(
                !has_passed || readable.is_empty(),
                FalsePass,
                "the command passed, but Bob decrypts {readable:?}"
            );
            // The check also fails until `team retire` has run.
            let is_unlocated = self.transcript.says("cannot locate a listed state");
            let is_unretired = self.transcript.says("that a former member knows");
            ensure!(
                has_passed
                    || if is_unlocated {
                        !readable.is_empty()
                    } else {
                        is_unretired && readable.is_empty()
                    },
                UnexpectedFailure,
                "the command failed, but not for a location that is still undeclared"
            );
        }
        Ok(())
    }

    /// Every state is rekeyed, so a command can have failed only for the lines of new modules.
    fn confirm(&mut self, command: &str) -> Checked {
        ensure!(
            self.unexamined > 0 && self.transcript.says("with --revoked"),
            UnexpectedFailure,
            "the command failed, although every pushed location is declared"
        );
        ensure!(
            !self.transcript.says("and then the line"),
            WrongReport,
            "the advice is to delete a line that a job needs"
        );

        self.must(&format!("{command} --revoked"))?;
        let count = match self.unexamined {
            1 => "; 1 location not examined".to_owned(),
            count => format!("; {count} locations not examined"),
        };
        ensure!(
            self.transcript.says(&count),
            WrongReport,
            "the result lacks {count:?}"
        );
        Ok(())
    }

    fn readable(&mut self, mut states: Vec<PathBuf>) -> Vec<PathBuf> {
        states.retain(|path| self.is_readable(path));
        states
    }

    fn is_readable(&mut self, state: &Path) -> bool {
        let bytes = fs::read(state).expect("read a state");
        self.oracle.read_state(&bytes).0.readers.contains(BOB)
    }
}

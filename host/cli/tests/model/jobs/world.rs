//! Runs the actions with the real programs, and tries Bob's key on each new state without keyhost.

use std::fs;

use super::{Action, Checkout, Job, Key, Refusal, Repository};
use crate::failure::{Checked, Counterexample, ensure};
use crate::files::{Files, IGNORED, MAIN};
use crate::identities::Identities;
use crate::model::OPERATOR;
use crate::sandbox::Sandbox;
use crate::team::commands::GIT;
use crate::team::files::KEY_FILE;
use crate::team::oracle::Oracle;
use crate::transcript::Transcript;

const BOB: &str = "bob";
const ORIGIN: &str = "file://$SANDBOX/origin";
const APPLY: &str = "keyhost exec -- tofu -chdir=app apply -auto-approve";

struct World {
    sandbox: Sandbox,
    oracle: Oracle,
    transcript: Transcript,
    repository: Repository,
    is_replaced: bool,
}

pub(super) fn run(actions: &[Action]) -> Result<(), Counterexample<Action>> {
    let Action::Create(repository) = actions[0] else {
        unreachable!("each sequence starts with its repository");
    };
    let sandbox = Sandbox::new();
    let names = [OPERATOR, BOB].map(str::to_owned);
    let world = World {
        oracle: Oracle::new(Identities::generate(&sandbox.identities(), names.into())),
        sandbox,
        transcript: Transcript::default(),
        repository,
        is_replaced: false,
    };
    Counterexample::find(actions, world, World::perform, |world| world.transcript)
}

impl World {
    fn perform(&mut self, action: &Action) -> Checked {
        match *action {
            Action::Create(_) => self.create(),
            Action::Replace => self.replace(),
            Action::Revert => self.must(&format!(
                "{GIT} revert --no-edit {}..HEAD && git push -q origin HEAD",
                self.branch_behind()
            )),
            Action::Run(job, refusal) => self.run_job(job, refusal),
        }
    }

    fn must(&mut self, command: &str) -> Checked {
        let output = self.transcript.run(&self.sandbox, command);
        ensure!(output.succeeded, UnexpectedFailure, "the command failed");
        Ok(())
    }

    fn branch_behind(&self) -> &'static str {
        match self.repository.default_branch {
            "main" => "feature",
            _ => "main",
        }
    }

    fn create(&mut self) -> Checked {
        let default = self.repository.default_branch;
        self.sandbox.write(&Files::from([
            (".gitignore".into(), format!("{IGNORED}*.tfstate*\n")),
            ("app/main.tf".into(), MAIN.to_owned()),
        ]));
        self.sandbox.prepare(&format!(
            "git init -q -b {default} && git init -q --bare -b {default} ../origin && \
             git remote add origin {ORIGIN}"
        ));

        match self.repository.key {
            Key::Team => {
                self.must("keyhost team init $SANDBOX/identities/*.pub")?;
                // From now on, the oracle knows the secret that Bob has.
                let key_file = fs::read_to_string(self.sandbox.checkout.join(KEY_FILE));
                self.oracle.read_key_file(&key_file.expect("the key file"));
            }
            Key::Passphrase => self.must(
                "keyhost init && cp keyhost.passphrase ../first && echo the second passphrase > ../second",
            )?,
        }
        self.must(&format!("unset TF_IN_AUTOMATION && {APPLY}"))?;
        self.sandbox.commit();

        // An earlier job of the default branch has left the runner's directory.
        self.sandbox.prepare(&format!(
            "git branch {} && git push -q --all origin && git clone -q --depth 1 {ORIGIN} ../runner",
            self.branch_behind()
        ));
        Ok(())
    }

    fn replace(&mut self) -> Checked {
        let publish = format!("{GIT} commit -qam Replace && git push -q origin HEAD");
        self.is_replaced = true;
        self.must(&match self.repository.key {
            Key::Team => format!(
                "keyhost team remove {BOB} && {publish} && keyhost rekey && keyhost team retire && {publish}"
            ),
            Key::Passphrase => format!(
                "cat ../second > keyhost.passphrase && \
                 keyhost rekey --old-passphrase file:../first --allow-new-passphrase && {publish}"
            ),
        })
    }

    /// The job's state is local, and so starts anew. It has none of the operator's files at home.
    fn run_job(&mut self, job: Job, refusal: Option<Refusal>) -> Checked {
        let branch = if job.is_behind {
            self.branch_behind()
        } else {
            self.repository.default_branch
        };
        let clone = |options| {
            format!("rm -rf ../job && git clone -q {options} -b {branch} {ORIGIN} ../job")
        };
        let (directory, check_out) = match job.checkout {
            Checkout::Shallow => ("job", clone("--depth 1")),
            Checkout::Full => ("job", clone("")),
            Checkout::Reused => (
                "runner",
                format!(
                    "cd ../runner && git fetch -q --depth 1 origin +{branch}:refs/remotes/origin/{branch} && \
                     git checkout -qf --detach origin/{branch} && git clean -qxdf"
                ),
            ),
        };
        self.must(&check_out)?;

        let secret = match (self.repository.key, job.has_second_passphrase) {
            (Key::Team, _) => "",
            (Key::Passphrase, false) => "KEYHOST_VAR_passphrase=$(cat ../first)",
            (Key::Passphrase, true) => "KEYHOST_VAR_passphrase=$(cat ../second)",
        };
        let command = format!("cd ../{directory} && HOME=$TMPDIR {secret} {APPLY}");
        let succeeded = self.transcript.run(&self.sandbox, &command).succeeded;

        let state = self
            .sandbox
            .root
            .join(directory)
            .join("app/terraform.tfstate");
        let state = fs::read(state).unwrap_or_default();
        ensure!(
            succeeded != state.is_empty(),
            SideEffect,
            "the state does not agree with the job's exit status"
        );
        if succeeded && self.is_replaced && self.repository.key == Key::Team {
            let readers = self.oracle.read_state(&state).0.readers;
            ensure!(
                !readers.contains(BOB),
                WrongReaders,
                "Bob decrypts the state"
            );
        }
        self.transcript.check_outcome(succeeded, refusal)
    }
}

//! Merges the branch of another checkout.

use std::fs;

use super::World;
use crate::failure::{Checked, Failure, ensure};
use crate::team::commands::{self, GIT};
use crate::team::files::{self, KEY_FILE};
use crate::team::plan::{Conflict, Stage};

impl World {
    pub(super) fn pull(&mut self, stage: &Stage, from: usize, conflicts: &[Conflict]) -> Checked {
        let from = files::checkout_name(from);
        let merge = format!("git fetch -q ../{from} && {GIT} merge -q --no-commit FETCH_HEAD");
        let is_clean = self.transcript.run(&self.sandbox, &merge).succeeded;
        ensure!(
            is_clean || !conflicts.is_empty(),
            WrongKeyFile,
            "Git reports a conflict, although only one side changed each {KEY_FILE}"
        );
        let mut succeeded = true;
        for conflict in conflicts {
            succeeded = succeeded && self.merge(stage, conflict)?;
        }
        self.transcript.check_outcome(succeeded, stage.refusal)?;
        if !succeeded {
            self.transcript.run(&self.sandbox, "git reset -q --hard");
        }
        Ok(())
    }

    fn merge(&mut self, stage: &Stage, conflict: &Conflict) -> Result<bool, Failure> {
        let repository = &stage.model.repository;
        let [ours, theirs] = conflict.versions;
        let path = format!("{}/{KEY_FILE}", repository.teams()[conflict.team]);
        let path = self.sandbox.checkout.join(path);
        let text = fs::read_to_string(&path).expect("read a key file");
        let mut arguments = "merge --revoked".to_owned();
        // A version can have the same bytes as another, as after two `retire` commands or a merge
        // that changes nothing. Git then takes one side, so pass the other as a file.
        if !text.contains("<<<<<<<") {
            ensure!(
                text == self.versions[ours] || text == self.versions[theirs],
                WrongKeyFile,
                "Git has combined two versions of a {KEY_FILE} without a conflict"
            );
            fs::write(path, &self.versions[ours]).expect("write a key file");
            arguments += &format!(" {}", commands::archived(theirs));
        }
        let command = commands::team(repository, conflict.team, &arguments);
        let command = commands::with_passphrase(conflict.passphrase, &command);
        Ok(self.shell(stage.actor, &command).succeeded)
    }
}

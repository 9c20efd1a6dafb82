//! Adds modules before the removal, and has a job apply them afterwards. Checks invariant 15.

use std::fs;

use keyhost::tofu::guard;

use super::World;
use crate::failure::{Checked, Failure, ensure};
use crate::files::MAIN;
use crate::listed::{Listing, NewModule, Progress};
use crate::team::commands::GIT;
use crate::team::files::LIST;

const JOB: &str = "CI=true keyhost exec -- tofu apply -auto-approve";

impl World {
    /// A developer pushes a module with its line. Its local state would end with the job.
    pub(super) fn propose(&mut self, number: usize, module: NewModule) -> Checked {
        let directory = directory(number);
        self.must(&format!(
            "git clone -q ../origin ../clone && mkdir -p ../clone/{directory}"
        ))?;
        let clone = self.sandbox.root.join("clone");
        fs::write(clone.join(&directory).join("main.tf"), MAIN).expect("write a module");
        let path = clone.join(&directory).join(guard::FILE_NAME);
        fs::write(path, guard::CONTENTS).expect("write a guard");

        self.list(number, module.listing)?;
        self.unexamined += 1;

        let branch = match module.progress {
            Progress::Merged => "main".to_owned(),
            Progress::MergedLater | Progress::Unmerged => branch(number),
        };
        self.must(&format!(
            "cd ../clone && git add -A && {GIT} commit -qm Module && \
             git push -q origin HEAD:refs/heads/{branch} && rm -rf $SANDBOX/clone"
        ))
    }

    /// Adds a module's line in the developer's clone, after a job has been refused there.
    fn list(&mut self, number: usize, listing: Listing) -> Checked {
        let directory = directory(number);
        let enter = format!("cd ../clone/{directory}");
        let job = format!("{enter} && {JOB}");
        self.refused(&job, "does not list this location")?;

        let line = match listing {
            Listing::Init => return self.follow(&enter, "keyhost init"),
            Listing::Line => self.offered_line(&directory)?,
            Listing::AnyLocation => self.transcript.quoted(" *")?,
            Listing::AnyModule => format!("{}/* *", branch(number)),
        };
        self.must(&format!("echo '{line}' >> ../clone/{LIST}"))?;
        if listing == Listing::Line {
            return Ok(());
        }

        // Only the `*` shows that there is such a state, and Bob can read it to the end.
        let preview = self.path(format!("preview-{number}"));
        self.must(&format!("{job} -state={}", preview.display()))
    }

    fn offered_line(&self, directory: &str) -> Result<String, Failure> {
        let lines = self.transcript.last_output.lines().map(str::trim);
        let mut offers = lines.filter(|line| line.starts_with(&format!("{directory} ")));
        let offer = offers.next_back().unwrap_or_default();
        ensure!(!offer.is_empty(), WrongReport, "the refusal offers no line");
        Ok(offer.to_owned())
    }

    pub(super) fn deploy(&mut self, number: usize, module: NewModule) -> Checked {
        match module.progress {
            Progress::Merged => {}
            Progress::MergedLater => self.merge(&branch(number))?,
            Progress::Unmerged => return self.deploy_from_branch(number),
        }
        self.sandbox.commit();
        self.must(&format!("cd {} && {JOB}", directory(number)))
    }

    /// The job has only the pull request's branch, whose key file still lists Bob. Its own step cannot
    /// reach the remote, and it has no copy of the key file from the operator's retirement.
    fn deploy_from_branch(&mut self, number: usize) -> Checked {
        self.sandbox.prepare(&format!(
            "git push -q origin HEAD:main && rm -rf ../job && \
             git clone -q --single-branch -b {} ../origin ../job",
            branch(number)
        ));
        let directory = directory(number);
        let enter = format!("cd ../job/{directory}");
        let job = format!(
            "{enter} && mv $SANDBOX/origin $SANDBOX/offline && \
             trap 'mv $SANDBOX/offline $SANDBOX/origin' EXIT && HOME=$TMPDIR {JOB}"
        );

        self.refused(&job, "cannot check whether the remote's default branch")?;
        // The advice is to keep the credentials, or to check out the whole history.
        self.must(&format!(
            "{enter} && git remote set-branches origin '*' && git fetch -q origin"
        ))?;
        self.refused(&job, "the remote's default branch has removed bob")?;
        self.follow(&enter, "git checkout")?;
        self.must(&job)?;

        let state = format!("job/{directory}/terraform.tfstate");
        ensure!(
            !self.is_readable(&self.sandbox.root.join(state)),
            WrongReaders,
            "Bob decrypts the job's state"
        );
        Ok(())
    }
}

fn branch(number: usize) -> String {
    format!("new-{number}")
}

/// Each module has a parent of its own, which is named after its branch.
fn directory(number: usize) -> String {
    format!("{}/module", branch(number))
}

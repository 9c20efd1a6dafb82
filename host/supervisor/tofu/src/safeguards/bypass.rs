//! Finds the states that a program wrote unencrypted or with another key under `keyhost exec`.
//!
//! Terraform ignores `TF_ENCRYPTION`, and a script may replace it. Such a program never asks the
//! *agent*, keyhost's key server, for a key, so this can only be found out afterwards. Under a
//! *wrapper*, such as Terragrunt or a script, it can have happened in any module of the repository.
//!
//! This file selects the modules, and examines the local files and the remote state of each.
//!
//! `exec` fails for such a state in any module that a configuration covers, and also if it cannot
//! examine one that the command may have written. If the command requested no key, that includes
//! any directory that the search leaves out.

mod local_files;
mod remote_state;
mod suspect;

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use keyhost_config::lookup;
use keyhost_config::paths::{canonical, identity, shown};
use keyhost_keys::error::{Error, Result, TofuError, failure};
use keyhost_keys::migration::Migration;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Explain, Message, message};

use super::diagnosis;
use super::diagnosis::Finding;
use crate::agent::Agent;
use crate::agent::invocation::{Invocation, Mode};
use crate::server::Server;
use crate::state_resolution::download::directory_option;
use crate::state_resolution::tree::{Listing, Tree};
use suspect::Suspect;

/// The arguments that suggest a write by `tofu` or Terragrunt. Without one, only an `init` is
/// evidence that they used a module.
const WRITING_WORDS: [&str; 5] = ["apply", "destroy", "import", "push", "refresh"];

/// The total timeout for reading remote states.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(60);

/// How the command ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Succeeded,
    Failed,
}

/// What the command runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Program {
    /// `tofu`, which works on the state of one module.
    Tofu,
    /// `tofu test`, which needs no key and leaves the module's state alone, but can leave one of its own.
    Test,
    /// Terragrunt, Terraform or a script, which may work in any module.
    Wrapper,
}

/// A command that is about to run.
pub struct BypassCheck {
    program: Program,
    /// Where the command runs, after any `-chdir`.
    directory: PathBuf,
    /// Whether the command has one of [`WRITING_WORDS`], or is a script, which may run anything.
    may_write: bool,
    /// The directory for Terragrunt's copies of modules, if the user has chosen one.
    downloads: Option<PathBuf>,
    is_migration: bool,
    /// Files that were modified after this time count as written by the command.
    start: SystemTime,
}

impl BypassCheck {
    /// Starts the check, unless the command cannot write a state unnoticed. `server` must have been
    /// started for this command.
    pub fn before(server: &Server, command: &[OsString], migration: &Migration) -> Option<Self> {
        let invocation = Invocation::new(command);
        let program = match invocation.mode {
            _ if invocation.is_test() => Program::Test,
            Mode::ReadWrite => Program::Tofu,
            Mode::Wrapper | Mode::Terraform => Program::Wrapper,
            _ => return None,
        };

        let words: Vec<_> = command
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        let is_script = program == Program::Wrapper && !words.first()?.ends_with("terragrunt");
        let has_writing_word = words
            .iter()
            .any(|word| WRITING_WORDS.contains(&word.as_str()));
        let option = directory_option(&words);
        let variable = server.agent().environment().get("TG_DOWNLOAD_DIR");

        // Files get their times from a clock that lags the system's. The server's socket has just
        // been created, so its time is the start on that clock.
        let start = server
            .socket()
            .metadata()
            .and_then(|socket| socket.modified());

        Some(Self {
            may_write: is_script || has_writing_word,
            downloads: option.map(OsStr::new).or(variable).map(PathBuf::from),
            is_migration: *migration != Migration::None,
            program,
            directory: invocation.directory,
            start: start.unwrap_or_else(|_| SystemTime::now()),
        })
    }

    /// Checks the modules that the command worked in.
    ///
    /// # Errors
    /// If one has a state that its configuration does not allow, or that cannot be examined.
    pub fn after(&self, agent: &Agent) -> Result<()> {
        let mut problems = self.examine(agent, Outcome::Succeeded);
        let last = problems.pop();
        for problem in problems {
            agent.warn(&problem.explain());
        }
        last.map_or(Ok(()), Err)
    }

    /// The check for a command that failed, which may have written states before that. It only
    /// warns, so that the command's exit code stands.
    pub fn after_failure(&self, agent: &Agent) {
        for problem in self.examine(agent, Outcome::Failed) {
            agent.warn(&problem.explain());
        }
    }

    fn examine(&self, agent: &Agent, outcome: Outcome) -> Vec<Error> {
        let here = canonical(&self.directory);
        match self.program {
            Program::Test => {
                self.warn_about_test_state(agent, &here);
                Vec::new()
            }
            // A `tofu` that has called the agent has got `TF_ENCRYPTION`.
            Program::Tofu if agent.was_used() => Vec::new(),
            Program::Tofu => self.examine_modules(agent, &[here], outcome),
            Program::Wrapper => {
                let (modules, omissions) = self.search(agent);
                let mut problems = self.judge_omissions(agent, omissions);
                problems.extend(self.examine_modules(agent, &modules, outcome));
                problems
            }
        }
    }

    /// The modules in the repository and in Terragrunt's download directory, and what the search for them
    /// has left out.
    fn search(&self, agent: &Agent) -> (Vec<PathBuf>, Vec<Message>) {
        let lookup = &agent.resolver.lookup;
        let repository = Tree::read(&lookup.top());
        // A command that only gets tokens need not run in a project that keyhost encrypts.
        let root = agent.root();
        let is_root = |config: &PathBuf| identity(config) == root.identity();
        if !root.has_targets() && !repository.is_cut_off && repository.configs.iter().all(is_root) {
            return (Vec::new(), Vec::new());
        }

        let hidden = repository.read_hidden();
        let downloads = self
            .downloads
            .as_deref()
            .map(|top| Tree::read(&canonical(top)));

        let mut modules = Vec::new();
        let mut omissions = Vec::new();
        for tree in [repository, hidden].into_iter().chain(downloads) {
            omissions.extend(lookup.omissions(&tree));
            let listings = tree.listings.into_iter().filter(Listing::is_module);
            modules.extend(listings.map(|listing| listing.path));
        }

        // The download directory may be in the repository.
        modules.sort();
        modules.dedup();
        (modules, omissions)
    }

    fn judge_omissions(&self, agent: &Agent, omissions: Vec<Message>) -> Vec<Error> {
        let mut problems = Vec::new();
        for omission in omissions {
            if self.may_write && has_ignored_agent(agent) {
                problems.push(failure(message!(
                    "the command requested no key, and keyhost cannot check what it wrote",
                    cause = omission
                )));
            } else {
                agent.warn(&omission);
            }
        }
        problems
    }

    fn examine_modules(&self, agent: &Agent, modules: &[PathBuf], outcome: Outcome) -> Vec<Error> {
        let timeout = match outcome {
            Outcome::Succeeded => BACKEND_TIMEOUT,
            // After a failure or an interrupt, the user should not wait long for a backend.
            Outcome::Failed => diagnosis::BACKEND_TIMEOUT,
        };
        let deadline = Instant::now() + timeout;

        let mut problems = Vec::new();
        let mut unencrypted = BTreeSet::new();
        for directory in modules {
            self.warn_about_test_state(agent, directory);
            let suspect = Suspect::new(self, agent, directory);
            if outcome == Outcome::Failed && suspect.explains_failure() {
                continue;
            }

            let mut found = suspect.file_problems();
            match suspect.has_plaintext(outcome, deadline) {
                Ok(true) if !suspect.is_left_out() => {
                    unencrypted.insert(shown(&suspect.source()));
                }
                Ok(_) => {}
                Err(problem) => found.push(problem),
            }
            if !found.is_empty() && !suspect.is_left_out() {
                problems.extend(found.into_iter().map(failure));
            }
        }

        if !unencrypted.is_empty() {
            let list = Vec::from_iter(unencrypted).join(", ");
            problems.push(TofuError::LeftUnencrypted(list).into());
        }
        problems
    }

    fn warn_about_test_state(&self, agent: &Agent, directory: &Path) {
        if let Some(path) = diagnosis::unencrypted_test_state(directory)
            && self.is_new(&path)
        {
            let finding = Finding::UnencryptedTestState(lookup::relative(&path));
            // The suggested commands will run in the working directory, not beside the file.
            let is_beside = false;
            agent.warn(&finding.message(is_beside, shown));
        }
    }

    /// Whether the command has modified a file.
    fn is_new(&self, path: &Path) -> bool {
        path.metadata()
            .and_then(|file| file.modified())
            .is_ok_and(|time| time > self.start)
    }
}

/// Whether the command has requested no key, and has no other visible purpose. A command such as `psql`
/// requests none because it only needs a lease, which is a temporary credential.
fn has_ignored_agent(agent: &Agent) -> bool {
    let mut leases = agent
        .root()
        .config()
        .addresses(PluginKind::EphemeralResource);
    !agent.was_used() && leases.next().is_none()
}

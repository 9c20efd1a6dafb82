//! Finds the states that a program wrote unencrypted under `keyhost exec`, because it ignores
//! `TF_ENCRYPTION` or did not get it. Such a program never calls the agent, so this can only be
//! found out afterwards.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::iter;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use super::error::TofuError;
use super::invocation::{Invocation, Mode};
use super::{diagnosis, guard, plaintext};
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::opentofu::agent::{Agent, Server};
use crate::opentofu::unit::backend::{Backend, STATE_FILE};
use crate::opentofu::unit::caller::canonical;
use crate::opentofu::unit::error::shown;
use crate::opentofu::unit::local_state::is_file_encrypted;
use crate::opentofu::unit::tree::{Listing, Tree};

/// Terragrunt writes this file into its copy of a unit on every run.
const MANIFEST: &str = ".terragrunt-module-manifest";

/// The words with which a command asks Terragrunt or `tofu` to write a state.
const WRITING_WORDS: [&str; 5] = ["apply", "destroy", "import", "push", "refresh"];

/// The total timeout for reading remote states.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(60);

/// A command that is about to run.
pub struct Check {
    invocation: Invocation,
    names_write: bool,
    start: SystemTime,
}

impl Check {
    /// Starts the check, unless the command cannot write a state unnoticed.
    pub fn before(server: &Server, command: &[OsString]) -> Option<Self> {
        let invocation = Invocation::new(command);
        matches!(invocation.mode, Mode::ReadWrite | Mode::Wrapper).then_some(Self {
            invocation,
            names_write: (command.iter()).any(|word| WRITING_WORDS.iter().any(|it| word == it)),
            // Files get their times from a clock that lags the system's.
            start: server.socket().metadata().ok()?.modified().ok()?,
        })
    }

    /// Checks the modules that the command worked in. A module without a guard file may be left to
    /// Terraform on purpose, so under a wrapper it only causes a warning.
    ///
    /// # Errors
    /// If one has an unencrypted state that its configuration does not allow.
    pub fn after(&self, agent: &Agent) -> Result<()> {
        let (lookup, deadline) = (&agent.resolver.lookup, Instant::now() + BACKEND_TIMEOUT);
        let (mut guarded, mut others) = (BTreeSet::new(), BTreeSet::new());
        for directory in self.modules(agent) {
            if !self.has_plaintext(agent, &directory, deadline) {
                continue;
            }
            let site = agent.resolver.site(lookup, &agent.caller(&directory));
            let source = site.as_ref().map_or(&*directory, |site| site.source());
            if self.invocation.is_tofu() || directory.join(guard::FILE_NAME).exists() {
                guarded.insert(shown(source));
            } else if lookup.declared(source).is_ok_and(|it| !it.is_excluded) {
                others.insert(shown(source));
            }
        }
        let error = |modules: BTreeSet<String>| {
            let list = Vec::from_iter(modules).join(", ");
            (!list.is_empty()).then_some(TofuError::LeftUnencrypted(list))
        };
        if let Some(error) = error(others) {
            agent.warn_once(&format!(
                "{error}\nhelp: if that is intended, exclude the module in the `states` block"
            ));
        }
        error(guarded).map_or(Ok(()), |error| Err(error.into()))
    }

    fn modules(&self, agent: &Agent) -> Vec<PathBuf> {
        if self.invocation.is_tofu() {
            return Vec::from_iter(
                (!agent.was_used()).then(|| canonical(&self.invocation.directory)),
            );
        }
        let downloads = agent.environment().get("TG_DOWNLOAD_DIR");
        let downloads = downloads.map(|it| canonical(it.as_ref()));
        let tops = iter::once(agent.resolver.lookup.top()).chain(downloads);
        let listings = tops.flat_map(|top| Tree::read(&top).listings);
        listings
            .filter(Listing::is_module)
            .map(|it| it.path)
            .collect()
    }

    /// Whether the command used the module, and left it with a state that should be encrypted.
    fn has_plaintext(&self, agent: &Agent, directory: &Path, deadline: Instant) -> bool {
        let environment = agent.environment();
        let (backend, is_required) = (Backend::current(environment, directory), || {
            !diagnosis::reads_unencrypted(agent, directory)
        });
        if backend.is_local() {
            let workspaces = backend.local_workspaces().into_iter();
            let mut states = workspaces.filter_map(|name| backend.state_path(&name));
            return states.any(|it| self.is_new(&it) && is_file_encrypted(&it) == Some(false))
                && is_required();
        }
        // Reading a remote state takes a run of `tofu`, so it needs a sign that the module was used.
        let was_used = self.is_new(&environment.data_directory(directory).join(STATE_FILE))
            || self.names_write
                && (self.invocation.is_tofu() || self.is_new(&directory.join(MANIFEST)));
        let was_served = || lock(&agent.activity).keys().any(|(it, _)| it == directory);
        let workspace = environment.workspace(directory);
        was_used
            && !was_served()
            && is_required()
            && plaintext::is_in_backend(agent, directory, &workspace, deadline)
    }

    fn is_new(&self, path: &Path) -> bool {
        let written = path.metadata().and_then(|file| file.modified());
        written.is_ok_and(|time| time > self.start)
    }
}

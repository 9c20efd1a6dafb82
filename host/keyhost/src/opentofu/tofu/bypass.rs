//! Finds the states that a program wrote unencrypted under `keyhost exec`, because it ignores
//! `TF_ENCRYPTION` or did not get it. Such a program never calls the agent, so this can only be
//! found out afterwards.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::iter;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use super::error::TofuError;
use super::invocation::{Invocation, Mode};
use super::{diagnosis, guard, plaintext};
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::keys::migration::Migration;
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
    /// Whether the command may ask for a state to be written, as far as its words show.
    may_write: bool,
    downloads: Option<PathBuf>,
    is_migration: bool,
    start: SystemTime,
}

impl Check {
    /// Starts the check, unless the command cannot write a state unnoticed.
    pub fn before(server: &Server, command: &[OsString], migration: &Migration) -> Option<Self> {
        let invocation = Invocation::new(command);
        let is_checked = matches!(invocation.mode, Mode::ReadWrite | Mode::Wrapper)
            && !matches!(migration, Migration::To(_));
        let words = Vec::from_iter(command.iter().map(|word| word.to_string_lossy()));
        let is_script = !invocation.is_tofu() && !words.first()?.ends_with("terragrunt");
        let option = words.iter().enumerate().find_map(|(position, word)| {
            let value = word.strip_prefix("--download-dir")?.strip_prefix('=');
            value.or(words.get(position + 1).map(|next| &**next))
        });
        let variable = server.agent().environment().get("TG_DOWNLOAD_DIR");
        is_checked.then_some(Self {
            may_write: is_script || words.iter().any(|word| WRITING_WORDS.contains(&&**word)),
            downloads: option.map(OsStr::new).or(variable).map(PathBuf::from),
            is_migration: *migration != Migration::None,
            invocation,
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
        let downloads = self.downloads.as_deref().map(canonical);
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
        let was_served = || lock(&agent.activity).keys().any(|(it, _)| it == directory);
        if backend.is_local() {
            let workspaces = backend.local_workspaces().into_iter();
            let mut states = workspaces.filter_map(|name| backend.state_path(&name));
            // During a migration, Terragrunt copies a unit's unencrypted state for `tofu` to read.
            return states.any(|it| self.is_new(&it) && is_file_encrypted(&it) == Some(false))
                && !(self.is_migration && was_served())
                && is_required();
        }
        // Reading a remote state takes a run of `tofu`, so it needs a sign that the module was used.
        let is_only_target =
            || !agent.was_used() && directory == canonical(&self.invocation.directory);
        let was_used = self.is_new(&environment.data_directory(directory).join(STATE_FILE))
            || self.may_write && (self.is_new(&directory.join(MANIFEST)) || is_only_target());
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

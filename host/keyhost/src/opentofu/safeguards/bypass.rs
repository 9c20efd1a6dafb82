//! Finds the states that a program wrote unencrypted or with another key under `keyhost exec`.
//!
//! Terraform ignores `TF_ENCRYPTION`, and a script may replace it. Such a program never asks the
//! *agent*, keyhost's key server, for a key, so this can only be found out afterwards. Under a
//! *wrapper*, such as Terragrunt or a script, it can have happened in any module of the repository.
//!
//! A local state is cheap to check, so each one that the command wrote is read. A remote state
//! takes a run of `tofu`, so it is read only with some evidence that the command used its module.
//!
//! An unencrypted state is an error if the command is `tofu` itself, or if the module has a *guard
//! file*, which shows that it is meant to use keyhost. Any other module may be left to
//! Terraform on purpose, and only causes a warning.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::iter;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use keyhost_config::module::guard_files;
use keyhost_config::{lookup, workspace};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::file;
use keyhost_secrets::message::{Explain, Message, message, shell_word};
use serde_json::Value;

use super::diagnosis::{self, Finding};
use super::remote;
use crate::error::{Result, TofuError};
use crate::keys::envelope::Contents;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::migration::Migration;
use crate::opentofu::agent::Agent;
use crate::opentofu::agent::invocation::{Invocation, Mode};
use crate::opentofu::server::Server;
use crate::opentofu::state_resolution::backend::{
    Backend, MAXIMUM_STATE_SIZE, STATE_FILE, is_file_encrypted,
};
use crate::opentofu::state_resolution::download::{MARKER, directory_option};
use crate::opentofu::state_resolution::tree::{Listing, Tree};
use crate::opentofu::state_resolution::unreadable::Unreadable;
use crate::paths::{canonical, module_name, shown};

/// The arguments that suggest a write by `tofu` or Terragrunt. Without one, only an `init` is
/// [`Evidence`] that they used a module.
const WRITING_WORDS: [&str; 5] = ["apply", "destroy", "import", "push", "refresh"];

/// The total timeout for reading remote states.
const BACKEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Why the command may have used a module that has a remote backend.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// The command has initialized the module, or written Terragrunt's copy of it.
    ChangedFiles,
    /// The command requested no key at all, and this is a likely place for it to have worked.
    Suspicion,
}

/// How the command ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Succeeded,
    Failed,
}

/// A command that is about to run.
pub struct Check {
    invocation: Invocation,
    /// Whether the command has one of [`WRITING_WORDS`], or is a script, which may run anything.
    may_write: bool,
    /// The directory for Terragrunt's copies of modules, if the user has chosen one.
    downloads: Option<PathBuf>,
    is_migration: bool,
    /// Files that were modified after this time count as written by the command.
    start: SystemTime,
}

impl Check {
    /// Starts the check, unless the command cannot write a state unnoticed. `server` must have been
    /// started for this command.
    pub fn before(server: &Server, command: &[OsString], migration: &Migration) -> Option<Self> {
        let invocation = Invocation::new(command);
        let may_leave_state = match invocation.mode {
            Mode::ReadWrite | Mode::Wrapper => true,
            // Terraform ignores a guard that is still a `.tofu` file.
            Mode::Terraform => !guard_files(&invocation.directory).is_empty(),
            // `tofu test` needs no key, but can leave an unencrypted state.
            _ => invocation.is_test(),
        };
        if !may_leave_state {
            return None;
        }

        let words: Vec<_> = command
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        // `tofu test` counts as a script here, but `examine` needs no evidence for that command.
        let is_script = !invocation.is_tofu() && !words.first()?.ends_with("terragrunt");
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
            invocation,
            start: start.unwrap_or_else(|_| SystemTime::now()),
        })
    }

    /// Checks the modules that the command worked in.
    ///
    /// # Errors
    /// If one has an unencrypted state that its configuration does not allow.
    pub fn after(&self, agent: &Agent) -> Result<()> {
        match self.examine(agent, Outcome::Succeeded) {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }

    /// The check for a command that failed, which may have written states before that. It only
    /// warns, so that the command's exit code stands.
    pub fn after_failure(&self, agent: &Agent) {
        if let Some(error) = self.examine(agent, Outcome::Failed) {
            agent.warn(&error.explain());
        }
    }

    /// Gives the warnings, and returns the error about the states that must not be unencrypted.
    fn examine(&self, agent: &Agent, outcome: Outcome) -> Option<TofuError> {
        let lookup = &agent.resolver.lookup;
        let timeout = match outcome {
            Outcome::Succeeded => BACKEND_TIMEOUT,
            // After a failure or an interrupt, the user should not wait long for a backend.
            Outcome::Failed => diagnosis::BACKEND_TIMEOUT,
        };
        let deadline = Instant::now() + timeout;

        let mut to_refuse = BTreeSet::new();
        let mut to_warn_about = BTreeSet::new();
        for directory in self.modules(agent) {
            let data = self.data_directory(agent, &directory);
            let backend =
                Backend::saved(&directory, &data).unwrap_or_else(|| Backend::implicit(&directory));

            self.warn_about_test_state(agent, &directory);
            // `tofu` itself often fails before it requests a key, as with a syntax error. That is no
            // reason to suspect its backend.
            let is_early_failure = self.invocation.is_tofu() && !backend.is_local();
            if outcome == Outcome::Failed
                && (is_early_failure || is_already_reported(agent, &directory, &backend))
            {
                continue;
            }

            self.warn_about_other_key(agent, &directory, &backend);
            self.warn_about_unreadable(agent, &directory, &data, &backend);
            self.warn_about_unjudged(agent, &directory, &backend);
            // `tofu test` does not write the module's state.
            if self.invocation.is_test()
                || !self.has_plaintext(agent, &directory, &data, backend, deadline, outcome)
            {
                continue;
            }

            // Terragrunt works in a copy of the module, but the user knows it by its source.
            let site = agent.resolver.site(lookup, &agent.caller(&directory));
            let source = site.as_ref().map_or(&*directory, |site| site.source());
            // Excluding a module in a `states` block silences the warning, but not the error. If
            // those blocks are unusable, `warn_about_unjudged` has covered a local state.
            if self.invocation.is_tofu() || !guard_files(&directory).is_empty() {
                to_refuse.insert(shown(source));
            } else if lookup
                .declared(source)
                .is_ok_and(|declared| !declared.is_excluded)
            {
                to_warn_about.insert(shown(source));
            }
        }

        if let Some(error) = left_unencrypted(to_warn_about) {
            let warning = error
                .explain()
                .help("if that is intended, exclude the module in the `states` block");
            agent.warn(&warning);
        }
        left_unencrypted(to_refuse)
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

    /// Warns about a local state that the command encrypted without keyhost.
    fn warn_about_other_key(&self, agent: &Agent, directory: &Path, backend: &Backend) {
        if called_agent_from(agent, directory)
            || !backend.is_local()
            || !self.new_states(backend).any(|state| has_other_key(&state))
        {
            return;
        }

        let lookup = &agent.resolver.lookup;
        let site = agent.resolver.site(lookup, &agent.caller(directory));
        let source = site.as_ref().map_or(directory, |site| site.source());
        if lookup
            .declared(source)
            .is_ok_and(|declared| declared.is_excluded)
        {
            return;
        }

        let argument = shell_word(&shown(source));
        let warning = message!(
            "the command wrote a state in {} that keyhost did not encrypt",
            module_name(source),
            cause = "a script or wrapper may have replaced or unset TF_ENCRYPTION",
            help = "run `keyhost rekey --migrate-from method.TYPE.NAME {argument}` with the script's TF_ENCRYPTION and method, then stop the script from replacing that variable"
        );
        agent.warn(&warning);
    }

    /// Warns about a state or a saved backend that the command may have written as another user, as
    /// in a container.
    fn warn_about_unreadable(
        &self,
        agent: &Agent,
        directory: &Path,
        data: &Path,
        backend: &Backend,
    ) {
        let lookup = &agent.resolver.lookup;
        // If a file's time is unknown too, that of the nearest visible directory stands for it.
        let may_be_new = |path: &Path| {
            path.ancestors()
                .find(|visible| visible.exists())
                .is_some_and(|visible| self.is_new(visible))
        };

        let unreadable = backend
            .unreadable_states()
            .into_iter()
            .chain(Unreadable::at(data.join(STATE_FILE)))
            .find(|file| may_be_new(&file.path) && !lookup.excludes(&file.path));
        if let Some(file) = unreadable {
            warn_unchecked(agent, directory, &message!("{file}"));
        }
    }

    /// Warns about a new unencrypted local state in a module whose `states` blocks are unusable.
    /// Its configuration does not load then, so [`Check::has_plaintext`] does not report it. A
    /// remote state is not examined, and gets no warning.
    fn warn_about_unjudged(&self, agent: &Agent, directory: &Path, backend: &Backend) {
        if self.has_new_plaintext(backend)
            && let Err(error) = agent.resolver.lookup.declared(directory)
        {
            let warning = message!(
                "the command left an unencrypted state in {}",
                module_name(&lookup::outside_caches(directory)),
                cause = "cannot tell whether that is intended",
                cause = error.explain()
            );
            agent.warn(&warning);
        }
    }

    fn has_new_plaintext(&self, backend: &Backend) -> bool {
        self.new_states(backend)
            .any(|state| is_file_encrypted(&state) == Some(false))
    }

    /// The files of a local backend that the command wrote.
    fn new_states(&self, backend: &Backend) -> impl Iterator<Item = PathBuf> {
        backend
            .local_workspaces()
            .into_iter()
            .filter_map(|name| backend.state_path(&name))
            .filter(|state| self.is_new(state))
    }

    /// The directories in which the command may have bypassed keyhost.
    fn modules(&self, agent: &Agent) -> Vec<PathBuf> {
        if self.invocation.is_test() {
            return vec![canonical(&self.invocation.directory)];
        }
        if self.invocation.is_tofu() {
            // `tofu` works in one module. If it has called the agent, it has got `TF_ENCRYPTION`.
            if agent.was_used() {
                return Vec::new();
            }
            return vec![canonical(&self.invocation.directory)];
        }

        let lookup = &agent.resolver.lookup;
        let repository = Tree::read(&lookup.top());

        // The command may have started in a directory that the search skips, such as a hidden one.
        let start = canonical(&self.invocation.directory);
        let is_left_out = start.starts_with(&repository.top)
            && repository
                .listings
                .iter()
                .all(|listing| listing.path != start);
        let downloads = self.downloads.as_deref().map(canonical);
        let other_tops = is_left_out.then_some(start).into_iter().chain(downloads);

        let mut modules = Vec::new();
        for tree in iter::once(repository).chain(other_tops.map(|top| Tree::read(&top))) {
            if let Some(warning) = lookup.omissions(&tree) {
                agent.warn(&warning);
            }
            let listings = tree.listings.into_iter().filter(Listing::is_module);
            modules.extend(listings.map(|listing| listing.path));
        }
        modules
    }

    /// Whether the command used the module, and left it with a state that should be encrypted.
    ///
    /// In a remote backend, this misses a workspace that is not selected, and a module in which
    /// another `tofu` of the same command did call the agent.
    fn has_plaintext(
        &self,
        agent: &Agent,
        directory: &Path,
        data: &Path,
        backend: Backend,
        deadline: Instant,
        outcome: Outcome,
    ) -> bool {
        // This is false for a configuration that does not load.
        let must_be_encrypted = || !diagnosis::reads_unencrypted(agent, directory);

        if backend.is_local() {
            // During a migration, Terragrunt copies a unit's unencrypted state for `tofu` to read.
            return self.has_new_plaintext(&backend)
                && !(self.is_migration && called_agent_from(agent, directory))
                && must_be_encrypted();
        }

        let Some(evidence) = self.evidence_of_use(agent, directory, data, outcome) else {
            return false;
        };
        if called_agent_from(agent, directory) || !must_be_encrypted() {
            return false;
        }

        let workspace = workspace::selected(agent.environment().get("TF_WORKSPACE"), data);
        let error = match remote::is_unencrypted(agent, directory, backend, &workspace, deadline) {
            Ok(is_unencrypted) => return is_unencrypted,
            // The command has probably failed for the same reason, and reported it.
            Err(_) if outcome == Outcome::Failed => return false,
            Err(error) => error,
        };

        // A command such as `psql` requests no key, because it only needs a lease (a temporary
        // credential). The backend may need that lease too, which is closed by now. So a mere
        // suspicion causes no warning if the configuration declares a lease.
        let is_expected = evidence == Evidence::Suspicion && declares_leases(agent);
        if !is_expected && !agent.resolver.lookup.excludes(directory) {
            warn_unchecked(agent, directory, &error.explain().without_help());
        }
        false
    }

    /// `data` is the module's data directory, usually `.terraform`.
    fn evidence_of_use(
        &self,
        agent: &Agent,
        directory: &Path,
        data: &Path,
        outcome: Outcome,
    ) -> Option<Evidence> {
        // `init` saves the backend's settings in this file.
        if self.is_new(&data.join(STATE_FILE)) {
            return Some(Evidence::ChangedFiles);
        }
        if !self.may_write {
            return None;
        }

        // After a failed hook or an interrupt, Terragrunt may have refreshed the copies of many units
        // without running anything in them. Reading all their backends would take long.
        let may_have_run = outcome == Outcome::Succeeded || is_from_terraform(data);
        if may_have_run && self.is_refreshed_copy(directory) {
            return Some(Evidence::ChangedFiles);
        }

        // In a module that was initialized earlier, a write to the backend may change no file. So
        // if the command never called the agent, suspect the module where it started, and each
        // guarded one that Terraform has initialized.
        if agent.was_used() {
            return None;
        }
        let is_likely = directory == canonical(&self.invocation.directory)
            || (!guard_files(directory).is_empty() && is_from_terraform(data));
        is_likely.then_some(Evidence::Suspicion)
    }

    /// The directory in which the command saved the module's backend, or else the usual one. A
    /// script can choose it with `TF_DATA_DIR`.
    fn data_directory(&self, agent: &Agent, module: &Path) -> PathBuf {
        Listing::read(module)
            .unwrap_or_default()
            .directories
            .into_iter()
            .find(|child| {
                self.is_new(&child.join(STATE_FILE)) && Backend::saved(module, child).is_some()
            })
            .unwrap_or_else(|| agent.environment().data_directory(module))
    }

    /// Whether `directory` is Terragrunt's copy of a module, and the command has run in it. On each
    /// run, Terragrunt regenerates files in its copy, or creates a temporary one.
    fn is_refreshed_copy(&self, directory: &Path) -> bool {
        let has_marker = |parent: &Path| parent.join(MARKER).exists();
        if !directory.ancestors().any(has_marker) {
            return false;
        }
        if self.is_new(directory) {
            return true;
        }

        let files = Listing::read(directory).unwrap_or_default().files;
        files.iter().any(|name| self.is_new(&directory.join(name)))
    }

    fn is_new(&self, path: &Path) -> bool {
        path.metadata()
            .and_then(|file| file.modified())
            .is_ok_and(|time| time > self.start)
    }
}

fn warn_unchecked(agent: &Agent, directory: &Path, cause: &Message) {
    let warning = message!(
        "cannot check whether the command left an unencrypted state in {}",
        module_name(&lookup::outside_caches(directory)),
        cause = cause,
        help = "run `keyhost status --check` with access to that state"
    );
    agent.warn(&warning);
}

fn declares_leases(agent: &Agent) -> bool {
    let config = agent.root().config();
    config
        .addresses(PluginKind::EphemeralResource)
        .next()
        .is_some()
}

/// Whether a `tofu` in this directory has called the agent, and so has got `TF_ENCRYPTION`.
fn called_agent_from(agent: &Agent, directory: &Path) -> bool {
    agent
        .journal
        .activity
        .lock()
        .keys()
        .any(|(served, _)| served == directory)
}

/// Whether a `tofu` of a failed command may have stopped at an unencrypted local state, such as
/// Terragrunt's copy of one. [`diagnosis::after_command`] has then reported that state, or the agent
/// has refused the module with other advice.
fn is_already_reported(agent: &Agent, directory: &Path, backend: &Backend) -> bool {
    agent
        .journal
        .activity
        .lock()
        .iter()
        .filter(|((served, _), activity)| {
            served == directory && !activity.has_read_encrypted_state()
        })
        .filter_map(|((_, workspace), _)| backend.state_path(workspace))
        .any(|state| is_file_encrypted(&state) == Some(false))
}

/// Whether a state is encrypted, and has metadata, none of which is keyhost's.
fn has_other_key(state: &Path) -> bool {
    let Ok(Ok(Contents::Encrypted(envelope))) =
        file::read(state, MAXIMUM_STATE_SIZE).map(Contents::of)
    else {
        return false;
    };
    let (metadata, wrapping) = unwrap(envelope.metadata);
    !metadata.is_empty() && !wrapping.has_keyhost()
}

/// The error that names `modules`, if there are any.
fn left_unencrypted(modules: BTreeSet<String>) -> Option<TofuError> {
    let list = Vec::from_iter(modules).join(", ");
    (!list.is_empty()).then_some(TofuError::LeftUnencrypted(list))
}

/// Terraform 1.11 records its version with the saved backend, which OpenTofu 1.11 does not. For a
/// release that differs, keyhost may read a remote state needlessly, or miss an unencrypted one.
fn is_from_terraform(data_directory: &Path) -> bool {
    let bytes = file::read(&data_directory.join(STATE_FILE), 4 << 20).unwrap_or_default();
    serde_json::from_slice::<Value>(&bytes)
        .is_ok_and(|saved| saved["terraform_version"].is_string())
}

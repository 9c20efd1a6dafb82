//! Finds the states that a program wrote unencrypted or with another key under `keyhost exec`,
//! because it ignores keyhost's `TF_ENCRYPTION` or did not get it. Such a program never calls the
//! agent, so this can only be found out afterwards.
//!
//! The check examines the local states that the command wrote, and the backends of the modules that
//! it initialized or ran through Terragrunt. If the command never asked for a key, the check also
//! examines the module where it ran, and each guarded module that Terraform initialized.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::iter;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use keyhost_config::{lookup, workspace};
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::file;
use keyhost_secrets::message::{Explain, Message, message, shell_word};
use serde_json::Value;

use super::diagnosis::{self, Finding};
use super::{guard, remote};
use crate::error::{Result, TofuError};
use crate::keys::envelope::Contents;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::migration::Migration;
use crate::mutex::lock;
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
        let is_checked = (matches!(invocation.mode, Mode::ReadWrite | Mode::Wrapper)
            || invocation.is_test())
            && !matches!(migration, Migration::To(_));
        if !is_checked {
            return None;
        }

        let words: Vec<_> = command
            .iter()
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        let is_script = !invocation.is_tofu() && !words.first()?.ends_with("terragrunt");
        let has_writing_word = words
            .iter()
            .any(|word| WRITING_WORDS.contains(&word.as_str()));
        let option = directory_option(&words);
        let variable = server.agent().environment().get("TG_DOWNLOAD_DIR");

        // Files get their times from a clock that lags the system's.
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

    /// Checks the modules that the command worked in. A module without a guard file may be left to
    /// Terraform on purpose, so under a wrapper it only causes a warning.
    ///
    /// # Errors
    /// If one has an unencrypted state that its configuration does not allow.
    pub fn after(&self, agent: &Agent) -> Result<()> {
        let lookup = &agent.resolver.lookup;
        let deadline = Instant::now() + BACKEND_TIMEOUT;

        let mut guarded = BTreeSet::new();
        let mut others = BTreeSet::new();
        for directory in self.modules(agent) {
            let data = self.data_directory(agent, &directory);
            let backend =
                Backend::saved(&directory, &data).unwrap_or_else(|| Backend::implicit(&directory));

            self.warn_about_test_state(agent, &directory);
            self.warn_about_other_key(agent, &directory, &backend);
            self.warn_about_unreadable(agent, &directory, &data, &backend);
            if self.invocation.is_test()
                || !self.has_plaintext(agent, &directory, &data, backend, deadline)
            {
                continue;
            }

            let site = agent.resolver.site(lookup, &agent.caller(&directory));
            let source = site.as_ref().map_or(&*directory, |site| site.source());
            if self.invocation.is_tofu() || directory.join(guard::FILE_NAME).exists() {
                guarded.insert(shown(source));
            } else if lookup
                .declared(source)
                .is_ok_and(|declared| !declared.is_excluded)
            {
                others.insert(shown(source));
            }
        }

        if let Some(error) = left_unencrypted(others) {
            let warning = error
                .explain()
                .help("if that is intended, exclude the module in the `states` block");
            agent.warn(&warning);
        }
        match left_unencrypted(guarded) {
            Some(error) => Err(error.into()),
            None => Ok(()),
        }
    }

    /// Like [`Check::after`], for a command that failed. It looks only for the states of tests.
    pub fn after_failure(&self, agent: &Agent) {
        for directory in self.modules(agent) {
            self.warn_about_test_state(agent, &directory);
        }
    }

    fn warn_about_test_state(&self, agent: &Agent, directory: &Path) {
        if let Some(path) = diagnosis::unencrypted_test_state(directory)
            && self.is_new(&path)
        {
            let finding = Finding::UnencryptedTestState(lookup::relative(&path));
            agent.warn(&finding.explain_with(false, shown));
        }
    }

    /// Warns about a local state that the command encrypted without keyhost.
    fn warn_about_other_key(&self, agent: &Agent, directory: &Path, backend: &Backend) {
        if was_served(agent, directory)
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

    /// The files of a local backend that the command wrote.
    fn new_states(&self, backend: &Backend) -> impl Iterator<Item = PathBuf> {
        backend
            .local_workspaces()
            .into_iter()
            .filter_map(|name| backend.state_path(&name))
            .filter(|state| self.is_new(state))
    }

    fn modules(&self, agent: &Agent) -> Vec<PathBuf> {
        if self.invocation.is_test() {
            return vec![canonical(&self.invocation.directory)];
        }
        if self.invocation.is_tofu() {
            if agent.was_used() {
                return Vec::new();
            }
            return vec![canonical(&self.invocation.directory)];
        }

        let lookup = &agent.resolver.lookup;
        let repository = Tree::read(&lookup.top());

        // The command may have started in a directory that the tree leaves out, such as a hidden one.
        let start = canonical(&self.invocation.directory);
        let is_left_out = start.starts_with(&repository.top)
            && repository
                .listings
                .iter()
                .all(|listing| listing.path != start);
        let downloads = self.downloads.as_deref().map(canonical);
        let others = is_left_out.then_some(start).into_iter().chain(downloads);

        let mut modules = Vec::new();
        for tree in iter::once(repository).chain(others.map(|top| Tree::read(&top))) {
            if let Some(warning) = lookup.omissions(&tree) {
                agent.warn(&warning);
            }
            let listings = tree.listings.into_iter().filter(Listing::is_module);
            modules.extend(listings.map(|listing| listing.path));
        }
        modules
    }

    /// Whether the command used the module, and left it with a state that should be encrypted.
    fn has_plaintext(
        &self,
        agent: &Agent,
        directory: &Path,
        data: &Path,
        backend: Backend,
        deadline: Instant,
    ) -> bool {
        let is_required = || !diagnosis::reads_unencrypted(agent, directory);

        if backend.is_local() {
            let has_new_plaintext = self
                .new_states(&backend)
                .any(|state| is_file_encrypted(&state) == Some(false));
            // During a migration, Terragrunt copies a unit's unencrypted state for `tofu` to read.
            return has_new_plaintext
                && !(self.is_migration && was_served(agent, directory))
                && is_required();
        }

        // Reading a remote state takes a run of `tofu`, so it needs a sign that the module was used.
        // A command that requested no key at all may have left none.
        let is_suspect = || {
            directory == canonical(&self.invocation.directory)
                || directory.join(guard::FILE_NAME).exists() && is_from_terraform(data)
        };
        let has_sign = self.is_new(&data.join(STATE_FILE))
            || self.may_write && self.is_refreshed_copy(directory);
        let was_used = has_sign || self.may_write && !agent.was_used() && is_suspect();

        if !was_used || was_served(agent, directory) || !is_required() {
            return false;
        }

        let workspace = workspace::selected(agent.environment().get("TF_WORKSPACE"), data);
        remote::is_unencrypted(agent, directory, backend, &workspace, deadline).unwrap_or_else(
            |error| {
                // A command such as `psql` needs only a lease. The backend may need that lease too, which
                // is closed by now.
                if (has_sign || !has_leases(agent)) && !agent.resolver.lookup.excludes(directory) {
                    warn_unchecked(agent, directory, &error.explain().without_help());
                }
                false
            },
        )
    }

    /// The directory in which the command saved the module's backend, or else the usual one. A script
    /// can choose it with `TF_DATA_DIR`.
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

    /// Terragrunt regenerates files in its copy of a unit, or creates a temporary one, on each run.
    fn is_refreshed_copy(&self, directory: &Path) -> bool {
        if !directory
            .ancestors()
            .any(|parent| parent.join(MARKER).exists())
        {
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

fn has_leases(agent: &Agent) -> bool {
    let config = agent.root().config();
    config
        .addresses(PluginKind::EphemeralResource)
        .next()
        .is_some()
}

fn was_served(agent: &Agent, directory: &Path) -> bool {
    lock(&agent.journal.activity)
        .keys()
        .any(|(served, _)| served == directory)
}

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

/// Terraform 1.11 records its version with the saved backend, which OpenTofu 1.11 does not.
fn is_from_terraform(data_directory: &Path) -> bool {
    let bytes = file::read(&data_directory.join(STATE_FILE), 4 << 20).unwrap_or_default();
    serde_json::from_slice::<Value>(&bytes)
        .is_ok_and(|saved| saved["terraform_version"].is_string())
}

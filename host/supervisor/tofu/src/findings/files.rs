//! Searches a checkout for unencrypted states and plans, and for files that may be one.
//!
//! Encrypting a state does not encrypt its copies, such as the backup that a migration leaves, a
//! saved plan or the output of `tofu state pull`. These files are examined:
//!
//! | File | Is a finding if |
//! |---|---|
//! | One of a module that is named like a state or a backup | It is unencrypted, damaged or unreadable |
//! | Any other in a module's directory, and any that Git tracks | Its [`Content`] is a state or a plan |
//!
//! A file does not count if a `states` block excludes it, or if its configuration does not encrypt
//! that kind of data. Most files are no finding, so that is decided last.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::backend::BackendBlock;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::{encryption_blocks, relative};
use keyhost_config::module::is_module_file;
use keyhost_config::paths::{argument, canonical, identity, module_name, shown};
use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_keys::error::Result;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_states::envelope::Kind as Data;

use super::{Detail, Finding, Kind};
use crate::checkout::content::Content;
use crate::checkout::{Checkout, Notable};
use crate::encryption::is_unencrypted;
use crate::runner::damage;
use crate::safeguards::diagnosis::{self, ERRORED_STATE, ERRORED_TEST_STATE, backend_to_examine};
use crate::state_resolution::backend::{
    Backend, STATE_FILE, describe_damaged, describe_truncated, has_state_name, is_file_encrypted,
};
use crate::state_resolution::caller::Caller;
use crate::state_resolution::lookup::Lookup;
use crate::state_resolution::neighbour::is_neighbouring_site;
use crate::state_resolution::site::Site;
use crate::state_resolution::standalone::load::load_nested_config;
use crate::state_resolution::states_advice::StatesAdvice;
use crate::state_resolution::tree::Listing;
use crate::state_resolution::unreadable::Unreadable;

/// A file that cannot be read is a finding if its name has one of these, in any case.
const WORDS: [&str; 3] = ["state", "plan", "backup"];

/// What a file turned out to be.
enum Suspect {
    /// The module's own state, which `rekey` encrypts.
    OwnState,
    /// The module's own state, which has to be restored.
    DamagedState(Message),
    /// An unencrypted file that `tofu` wrote, or that is named like one.
    Backup,
    /// An unencrypted state or plan with any other name, which may be a test's fixture.
    Copy(Data),
    /// The output of `tofu show -json`, which keyhost cannot encrypt.
    Shown(Data),
    /// A state in a command's redirected output, which keyhost cannot encrypt either.
    Captured,
    /// One of the last three that is only in Git's index.
    Staged(Data),
    /// The state of a failed `tofu test`.
    TestState,
    /// A state that `tofu` could not save.
    Unsaved,
    Damaged(Message),
    Unreadable(Unreadable),
}

/// A suspect, and what decides whether it counts.
struct Case {
    suspect: Suspect,
    /// The module that the file is in or below.
    module: Option<PathBuf>,
    /// Whether Git stores the plaintext, or will with the next `git commit --all`.
    is_in_git: bool,
}

pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let lookup = &checkout.lookup;
    let mut cases = in_modules(checkout);
    let mut findings = Vec::new();
    match checkout.repository.notable_files() {
        Ok(files) => add_tracked(checkout, files, &mut cases),
        Err(cause) => {
            let message = message!(
                "cannot check the tracked files for unencrypted states",
                cause = cause.clone(),
                help = "check that `git ls-files` works here"
            );
            findings.push(Finding::new(Kind::SecretInGit, "search", message));
        }
    }

    let mut configs = Configs {
        checkout,
        encrypted: BTreeMap::new(),
    };
    for (path, case) in cases {
        if lookup.excludes(&path) {
            continue;
        }

        let directory = case.module.as_deref().unwrap_or(directory_around(&path));
        let mut finding = match configs.encrypts(directory, &case) {
            Ok(true) => case.suspect.into_finding(lookup, directory, &path),
            Ok(false) => continue,
            Err(error) => unchecked(directory, error.explain()),
        };
        if case.is_in_git {
            finding.kind = Kind::SecretInGit;
        }
        findings.push(finding);
    }

    let omissions = checkout.omissions();
    findings.extend(omissions.map(|omission| Finding::new(Kind::File, "search", omission)));
    findings
}

/// The cases on disk, by their absolute paths.
fn in_modules(checkout: &Checkout) -> BTreeMap<PathBuf, Case> {
    let mut cases = BTreeMap::new();
    for listing in checkout.modules() {
        let found = of_module(&checkout.lookup, listing);
        if found.is_empty() || checkout.lookup.excludes(&listing.path) {
            continue;
        }

        for (path, suspect) in found {
            let case = Case {
                suspect,
                module: Some(listing.path.clone()),
                is_in_git: false,
            };
            cases.insert(checkout.repository.own_path(&path), case);
        }
    }
    cases
}

fn of_module(lookup: &Lookup, listing: &Listing) -> Vec<(PathBuf, Suspect)> {
    let module = &listing.path;
    let backend = backend_to_examine(&lookup.environment, module);
    let mut found = Vec::new();

    let saved = lookup.environment.data_directory(module).join(STATE_FILE);
    for file in backend
        .unreadable_states()
        .into_iter()
        .chain(Unreadable::at(saved))
    {
        found.push((file.path.clone(), Suspect::Unreadable(file)));
    }

    let own = backend.existing_local_states();
    for path in &own {
        let suspect = match is_file_encrypted(path) {
            Some(true) => None,
            Some(false) => Some(Suspect::OwnState),
            None => damage::of_file(path).map(Suspect::DamagedState),
        };
        found.extend(suspect.map(|suspect| (path.clone(), suspect)));
    }

    found.extend(truncated_states(lookup, listing, &backend));

    let (named, others): (Vec<_>, Vec<_>) = listing
        .files
        .iter()
        .filter(|name| !is_module_file(name))
        .partition(|name| has_state_name(name));
    let backups = backend.backups(module);
    let named: BTreeSet<_> = named
        .into_iter()
        .map(|name| module.join(name))
        .chain(backups.iter().map(|path| identity(path)))
        .filter(|path| !own.contains(path))
        .collect();
    for path in &named {
        found.extend(by_name(path).map(|suspect| (path.clone(), suspect)));
    }

    for path in others.into_iter().map(|name| module.join(name)) {
        if !own.contains(&path) && !named.contains(&path) {
            found.extend(by_content(&path).map(|suspect| (path, suspect)));
        }
    }
    found
}

/// The local states that a crash has emptied. `tofu` also leaves such a file when it moves a state to
/// another backend, and only `init` shows which backend a block or Terragrunt selects.
fn truncated_states(
    lookup: &Lookup,
    listing: &Listing,
    backend: &Backend,
) -> Vec<(PathBuf, Suspect)> {
    let module = &listing.path;
    let is_backend_known = || {
        Backend::saved(module, &lookup.environment.data_directory(module)).is_some()
            || !listing.is_unit() && matches!(BackendBlock::read(module), Ok(None))
    };

    let mut found = Vec::new();
    for workspace in backend.local_workspaces() {
        if let Some(path) = backend.state_path(&workspace)
            && let Some(message) = describe_truncated(&path)
            && is_backend_known()
        {
            found.push((path, Suspect::DamagedState(message)));
        }
    }
    found
}

/// Examines a file that is named like a state or a backup.
fn by_name(path: &Path) -> Option<Suspect> {
    if let Some(file) = Unreadable::at(path) {
        return Some(Suspect::Unreadable(file));
    }
    if !path
        .metadata()
        .is_ok_and(|file| file.is_file() && file.len() > 0)
    {
        return None;
    }

    // What remains of a failed write may be the only record of new resources, so it must not get
    // the advice to delete it.
    if path.ends_with(ERRORED_STATE) {
        return Some(Suspect::Unsaved);
    }
    match is_file_encrypted(path) {
        Some(true) => None,
        Some(false) if path.ends_with(ERRORED_TEST_STATE) => Some(Suspect::TestState),
        Some(false) => Some(Suspect::Backup),
        None => describe_damaged(path).map(Suspect::Damaged),
    }
}

/// Examines any other file. One that cannot be read counts only if its name suggests a state, because
/// a module may have another user's private key.
fn by_content(path: &Path) -> Option<Suspect> {
    match Content::of_file(path) {
        Ok(content) => Suspect::of_content(&content?),
        Err(error) => {
            let name = path.file_name()?.to_string_lossy().to_lowercase();
            let is_suggestive = path.is_file() && WORDS.iter().any(|word| name.contains(word));
            let file = Unreadable::new(path, &error).filter(|_| is_suggestive);
            file.map(Suspect::Unreadable)
        }
    }
}

/// Adds the states and plans among the tracked `files` of the repository.
fn add_tracked(checkout: &Checkout, files: &[Notable], cases: &mut BTreeMap<PathBuf, Case>) {
    let modules = BTreeSet::from_iter(checkout.modules().map(|listing| &*listing.path));

    for Notable { path, content } in files {
        let Some(data) = content.data().filter(|_| path.starts_with(&checkout.top)) else {
            continue;
        };

        // Excluding `"."` does not exclude the directories below that module, such as `backups`.
        let mut module = path.ancestors().find(|parent| modules.contains(parent));
        if module.is_some_and(|module| checkout.lookup.excludes(module)) {
            if module == path.parent() {
                continue;
            }
            module = None;
        }

        // The advice for the file on disk comes first, since staging it again would change nothing.
        let known = cases.remove(path);
        let suspect = match by_content(path) {
            Some(Suspect::Unreadable(_)) | None => Suspect::Staged(data),
            Some(on_disk) => known.map_or(on_disk, |case| case.suspect),
        };
        let case = Case {
            suspect,
            module: module.map(Path::to_owned),
            is_in_git: true,
        };
        cases.insert(path.clone(), case);
    }
}

impl Suspect {
    fn of_content(content: &Content) -> Option<Self> {
        match content {
            Content::Plaintext(data) => Some(Self::Copy(*data)),
            Content::Shown(data) => Some(Self::Shown(*data)),
            Content::CapturedState => Some(Self::Captured),
            Content::PrivateKey(_) | Content::KeyFile(_) => None,
        }
    }

    fn data(&self) -> Data {
        match self {
            Self::Copy(data) | Self::Shown(data) | Self::Staged(data) => *data,
            _ => Data::State,
        }
    }

    fn into_finding(self, lookup: &Lookup, module: &Path, path: &Path) -> Finding {
        let file = relative(path);
        let of_file = |finding| Finding::of_file(Kind::File, finding);
        let fixture = || {
            format!(
                "if it is a test fixture without real secrets, {}",
                exclusion(lookup, path)
            )
        };

        match self {
            Self::OwnState => Finding::of_file(
                Kind::OutdatedState,
                diagnosis::Finding::UnencryptedState(file),
            ),
            Self::DamagedState(message) => Finding::of_file(
                Kind::UnexaminedState,
                diagnosis::Finding::Unreadable(message),
            ),
            Self::Backup => of_file(diagnosis::Finding::UnencryptedBackup(file)),
            Self::TestState => of_file(diagnosis::Finding::UnencryptedTestState(file)),
            Self::Unsaved => of_file(diagnosis::Finding::UnsavedState(file)),
            Self::Copy(_) => {
                let finding = diagnosis::Finding::UnencryptedBackup(file);
                let detail = Detail::File(finding, Some(fixture().into()));
                Finding::with_detail(Kind::File, "state", detail)
            }
            Self::Shown(data) => {
                let message = message!(
                    "{} is a {data} in the JSON of `tofu show`, with its secrets",
                    shown(path),
                    help = "delete it, and keep such output outside the repository"
                );
                Finding::new(Kind::File, "state", message.help(fixture()))
            }
            Self::Captured => {
                let message = message!(
                    "{} has an unencrypted state, as a command has printed it",
                    shown(path),
                    help = "delete it, and keep such output outside the repository"
                );
                Finding::new(Kind::File, "state", message.help(fixture()))
            }
            Self::Staged(data) => {
                let update = if path.exists() { "add" } else { "rm --cached" };
                let message = message!(
                    "Git's index has an unencrypted {data} as {}",
                    shown(path),
                    help = "run `git {update} {}`; if that version was pushed, change the secrets in it",
                    argument(path)
                );
                Finding::new(Kind::File, "state", message.help(fixture()))
            }
            Self::Damaged(message) => Finding::new(Kind::File, "search", message),
            Self::Unreadable(file) => {
                let help = format!(
                    "run the check as a user who can read it; if it is no state or plan, {}",
                    exclusion(lookup, path)
                );
                unchecked(module, Message::new(file).help(help))
            }
        }
    }
}

/// The advice to exclude the file at an absolute path from the checks.
pub(super) fn exclusion(lookup: &Lookup, path: &Path) -> String {
    let directory = directory_around(path);
    let declared = lookup.declared(directory).unwrap_or_default();
    StatesAdvice::new(&declared, directory).exclude_file(path)
}

/// The nearest directory above a file that the source has itself. A tracked file's may be deleted,
/// or be only a link in the copy of Git's index.
fn directory_around(path: &Path) -> &Path {
    let is_own = |parent: &&Path| parent.is_dir() && canonical(parent) == *parent;
    path.ancestors().skip(1).find(is_own).unwrap_or(path)
}

fn unchecked(module: &Path, cause: Message) -> Finding {
    let message = message!(
        "cannot check {} for unencrypted files",
        module_name(module),
        cause = cause
    );
    Finding::new(Kind::File, "search", message)
}

/// Says which directories' data should be encrypted, and loads each configuration once for that.
struct Configs<'a> {
    checkout: &'a Checkout,
    encrypted: BTreeMap<PathBuf, Vec<Data>>,
}

impl Configs<'_> {
    fn encrypts(&mut self, directory: &Path, case: &Case) -> Result<bool> {
        let lookup = &self.checkout.lookup;
        let data = case.suspect.data();

        // A state that was pulled to the top of a repository may come from any configuration below.
        if case.module.is_none() && !has_encrypting_config(lookup, directory) {
            let mut configs = self.checkout.valid_configs();
            return Ok(configs.any(|config| encrypted_data(config).contains(&data)));
        }

        let site = Site::of(lookup, &Caller::new(&lookup.environment, directory))?;
        if is_neighbouring_site(lookup, &site) {
            return Ok(false);
        }

        let nearest = lookup.state_config(site.source(), None)?;
        let Some(config) = nearest.or(lookup.start().map(Path::to_owned)) else {
            return Ok(false);
        };
        let encrypted = self.encrypted.entry(config).or_insert_with_key(|path| {
            // A configuration that does not load is assumed to encrypt everything.
            match load_nested_config(path, &Inputs::default(), workspace::DEFAULT) {
                Ok(config) => encrypted_data(&config),
                Err(_) => vec![Data::State, Data::Plan],
            }
        });
        Ok(encrypted.contains(&data))
    }
}

/// Whether a configuration in or above a directory says how its states or plans are encrypted. One at
/// the top may only exclude a path, or declare a credentials helper. An invalid one counts.
fn has_encrypting_config(lookup: &Lookup, directory: &Path) -> bool {
    let is_target = |block: &String| matches!(block.as_str(), "state" | "plan");
    lookup.candidates(directory).iter().any(|config| {
        let read = |path: &PathBuf| encryption_blocks(path, &Inputs::default()).ok();
        let blocks = config.as_ref().ok().and_then(read);
        blocks.is_none_or(|blocks| blocks.iter().any(is_target))
    })
}

fn encrypted_data(config: &Config) -> Vec<Data> {
    // Plans use the methods of `state`, unless they have their own block.
    let has_state = config.has_target(&TargetName::State);
    let has_plan = has_state || config.has_target(&TargetName::Plan);

    let mut encrypted = Vec::new();
    if has_state && !is_unencrypted(config, &TargetName::State) {
        encrypted.push(Data::State);
    }
    if has_plan && !is_unencrypted(config, &TargetName::Plan) {
        encrypted.push(Data::Plan);
    }
    encrypted
}

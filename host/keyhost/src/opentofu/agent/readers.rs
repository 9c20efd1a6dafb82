//! Detects that a write would change a state's *readers*: those who can decrypt it.
//!
//! Every write encrypts for the readers in the checkout's configuration. From an outdated branch,
//! it could lock out a new colleague or let a removed one back in. So the state's `stored` metadata
//! is compared with that of the `new` key, for four purposes:
//!
//! - [`warn_about_readers`] warns about any change outside a team key. A team key needs no warning,
//!   because it refuses a state that is newer than its key file.
//! - [`refuse_reader_changes`] enforces the `age` setting of that name, for all readers.
//! - [`check_rekey`] keeps a rekey from dropping a team member whom the key file does not list.
//! - [`check_saved_plan`] takes other readers as a sign that a plan belongs to another location.
//!
//! Readers are age recipients, recovery keys and team members. A *generation* is one version of a
//! team key's secret. Removing a reader or adding a recovery key starts a new one.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::file;
use keyhost_secrets::message::{Explain, message};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use super::Agent;
use super::team_key::{check_key_file_unchanged, check_team_readers};
use crate::error::{Error, Result, UnitError};
use crate::keys::envelope::{Contents, Envelope, Kind};
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::readers::Readers;
use crate::keys::state::StateEncryption;
use crate::keys::state::drift::CONTEXTS;
use crate::keys::team::Team;
use crate::keys::team::error::TeamError;
use crate::opentofu::state_resolution::backend::{Backend, MAXIMUM_STATE_SIZE};
use crate::opentofu::state_resolution::caller::Caller;
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::lookup::Lookup;
use crate::opentofu::state_resolution::resolver::{Unit, module_suffix};
use crate::opentofu::state_resolution::site::Site;
use crate::opentofu::state_resolution::survey::Survey;
use crate::paths::shown;

const SETTING: &str = "refuse_reader_changes";

/// How a `new` key would change the age recipients, recovery keys or context of stored data.
pub(crate) fn access_changes(stored: &StoredMetadata, new: &StoredMetadata) -> Vec<String> {
    let mut changes = Readers::of(stored).changes_outside_team(&Readers::of(new));
    changes.extend(context_changes(stored, new));
    changes
}

/// How a `new` key would change the *context* of stored data: the values that a KMS binds to a key,
/// such as `encryption_context`. The KMS's policy can grant access by them.
pub(crate) fn context_changes(stored: &StoredMetadata, new: &StoredMetadata) -> Vec<String> {
    let mut changes = Vec::new();
    let parse = |entry: &str| serde_json::from_str::<Value>(entry).unwrap_or_default();
    for (name, entry) in new.iter().filter(|(name, _)| stored.contains_key(*name)) {
        let before = parse(&stored[name]);
        let after = parse(entry);
        let changed = CONTEXTS
            .iter()
            .map(|(_, field)| field)
            .filter(|field| before[field] != after[field]);
        changes.extend(changed.map(|field| format!("changed the {field} of {name}")));
    }
    changes
}

/// Warns if the next write changes the state's readers. This is not an error: either the state
/// or the checkout is out of date, and only the user knows which.
pub(crate) fn warn_about_readers(
    agent: &Agent,
    unit: &Unit,
    stored: &StoredMetadata,
    new: &StoredMetadata,
) {
    let changes = access_changes(stored, new);
    if changes.is_empty() {
        return;
    }

    let suffix = module_suffix(unit);
    let session = agent.session(&unit.loaded);
    let advice = session.providers().advice_before_rekey(unit.site.source());
    let help = advice.as_deref().unwrap_or(
        "run `keyhost rekey` to apply this now; if it is unexpected, update your checkout first",
    );
    let warning = message!(
        "the next write changes who can read the state{suffix}",
        causes = changes,
        help = "{help}"
    );

    // There is advice only if the command may have selected the wrong key: it passes over a nearer
    // file, or a variable selects the key. Such a warning is repeated after `tofu`'s output.
    if advice.is_some() {
        agent.warn_about_key(&warning);
    } else {
        agent.warn(&warning);
    }
}

/// Refuses a rekey that drops a team's member or recovery key within one generation. A member who
/// was added on another branch has the team's secret, so the rekey would only hide that access.
pub(crate) fn check_rekey(stored: &StoredMetadata, new: &StoredMetadata) -> Result<()> {
    match Readers::of(stored).unlisted(&Readers::of(new)).first() {
        Some(reader) => Err(TeamError::UnlistedReader(reader.clone()).into()),
        None => Ok(()),
    }
}

impl KeyProviders<'_> {
    /// Applies `refuse_reader_changes` for the `tofu` that started this process.
    ///
    /// # Errors
    /// If the state's `stored` and `new` metadata differ in readers.
    #[doc(hidden)]
    pub fn check_readers_for_tofu(
        &self,
        address: &Address,
        stored: &StoredMetadata,
        new: &StoredMetadata,
    ) -> Result<()> {
        let environment = Environment::current();
        let caller = Caller::started_by_tofu(&environment);
        check_key_file_unchanged(self, address, &caller.command)?;
        // Only `init` copies states, so no other command needs its backends to be evaluated.
        let site = match caller.command.words()[..] {
            ["init", ..] => {
                let lookup = Lookup::new(environment, self.config.file(), true);
                Site::of(&lookup, &caller).ok()
            }
            _ => None,
        };

        let new = || Ok(new.clone());
        refuse_reader_changes(self, address, site.as_ref(), &caller, stored, new)
    }

    /// Applies the agent's check of a saved plan to the `tofu` that started this process.
    ///
    /// # Errors
    /// If the plan may belong to a location with another key.
    #[doc(hidden)]
    pub fn check_location_for_tofu(
        &self,
        stored: Option<&StoredMetadata>,
        new: &StoredMetadata,
    ) -> Result<()> {
        let command = || CommandLine::of_tofu(&Environment::current());
        if !(self.config.depends_on_location() && command().applies_saved_plan("".as_ref())) {
            return Ok(());
        }

        // `stored` may be the plan's or the state's: an `encryption` block that an earlier release
        // generated does not say which. A state may have an earlier generation, but a plan may not.
        // So the state's looser rule applies only if the plan file itself meets the stricter one.
        // Without a team key, there are no generations, and the two rules are the same.
        let current = Readers::of(new).generation;
        let target = match saved_plan("".as_ref(), &command()) {
            Some(plan) if Readers::of_envelope(&plan).generation == current => TargetName::State,
            _ => TargetName::Plan,
        };
        check_saved_plan(self, &target, stored, new).map_err(|error| {
            let module = Survey::of_module(Path::new("."), &Environment::current());
            if stored.is_none() || !module.reads_remote_state {
                return error;
            }

            // A block that was generated by an earlier release, or before `var_files` were
            // declared, does not mark its requests for remote states either.
            with_help(&error, "if tofu was reading a remote state, regenerate the `encryption` block with `keyhost init --print hcl`")
        })
    }
}

/// The saved plan that a `tofu` in `directory` applies, if it is encrypted.
pub(crate) fn saved_plan(directory: &Path, command: &CommandLine) -> Option<Envelope> {
    if !command.applies_saved_plan(directory) {
        return None;
    }

    let bytes = file::read(&directory.join(command.words().last()?), MAXIMUM_STATE_SIZE).ok()?;
    match Contents::of(bytes) {
        Ok(Contents::Encrypted(plan)) => Some(plan),
        _ => None,
    }
}

/// Whether an `age` block in the provider's chain sets `refuse_reader_changes`, to any value. A
/// generated `encryption` block then marks the requests for plans and remote states as exempt.
pub(crate) fn may_refuse_reader_changes(providers: &KeyProviders<'_>, address: &Address) -> bool {
    !blocks_with_setting(providers, address).is_empty()
}

/// Fails if the setting is on and the command would change the readers. A change of the context
/// alone is allowed. `new` runs only if needed.
pub(crate) fn refuse_reader_changes(
    providers: &KeyProviders<'_>,
    address: &Address,
    site: Option<&Site>,
    caller: &Caller,
    stored: &StoredMetadata,
    new: impl FnOnce() -> Result<StoredMetadata>,
) -> Result<()> {
    check_team_readers(providers, address, &caller.command, stored)?;

    // Even a plain `init` writes, if the user accepts its offer to copy the local states.
    let source = site.and_then(|site| site.migration_source(&caller.command));
    let local_states = source
        .as_ref()
        .map(Backend::existing_local_states)
        .unwrap_or_default();
    let only_reads = caller.command.only_reads_state();
    if stored.is_empty() || (only_reads && local_states.is_empty()) {
        return Ok(());
    }

    let mut is_on = false;
    for block in blocks_with_setting(providers, address) {
        is_on |= providers.blocks.plain_attributes(&block)?.get(SETTING) == Some(&true.into());
    }
    if !is_on {
        return Ok(());
    }

    let changes = Readers::of(stored).changes(&Readers::of(&new()?));
    if changes.is_empty() {
        return Ok(());
    }
    let error = Error::from(UnitError::ReaderChange(changes));
    if !only_reads {
        return Err(error);
    }

    // `tofu` does not offer to copy an empty state, and leaves its file behind for good.
    let is_offered = |path: &&PathBuf| is_empty_state(providers, path) != Some(true);
    let Some(offered) = local_states.iter().find(is_offered) else {
        return Ok(());
    };
    let help = format!(
        "`tofu init` may copy {}; if that file is left over, move it away",
        shown(offered)
    );
    Err(with_help(&error, &help))
}

/// The parts of a state that an apply fills.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct StateContents {
    resources: Vec<IgnoredAny>,
    outputs: BTreeMap<String, IgnoredAny>,
}

impl StateContents {
    pub(crate) fn is_empty(&self) -> bool {
        self.resources.is_empty() && self.outputs.is_empty()
    }
}

/// Whether a local state has neither resources nor outputs. `None` if it cannot be decrypted.
fn is_empty_state(providers: &KeyProviders<'_>, path: &Path) -> Option<bool> {
    let target = providers.config.target(&TargetName::State).ok()?;
    let contents = Contents::of(file::read(path, MAXIMUM_STATE_SIZE).ok()?).ok()?;
    let opened = StateEncryption::new(target, providers)
        .open(contents, Kind::State)
        .ok()?;

    let state: StateContents = serde_json::from_slice(opened.plaintext.expose()).ok()?;
    Some(state.is_empty())
}

fn with_help(error: &Error, help: &str) -> Error {
    Error::Other {
        message: error.explain().help(help),
        blame: error.blame(),
    }
}

fn blocks_with_setting(providers: &KeyProviders<'_>, address: &Address) -> Vec<Address> {
    providers
        .config
        .providers_behind(address)
        .into_iter()
        .filter(|block| providers.blocks.is_age(block))
        .filter(|block| providers.config.has_attribute(block, SETTING))
        .collect()
}

/// Refuses a saved plan that may belong to a backend location with another key.
///
/// `tofu apply` writes to the location where the plan was made, but keyhost chooses the `new` key
/// for the one that is initialized now. So the plan and its state must both have that key's
/// readers. Keys that list no readers, such as two passphrases, look alike here. `stored` is the
/// metadata of `target`, or `None` if the request has none to compare.
///
/// Call it only if the key can depend on the location, because it requires a `plan` block.
pub(crate) fn check_saved_plan(
    providers: &KeyProviders<'_>,
    target: &TargetName,
    stored: Option<&StoredMetadata>,
    new: &StoredMetadata,
) -> Result<()> {
    if !providers.config.has_target(&TargetName::Plan) {
        let cause = "the configuration has no `plan` block, so the plan has no key to compare; add one, and plan again";
        return Err(UnitError::SavedPlan(cause.to_owned()).into());
    }

    let Some(mut stored) = stored.map(Readers::of) else {
        return Ok(());
    };
    let new = Readers::of(new);
    if *target == TargetName::State {
        accept_earlier_generation(providers, &mut stored, &new)?;
    }
    if stored.differs_from(&new) {
        let cause = "the plan or its state has other readers";
        return Err(UnitError::SavedPlan(cause.to_owned()).into());
    }
    Ok(())
}

/// Counts a `state` with an earlier generation of the plan's team key as having the current one.
///
/// A state keeps its generation until it is next written. That is no sign of another location,
/// because the plan must have the current generation, which identifies the key file. The members
/// need no change, because `differs_from` compares generations instead of members.
fn accept_earlier_generation(
    providers: &KeyProviders<'_>,
    state: &mut Readers,
    new: &Readers,
) -> Result<()> {
    let Some(generation) = &mut state.generation else {
        return Ok(());
    };
    let Some(address) = providers.blocks.team_of(&TargetName::Plan) else {
        return Ok(());
    };

    let team = Team::load(providers, &address)?;
    let key_file = &team.file.contents;
    if key_file.has(generation) && new.generation == Some(key_file.current().reference) {
        *generation = key_file.current().reference;
    }
    Ok(())
}

//! Reports how a state in its backend is encrypted, and how that differs from the configuration.
//!
//! [`Module::status`] reads the state, usually through `tofu`, and sees which method decrypts it and which
//! metadata the key providers stored. Each step then adds to one [`Status`], in this order:
//!
//! 1. `compare` adds a problem for each difference, such as other *readers* (who can decrypt).
//! 2. `review_rekey` replaces the advice to rekey where that would fail or give the wrong key.
//! 3. `review_team` adds a key file that this user cannot unlock, and its entries with an outdated
//!    KMS key version. It keeps any advice from step 2.
//! 4. `review_fallbacks` adds settings that would accept forged data.
//! 5. `review_surroundings` adds findings about its guard, its list and its backups.
//!
//! [`needs_rekey`] counts every problem except those entries and settings, even one that a
//! rekey cannot fix yet, so that `status --check` fails.
//!
//! A *generation* is one version of a team key's secret. A *drill* (`--recovery-identity`) tests
//! that the offline recovery key decrypts the state, and omits the comparison and steps 4 and 5.

pub(super) mod own_block;

mod added_fields;
mod agreement;
mod backups;
mod unretired;

use std::collections::BTreeMap;
use std::path::PathBuf;

use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Result, failure};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::migration::Migration;
use keyhost_keys::overridden;
use keyhost_keys::state::drift::Drift;
use keyhost_keys::state::fallbacks;
use keyhost_policy::kind::PluginKind;
use keyhost_providers::block_digest;
use keyhost_providers::class::Class;
use keyhost_providers::key_version::KeyVersion;
use keyhost_providers::kms::accepts_earlier_keys;
use keyhost_providers::metadata::{LOCATION_KEY, StoredMetadata};
use keyhost_secrets::message::{Advice, Explain, Message, message};
use keyhost_secrets::shown_text::sanitize;
use keyhost_team::Team;
use keyhost_team::readers::{RECOVERY_KEY, Readers};
use keyhost_team::versions::{MemberVersion, member_versions};
use serde::{Serialize, Serializer};

use super::agent::Session;
use super::encryption::Access;
use super::findings::{self, CheckingCommand, Detail, Finding, Kind};
use super::request::direct_read::DirectRead;
use super::rules::key_check::proof::Proof;
use super::rules::key_check::review::review_inputs;
use super::runner::module::Module;
use super::runner::process::Observed;
use super::safeguards::guard::Unguarded;
use super::state_resolution::backend::describe_truncated;
use super::state_resolution::neighbour;
use super::state_resolution::passed_over::PassedOver;
use super::state_resolution::resolver::Unit;

pub use agreement::all_states_have_key_of;

/// The encryption of one state.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// Whether the workspace has a state.
    pub exists: bool,
    /// Whether the state is encrypted.
    pub encrypted: bool,
    /// The method with which this user decrypted the state.
    pub method: Option<String>,
    /// The key providers, by the names under which the state stores their metadata.
    pub providers: Vec<String>,
    /// The age recipients, according to the state's unauthenticated metadata.
    #[serde(flatten)]
    pub readers: Readers,
    /// How the state differs from the configuration. Empty if it matches.
    #[serde(serialize_with = "as_texts")]
    pub problems: Vec<Message>,
    /// The backend's type and the state's location in it.
    pub location: String,
    /// The version of each key provider's KMS key, if the metadata names one.
    pub key_versions: BTreeMap<String, String>,
    /// The team key, if the state was encrypted with a generation that the configured key file
    /// contains.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub team: Option<TeamStatus>,
    /// Whether a fallback or another configuration decrypted the state.
    #[serde(skip)]
    pub(crate) has_other_key: bool,
    /// Whether keyhost has not decrypted the state, which names no generation and belongs to a
    /// [neighbour]: a module in the repository that does not use keyhost.
    #[serde(skip)]
    pub(crate) is_foreign: bool,
    /// Whether a write would change the state's readers or its KMS encryption context.
    #[serde(skip)]
    changes_access: bool,
    /// What only `keyhost status` needs.
    #[doc(hidden)]
    #[serde(skip)]
    pub details: StatusDetails,
}

/// The parts of a [`Status`] that decide the wording and advice of `keyhost status`.
#[derive(Clone, Debug, Default)]
pub struct StatusDetails {
    /// The key providers whose metadata has a KMS ciphertext, but no version.
    pub unrecorded_versions: Vec<String>,
    /// The key providers shown as "master key not compared": their block may name another one.
    pub uncompared_keys: Vec<String>,
    /// Whether the configuration has a team key, even if the state does not.
    pub has_configured_team: bool,
    /// The advice that replaces a `rekey`, which would fail or could give the state another
    /// environment's key.
    pub instead_of_rekey: Option<Advice>,
    /// In a successful recovery drill, the problem of a state without the current generation.
    pub outdated_generation: Option<Message>,
    /// [`Status::problems`] has the messages of those about the state and its key. The others are
    /// about what surrounds it, such as its guard, backups and list.
    findings: Vec<Finding>,
}

fn as_texts<S: Serializer>(
    messages: &[Message],
    serializer: S,
) -> std::result::Result<S::Ok, S::Error> {
    serializer.collect_seq(messages.iter().map(Message::to_string))
}

/// The team key of a state. Its age and SSH members are among the state's recipients.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct TeamStatus {
    /// The key file.
    pub file: String,
    /// The state's generation.
    pub generation: u32,
    /// The current generation, which encrypts new data.
    pub current: u32,
    /// The earlier generations that are not retired.
    pub accepted: Vec<u32>,
    /// The members that are key providers.
    pub providers: Vec<String>,
    /// The KMS key versions that those members' entries in the key file need.
    #[doc(hidden)]
    #[serde(rename = "key_versions")]
    pub member_versions: Vec<MemberVersion>,
    #[serde(skip)]
    pub(super) path: PathBuf,
    #[serde(skip)]
    is_retired: bool,
}

impl TeamStatus {
    fn outdated_entries(&self) -> impl Iterator<Item = Message> {
        let entries = self.member_versions.iter();
        entries.filter_map(MemberVersion::problem).map(Message::new)
    }
}

impl Module<'_> {
    /// Reads the state of a workspace and compares it with the configuration. Nothing is written.
    /// In a recovery drill, it checks only that the
    /// recovery identity decrypts the state.
    ///
    /// # Errors
    /// If the backend cannot be read or the configuration cannot be used.
    pub fn status(&self, workspace: &str) -> Result<Status> {
        let unit = self.unit(workspace)?;
        let session = self.runner.agent().session(&unit.loaded);
        let mut status = self.compare(workspace, &session)?;
        let providers = session.providers();

        self.review_rekey(workspace, &unit, providers, &mut status);

        let decision = providers.usual_decision(&TargetName::State)?;
        if let Some(team) = &decision.team {
            self.review_team(providers, team, &mut status)?;
        }

        if !self.runner.encryption.is_drill {
            self.review_fallbacks(&unit, providers, &mut status);
            self.review_surroundings(&unit, providers, &mut status)?;
        }
        Ok(status)
    }

    fn review_surroundings(
        &self,
        unit: &Unit,
        providers: &KeyProviders<'_>,
        status: &mut Status,
    ) -> Result<()> {
        let agent = self.runner.agent();
        let mut found = Vec::from_iter(Unguarded::of_unit(agent, unit).map(Finding::of_unguarded));

        if let Some(key_file) = providers.teams().key_file_of_states() {
            let list = agent.lists.require(&key_file);
            // A missing line would otherwise show only when a CI job's write is refused.
            if status.exists
                && let Ok(list) = &list
            {
                found.extend(findings::of_location(list, &self.destination()));
            }
            found.extend(findings::of_key_file(&key_file, list.map(drop)));
        }
        if let Some(address) = providers.teams().team_of(&TargetName::State)
            && let Ok(team) = providers.teams().load(&address)
        {
            // The remedy for a reverted retirement is to restore it, and not to repeat it.
            found.extend(match providers.teams().undone_retirement(&team.block) {
                Some(message) => Some(Finding::new(Kind::Exposure, "team", message)),
                None => unretired::unretired_removal(&team),
            });
        }
        // The `rekey` that an outdated state needs covers its backups too.
        if status.method.is_some() && status.problems.is_empty() {
            found.extend(backups::outdated(self, unit, providers)?);
        }

        status.details.findings.extend(found);
        Ok(())
    }

    /// Applies even if the workspace has no state, because an attacker could plant one there.
    fn review_fallbacks(&self, unit: &Unit, providers: &KeyProviders<'_>, status: &mut Status) {
        let forgeable = providers.forgeable_fallbacks();
        let mut problems: Vec<_> = forgeable
            .iter()
            .map(fallbacks::describe)
            .map(Message::new)
            .collect();
        if let Some(problem) = own_block::problem(self.runner.agent(), unit) {
            problems.push(problem);
        }
        status.details.has_configured_team = self.runner.agent().session(&unit.loaded).has_team();
        status.add_problems(Kind::Forgeable, problems);
    }

    /// Sets [`StatusDetails::instead_of_rekey`], and adds a problem if `TF_ENCRYPTION` overrides the key.
    fn review_rekey(
        &self,
        workspace: &str,
        unit: &Unit,
        providers: &KeyProviders<'_>,
        status: &mut Status,
    ) {
        let module = unit.site.source();
        let proof = status.proof(providers);
        // This warns if the user's own `tofu` would select another key. It returns a variable that
        // selects the key, and may have another environment's value.
        let doubtful_variable = review_inputs(self, providers, workspace, proof);

        // A nearer `keyhost.hcl` or key file, which this command passes over, may be meant for the
        // state. That does not matter if there is no state, or it has the configured key.
        let passed_over = match proof {
            Proof::Absent | Proof::Confirms => None,
            _ => PassedOver::find(providers, module).and_then(PassedOver::advice),
        };

        // A comparison with a key from `TF_ENCRYPTION` says nothing about the configured one.
        if status.exists
            && !self.runner.encryption.is_drill
            && let Err(error) = providers.check_overridden_method()
        {
            status.add_problems(Kind::OutdatedState, [error.explain().summary().into()]);
            status.details.instead_of_rekey = Some(overridden::UNSET.into());
            return;
        }

        status.details.instead_of_rekey = if status.is_foreign {
            // With keyhost's key, the state could not be read in its own directory.
            Some(neighbour::advice(module))
        } else {
            passed_over
                .or_else(|| doubtful_variable.map(|name| providers.advice_before_rekey(&name)))
        };
    }

    fn review_team(
        &self,
        providers: &KeyProviders<'_>,
        address: &Address,
        status: &mut Status,
    ) -> Result<()> {
        let is_decrypted = status.method.is_some();

        // Decrypting does not prove that this user can unlock the key file. Its secret may have
        // been unlocked for another environment, earlier in this command.
        if status.team.is_some()
            && is_decrypted
            && !providers.has_recovery_identity()
            && let Err(error) = providers.require_own_access(address)
        {
            status.add_problems(Kind::OutdatedState, [error.explain()]);
            // A rekey fails on the same check.
            status.details.instead_of_rekey.get_or_insert_with(|| {
                "give each configuration its own access to the key file; see the problem that is listed for each state".into()
            });
        }

        // This comes after the unlock, which may have obtained a KMS's credentials.
        if let Some(team) = &mut status.team {
            let loaded = providers.teams().load(address)?;
            team.member_versions = member_versions(&loaded, providers, &self.runner.key_versions);
            let outdated = Vec::from_iter(team.outdated_entries());
            status.add_problems(Kind::MemberVersion, outdated);
        }

        // A drill must work with nothing but the recovery key, so the key file need not load.
        if self.runner.encryption.is_drill
            && is_decrypted
            && let Ok(team) = providers.teams().load(address)
            && status.readers.generation() != Some(team.file.contents.current().reference)
        {
            status.details.outdated_generation =
                Some(other_generation(&team, &status.readers).into());
        }
        Ok(())
    }

    /// Reads a state and compares it with the configured key. `team retire` uses this step alone.
    pub(crate) fn compare(&self, workspace: &str, session: &Session) -> Result<Status> {
        let location = self.location(workspace);
        let Some(read) = self.examine(workspace)? else {
            self.accept_missing_state(workspace)?;
            return Ok(Status {
                location,
                ..Status::default()
            });
        };
        let mut status = Status::before_comparison(&read, location);

        status.is_foreign =
            status.method.is_none() && status.readers.generation().is_none() && self.is_neighbour();

        status.add_key_versions(session.providers(), &read.stored);
        if self.runner.encryption.is_drill {
            if !status.encrypted {
                status.add_problems(Kind::OutdatedState, ["it has no recovery key".into()]);
            }
            return Ok(status);
        }

        let decision = session.providers().usual_decision(&TargetName::State)?;
        let should_be_encrypted = !decision.writer().is_plaintext();
        let problem = match (status.encrypted, should_be_encrypted) {
            (true, false) => Some("the configuration leaves states unencrypted"),
            (false, true) => Some("anyone with access to the backend can read it"),
            _ => None,
        };
        status.add_problems(Kind::OutdatedState, problem.map(Message::new));

        if status.method.is_some()
            && let Some(problem) = added_fields::problem(self, workspace)?
        {
            status.add_problems(Kind::OutdatedState, [problem.explain()]);
        }

        if let Some((method, is_primary)) = &read.method
            && !is_primary
        {
            let problem = format!("only the fallback {method} decrypts it");
            status.add_problems(Kind::OutdatedState, [problem.into()]);
        }

        // A list of recipients shows how the readers differ even if this user cannot decrypt.
        let is_comparable = status.method.is_some() || !status.readers.recipients.is_empty();
        if is_comparable && let Some(address) = decision.writer().own_provider() {
            Self::compare_metadata(session.providers(), address, &read.stored, &mut status)?;
        }
        Ok(status)
    }

    /// Records that a workspace has no state, because a declared location without any may be
    /// mistyped. Fails for a local state that a crash has emptied, which `tofu` takes for none.
    pub(crate) fn accept_missing_state(&self, workspace: &str) -> Result<()> {
        let state = self.location.site.backend.state_path(workspace);
        if let Some(message) = state.and_then(|path| describe_truncated(&path)) {
            return Err(failure(message));
        }

        self.note_empty(workspace);
        Ok(())
    }

    fn compare_metadata(
        providers: &KeyProviders<'_>,
        address: &Address,
        stored: &StoredMetadata,
        status: &mut Status,
    ) -> Result<()> {
        let drift = Drift::of(providers, address, stored)?;
        status.add_problems(Kind::OutdatedState, drift.describe());
        status.changes_access = drift.changes_access();

        for block in providers.config().providers_behind(address) {
            if may_use_other_key(providers, &block)? {
                let name = providers.config().metadata_key(&block)?;
                status.details.uncompared_keys.push(sanitize(name));
            }
        }

        for reason in providers.skipped_recipients(address)? {
            let problem = message!(
                "a configured key cannot read it; replace or remove that key",
                cause = reason
            );
            status.add_problems(Kind::OutdatedState, [problem.explain()]);
        }

        if let Some(team) = providers.teams().team_behind(address) {
            let team = providers.teams().load(&team)?;
            status.add_team(&team);
            status.add_problems(Kind::OutdatedState, team.outdated_members(providers)?);
        }
        Ok(())
    }

    /// Reads a state. One that is missing, unencrypted or undecryptable is no error.
    fn examine(&self, workspace: &str) -> Result<Option<Reading>> {
        match self.read_directly(workspace, Migration::None) {
            Some(DirectRead::NoState) => return Ok(None),
            Some(DirectRead::State(state)) => {
                return Ok(Some(Reading {
                    stored: state.stored,
                    method: Some((state.method, state.is_primary)),
                    failure: None,
                }));
            }
            None => {}
        }

        // `tofu init` may have read the state already.
        if let Some(read) = self.take_first_read(workspace) {
            return Ok(Some(read.into()));
        }

        let encryption = &self.encryption(Access::ReadOnly, Migration::None);
        let read = self.read(workspace, encryption)?;
        if read.has_no_state() {
            return Ok(None);
        }
        if !read.process.succeeded && read.failure.is_none() && !read.has_unencrypted_state() {
            return Err(read.error("tofu failed to read the state").into());
        }
        Ok(Some(read.into()))
    }
}

/// What a read has shown of a state's encryption. See [`Observed`] for the fields.
struct Reading {
    stored: StoredMetadata,
    method: Option<(String, bool)>,
    failure: Option<Message>,
}

impl From<Observed> for Reading {
    fn from(read: Observed) -> Self {
        Self {
            stored: read.stored,
            method: read.method,
            failure: read.failure,
        }
    }
}

fn other_generation(team: &Team, readers: &Readers) -> String {
    let file = team.block.name();
    let current = team.file.contents.current().reference.number;
    match readers.generation() {
        // In an old checkout, the key file is behind the state.
        Some(generation) if generation.number > current => format!(
            "it uses generation {}, but {file} ends at generation {current}",
            generation.number
        ),
        _ => format!("it does not use the current generation of {file}"),
    }
}

/// Whether a block can decrypt with another master key than the one that it names.
fn may_use_other_key(providers: &KeyProviders<'_>, block: &Address) -> Result<bool> {
    match providers.blocks().class(block) {
        Some(Class::Kms) => {
            let loaded = providers.blocks().load(block)?;
            Ok(accepts_earlier_keys(providers.config(), block, &loaded)?)
        }
        class => Ok(class.is_some_and(Class::is_opaque)),
    }
}

impl Status {
    /// Everything that is wrong with the state, its key and its module.
    #[doc(hidden)]
    pub fn findings(&self) -> Vec<Finding> {
        let entries = self.team.iter().flat_map(|team| &team.member_versions);

        let mut findings = self.details.findings.clone();
        for entry in entries.filter(|entry| entry.has_failed) {
            let reason = Message::new(entry.unchecked.as_deref().unwrap_or_default());
            findings.push(Finding::new(Kind::MemberVersion, &entry.subject(), reason));
        }
        findings
    }

    /// Whether reading the state has led to a finding of this kind.
    #[doc(hidden)]
    pub fn has_finding(&self, kind: Kind) -> bool {
        self.details
            .findings
            .iter()
            .any(|finding| finding.kind == kind)
    }

    /// The messages of the findings that fail a command.
    pub(crate) fn problems_failing(
        &self,
        check: CheckingCommand,
    ) -> impl Iterator<Item = &Message> {
        self.details
            .findings
            .iter()
            .filter_map(move |finding| match &finding.detail {
                Detail::Message(message) if finding.kind.fails(check) => Some(message),
                _ => None,
            })
    }

    fn add_problems(&mut self, kind: Kind, problems: impl IntoIterator<Item = Message>) {
        for problem in problems {
            self.problems.push(problem.clone());
            self.details
                .findings
                .push(Finding::new(kind, "state", problem));
        }
    }

    fn before_comparison(read: &Reading, location: String) -> Self {
        let providers = read
            .stored
            .keys()
            .filter(|key| ![RECOVERY_KEY, LOCATION_KEY].contains(&key.as_str()))
            .filter(|key| !block_digest::is_entry(key));
        let mut status = Self {
            exists: true,
            encrypted: read.method.is_some() || read.failure.is_some(),
            method: read.method.clone().map(|(method, _)| method),
            providers: providers.map(|key| sanitize(key)).collect(),
            readers: Readers::of(&read.stored),
            location,
            has_other_key: matches!(read.method, Some((_, is_primary)) if !is_primary),
            ..Self::default()
        };
        status.add_problems(Kind::OutdatedState, read.failure.clone());
        status
    }

    fn is_undecryptable(&self) -> bool {
        self.encrypted && self.method.is_none()
    }

    /// What the state shows about whether the configured key is the right one for it.
    fn proof(&self, providers: &KeyProviders<'_>) -> Proof {
        // keyhost refuses to decrypt a retired generation, but it belongs to the configured key.
        let has_own_key = is_retired(self) || (self.method.is_some() && !self.has_other_key);
        if !self.exists {
            Proof::Absent
        } else if !has_own_key {
            // This includes an unencrypted state, and one that only a fallback decrypts.
            Proof::Unconfirmed
        } else if self.changes_access {
            Proof::OtherReaders
        } else {
            // This confirms the key, unless its block can also decrypt with other master keys.
            Proof::for_read(providers)
        }
    }

    fn add_key_versions(&mut self, providers: &KeyProviders<'_>, stored: &StoredMetadata) {
        let blocks = providers.blocks();
        for (name, metadata) in stored {
            let block = blocks.owner(name, providers.config().addresses(PluginKind::KeyProvider));
            match KeyVersion::of(metadata, block.and_then(|block| blocks.class(block))) {
                KeyVersion::Recorded(version) => {
                    self.key_versions.insert(sanitize(name), version);
                }
                KeyVersion::Unrecorded => self.details.unrecorded_versions.push(sanitize(name)),
                KeyVersion::Absent => {}
            }
        }
    }

    fn add_team(&mut self, team: &Team) {
        let contents = &team.file.contents;
        let Some(reference) = self.readers.generation() else {
            return;
        };
        if contents.position(&reference).is_none() {
            return;
        }

        // Add the members who joined after the last write. They are not in the state's metadata,
        // but can decrypt the state through the key file.
        let joined = contents.readers().without(&self.readers).recipients;
        self.readers.recipients.extend(joined);

        self.team = Some(TeamStatus {
            file: team.block.name(),
            generation: reference.number,
            current: contents.current().reference.number,
            accepted: contents
                .accepted()
                .map(|generation| generation.reference.number)
                .collect(),
            providers: contents
                .providers()
                .map(|member| member.address.to_string())
                .collect(),
            member_versions: Vec::new(),
            path: canonical(&team.block.path),
            is_retired: contents
                .generations
                .iter()
                .any(|generation| generation.reference == reference && generation.is_retired),
        });
    }
}

/// Whether the state has a retired generation of its team key.
pub fn is_retired(status: &Status) -> bool {
    status.team.as_ref().is_some_and(|team| team.is_retired)
}

/// Whether some of `problems` are the state's own, not its key file's or fallback settings'.
pub fn needs_rekey(status: &Status) -> bool {
    status.has_finding(Kind::OutdatedState)
}

/// Whether `problems` says only that this user cannot decrypt the state. A cancelled prompt or
/// a missing key can cause that, so the state may still match the configuration.
pub fn is_only_undecryptable(status: &Status) -> bool {
    status.is_undecryptable() && status.problems.len() == 1
}

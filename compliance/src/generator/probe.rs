//! Calls a component with a generated block, and reduces its decisions to comparable data.
//!
//! The `generated` and `upgrade` checks compare what a component does for thousands of blocks,
//! which they cannot send to a service. So a [`Probe`] runs the component offline: the host records
//! its HTTP requests and fails them. The exception is [`Probe::with_mock`]. The random bytes are
//! seeded, so two blocks get different results only because of their attributes.
//!
//! The result for a block is a [`Response`] or a [`Refusal`]. The probe also adds up the cost of
//! its calls, which a [`Budget`](super::Budget) limits. `key` makes the calls for key providers,
//! `kms` those for KMS components, and this file those for credentials helpers and ephemeral
//! resources.

mod key;
mod kms;
mod recorder;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use keyhost_policy::descriptor::{Attribute, Descriptor};
use keyhost_policy::host_name::HostName;
use keyhost_policy::kind::PluginKind;
use keyhost_providers::lone_component::{LoneComponent, Settings as HostSettings};
use keyhost_sandbox::fault::Fault;
use keyhost_sandbox::plugins::component::{Component, instrumented, take_offline};
use keyhost_sandbox::plugins::credentials_helper::Change;
use keyhost_sandbox::plugins::error::{CallError, ErrorKind};
use keyhost_secrets::message::Explain;
use keyhost_secrets::sha256::Digest;
use serde_json::Value;

use super::block::TrialBlock;
use super::request::ObservedRequest;
use super::unquoted;
use crate::case::CaseFile;
use crate::deadline::Deadline;
use crate::hosted::{self, HostedComponent};
use crate::service::START;
use crate::untrusted::truncate;
use kms::KmsProbe;
use recorder::Recorder;

pub(crate) use key::{KeySource, Recipe};
pub(crate) use recorder::Salt;

/// The cost of a call that ran into a limit on time, instructions or host calls, in cheap calls.
const RUNAWAY_COST: u64 = 100;

/// How much of an error message is kept, in characters.
const LONGEST_MESSAGE: usize = 1_000;

/// How many of the case file's hosts a helper is asked about for each block. Beyond these, a host
/// is added only for a new answer.
const USUAL_HOSTS: usize = 3;

/// The time between two rounds of [`Probe::outputs`], in seconds. It changes every part of a date
/// and a time.
const BETWEEN_OPENINGS: u64 = 400 * 86_400 + 3_661;

/// A component that is ready for generated blocks.
pub(crate) struct Probe<'a> {
    component: Component,
    /// For a KMS component, this includes the attributes that the host adds.
    pub(crate) descriptor: &'a Descriptor,
    /// The attributes that the component declares.
    pub(crate) attributes: Vec<Attribute>,
    kms: Option<KmsProbe<'a>>,
    /// The hosts to ask a credentials helper about.
    hosts: Vec<String>,
    pub(crate) seed: u64,
    spent: AtomicU64,
    pub(super) deadline: Deadline,
}

/// What a component decided for an accepted block.
#[derive(Clone)]
pub(crate) struct Response {
    /// A digest of what a user depends on: the key, the requests, the token or the lease.
    pub(crate) effect: Digest,
    /// A digest of the rest: the metadata, the log and error messages. A difference in it shows
    /// that an attribute without an effect is at least not ignored.
    pub(crate) remarks: Digest,
    /// The new key of a key provider. `None` for other kinds, and if the provider cannot finish
    /// without a response from its service that the probe cannot supply.
    pub(crate) written: Option<Written>,
    /// Whether a key provider trapped when its request failed, instead of returning an error.
    pub(crate) has_trapped: bool,
}

/// A new key, and the metadata that would be stored with the data.
#[derive(Clone)]
pub(crate) struct Written {
    pub(crate) metadata: Option<String>,
    pub(crate) key: KeySource,
}

/// Why a call gave no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    /// The component rejected the block as invalid.
    #[error("{0}")]
    Rejected(String),
    /// A KMS component accepted the block, but the host refused the URLs or key of the wrap and
    /// unwrap requests that it describes.
    #[error("{0}")]
    Unpaired(String),
    /// The component accepted the block, and then returned an error.
    #[error("{0}")]
    Failed(String),
    /// The call exceeded one of the host's limits, or the host could not create a lease's storage.
    #[error("{0}")]
    Limit(String),
    /// The host refused an argument that is outside a function's documented range.
    #[error("{0}")]
    Argument(String),
    /// The component trapped.
    #[error("{0}")]
    Trap(String),
}

impl Refusal {
    /// Whether the block counts as invalid. That includes `Unpaired`, because a KMS component may
    /// leave it to the host to refuse a value that gives a bad URL.
    pub(crate) fn is_rejection(&self) -> bool {
        matches!(self, Self::Rejected(_) | Self::Unpaired(_))
    }
}

impl<'a> Probe<'a> {
    /// Returns `None` if the component has no valid descriptor, or is an invalid KMS component.
    pub(crate) fn new(
        hosted: &'a HostedComponent,
        cases: Option<&CaseFile>,
        seed: u64,
        deadline: Deadline,
    ) -> Option<Self> {
        let descriptor = hosted.descriptor().ok()?;
        let kms = match hosted.kms() {
            Some(kms) => Some(KmsProbe::new(kms)?),
            None => None,
        };

        let mut attributes = descriptor.attributes.clone();
        attributes.retain(|attribute| kms.as_ref().is_none_or(|kms| kms.declares(attribute)));

        Some(Self {
            component: take_offline(hosted.component().clone()),
            descriptor,
            attributes,
            kms,
            hosts: hosts_to_ask(cases),
            seed,
            spent: AtomicU64::new(0),
            deadline,
        })
    }

    /// A probe whose requests are sent, if this is a network key provider and has a test service,
    /// the *mock*. It reaches no other server, whatever address a generated block
    /// has. Its calls do not count against this probe's budgets, so the caller must limit their
    /// number.
    pub(crate) fn with_mock(&self, hosted: &HostedComponent) -> Option<Self> {
        (self.is_network_key_provider() && hosted.service.has_mock()).then(|| Self {
            component: hosted.component().clone(),
            descriptor: self.descriptor,
            attributes: self.attributes.clone(),
            kms: None,
            hosts: Vec::new(),
            seed: self.seed,
            spent: AtomicU64::new(0),
            deadline: self.deadline,
        })
    }

    pub(crate) fn is_network_key_provider(&self) -> bool {
        self.kind() == PluginKind::KeyProvider && self.uses_network() && !self.is_kms()
    }

    pub(crate) fn kind(&self) -> PluginKind {
        self.component.kind()
    }

    pub(crate) fn is_kms(&self) -> bool {
        self.kms.is_some()
    }

    /// Whether the component makes its own HTTP requests, so that only its first ones are seen.
    pub(crate) fn uses_network(&self) -> bool {
        self.component.contents().interface.imports_network()
    }

    /// Whether the component can read the values of secrets.
    pub(crate) fn sees_secrets(&self) -> bool {
        self.component.contents().interface.imports_secrets()
    }

    /// The host names that a credentials helper is asked about, as possible attribute values.
    pub(super) fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// The cost of all calls so far. A cheap call costs 1.
    pub(super) fn spent(&self) -> u64 {
        self.spent.load(Ordering::Relaxed)
    }

    fn spend(&self, units: u64) {
        self.spent.fetch_add(units, Ordering::Relaxed);
    }

    /// A block as HCL.
    pub(crate) fn hcl(&self, block: &TrialBlock) -> String {
        block.hcl(self.kind(), self.descriptor)
    }

    /// Asks the component whether it accepts a block.
    pub(crate) fn check(&self, block: &TrialBlock) -> Result<(), Refusal> {
        if let Some(kms) = &self.kms {
            return kms.configure(self, block).map(drop);
        }

        let call = self.call(block, self.seed, None)?;
        call.run(|| call.lone().check(&call.settings))
    }

    /// Validates a block and then uses it, as a user's first command does.
    pub(crate) fn run(&self, block: &TrialBlock) -> Result<Response, Refusal> {
        if let Some(kms) = &self.kms {
            return kms.run(self, block);
        }

        self.check(block)?;
        self.call(block, self.seed, None)?.first_use()
    }

    /// The requests that a network component tries to send for a block.
    pub(crate) fn request(&self, block: &TrialBlock) -> Option<ObservedRequest> {
        self.check(block).ok()?;
        let call = self.call(block, self.seed, None).ok()?;
        call.first_use().ok()?;
        call.request()
    }

    /// Requests a new key from a provider that derives it. Each `salt` gives it other random bytes.
    pub(crate) fn write(&self, block: &TrialBlock, salt: Salt) -> Result<Response, Refusal> {
        let seed = self.seed.wrapping_add(salt.number());
        key::write(&self.call(block, seed, Some(salt))?)
    }

    /// Asks a key provider how to recover the key of stored metadata. `block` must be accepted.
    pub(crate) fn read(
        &self,
        block: &TrialBlock,
        metadata: Option<&str>,
    ) -> Result<KeySource, Refusal> {
        match &self.kms {
            Some(kms) => kms.read(self, block, metadata.unwrap_or_default()),
            // Another seed, so that the random bytes of the new key cannot simply be drawn again.
            None => key::read(&self.call(block, !self.seed, None)?, metadata),
        }
    }

    /// Opens an ephemeral resource, and returns a digest of each output. Each `round` has another
    /// time and other random bytes, which shows the outputs that depend on neither.
    pub(crate) fn outputs(
        &self,
        block: &TrialBlock,
        round: u64,
    ) -> Result<Vec<(String, Digest)>, Refusal> {
        let mut call = self.call(block, self.seed.wrapping_add(round), None)?;
        let bucket =
            hosted::temporary_bucket().map_err(|failure| Refusal::Limit(failure.message))?;
        call.component = call.component.with_bucket(bucket);

        let now = START + round * BETWEEN_OPENINGS;
        let (outputs, _) = call.run(|| call.lone().open(&call.settings, now))?;

        let values = outputs.values.into_iter().map(|(name, mut value)| {
            value.sort_all_objects();
            (name, Digest::of(unquoted(&value).as_bytes()))
        });
        let secrets = outputs
            .secrets
            .into_iter()
            .map(|(name, secret)| (name, Digest::of(secret.expose())));
        Ok(values.chain(secrets).collect())
    }

    /// Prepares the calls for a block, without making any.
    fn call(&self, block: &TrialBlock, seed: u64, salt: Option<Salt>) -> Result<Call<'_>, Refusal> {
        let settings = block.settings(self.descriptor).map_err(Refusal::Rejected)?;
        let recorder = Arc::new(Recorder::new(salt));
        let component = self.component.clone().with_seed(seed);

        Ok(Call {
            probe: self,
            component: instrumented(component, recorder.clone()),
            settings: hosted::host_settings(&settings),
            recorder,
        })
    }

    /// Converts the error of a call, and charges for a call that ran until a limit stopped it.
    fn classify(&self, error: CallError) -> Refusal {
        let shorten = |text: &str| truncate(text, LONGEST_MESSAGE);
        match error {
            CallError::Guest {
                kind: ErrorKind::InvalidConfiguration,
                message,
            } => Refusal::Rejected(shorten(&message)),
            CallError::Guest { .. } => Refusal::Failed(shorten(&error.to_string())),
            CallError::Fault(Fault::Limit(exceeded)) => {
                use keyhost_policy::limits::Limit::{Deadline, Fuel, HostCalls};
                if matches!(exceeded.limit, Deadline | Fuel | HostCalls) {
                    self.spend(RUNAWAY_COST);
                }
                Refusal::Limit(exceeded.explain().one_line())
            }
            CallError::Fault(Fault::Budget(exceeded)) => {
                Refusal::Limit(exceeded.explain().one_line())
            }
            other => Refusal::Trap(other.explain().one_line()),
        }
    }

    /// The first block for which [`Self::run`] found a wrap response in the case file, with that
    /// response. `None` until such a block has run.
    pub(crate) fn example_wrap_response(&self) -> Option<&(TrialBlock, Value)> {
        self.kms.as_ref()?.example()
    }

    /// Whether the KMS of a block takes data keys in URL-safe base64.
    pub(crate) fn has_url_safe_keys(&self, block: &TrialBlock) -> bool {
        self.kms
            .as_ref()
            .and_then(|kms| kms.configure(self, block).ok())
            .is_some_and(|protocol| protocol.service().encoding == "base64url")
    }

    /// Wraps a key with a KMS that sends this response, and builds the unwrap request.
    pub(crate) fn wrap_with(
        &self,
        block: &TrialBlock,
        response: &Value,
    ) -> Result<Written, Refusal> {
        let kms = self
            .kms
            .as_ref()
            .ok_or_else(|| Refusal::Failed("not a KMS component".to_owned()))?;
        kms::wrap(self, &kms.configure(self, block)?, |_, _| {
            Some(response.clone())
        })
    }
}

/// The calls for one block, and what the host recorded during them.
struct Call<'a> {
    probe: &'a Probe<'a>,
    component: Component,
    settings: HostSettings,
    recorder: Arc<Recorder>,
}

impl Call<'_> {
    fn lone(&self) -> LoneComponent<'_> {
        LoneComponent::new(&self.component, self.probe.descriptor)
    }

    /// Does what the component is for: requests a key, a token or a lease.
    fn first_use(&self) -> Result<Response, Refusal> {
        match self.probe.kind() {
            PluginKind::KeyProvider => key::write(self),
            PluginKind::CredentialsHelper => ask_for_tokens(self),
            PluginKind::EphemeralResource => run_lease(self),
        }
    }

    /// Makes one call, charges for it, and records its log.
    fn run<T>(&self, call: impl FnOnce() -> Result<T, CallError>) -> Result<T, Refusal> {
        let admission = self.probe.deadline.admit_call();
        admission.map_err(|failure| Refusal::Limit(failure.message))?;

        self.probe.spend(1);
        // The log is thread-local, and may still hold the messages of an earlier call.
        hosted::take_log();
        let result = call();
        self.recorder.remark(hosted::take_log());

        result.map_err(|error| match self.probe.classify(error) {
            // The host also ends a call with a trap if an argument is out of range.
            Refusal::Trap(message) if self.recorder.had_invalid_argument() => {
                Refusal::Argument(message)
            }
            other => other,
        })
    }

    /// Turns an error that the component returned into `None` and a remark, so that the block still
    /// works. A trap or an exceeded limit stays a refusal.
    fn tolerate<T>(&self, result: Result<T, Refusal>) -> Result<Option<T>, Refusal> {
        match result {
            Ok(result) => Ok(Some(result)),
            Err(Refusal::Rejected(message) | Refusal::Failed(message)) => {
                self.recorder.remark([message]);
                Ok(None)
            }
            Err(other) => Err(other),
        }
    }

    /// The requests that the component has tried to send, if any.
    fn request(&self) -> Option<ObservedRequest> {
        self.recorder.request()
    }

    /// Builds the response. Its effect covers `results`, which describes what the calls returned,
    /// and the requests that they tried to send.
    fn response(&self, results: &str, written: Option<Written>) -> Response {
        let metadata = written.as_ref().map(|written| &written.metadata);
        Response {
            effect: digest(&(results, self.request())),
            remarks: digest(&(metadata, self.recorder.remarks())),
            written,
            has_trapped: self.recorder.has_trapped(),
        }
    }
}

fn digest(value: &impl std::fmt::Debug) -> Digest {
    Digest::of(format!("{value:?}").as_bytes())
}

/// The hosts to ask a credentials helper about: a few from the case file, or else `example.com`,
/// and a subdomain of the first, because a helper may serve a whole domain. There are none without
/// a `[helper]` section, as for the other kinds of component.
fn hosts_to_ask(cases: Option<&CaseFile>) -> Vec<String> {
    let Some(case) = cases.and_then(|cases| cases.helper.as_ref()) else {
        return Vec::new();
    };

    // In alphabetical order, skip each host that has the same answer as the one before it.
    let mut candidates: Vec<_> = case.answers.iter().collect();
    candidates.dedup_by_key(|(_, answer)| **answer);

    // An attribute may matter for only one kind of answer, so each kind needs a host.
    let mut hosts = Vec::new();
    let mut answers = Vec::new();
    for (host, answer) in candidates {
        if hosts.len() < USUAL_HOSTS || !answers.contains(answer) {
            hosts.push(host.clone());
            answers.push(*answer);
        }
    }

    if hosts.is_empty() {
        hosts.push("example.com".to_owned());
    }
    let first = &hosts[0];
    hosts.push(format!("sub.{first}"));
    hosts
}

/// Asks a helper for the token of each host, and whether a client may store or forget that of the
/// first. Unlike a key provider's trap, a helper's is a refusal even after a failed request.
fn ask_for_tokens(call: &Call<'_>) -> Result<Response, Refusal> {
    let lone = call.lone();
    let hosts = call
        .probe
        .hosts
        .iter()
        .filter_map(|host| host.parse::<HostName>().ok());

    let mut results = String::new();
    for (index, host) in hosts.enumerate() {
        let is_first = index == 0;
        let answer = match call.run(|| lone.get(&call.settings, &host)) {
            // A helper that cannot even build its request does not work with this block.
            Err(refusal) if is_first && call.probe.uses_network() && call.request().is_none() => {
                return Err(refusal);
            }
            result => call.tolerate(result)?,
        };
        results += &format!("{answer:?}");

        if is_first {
            for change in [Change::Store, Change::Forget] {
                let allowed =
                    call.tolerate(call.run(|| lone.allows(&call.settings, &host, change)))?;
                results += &format!("{allowed:?}");
            }
        }
    }

    Ok(call.response(&results, None))
}

/// Opens a lease, renews it if it asks for that, and closes it.
fn run_lease(call: &Call<'_>) -> Result<Response, Refusal> {
    let bucket = hosted::temporary_bucket().map_err(|failure| Refusal::Limit(failure.message))?;
    let component = call.component.clone().with_bucket(bucket.clone());
    let lone = LoneComponent::new(&component, call.probe.descriptor);

    let (mut results, lease) = match call.run(|| lone.describe_opening(&call.settings, START)) {
        Ok(opened) => opened,
        // The probe fails every request, so this error is expected. The request is the effect.
        Err(Refusal::Failed(message)) if call.request().is_some() => {
            call.recorder.remark([message]);
            return Ok(call.response("", None));
        }
        Err(refusal) => return Err(refusal),
    };

    results += &format!("{:?}", hosted::records(&bucket));
    if let Some(time) = lease.renew_at {
        let renewed = call.tolerate(call.run(|| component.renew(&lease.private, time)))?;
        results += &format!("{renewed:?}");
    }

    let closed = call.tolerate(call.run(|| component.close(&lease.private)))?;
    Ok(call.response(&format!("{results}{closed:?}"), None))
}

#[cfg(test)]
mod tests {
    use super::{CaseFile, hosts_to_ask};

    #[test]
    fn a_host_is_asked_for_each_kind_of_answer() {
        let text = r#"
            version = 2
            helper.answers = { a = "fetched", b = "unknown", c = "fetched", d = "stored", e = "stored" }
        "#;
        let cases = CaseFile::parse("cases", text).expect("cases");
        assert_eq!(hosts_to_ask(Some(&cases)), ["a", "b", "c", "d", "sub.a"]);
    }
}

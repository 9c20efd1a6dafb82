//! Runs the component under test in keyhost's sandbox.
//!
//! Each call uses a fresh instance. A [`Failure`] is either the component's own error or the reason
//! why it did not respond. Unlike in production, redaction is off, because the checks must see what
//! a component leaks. All secrets are made up.
//!
//! Calls go through [`call`], which first clears this thread's record of the last one: its log, the
//! secrets that it saw, and whether its request was rejected. A check must therefore read those on
//! the same thread, before its next call. The exception is [`HostedKms`], which clears only the
//! log.

mod calls;
mod ephemeral;
mod kms;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use keyhost_config::Config;
use keyhost_config::decode::{Decoded, KeySource};
use keyhost_config::inputs::Inputs;
use keyhost_config::source::{ConfigError, Source};
use keyhost_config::syntax::Syntax;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::host_name::HostName;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::log::LogSink;
use keyhost_providers::lone_component::{
    DerivedKeys, LoneComponent, Provided as HostProvided, Settings as HostSettings,
};
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::component::{Refused, Request};
use keyhost_sandbox::engine::Engine;
use keyhost_sandbox::observer::Instrument;
use keyhost_sandbox::plugins::component::{Component, instrumented, served_by};
use keyhost_sandbox::plugins::credentials_helper::{Answer, Change};
use keyhost_secrets::crypto::kdf::Kdf;
use keyhost_secrets::crypto::random;
use keyhost_secrets::secret::{KeyPair, Secret};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;
use parking_lot::Mutex;

use crate::case::example::Example;
use crate::crashes::Crashes;
use crate::deadline::Deadline;
use crate::kms::Exchange;
use crate::rejection::CallInputs;
use crate::responder::Responder;
use crate::service::{Service, secrets_of_last_call, take_visible_secrets};
use crate::subject::{Decision, Failure, FailureKind, Keys, Provided, Settings};
use calls::{ThreadLog, WAS_REJECTED, call, failed};

pub(crate) use calls::take_log;
pub(crate) use ephemeral::{HostedEphemeral, Opened, records, temporary_bucket};
pub(crate) use kms::{HostedKms, KmsFailure};

/// A component under test.
pub(crate) struct HostedComponent {
    component: Component,
    /// The same component, with the same random bytes in every call. It serves the calls that a
    /// check repeats and expects equal results from, such as `decide` and `answer` in the `secrecy`
    /// checks. `provide` must not use it, because a check requires new keys to differ.
    seeded: Component,
    /// The component's descriptor, which is used to decode configurations.
    descriptor: Result<Descriptor, Failure>,
    /// A cache of recently derived keys, which all checks of the component share.
    derived: DerivedKeys,
    /// Set by [`Self::with_exchanges`]. It then handles `build`, `decide` and `provide`.
    kms: Option<HostedKms>,
    /// Observes the component's HTTP requests, and may respond to them.
    pub(crate) service: Arc<Service>,
    pub(crate) crashes: Arc<Crashes>,
    /// Set by [`Self::start_test`].
    deadline: Mutex<Deadline>,
}

impl HostedComponent {
    /// Loads a component. Its log messages are recorded for the checks, and copied to `log`. Its
    /// requests go to the `responder`, or else get the responses of the `examples`.
    ///
    /// Follow this with [`Self::with_exchanges`], or a KMS component is not treated as one.
    pub(crate) fn load(
        engine: &Engine,
        cache: &Cache,
        request: &Request<'_>,
        log: Option<Arc<dyn LogSink>>,
        responder: Responder,
        examples: &[Example],
    ) -> Result<Self, Refused> {
        let name = shown_text::path(request.path);
        let crashes = Arc::default();
        let log = Arc::new(ThreadLog {
            copy: log,
            crashes: Arc::clone(&crashes),
        });
        let mut component =
            Component::load(engine, cache, &name, request, log)?.without_redaction();
        if let Responder::Table(table) = &responder {
            component = served_by(component, table.clone());
        }

        // Examples never stand in for a key provider's service: they would return the right key even
        // for a corrupted ciphertext.
        let may_use_examples = component.kind() != PluginKind::KeyProvider
            && component.contents().interface.imports_network();
        let examples = if may_use_examples { examples } else { &[] };
        let service = Arc::new(Service::new(responder.or_examples(examples)));
        let component = instrumented(component, service.clone());

        Ok(Self {
            descriptor: call(|| component.describe_unchecked()),
            seeded: component.clone().with_seed(seed()),
            component,
            derived: DerivedKeys::default(),
            kms: None,
            service,
            crashes,
            deadline: Mutex::new(Deadline::after(Duration::MAX)),
        })
    }

    /// Admits calls for this much `time` from now on.
    pub(crate) fn start_test(&self, time: Duration) -> Deadline {
        let deadline = Deadline::after(time);
        *self.deadline.lock() = deadline;
        deadline
    }

    pub(crate) fn component(&self) -> &Component {
        &self.component
    }

    pub(crate) fn digest(&self) -> Digest {
        self.component.contents().digest
    }

    /// Connects a KMS component to a service that replays the case file's `exchanges`. Does nothing
    /// for other components.
    pub(crate) fn with_exchanges(mut self, exchanges: &[Exchange]) -> Self {
        if self.component.is_kms()
            && let Ok(descriptor) = &mut self.descriptor
        {
            let kms = HostedKms::new(&self.component, descriptor, exchanges.to_vec());
            // A case's block may also set the attributes that the host adds to every KMS block.
            if let Some(complete) = kms.descriptor() {
                *descriptor = complete;
            }
            self.kms = Some(kms);
        }
        self
    }

    pub(crate) fn uses_network(&self) -> bool {
        self.component.contents().interface.imports_network()
    }

    /// Whether a key provider can read secrets, or may encrypt with any key.
    pub(crate) fn has_own_keys(&self) -> bool {
        let sees_secrets = self.component.contents().interface.imports_secrets();
        self.kms.is_none() && (sees_secrets || self.component.grants().choose_keys)
    }

    /// Whether this is a key provider with the `choose_keys` grant.
    pub(crate) fn chooses_keys(&self) -> bool {
        self.kind() == PluginKind::KeyProvider && self.component.grants().choose_keys
    }

    /// Whether the host refuses the block's new key, and the component has supplied its bytes.
    pub(crate) fn lacks_choose_keys(&self, settings: &Settings) -> bool {
        self.request_key(&self.component, &self.service, settings, None)
            .is_ok_and(|key| key.weakness().is_some() && key.outline().has_chosen_bytes)
    }

    pub(crate) fn descriptor(&self) -> Result<&Descriptor, Failure> {
        self.descriptor.as_ref().map_err(Clone::clone)
    }

    /// Like [`Self::answer`], but with real random bytes, and with the token if the helper
    /// fetched it.
    pub(crate) fn token(
        &self,
        settings: &Settings,
        host: &str,
    ) -> Result<(String, Option<Vec<u8>>), Failure> {
        let lone = self.unseeded()?;
        let host = host_name(host)?;
        let (answer, token) = call(|| lone.stored_token(&host_settings(settings), &host))?;
        Ok((
            source_name(answer),
            token.map(|token| token.expose().to_vec()),
        ))
    }

    /// The derivations of a new key, each after that of its input.
    pub(crate) fn derivations(&self, settings: &Settings) -> Result<Vec<Kdf>, Failure> {
        let lone = self.unseeded()?;
        let provided = call(|| lone.provide(&host_settings(settings), None))?;
        Ok(provided.outline().derivations.into_iter().rev().collect())
    }

    /// Whether the last request of this thread's last call for a key had a 4xx response.
    pub(crate) fn was_rejected(&self) -> bool {
        self.uses_network() && WAS_REJECTED.get()
    }

    /// Calls a key provider, and records the answer for [`Self::was_rejected`]. Responses arrive on
    /// other threads and calls may run in parallel, so `service` must be [for one
    /// call](Service::for_one_call).
    fn request_key(
        &self,
        component: &Component,
        service: &Arc<Service>,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<HostProvided, Failure> {
        let result = self.request_observed(component, service.clone(), settings, metadata);
        WAS_REJECTED.set(service.has_rejected());
        result
    }

    /// Calls a key provider with another observer than its [`Service`].
    pub(crate) fn request_observed(
        &self,
        component: &Component,
        observer: Arc<dyn Instrument>,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<HostProvided, Failure> {
        let component = instrumented(component.clone(), observer);
        let lone = self.lone(&component)?;
        call(|| lone.provide(&host_settings(settings), metadata))
    }

    fn unseeded(&self) -> Result<LoneComponent<'_>, Failure> {
        self.lone(&self.component)
    }

    fn seeded(&self) -> Result<LoneComponent<'_>, Failure> {
        self.lone(&self.seeded)
    }

    /// Prepares a call, unless the test is over.
    fn lone<'a>(&'a self, component: &'a Component) -> Result<LoneComponent<'a>, Failure> {
        self.deadline.lock().admit_call()?;
        Ok(LoneComponent::new(component, self.descriptor()?))
    }

    pub(crate) fn kind(&self) -> PluginKind {
        self.component.kind()
    }

    pub(crate) fn imports(&self) -> &[String] {
        &self.component.contents().interface.imports
    }

    /// The log messages of this thread's last call, unredacted.
    pub(crate) fn log(&self) -> Vec<String> {
        take_log()
    }

    /// The secrets whose bytes the component saw in this thread's last call: those that it read or
    /// created through the `secrets` interface.
    pub(crate) fn visible_secrets(&self) -> Vec<Vec<u8>> {
        take_visible_secrets()
    }

    /// How many of the component's own HTTP requests have had a 2xx response so far.
    pub(crate) fn successful_requests(&self) -> u64 {
        self.service.successes()
    }

    /// Decodes the block that configures the component. References resolve to `keys`, by address.
    pub(crate) fn decode(
        &self,
        syntax: Syntax,
        text: &str,
        keys: &BTreeMap<String, Keys>,
    ) -> Result<Settings, Failure> {
        decode(
            self.component.kind(),
            self.descriptor()?,
            syntax,
            text,
            keys,
        )
    }

    pub(crate) fn kms(&self) -> Option<&HostedKms> {
        self.kms.as_ref()
    }

    /// Asks the component whether it accepts a block.
    pub(crate) fn build(&self, settings: &Settings) -> Result<(), Failure> {
        if let Some(kms) = &self.kms {
            return kms
                .configure_unrestricted(settings)
                .map(drop)
                .map_err(KmsFailure::into_failure);
        }

        let lone = self.unseeded()?;
        call(|| lone.check(&host_settings(settings)))
    }

    /// Asks a key provider how a key is derived. Every call gets the same random bytes.
    pub(crate) fn decide(
        &self,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<Decision, Failure> {
        if let Some(kms) = &self.kms {
            return kms
                .decide(settings, metadata)
                .map_err(KmsFailure::into_failure);
        }

        let service = Arc::new(self.service.for_one_call());
        self.request_key(&self.seeded, &service, settings, metadata)
            .map(decision)
    }

    /// Asks a key provider for a new key or, with `metadata`, for the key that the metadata
    /// describes. A failure's advice shows the request that the mock rejected.
    pub(crate) fn provide(
        &self,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<Provided, Failure> {
        if let Some(kms) = &self.kms {
            return kms
                .provide(settings, metadata)
                .map_err(KmsFailure::into_failure);
        }

        let service = Arc::new(self.service.for_one_call());
        let mut result = self.request_key(&self.component, &service, settings, metadata);
        if let Err(failure) = &mut result
            && let Some(rejection) = service.take_rejection()
        {
            let inputs = CallInputs::new(settings, metadata, secrets_of_last_call());
            failure.advice += &format!("; {}", rejection.describe(&service.url, &inputs));
        }

        let provided = result?;
        Ok(Provided {
            key: provided
                .key(&self.derived)
                .map_err(failed(FailureKind::Failure))?
                .expose()
                .to_vec(),
            decision: decision(provided),
        })
    }

    /// Asks a key provider for a new key, and describes the first request that matches no
    /// `[[service]]` entry.
    pub(crate) fn unmatched_request(&self, settings: &Settings) -> Option<String> {
        let service = Arc::new(self.service.for_one_call());
        let _ = self.request_key(&self.component, &service, settings, None);

        let rejection = service.take_rejection()?;
        let inputs = CallInputs::new(settings, None, secrets_of_last_call());
        rejection
            .is_unmatched
            .then(|| rejection.describe(&service.url, &inputs))
    }

    /// Asks a credentials helper where the token for a host comes from: `stored`, `configured`,
    /// `fetched` or `unknown`.
    pub(crate) fn answer(&self, settings: &Settings, host: &str) -> Result<String, Failure> {
        let lone = self.seeded()?;
        let host = host_name(host)?;
        let answer = call(|| lone.get(&host_settings(settings), &host))?;
        Ok(source_name(answer))
    }

    /// Asks a credentials helper whether a client may store or forget a token.
    pub(crate) fn allows(
        &self,
        settings: &Settings,
        host: &str,
        change: Change,
    ) -> Result<(), Failure> {
        let lone = self.unseeded()?;
        let host = host_name(host)?;
        call(|| lone.allows(&host_settings(settings), &host, change))
    }

    /// Configures an ephemeral resource, with its own empty store and a stopped clock. If
    /// `is_seeded`, every call gets the same public random bytes.
    pub(crate) fn ephemeral(
        &self,
        settings: &Settings,
        is_seeded: bool,
    ) -> Result<HostedEphemeral<'_>, Failure> {
        let component = if is_seeded {
            &self.seeded
        } else {
            &self.component
        };

        let settings = host_settings(settings);
        let service = Arc::clone(&self.service);
        let deadline = *self.deadline.lock();
        HostedEphemeral::new(component, self.descriptor()?, settings, service, deadline)
    }
}

/// Chooses the seed for a component's random bytes, which must be the same in all calls that a
/// check compares. The seed is itself random, because a component could recognize a fixed seed and
/// behave well only under test.
fn seed() -> u64 {
    random::bytes(size_of::<u64>())
        .unwrap_or_default()
        .iter()
        .fold(0, |seed, byte| seed << 8 | u64::from(*byte))
}

fn source_name(answer: Answer) -> String {
    let name = match answer {
        Answer::Unknown => "unknown",
        Answer::Stored => "stored",
        Answer::Configured => "configured",
        Answer::Fetched(_) => "fetched",
    };
    name.to_owned()
}

fn host_name(host: &str) -> Result<HostName, Failure> {
    host.parse()
        .map_err(failed(FailureKind::InvalidConfiguration))
}

fn decision(provided: HostProvided) -> Decision {
    Decision {
        made: provided.explain(),
        digest: Some(provided.outline().digest),
        weakness: provided.weakness(),
        metadata: provided.metadata,
        fuel: provided.usage.fuel,
        memory: provided.usage.memory,
    }
}

/// Decodes a block. References to other key providers resolve to the case file's `keys`.
fn decode(
    kind: PluginKind,
    descriptor: &Descriptor,
    syntax: Syntax,
    block: &str,
    keys: &BTreeMap<String, Keys>,
) -> Result<Settings, Failure> {
    let decoded = parse_config(kind, syntax, block)
        .and_then(|config| decode_block(&config, kind, descriptor))
        .map_err(failed(FailureKind::Parsing))?;

    let secrets = decoded
        .secrets
        .iter()
        .map(|(name, secret)| (name.clone(), secret.expose().to_vec()))
        .collect();
    let keys = decoded
        .keys
        .into_iter()
        .map(|(name, source)| Ok((name, resolve_keys(source, keys)?)))
        .collect::<Result<_, Failure>>()?;

    Ok(Settings {
        attributes: decoded.attributes,
        secrets,
        keys,
    })
}

fn resolve_keys(source: KeySource, known: &BTreeMap<String, Keys>) -> Result<Keys, Failure> {
    match source {
        KeySource::Literal(pair) => Ok(Keys {
            encryption_key: pair.encryption_key.expose().to_vec(),
            decryption_key: pair.decryption_key.map(|key| key.expose().to_vec()),
        }),
        KeySource::Provider(address) => {
            known
                .get(&address.to_string())
                .cloned()
                .ok_or_else(|| Failure {
                    kind: FailureKind::Parsing,
                    message: format!("the case file has no keys for {address}"),
                    advice: String::new(),
                })
        }
    }
}

/// Parses a configuration that contains only a case's block.
fn parse_config(kind: PluginKind, syntax: Syntax, block: &str) -> Result<Config, ConfigError> {
    let text = match (kind, syntax) {
        (PluginKind::KeyProvider, Syntax::Hcl) => format!("encryption {{\n{block}\n}}\n"),
        (PluginKind::KeyProvider, Syntax::Json) => format!("{{\"encryption\": {block}\n}}"),
        _ => block.to_owned(),
    };

    // A case file is untrusted. A foreign configuration may hold only plugin blocks, without
    // functions or loops, so it cannot run programs or read files.
    let inputs = Inputs {
        is_foreign: true,
        ..Inputs::default()
    };
    let source = Source::new(SOURCE_NAME.to_owned(), text);
    Config::parse(source, syntax, Path::new("."), &inputs)
}

/// The file name that errors give to a case's block.
const SOURCE_NAME: &str = "case";

/// An error in a case's block without its position and excerpt, or `None` if it has no position.
/// This edits text, because a [`Failure`] holds only the rendered error.
pub(crate) fn without_position(failure: &Failure) -> Option<String> {
    let located = failure.message.strip_prefix(&format!("{SOURCE_NAME}:"))?;
    let (_position, cause) = located.split_once(": ")?;

    // The lines of an excerpt have a ` | ` after their margin.
    let lines: Vec<_> = cause.lines().filter(|line| !line.contains(" | ")).collect();
    Some(lines.join("\n") + &failure.advice)
}

/// Decodes the block that configures the component.
fn decode_block(
    config: &Config,
    kind: PluginKind,
    descriptor: &Descriptor,
) -> Result<Decoded, ConfigError> {
    let id = &descriptor.id;
    let block = kind.block();
    let address = config
        .addresses(kind)
        .find(|address| address.kind() == id)
        .ok_or_else(|| ConfigError::new(format!("there is no {block} \"{id}\" block")))?;
    config.decode_alone(address, descriptor)
}

/// Converts the suite's settings to the host's.
pub(crate) fn host_settings(settings: &Settings) -> HostSettings {
    let secret = |bytes: &Vec<u8>| Secret::new(bytes.clone());
    let keys = settings.keys.iter().map(|(name, keys)| {
        let pair = KeyPair {
            encryption_key: secret(&keys.encryption_key),
            decryption_key: keys.decryption_key.as_ref().map(secret),
        };
        (name.clone(), pair)
    });

    HostSettings {
        attributes: settings.attributes.clone(),
        secrets: settings
            .secrets
            .iter()
            .map(|(name, bytes)| (name.clone(), secret(bytes)))
            .collect(),
        keys: keys.collect(),
    }
}

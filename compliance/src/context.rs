//! The state that all checks of a component share: the component, its case file, and their results.
//!
//! The *case file* holds the author's test cases. Its *main block* is that of the `[provide]`,
//! `[helper]` or `[ephemeral]` section, depending on the component's kind. [`Context`] decodes the
//! cases into [`Settings`] for the checks. If something that a check needs is missing, a method
//! returns a [`Skip`], so that `?` skips the check with that reason.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use keyhost_config::syntax::Syntax;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::limits::{Limit, Limits};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::case::example::Example;
use crate::case::{
    CaseFile, Declaration, Declared, EphemeralCase, HelperCase, ProvideCase, override_attributes,
};
use crate::deadline::Deadline;
use crate::generator::{Probe, TrialBlock};
use crate::hosted::HostedComponent;
use crate::memo::Memo;
use crate::service::Service;
use crate::skip::Skip;
use crate::subject::{Failure, FailureKind, Provided, Settings};
use crate::untrusted::shown;

/// The maximum size of a block in a case file, in bytes. Case files are untrusted, and decoding can
/// take quadratic time.
const LONGEST_BLOCK: usize = 16 << 10;

/// The maximum number of valid cases from which blocks and metadata are generated.
const MAXIMUM_CASES: usize = 256;

/// The maximum size of [`Context::text`], in bytes.
const MAXIMUM_TEXT: usize = 16 << 10;

pub(crate) struct Context<'a> {
    pub(crate) subject: &'a HostedComponent,
    pub(crate) options: Options,
    /// The release that the component is compared with.
    pub(crate) previous: Option<&'a Previous<'a>>,
    /// `None` if the component has no case file.
    cases: Option<&'a CaseFile>,
    /// Whether the case file is an operator's, which may lack cases.
    pub(crate) allows_gaps: bool,
    pub(crate) examples: &'a [Example],
    /// Observes and varies the component's HTTP traffic.
    pub(crate) service: Arc<Service>,
    /// Runs generated blocks. `None` if the component has no valid descriptor.
    probe: Option<Probe<'a>>,
    /// The costly results that one check computes and others reuse.
    pub(crate) memo: Memo,
    /// The notes of the running check, each with the declaration that it illustrates, if any.
    notes: Mutex<Vec<(String, Option<Declaration>)>>,
    deadline: Deadline,
}

/// The release to compare with.
pub(crate) struct Previous<'a> {
    pub(crate) context: Context<'a>,
    /// The operator's blocks by address, or why one cannot be evaluated.
    pub(crate) blocks: Vec<(String, Result<TrialBlock, String>)>,
}

/// The options of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The seed for generating blocks and hostile metadata.
    pub seed: u64,
    /// The minimum number of hostile inputs to generate.
    pub hostile_inputs: usize,
    /// The component's memory budget, in bytes. It can be above the host's default limit.
    pub memory: u64,
    /// The instruction budget of each call. It can be above the host's default limit.
    pub fuel: u64,
    /// The time after which the test of a component ends without a verdict. Counts bound the work
    /// of each check, so this only stops a component that is slow in many calls.
    pub time: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seed: 1,
            hostile_inputs: 1_000,
            memory: 32 << 20,
            fuel: Limits::default().get(Limit::Fuel),
            time: Duration::from_secs(300),
        }
    }
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        subject: &'a HostedComponent,
        cases: Option<&'a CaseFile>,
        options: Options,
    ) -> Self {
        let deadline = subject.start_test(options.time);
        Self {
            subject,
            options,
            previous: None,
            cases,
            allows_gaps: false,
            examples: cases.map_or(&[], |cases| &cases.examples),
            service: Arc::clone(&subject.service),
            probe: Probe::new(subject, cases, options.seed, deadline),
            memo: Memo::default(),
            notes: Mutex::default(),
            deadline,
        }
    }

    /// Adds a note to the running check.
    pub(crate) fn note(&self, text: &str) {
        self.note_about(None, text);
    }

    /// Like [`Self::note`], for behaviour that belongs in a list of `[declared]`. A repeated note
    /// is dropped.
    pub(crate) fn note_about(&self, declaration: Option<Declaration>, text: &str) {
        let text = shown(text);
        let mut notes = self.notes.lock();
        if notes.iter().all(|(other, _)| *other != text) {
            notes.push((text, declaration));
        }
    }

    pub(crate) fn take_notes(&self) -> Vec<(String, Option<Declaration>)> {
        std::mem::take(&mut self.notes.lock())
    }

    /// The case file's `[declared]` section, which lists deliberate behaviour that looks like a
    /// mistake.
    pub(crate) fn declared(&self) -> &'a Declared {
        static NOTHING: LazyLock<Declared> = LazyLock::new(Declared::default);
        self.cases.map_or(&NOTHING, |cases| &cases.declared)
    }

    /// Whether a list of `[declared]`, such as `selects_key`, has this name, and may have it.
    pub(crate) fn declares(&self, declaration: Declaration, name: &str) -> bool {
        self.declared().list(declaration).contains(name) && self.may_declare(declaration, name)
    }

    /// An attribute that selects the key must have an effect, so `no_effect` cannot excuse it.
    pub(crate) fn may_declare(&self, declaration: Declaration, name: &str) -> bool {
        declaration != Declaration::NoEffect || !self.declares(Declaration::SelectsKey, name)
    }

    /// Whether the case file is an operator's that declares nothing, such as one with a single block.
    pub(crate) fn has_minimal_cases(&self) -> bool {
        self.allows_gaps && *self.declared() == Declared::default()
    }

    /// Whether the timeout has passed. Long checks test this between calls. That of the previous
    /// release counts too, because its calls fail from then on.
    pub(crate) fn has_timed_out(&self) -> bool {
        self.deadline.has_passed()
            || self
                .previous
                .is_some_and(|previous| previous.context.has_timed_out())
    }

    /// Yields `items` until the timeout passes.
    pub(crate) fn until_timeout<I: IntoIterator>(&self, items: I) -> impl Iterator<Item = I::Item> {
        items.into_iter().take_while(|_| !self.has_timed_out())
    }

    /// Whether the component makes its own HTTP requests.
    pub(crate) fn uses_network(&self) -> bool {
        self.subject.uses_network()
    }

    /// Whether the `failure` of this thread's last call rejects its metadata. A provider may report
    /// a 4xx response as a plain failure, because a missing version can look like a missing
    /// permission.
    pub(crate) fn rejects_metadata(&self, failure: &Failure) -> bool {
        match failure.kind {
            FailureKind::InvalidMetadata => true,
            FailureKind::Failure => self.subject.was_rejected(),
            _ => false,
        }
    }

    /// Whether a block has the address of the test service, for which a case file writes
    /// `{{mock}}`. That is either the user's server, which is the only granted host, or a service
    /// whose responses are in the case file.
    pub(crate) fn names_mock(&self, settings: &Settings) -> bool {
        let mut text = Value::from(settings.attributes.clone()).to_string();
        for (_, secret) in &settings.secrets {
            text += &String::from_utf8_lossy(secret);
        }

        let granted = &self.subject.component().grants().network;
        let names_granted_host = granted.iter().any(|host| text.contains(host));
        let has_responses = self.service.has_mock() || self.service.is_simulated();
        names_granted_host || (has_responses && text.contains(&self.service.url))
    }

    pub(crate) fn cases(&self) -> Result<&'a CaseFile, Skip> {
        self.cases
            .ok_or_else(|| Skip::blocked("there is no case file"))
    }

    pub(crate) fn descriptor(&self) -> Result<&Descriptor, Skip> {
        self.subject
            .descriptor()
            .map_err(|_| Skip::blocked("the component returned no descriptor"))
    }

    /// Decodes a whole block. References to key providers resolve to the case file's `[keys]`.
    pub(crate) fn decode(&self, syntax: Syntax, text: &str) -> Result<Settings, Failure> {
        if text.len() > LONGEST_BLOCK {
            return Err(Failure {
                kind: FailureKind::Parsing,
                message: format!("a block in a case file must be at most {LONGEST_BLOCK} bytes"),
                advice: String::new(),
            });
        }

        let none = BTreeMap::new();
        let keys = self.cases.map_or(&none, |cases| &cases.keys);
        self.subject.decode(syntax, text, keys)
    }

    /// Decodes the attributes of a case.
    pub(crate) fn settings(
        &self,
        attributes: &BTreeMap<String, Value>,
    ) -> Result<Settings, Failure> {
        let id = &self.subject.descriptor()?.id;
        let block = match self.subject.kind() {
            PluginKind::KeyProvider => json!({ "key_provider": { id: { "test": attributes } } }),
            PluginKind::CredentialsHelper => json!({ "credentials_helper": { id: attributes } }),
            PluginKind::EphemeralResource => {
                json!({ "ephemeral_resource": { id: { "test": attributes } } })
            }
        };
        self.decode(Syntax::Json, &block.to_string())
    }

    pub(crate) fn provide_case(&self) -> Result<(&'a ProvideCase, Settings), Skip> {
        let case = self.cases()?.provide.as_ref();
        self.decode_section("provide", case, |case| &case.attributes)
    }

    pub(crate) fn helper_case(&self) -> Result<(&'a HelperCase, Settings), Skip> {
        let case = self.cases()?.helper.as_ref();
        self.decode_section("helper", case, |case| &case.attributes)
    }

    pub(crate) fn ephemeral_case(&self) -> Result<(&'a EphemeralCase, Settings), Skip> {
        let case = self.cases()?.ephemeral.as_ref();
        self.decode_section("ephemeral", case, |case| &case.attributes)
    }

    /// Decodes the main block in the section `name`, or skips the check if that is not possible.
    fn decode_section<C>(
        &self,
        name: &str,
        case: Option<&'a C>,
        attributes: impl Fn(&C) -> &BTreeMap<String, Value>,
    ) -> Result<(&'a C, Settings), Skip> {
        let case =
            case.ok_or_else(|| Skip::Blocked(format!("the case file has no {name} case")))?;
        let settings = self.settings(attributes(case)).map_err(|failure| {
            Skip::Blocked(format!(
                "the {name} case does not decode: {}",
                failure.message
            ))
        })?;
        Ok((case, settings))
    }

    /// Requests a new key for the main block, and derives it. The checks of the `provide` suite
    /// report a failure, so here it is only a reason to skip.
    pub(crate) fn request_new_key(&self) -> Result<(Settings, Provided), Skip> {
        let (_, settings) = self.provide_case()?;
        let provided = self
            .subject
            .provide(&settings, None)
            .map_err(|_| Skip::blocked("the provide case returned no keys"))?;

        let metadata = provided.decision.metadata.as_deref();
        if !metadata.is_none_or(is_object) {
            return Err(Skip::blocked("the provide case returned invalid metadata"));
        }

        Ok((settings, provided))
    }

    /// The block of each `[[metadata]]`, `[[config]]`, `[[hcl]]` and `[[json]]` case that must
    /// succeed, with its metadata if it has any. A block that does not decode is left out.
    ///
    /// In a case, `valid` says that its text or metadata is well-formed, and `valid_build` that the
    /// component accepts its block.
    pub(crate) fn valid_cases(&self) -> impl Iterator<Item = (Settings, Option<String>)> {
        let decoded = self.cases.into_iter().flat_map(move |cases| {
            // A case without metadata requests a new key, and its `valid` is ignored.
            let stored = cases
                .metadata
                .iter()
                .filter(|case| case.valid || case.metadata.is_none())
                .map(|case| (self.settings(&case.attributes), case.metadata.clone()));
            let configured = cases
                .config
                .iter()
                .filter(|case| case.valid_build)
                .map(|case| self.settings(&case.attributes));

            let hcl = cases.hcl.iter().map(|case| (Syntax::Hcl, case));
            let json = cases.json.iter().map(|case| (Syntax::Json, case));
            let written = hcl
                .chain(json)
                .filter(|(_, case)| case.valid && case.valid_build)
                .map(|(syntax, case)| self.decode(syntax, &case.text));

            stored.chain(configured.chain(written).map(|settings| (settings, None)))
        });

        self.until_timeout(decoded)
            .filter_map(|(settings, metadata)| Some((settings.ok()?, metadata)))
    }

    /// Metadata that the component must read, with its block: new metadata, then the case file's.
    pub(crate) fn stored_metadata(&self) -> Vec<(Settings, String)> {
        let first = self.provide_case().ok().and_then(|(_, settings)| {
            // Unlike `provide`, `decide` does not derive the key, which is not needed here.
            let metadata = self.subject.decide(&settings, None).ok()?.metadata;
            Some((settings, metadata))
        });

        first
            .into_iter()
            .chain(self.valid_cases().take(MAXIMUM_CASES))
            .filter_map(|(settings, metadata)| Some((settings, metadata?)))
            .collect()
    }

    /// The block of `[provide]`, `[helper]` or `[ephemeral]`.
    pub(crate) fn main_block(&self) -> Result<Settings, Skip> {
        match self.subject.kind() {
            PluginKind::KeyProvider => self.provide_case().map(|(_, settings)| settings),
            PluginKind::CredentialsHelper => self.helper_case().map(|(_, settings)| settings),
            PluginKind::EphemeralResource => self.ephemeral_case().map(|(_, settings)| settings),
        }
    }

    /// The main block, with the attributes of an example.
    pub(crate) fn example_block(&self, example: &Example) -> Result<Settings, Failure> {
        let main = self.cases.and_then(|cases| match self.subject.kind() {
            PluginKind::KeyProvider => Some(&cases.provide.as_ref()?.attributes),
            PluginKind::CredentialsHelper => Some(&cases.helper.as_ref()?.attributes),
            PluginKind::EphemeralResource => Some(&cases.ephemeral.as_ref()?.attributes),
        });

        let main = main.cloned().unwrap_or_default();
        self.settings(&override_attributes(main, &example.attributes))
    }

    /// The blocks of the examples that do not fail at once.
    pub(crate) fn example_blocks(&self) -> impl Iterator<Item = Settings> {
        self.until_timeout(self.examples)
            .filter(|example| example.fails.is_none())
            .filter_map(|example| self.example_block(example).ok())
    }

    /// The starting points for generated blocks: the main block, then those of the valid cases and
    /// examples. Empty without a probe, since nothing could run them.
    pub(crate) fn valid_blocks(&self) -> Vec<TrialBlock> {
        let main = self.main_block();
        let others = self
            .valid_cases()
            .take(MAXIMUM_CASES)
            .map(|(settings, _)| settings);

        main.into_iter()
            .chain(others)
            .chain(self.example_blocks())
            .filter_map(|settings| Some(TrialBlock::of(&settings, self.probe()?.descriptor)))
            .collect()
    }

    pub(crate) fn probe(&self) -> Option<&Probe<'a>> {
        self.probe.as_ref()
    }

    /// The text of the cases, whose words the generator tries as values of attributes. It includes
    /// invalid cases and stored metadata, which may name a value that no valid block has, such as
    /// an older algorithm.
    pub(crate) fn text(&self) -> String {
        let Some(cases) = self.cases else {
            return String::new();
        };

        let stored = cases
            .metadata
            .iter()
            .filter_map(|case| case.metadata.clone());
        let configured = cases
            .config
            .iter()
            .flat_map(|case| case.attributes.values())
            .map(ToString::to_string);
        let written = cases
            .hcl
            .iter()
            .chain(&cases.json)
            .map(|case| case.text.clone());

        let mut text = String::new();
        for part in stored.chain(configured).chain(written) {
            // The generator does not split words at a colon, so detach each JSON value.
            text += &part.replace("\":", "\" ");
            text.push(' ');
        }

        text.truncate(text.floor_char_boundary(MAXIMUM_TEXT));
        text
    }
}

pub(crate) fn is_object(text: &str) -> bool {
    serde_json::from_str::<Value>(text).is_ok_and(|value| value.is_object())
}

/// The settings for a call that decrypts: each referenced provider's encryption key also becomes
/// its decryption key.
pub(crate) fn with_decryption_keys(settings: &Settings) -> Settings {
    let mut settings = settings.clone();
    for (_, keys) in &mut settings.keys {
        keys.decryption_key = Some(keys.encryption_key.clone());
    }
    settings
}

/// Describes a result for a finding.
pub(crate) fn describe_result<T>(result: &Result<T, Failure>) -> String {
    match result {
        Ok(_) => "no error".to_owned(),
        Err(failure) => failure.to_string(),
    }
}

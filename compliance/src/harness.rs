//! Loads a `.wasm` file into keyhost's sandbox, and runs the suite on it.

mod configured_blocks;
mod made_up_cases;
mod pinned;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_config::components::ComponentConfig;
use keyhost_policy::grants::Grants;
use keyhost_policy::limits::{Limit, Limits};
use keyhost_policy::log::LogSink;
use keyhost_providers::evaluated::Evaluated;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::component::imports::{Interface, InterfaceError};
use keyhost_sandbox::component::{Refused, Request};
use keyhost_sandbox::engine::{Engine, outside_tokio};
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, shown_text};

use crate::case::{self, CaseFile};
use crate::check::{Check, Judgement, Note, Outcome};
use crate::context::{Context, Options, Previous};
use crate::finding::limit_advice;
use crate::hosted::HostedComponent;
use crate::mock::{self, Mock};
use crate::report::{Report, Responses};
use crate::responder::Responder;
use crate::runner;
use crate::suites::properties::attributes_that_select_the_key;
use crate::suites::upgrade;

pub use pinned::Pinned;

/// Tests components as `keyhost compliance` does.
///
/// ```no_run
/// use keyhost_compliance::Harness;
///
/// # fn main() -> Result<(), keyhost_compliance::HarnessError> {
/// // Reads `acme.compliance.toml`.
/// Harness::new()?.against("released/acme.wasm").test("acme.wasm").assert_passed();
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Harness {
    engine: Engine,
    cache: Arc<Cache>,
    log: Option<Arc<dyn LogSink>>,
    grants: Vec<Grant>,
    mock: Option<Mock>,
    cases: Option<LoadedCases>,
    allows_gaps: bool,
    has_storage: bool,
    limits: Limits,
    previous: Option<PathBuf>,
    checks: Vec<Check>,
    options: Options,
}

/// A grant for the components under test. Each also gets an empty store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Grant {
    /// The component may read the test secrets.
    Secrets,
    /// The component may supply its own keys.
    ChooseKeys,
    /// The component may import HTTP. It reaches no server but a [`Mock`]. Without one, it gets the
    /// responses of the case file's `[[service]]` entries, or a helper or lease those of its examples.
    Network,
}

/// Why a [`Harness`] could not be set up.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum HarnessError {
    /// The WebAssembly engine did not start.
    #[error("{0}")]
    Engine(String),
    /// A case file cannot be read, or is invalid.
    #[error("{0}")]
    Cases(String),
}

/// The paths of a component and of its case file.
type Release<'a> = (&'a Path, Option<&'a Path>);

impl Harness {
    /// A harness that runs every check with the default options, and grants nothing.
    ///
    /// # Errors
    /// [`HarnessError::Engine`].
    pub fn new() -> Result<Self, HarnessError> {
        Ok(Self {
            engine: Engine::pooling().map_err(|error| HarnessError::Engine(error.to_string()))?,
            cache: Arc::new(Cache::none()),
            log: None,
            grants: Vec::new(),
            mock: None,
            cases: None,
            allows_gaps: false,
            has_storage: true,
            limits: Limits::default(),
            previous: None,
            checks: runner::checks(),
            options: Options::default(),
        })
    }

    /// Uses this case file instead of `NAME.compliance.toml` beside `NAME.wasm`.
    ///
    /// # Errors
    /// [`HarnessError::Cases`].
    pub fn with_cases(mut self, path: impl AsRef<Path>) -> Result<Self, HarnessError> {
        self.cases = Some(LoadedCases::read(path.as_ref(), self.mock.as_ref())?);
        Ok(self)
    }

    /// For an operator's case file: a missing case leads to a note instead of a failure. So does
    /// an attribute that selects the key, if the file declares nothing. This has no effect on a key
    /// provider with [`Grant::ChooseKeys`], because only the suite protects its users.
    #[must_use]
    pub fn allowing_gaps(mut self, allows_gaps: bool) -> Self {
        self.allows_gaps = allows_gaps;
        self
    }

    /// Adds a grant.
    #[must_use]
    pub fn with_grant(mut self, grant: Grant) -> Self {
        self.grants.push(grant);
        self
    }

    /// Lets components reach this server, which is `{{mock}}` in the case file. It replaces the
    /// file's `[[service]]` entries.
    #[must_use]
    pub fn with_mock(mut self, mock: Mock) -> Self {
        self.mock = Some(mock);
        self
    }

    /// Also checks that a key provider recovers the keys of this earlier release.
    #[must_use]
    pub fn against(mut self, previous: impl Into<PathBuf>) -> Self {
        self.previous = Some(previous.into());
        self
    }

    /// Runs only these checks. See [`runner::select`].
    #[must_use]
    pub fn with_checks(mut self, checks: Vec<Check>) -> Self {
        self.checks = checks;
        self
    }

    /// Sets the seed and the budgets.
    #[must_use]
    pub fn with_options(mut self, options: Options) -> Self {
        self.options = options;
        self
    }

    /// Keeps compiled components in `cache`, and copies their log messages to `log`.
    #[must_use]
    pub fn with_host(mut self, cache: Cache, log: Option<Arc<dyn LogSink>>) -> Self {
        self.cache = Arc::new(cache);
        self.log = log;
        self
    }

    /// Runs the checks on a component. One that cannot be loaded does not pass.
    pub fn test(&self, component: impl AsRef<Path>) -> Report {
        let component = component.as_ref();
        self.test_as(component, shown_text::path(component), None)
    }

    /// Runs the checks on a file that must match `pin`, and that the report calls `name`.
    fn test_as(&self, path: &Path, name: String, pin: Option<Digest>) -> Report {
        let mut report = Report::new(name);
        report.cases = self.cases.as_ref().map(|cases| cases.name.clone());

        let result = outside_tokio(|| self.run(path, pin, &mut report));
        if let Err(reason) = result.map_err(Message::new).flatten() {
            report.result = Err(reason.sanitized_line());
        }

        report
    }

    /// Fills in the report step by step, so that it keeps the digests if a later step fails.
    fn run(&self, path: &Path, pin: Option<Digest>, report: &mut Report) -> Result<(), Message> {
        let cases = self.cases_of(path)?;
        report.cases_sha256 = cases.as_ref().map(|cases| cases.digest.to_string());

        let mut release = self.load_with_cases(path, pin, cases)?;
        report.chooses_keys = release.component.chooses_keys();
        if release.cases.is_none() && self.allows_gaps && !report.chooses_keys {
            release.cases = made_up_cases::write(&release.component, self.options);
        }
        describe_component(&release.component, report);

        let previous = self.load_previous(&release)?;
        self.run_checks(&release, previous.as_ref(), report)
    }

    fn run_checks(
        &self,
        release: &LoadedRelease,
        previous: Option<&LoadedRelease>,
        report: &mut Report,
    ) -> Result<(), Message> {
        let previous = previous.map(|previous| Previous {
            context: previous.context(self.options),
            blocks: Vec::new(),
        });
        let mut context = release.context(self.options);
        context.previous = previous.as_ref();
        context.allows_gaps = self.allows_gaps && !report.chooses_keys;

        let (judgements, notes) = runner::run(&context, &self.checks);

        report.crash = first_crash(&release.component, &report.component, &judgements);
        report.result = Ok(judgements);
        report.notes = [notes, report.notes_about_skips()].concat();
        report.selects_key = attributes_that_select_the_key(&context);

        // A slow run says as much about the machine as about the component, so it has no verdict.
        if context.has_timed_out() && report.failed_checks().is_empty() {
            return Err(message!(
                "the time limit of {:?} ended the test of {}",
                self.options.time,
                report.component,
                help = "try again on an idle machine, or raise the `--time-limit` of `keyhost compliance`"
            ));
        }
        Ok(())
    }

    /// Whether a key provider supplies the bytes of its new keys, so that it cannot pass without
    /// [`Grant::ChooseKeys`]. This makes one call. [`Self::test`] reports why that call fails.
    pub fn needs_choose_keys(&self, component: impl AsRef<Path>) -> bool {
        let path = component.as_ref();
        let has_chosen_key = || {
            let release = self
                .load_with_cases(path, None, self.cases_of(path).ok()?)
                .ok()?;
            let settings = release.context(self.options).main_block().ok()?;
            Some(release.component.lacks_choose_keys(&settings))
        };
        outside_tokio(has_chosen_key).is_ok_and(|is_chosen| is_chosen == Some(true))
    }

    fn cases_of(&self, component: &Path) -> Result<Option<LoadedCases>, Message> {
        match &self.cases {
            Some(cases) => Ok(Some(cases.clone())),
            None => LoadedCases::beside(component, self.mock.as_ref()),
        }
    }

    fn load_with_cases(
        &self,
        path: &Path,
        pin: Option<Digest>,
        cases: Option<LoadedCases>,
    ) -> Result<LoadedRelease, Message> {
        let cases = self.parse_cases(cases)?;
        let responder = self.responder(cases.as_ref());
        self.load(path, pin, cases, responder, &self.grants, &self.limits())
    }

    /// Checks that `new` recovers the keys of `old`, also for the blocks that use the `installed`
    /// component in each environment. Their secrets are never read: test secrets stand in for them.
    pub fn check_upgrade(
        &self,
        old: Release<'_>,
        new: Release<'_>,
        (environments, installed): (&[Evaluated], &ComponentConfig),
    ) -> (Outcome, Vec<Note>) {
        let (old, new) = match self.load_releases(old, new, &installed.limits) {
            Ok(releases) => releases,
            Err(reason) => return (Outcome::Skipped(reason.sanitized_line()), Vec::new()),
        };

        let old = old.context(self.options);
        let previous = Previous {
            blocks: configured_blocks::find(environments, &installed.name, &old),
            context: old,
        };

        let mut context = new.context(self.options);
        context.previous = Some(&previous);
        runner::run_one(&upgrade::OLD_KEYS, &context)
    }

    /// Loads the release that [`Self::against`] names. Without a case file of its own, it gets that
    /// of `current`. It always gets the mock of `current`, which must unwrap what it wraps.
    fn load_previous(&self, current: &LoadedRelease) -> Result<Option<LoadedRelease>, Message> {
        let Some(path) = &self.previous else {
            return Ok(None);
        };

        let own_cases = LoadedCases::beside(path, self.mock.as_ref())?;
        let cases = self
            .parse_cases(own_cases)?
            .or_else(|| current.cases.clone());
        let responder = Some(current.component.service.responder.clone())
            .filter(Responder::is_mock)
            .unwrap_or_default();
        let grants = self.upgrade_grants();
        let previous = self.load(path, None, cases, responder, &grants, &self.limits())?;
        Ok(Some(previous))
    }

    /// Loads both sides of [`Self::check_upgrade`], with the mock of the new one.
    fn load_releases(
        &self,
        (old, old_cases): Release<'_>,
        (new, new_cases): Release<'_>,
        limits: &Limits,
    ) -> Result<(LoadedRelease, LoadedRelease), Message> {
        let old_cases = self.read_cases(old_cases)?;
        let new_cases = self.read_cases(new_cases)?;
        let responder = self.responder(new_cases.as_ref());
        let grants = self.upgrade_grants();

        let old = self.load(old, None, old_cases, responder.clone(), &grants, limits)?;
        let new = self.load(new, None, new_cases, responder, &grants, limits)?;
        Ok((old, new))
    }

    fn responder(&self, cases: Option<&CaseFile>) -> Responder {
        let entries = cases.map_or(&[][..], |cases| &cases.service);
        Responder::choose(self.mock.as_ref(), entries)
    }

    fn read_cases(&self, path: Option<&Path>) -> Result<Option<CaseFile>, Message> {
        let cases = path
            .map(|path| LoadedCases::read(path, self.mock.as_ref()))
            .transpose()
            .map_err(Message::new)?;
        self.parse_cases(cases)
    }

    fn parse_cases(&self, cases: Option<LoadedCases>) -> Result<Option<CaseFile>, Message> {
        cases
            .map(|cases| cases.parse(self.mock.as_ref()))
            .transpose()
            .map_err(Message::new)
    }

    /// The grants of a release in the upgrade check. It may need other imports than the one under
    /// test, and they give it only test secrets and the mock.
    fn upgrade_grants(&self) -> Vec<Grant> {
        [&self.grants[..], &[Grant::Secrets, Grant::Network]].concat()
    }

    fn load(
        &self,
        path: &Path,
        pin: Option<Digest>,
        cases: Option<CaseFile>,
        responder: Responder,
        grants: &[Grant],
        limits: &Limits,
    ) -> Result<LoadedRelease, Message> {
        let limits = &self.with_deadline_of_test(limits);
        let request = Request {
            sha256: pin,
            grants: self.sandbox_grants(grants),
            ..Request::new(path, None, limits)
        };
        let examples = cases.as_ref().map_or(&[][..], |cases| &cases.examples);
        let exchanges = cases.as_ref().map_or(&[][..], |cases| &cases.exchanges);

        let component = HostedComponent::load(
            &self.engine,
            &self.cache,
            &request,
            self.log.clone(),
            responder,
            examples,
        )
        .map_err(|refused| match pin {
            // A pin comes from a block, which is also where a missing grant belongs.
            Some(_) => refused.explain(),
            None => explain(&refused, path, limits),
        })?
        .with_exchanges(exchanges);
        Ok(LoadedRelease { component, cases })
    }

    /// The configured limits, with more fuel or memory if the options ask for it. `limits/fuel`
    /// and `limits/memory` report a call that exceeds a smaller budget.
    fn limits(&self) -> Limits {
        let mut limits = self.limits.clone();
        for (limit, budget) in [
            (Limit::Fuel, self.options.fuel),
            (Limit::Memory, self.options.memory),
        ] {
            limits.set(limit, limits.get(limit).max(budget));
        }
        limits
    }

    /// Lets one call take as long as the whole test, which then ends without a verdict. A shorter
    /// `deadline` would fail a correct component on a busy machine. Fuel still stops an endless loop.
    fn with_deadline_of_test(&self, limits: &Limits) -> Limits {
        let time = u64::try_from(self.options.time.as_millis()).unwrap_or(u64::MAX);
        let mut limits = limits.clone();
        limits.set(Limit::Deadline, limits.get(Limit::Deadline).max(time));
        limits
    }

    /// The only host that a component can reach is the mock.
    fn sandbox_grants(&self, grants: &[Grant]) -> Grants {
        Grants {
            secrets: grants.contains(&Grant::Secrets),
            choose_keys: grants.contains(&Grant::ChooseKeys),
            storage: self.has_storage,
            network: match &self.mock {
                Some(mock) => vec![mock.host()],
                None if grants.contains(&Grant::Network) => Grants::to_look_at().network,
                None => Vec::new(),
            },
            client_certificate: None,
        }
    }
}

/// Records the component's digest, and what responds to its requests.
fn describe_component(component: &HostedComponent, report: &mut Report) {
    report.sha256 = Some(component.digest().to_string());

    if component.kms().is_some() {
        report.responses = Some(Responses::Examples);
    } else if component.uses_network() {
        match component.service.responder {
            Responder::Server(_) => report.responses = Some(Responses::Mock),
            Responder::Table(_) | Responder::Examples(_) => {
                report.responses = Some(Responses::Examples)
            }
            Responder::None => report.needs_mock = true,
        }
    }
}

/// Describes the first crash that kept a check from passing.
fn first_crash(
    component: &HostedComponent,
    name: &str,
    judgements: &[Judgement],
) -> Option<String> {
    judgements.iter().find_map(|judgement| {
        let describe = |result| component.crashes.describe(name, judgement.check.id, result);
        match &judgement.outcome {
            Outcome::Failed(findings) => findings
                .iter()
                .find_map(|finding| describe(&finding.actual)),
            Outcome::Skipped(reason) => describe(reason),
            Outcome::Passed(_) | Outcome::NotApplicable(_) => None,
        }
    })
}

/// Explains why a file was not loaded. It has no block to edit, so missing grants are named as flags.
fn explain(refused: &Refused, path: &Path, limits: &Limits) -> Message {
    if let Refused::Interface(_, InterfaceError::NotGranted { .. }) = refused
        && let Some(flags) = required_flags(path, limits)
    {
        return message!("{} needs {flags}", shown_text::path(path));
    }

    let size = path.metadata().map_or(0, |metadata| metadata.len());
    if limits.check(Limit::ComponentSize, size).is_err() {
        let advice = limit_advice(Limit::ComponentSize);
        return refused.explain().without_help().help(advice);
    }
    refused.explain()
}

/// The `--grant` flags that the component's imports need, or `None` if no flags would let it load.
fn required_flags(path: &Path, limits: &Limits) -> Option<String> {
    let maximum = usize::try_from(limits.get(Limit::ComponentSize)).ok()?;
    let interface = Interface::of(&file::read(path, maximum).ok()?).ok()?;
    let kind = interface.kind(None).ok()?;
    interface.check_imports(&Grants::to_look_at(), kind).ok()?;

    let mut flags = Vec::new();
    if interface.imports_secrets() {
        flags.push("--grant secrets");
    }
    if interface.imports_network() {
        flags.push("--grant network");
    }

    let flags = flags.join(" ");
    Some(if interface.may_choose_keys(kind) {
        format!("`{flags}`, and `--grant choose_keys` to encrypt with keys of its own")
    } else {
        format!("`{flags}`")
    })
}

/// A component in the sandbox, with its case file.
struct LoadedRelease {
    component: HostedComponent,
    cases: Option<CaseFile>,
}

impl LoadedRelease {
    fn context(&self, options: Options) -> Context<'_> {
        Context::new(&self.component, self.cases.as_ref(), options)
    }
}

/// The text of a valid case file.
#[derive(Clone)]
struct LoadedCases {
    name: String,
    digest: Digest,
    text: String,
}

impl LoadedCases {
    fn read(path: &Path, mock: Option<&Mock>) -> Result<Self, HarnessError> {
        let name = shown_text::path(path);
        let failed = |problem: String| HarnessError::Cases(format!("{name} {problem}"));
        let bytes = file::read(path, case::MAXIMUM_SIZE)
            .map_err(|error| failed(format!("cannot be read: {error}")))?;
        let text = std::str::from_utf8(&bytes).map_err(|_| failed("is not UTF-8".to_owned()))?;

        let loaded = Self {
            digest: Digest::of(&bytes),
            text: text.to_owned(),
            name,
        };
        loaded.parse(mock)?;
        Ok(loaded)
    }

    /// Reads the default case file of a component, if there is one.
    fn beside(component: &Path, mock: Option<&Mock>) -> Result<Option<Self>, Message> {
        let path = component.with_extension("compliance.toml");

        // Do not follow a link: it came with the untrusted component, and could point to any file.
        if path.is_symlink() {
            let name = shown_text::path(&path);
            return Err(message!(
                "{name} is a symbolic link; if you trust it, pass it with --cases"
            ));
        }
        if !path.exists() {
            return Ok(None);
        }

        Self::read(&path, mock).map(Some).map_err(Message::new)
    }

    fn parse(&self, mock: Option<&Mock>) -> Result<CaseFile, HarnessError> {
        CaseFile::parse(&self.name, &mock::expand(&self.text, mock))
            .map_err(|error| HarnessError::Cases(shown_text::sanitize(&error.to_string())))
    }
}

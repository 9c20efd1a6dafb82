//! Loads a `.wasm` file into keyhost's sandbox, and runs the suite on it.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost::unit::Evaluated;
use keyhost_config::Config;
use keyhost_config::components::ComponentConfig;
use keyhost_config::lookup::relative;
use keyhost_config::reference::Address;
use keyhost_policy::grants::Grants;
use keyhost_policy::kind::PluginKind;
use keyhost_policy::limits::{Limit, Limits};
use keyhost_policy::log::LogSink;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::component::imports::{Interface, InterfaceError};
use keyhost_sandbox::component::{Refused, Request};
use keyhost_sandbox::engine::{Engine, outside_tokio};
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, shown_text};
use serde_json::Value;

use crate::case::{CaseFile, Declared};
use crate::check::{Check, Judgement, Note, Outcome};
use crate::context::{Context, Options, Previous};
use crate::generator::{Block, Probe, made_up_secret};
use crate::hosted::HostedComponent;
use crate::mock::{self, Mock};
use crate::report::{Report, Responses, Verdict};
use crate::runner;
use crate::subject::Settings;
use crate::suites::properties::attributes_that_select_the_key;
use crate::suites::upgrade::CHECKS;

/// The maximum size of a case file, in bytes.
const MAXIMUM_CASES_SIZE: usize = 1 << 20;

/// Tests components as `keyhost compliance` does.
///
/// ```no_run
/// use keyhost_compliance::Harness;
///
/// # fn main() -> Result<(), keyhost_compliance::HarnessError> {
/// // Reads `acme.compliance.toml`, and fails on warnings too.
/// Harness::new()?.against("released/acme.wasm").test("acme.wasm").assert_passed();
/// # Ok(())
/// # }
/// ```
pub struct Harness {
    engine: Engine,
    cache: Cache,
    log: Option<Arc<dyn LogSink>>,
    grants: Vec<Grant>,
    mock: Option<Mock>,
    cases: Option<LoadedCases>,
    allows_gaps: bool,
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
    /// The component may import HTTP. It reaches no server but a [`Mock`]. Without one, a helper or
    /// lease gets the responses of its examples.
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

impl Harness {
    /// A harness that runs every check with the default options, and grants nothing.
    ///
    /// # Errors
    /// [`HarnessError::Engine`].
    pub fn new() -> Result<Self, HarnessError> {
        Ok(Self {
            engine: Engine::pooling().map_err(|error| HarnessError::Engine(error.to_string()))?,
            cache: Cache::none(),
            log: None,
            grants: Vec::new(),
            mock: None,
            cases: None,
            allows_gaps: false,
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

    /// For a case file that is not the author's: a missing case, or a missing `[declared]`, leads
    /// to notes instead of failures.
    #[doc(hidden)]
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

    /// Lets the case file's own blocks reach this server, which is `{{mock}}` in the case file.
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
    #[doc(hidden)]
    #[must_use]
    pub fn with_host(mut self, cache: Cache, log: Option<Arc<dyn LogSink>>) -> Self {
        (self.cache, self.log) = (cache, log);
        self
    }

    /// Runs the checks on a component. One that cannot be loaded does not pass.
    pub fn test(&self, component: impl AsRef<Path>) -> Report {
        let component = component.as_ref();
        let mut report = Report::new(Verdict {
            component: shown_text::path(component),
            cases: self.cases.as_ref().map(|cases| cases.name.clone()),
            result: Ok(Vec::new()),
        });
        let result = outside_tokio(|| self.run(component, &mut report));
        if let Err(reason) = result.map_err(Message::new).flatten() {
            report.verdict.result = Err(reason.sanitized_line());
        }
        report
    }

    fn run(&self, path: &Path, report: &mut Report) -> Result<(), Message> {
        let mock = self.mock.as_ref();
        let limits = Limits::default();
        let loaded = match &self.cases {
            Some(cases) => Some(cases.clone()),
            None => LoadedCases::beside(path, mock)?,
        };
        report.cases_sha256 = loaded.as_ref().map(|cases| cases.digest.to_string());
        let cases = loaded.map(|cases| cases.parse(mock)).transpose();
        let cases = cases.map_err(Message::new)?;
        let component = self.load(path, cases.as_ref(), self.grants(&self.grants), &limits)?;
        report.sha256 = Some(component.digest().to_string());
        if component.service.is_simulated() || component.hosted_kms().is_some() {
            report.responses = Some(Responses::Examples);
        } else if component.uses_network() {
            report.responses = mock.map(|_| Responses::Mock);
            report.needs_mock = mock.is_none();
        }

        let previous = self.previous.as_deref().map(|path| {
            let own = LoadedCases::beside(path, mock)?
                .map(|own| own.parse(mock))
                .transpose();
            let cases = own.map_err(Message::new)?.or(cases.clone());
            Ok::<_, Message>((self.load_previous(path, cases.as_ref(), &limits)?, cases))
        });
        let previous = previous.transpose()?;
        let previous = previous.as_ref().map(|(component, cases)| Previous {
            context: Context::hosted(component, cases.as_ref(), self.options),
            blocks: Vec::new(),
        });
        let mut context = Context::hosted(&component, cases.as_ref(), self.options);
        context.previous = previous.as_ref();
        context
            .declared
            .take_if(|it| self.allows_gaps && **it == Declared::default());
        let (judgements, notes) = runner::run_in(&context, &self.checks);
        let name = &report.verdict.component;
        report.crash = judgements
            .iter()
            .find_map(|Judgement { check, outcome, .. }| {
                let describe = |result| component.crashes.describe(name, check.id, result);
                match outcome {
                    Outcome::Failed(findings) | Outcome::Warned(findings) => findings
                        .iter()
                        .find_map(|finding| describe(&finding.actual)),
                    Outcome::Skipped(reason) => describe(reason),
                    Outcome::Passed(_) => None,
                }
            });
        report.verdict.result = Ok(judgements);
        if self.allows_gaps {
            report.verdict.allow_gaps();
        }
        report.notes = [notes, report.verdict.unexplained_skips()].concat();
        report.selects_key = attributes_that_select_the_key(&context);
        Ok(())
    }

    /// The only host that a component can reach is the mock.
    fn grants(&self, grants: &[Grant]) -> Grants {
        Grants {
            secrets: grants.contains(&Grant::Secrets),
            choose_keys: grants.contains(&Grant::ChooseKeys),
            storage: true,
            network: match &self.mock {
                Some(mock) => vec![mock.host()],
                None if grants.contains(&Grant::Network) => Grants::to_look_at().network,
                None => Vec::new(),
            },
        }
    }

    fn load(
        &self,
        path: &Path,
        cases: Option<&CaseFile>,
        grants: Grants,
        limits: &Limits,
    ) -> Result<HostedComponent, Message> {
        let request = Request {
            grants,
            ..Request::new(path, None, limits)
        };
        let examples = cases.map_or(&[][..], |cases| &cases.examples);
        let log = self.log.clone();
        let mock = self.mock.as_ref();
        let component =
            HostedComponent::load(&self.engine, &self.cache, &request, log, mock, examples);
        let component = component.map_err(|refused| explain(&refused, limits))?;
        Ok(component.with_exchanges(cases.map_or(&[], |cases| &cases.exchanges)))
    }

    /// Loads a release for the upgrade check. It may need other imports than the one under test,
    /// and they give it only test secrets and the mock.
    fn load_previous(
        &self,
        path: &Path,
        cases: Option<&CaseFile>,
        limits: &Limits,
    ) -> Result<HostedComponent, Message> {
        let grants = [&self.grants[..], &[Grant::Secrets, Grant::Network]].concat();
        self.load(path, cases, self.grants(&grants), limits)
    }

    /// Checks that `new` recovers the keys of `old`, also for the blocks that use the `installed`
    /// component in each environment. Their secrets are never read: test secrets stand in for them.
    #[doc(hidden)]
    pub fn check_upgrade(
        &self,
        old: Release<'_>,
        new: Release<'_>,
        (environments, installed): (&[Evaluated], &ComponentConfig),
    ) -> (Outcome, Vec<Note>) {
        let load = |(path, cases): Release<'_>| {
            let mock = self.mock.as_ref();
            let cases = cases.map(|path| LoadedCases::read(path, mock)?.parse(mock));
            let cases = cases.transpose().map_err(Message::new)?;
            Ok::<_, Message>((
                self.load_previous(path, cases.as_ref(), &installed.limits)?,
                cases,
            ))
        };
        let ((old, old_cases), (new, new_cases)) = match (load(old), load(new)) {
            (Ok(old), Ok(new)) => (old, new),
            (Err(reason), _) | (_, Err(reason)) => {
                return (Outcome::Skipped(reason.sanitized_line()), Vec::new());
            }
        };
        let old = Context::hosted(&old, old_cases.as_ref(), self.options);
        let blocks = old
            .probe()
            .map(|probe| blocks(environments, &installed.name, &old, probe));
        let blocks = blocks.unwrap_or_default();
        let previous = Previous {
            context: old,
            blocks,
        };
        let mut context = Context::hosted(&new, new_cases.as_ref(), self.options);
        context.previous = Some(&previous);
        runner::run_one(&CHECKS[0], &context)
    }
}

/// Explains why a component was not loaded. Missing grants are named as flags, because a test has
/// no configuration in which to grant them.
fn explain(refused: &Refused, limits: &Limits) -> Message {
    if let Refused::Interface(path, InterfaceError::NotGranted { .. }) = refused
        && let Some(flags) = required_flags(path, limits)
    {
        return message!("{} needs {flags}", shown_text::path(path));
    }
    refused.explain()
}

/// The `--grant` flags that the component's imports need, or `None` if no flags would let it load.
fn required_flags(path: &Path, limits: &Limits) -> Option<String> {
    let maximum = usize::try_from(limits.get(Limit::ComponentSize)).ok()?;
    let interface = Interface::of(&file::read(path, maximum).ok()?).ok()?;
    let kind = interface.kind(None).ok()?;
    interface.check_imports(&Grants::to_look_at(), kind).ok()?;
    let secrets = interface.imports_secrets().then_some("--grant secrets");
    let network = match kind {
        PluginKind::KeyProvider => "--grant network --mock http://127.0.0.1:PORT",
        _ => "--grant network",
    };
    let network = interface.imports_network().then_some(network);
    let flags = Vec::from_iter(secrets.into_iter().chain(network)).join(" ");
    Some(if interface.may_choose_keys(kind) {
        format!("`{flags}`, and `--grant choose_keys` to encrypt with keys of its own")
    } else {
        format!("`{flags}`")
    })
}

/// The paths of a component and of its case file.
type Release<'a> = (&'a Path, Option<&'a Path>);

/// The distinct blocks of a provider type, each with a name that says where it applies.
fn blocks(
    environments: &[Evaluated],
    kind: &str,
    old: &Context<'_>,
    probe: &Probe<'_>,
) -> Vec<(String, Result<Block, String>)> {
    let examples = old.valid_blocks();
    let mut blocks = Vec::new();
    let mut seen = HashSet::new();
    for environment in environments {
        let files = environment.var_files.iter();
        let mut place = String::from_iter(
            files.map(|file| format!(" with {}", shown_text::path(&relative(file)))),
        );
        place.extend(
            environment
                .workspace
                .iter()
                .map(|name| format!(" in workspace {name}")),
        );
        let mut by_address = BTreeMap::<_, Vec<_>>::new();
        match &environment.configs {
            Ok(configs) => {
                for config in configs {
                    let addresses = config.addresses(probe.kind());
                    for address in addresses.filter(|address| address.kind() == kind) {
                        let results = by_address.entry(address.to_string()).or_default();
                        results.push(block(config, address, &examples, probe));
                    }
                }
            }
            Err(error) => {
                let results = vec![Err(error.explain().one_line())];
                by_address.insert("the configuration".to_owned(), results);
            }
        }
        for (address, mut results) in by_address {
            // One way of loading the configuration is enough to supply a block's variables.
            if !environment.is_used || results.iter().any(Result::is_ok) {
                results.retain(Result::is_ok);
            }
            results.retain(|result| seen.insert(result.clone()));
            blocks.extend(
                results
                    .into_iter()
                    .map(|result| (format!("{address}{place}"), result)),
            );
        }
    }
    blocks
}

/// An operator's block, with test secrets. A component that reads a secret may require a format, so
/// it gets a value from its case file.
fn block(
    config: &Config,
    address: &Address,
    examples: &[Block],
    probe: &Probe<'_>,
) -> Result<Block, String> {
    let attributes = config.decode_plain(address, probe.descriptor);
    let attributes = attributes.map_err(|error| error.explain().one_line())?;
    let settings = Settings {
        attributes,
        ..Settings::default()
    };
    let mut block = Block::of(&settings, probe.descriptor);
    for (name, _) in config.written_attributes(address) {
        let Some(attribute) = probe.attributes.iter().find(|it| it.name == name) else {
            continue;
        };
        let example = examples.iter().find_map(|example| example.get(&name));
        let value: Option<Value> = if attribute.kind.is_hidden() {
            Some(
                example
                    .filter(|_| probe.sees_secrets())
                    .cloned()
                    .unwrap_or_else(|| made_up_secret(&name, 0)),
            )
        } else {
            settings.attributes.get(&name).cloned()
        };
        block.set(&name, value);
    }
    Ok(block)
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
        let bytes = file::read(path, MAXIMUM_CASES_SIZE);
        let bytes = bytes.map_err(|error| failed(format!("cannot be read: {error}")))?;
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
        let loaded = path.exists().then(|| Self::read(&path, mock));
        loaded.transpose().map_err(Message::new)
    }

    fn parse(&self, mock: Option<&Mock>) -> Result<CaseFile, HarnessError> {
        CaseFile::parse(&self.name, &mock::expand(&self.text, mock))
            .map_err(|error| HarnessError::Cases(shown_text::sanitize(&error.to_string())))
    }
}

//! Loads a `.wasm` file into keyhost's sandbox, and runs the suite on it.

mod cases;
mod loading;
mod report;
mod upgrade;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use keyhost_policy::grants::Grants;
use keyhost_policy::limits::Limits;
use keyhost_policy::log::LogSink;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::engine::Engine;
use keyhost_secrets::message::Message;
use keyhost_secrets::shown_text;

use crate::check::Check;
use crate::context::{Context, Options};
use crate::mock::Mock;
use crate::report::Verdict;
use crate::runner;
use crate::suites::upgrade::Previous;
use cases::LoadedCases;

pub use report::Report;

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
    /// The component may import HTTP. It reaches no server but a [`Mock`].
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
        if let Err(reason) = self.run(component, &mut report) {
            report.verdict.result = Err(reason.sanitized_line());
        }
        report
    }

    fn run(&self, path: &Path, report: &mut Report) -> Result<(), Message> {
        let (mock, limits) = (self.mock.as_ref(), Limits::default());
        let loaded = match &self.cases {
            Some(cases) => Some(cases.clone()),
            None => LoadedCases::beside(path, mock)?,
        };
        report.cases_sha256 = loaded.as_ref().map(|cases| cases.digest.to_string());
        let cases = loaded.map(|cases| cases.parse(mock)).transpose();
        let cases = cases.map_err(Message::new)?;
        let component = self.load(path, cases.as_ref(), self.grants(&self.grants), &limits)?;
        report.sha256 = Some(component.digest().to_string());
        report.needs_mock = component.uses_network() && mock.is_none();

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
        let (judgements, notes) = runner::run_in(&context, &self.checks);
        report.verdict.result = Ok(judgements);
        report.notes = notes;
        report.selects_key = context.attributes_that_select_the_key();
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
}

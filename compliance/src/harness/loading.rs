//! Loads a component for testing, and explains which grants it lacks.

use std::path::Path;

use keyhost_policy::grants::Grants;
use keyhost_policy::limits::{Limit, Limits};
use keyhost_sandbox::component::imports::{Interface, InterfaceError};
use keyhost_sandbox::component::{Refused, Request};
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::{file, shown_text};

use super::{Grant, Harness};
use crate::case::CaseFile;
use crate::hosted::HostedComponent;

impl Harness {
    pub(super) fn load(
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
        let component =
            HostedComponent::load(&self.engine, &self.cache, &request, self.log.clone());
        let component = component.map_err(|refused| explain(&refused, limits))?;
        Ok(component.with_exchanges(cases.map_or(&[], |cases| &cases.exchanges)))
    }

    /// Loads a release for the upgrade check. It may need other imports than the one under test,
    /// and they give it only test secrets and the mock.
    pub(super) fn load_previous(
        &self,
        path: &Path,
        cases: Option<&CaseFile>,
        limits: &Limits,
    ) -> Result<HostedComponent, Message> {
        let grants = [&self.grants[..], &[Grant::Secrets, Grant::Network]].concat();
        self.load(path, cases, self.grants(&grants), limits)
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
    let network = "--grant network --mock http://127.0.0.1:PORT";
    let network = interface.imports_network().then_some(network);
    let flags = Vec::from_iter(secrets.into_iter().chain(network)).join(" ");
    Some(match interface.may_choose_keys(kind) {
        true => format!("`{flags}`, and `--grant choose_keys` to encrypt with keys of its own"),
        false => format!("`{flags}`"),
    })
}

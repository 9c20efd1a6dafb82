//! Converts between command-line flags and the grants of a component under test.

use std::path::Path;

use keyhost_compliance::runner::Options;
use keyhost_policy::grants::Grants;
use keyhost_policy::host_name::HostName;
use keyhost_sandbox::component::Refused;
use keyhost_sandbox::component::imports::{Interface, InterfaceError};

use crate::cli::Compliance;
use crate::files;

/// The grants that the flags select. Every component also gets temporary storage, and the only host
/// that it can reach is the `--mock` server.
pub(super) fn from_flags(command: &Compliance) -> anyhow::Result<Grants> {
    let has = |grant: &str| command.grant.iter().any(|name| name == grant);
    Ok(Grants {
        secrets: has("secrets") || command.reveal,
        choose_keys: has("choose_keys"),
        storage: true,
        network: match &command.mock {
            Some(mock) => vec![mock.address().to_string().parse::<HostName>()?.to_string()],
            None if has("network") => Grants::to_look_at().network,
            None => Vec::new(),
        },
    })
}

/// Explains why a component was not loaded. Missing grants are named as flags, because this command
/// has no configuration in which to grant them.
pub(super) fn explain(refused: &Refused) -> String {
    if let Refused::Interface(path, InterfaceError::NotGranted { .. }) = refused
        && let Some(flags) = required_flags(path)
    {
        return format!("{} needs {flags}", files::shown(path));
    }
    refused.to_string()
}

/// The `--grant` flags that the component's imports need, or `None` if no flags would let it load.
fn required_flags(path: &Path) -> Option<String> {
    let interface = Interface::of(&files::read(path).ok()?).ok()?;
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

/// The flags needed to reproduce the results of this run.
pub(super) fn rerun_flags(command: &Compliance) -> Vec<String> {
    let mut flags = Vec::new();
    let mut add =
        |name: &str, value: &dyn ToString| flags.extend([name.to_owned(), value.to_string()]);
    for grant in &command.grant {
        add("--grant", grant);
    }
    if command.reveal {
        add("--grant", &"secrets");
    }
    if let Some(mock) = &command.mock {
        add("--mock", mock);
    }
    let defaults = Options::default();
    if command.seed != defaults.seed {
        add("--seed", &command.seed);
    }
    if command.memory != defaults.memory {
        add("--memory", &command.memory);
    }
    flags
}

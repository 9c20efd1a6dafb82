//! Converts between command-line flags and the settings of a run.

use keyhost_compliance::Grant;
use keyhost_compliance::runner::Options;

use crate::cli::Compliance;
use crate::files;

/// The grants that the flags select.
pub(super) fn grants(command: &Compliance) -> impl Iterator<Item = Grant> {
    let has = |grant: &str| command.grant.iter().any(|name| name == grant);
    let grants = [
        (has("secrets") || command.reveal).then_some(Grant::Secrets),
        has("choose_keys").then_some(Grant::ChooseKeys),
        has("network").then_some(Grant::Network),
    ];
    grants.into_iter().flatten()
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
    if let Some(previous) = &command.against {
        add("--against", &files::shown(previous));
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

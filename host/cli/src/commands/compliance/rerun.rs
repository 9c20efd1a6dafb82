//! Completes the `rerun:` commands of a report, so that they run as printed after this run has ended.

use std::env;

use keyhost_compliance::Report;
use keyhost_compliance::mock::Mock;
use keyhost_compliance::runner::Options;
use keyhost_secrets::message::command;

use crate::cli::{Compliance, Global};
use crate::{advice, files};

/// A project's `with-mock.sh` stops its server after the run, so that URL is of no use later. The
/// script sets this variable to its own command, which starts a server again and appends `--mock`.
const MOCK_WRAPPER: &str = "_KEYHOST_MOCK_WRAPPER";

pub(super) fn complete(report: &mut Report, global: &Global, command: &Compliance) {
    // A configuration does not load without its variables. The advice hides those that may be secret.
    let has_variables = !global.var.is_empty() || !global.var_file.is_empty();
    if has_variables && report.block_grants().is_some() {
        report.rerun_start = advice::current().script_line(&command!("compliance"));
    }

    let mut mock = command.mock.as_ref();
    if let Ok(wrapper) = env::var(MOCK_WRAPPER) {
        report.rerun_start = format!("{wrapper} {}", report.rerun_start);
        mock = None;
    }

    report.rerun_flags = flags(command, &command.grant, mock);
    if command.time_limit != Options::default().time {
        let limit = format!("{:?}", command.time_limit);
        report
            .rerun_flags
            .extend(["--time-limit".to_owned(), limit]);
    }
}

/// The flags for these grants and this mock, and for the run's earlier release, seed, memory and fuel.
pub(super) fn flags(
    command: &Compliance,
    grants: &[impl ToString],
    mock: Option<&Mock>,
) -> Vec<String> {
    let mut flags = Vec::new();
    let mut add =
        |name: &str, value: &dyn ToString| flags.extend([name.to_owned(), value.to_string()]);

    for grant in grants {
        add("--grant", grant);
    }
    if let Some(mock) = mock {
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
    if command.fuel != defaults.fuel {
        add("--fuel", &command.fuel);
    }
    flags
}

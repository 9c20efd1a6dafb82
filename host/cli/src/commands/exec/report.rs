//! Warnings before and after the command.

use std::path::Path;

use keyhost::tofu::diagnosis::{self, Finding};
use keyhost::tofu::{self, Migration, Mode};
use keyhost_config::target::TargetName;
use keyhost_secrets::terminal;

use super::encryption::Setup;
use crate::cli::Exec;
use crate::{advice, stderr};

pub(super) fn before(command: &Exec, setup: &Setup) {
    let config = setup.module.config();
    for warning in config.warnings() {
        setup.agent.warn_once(warning);
    }
    if !setup.expects_tofu(command) {
        return;
    }
    for (name, is_written) in [
        (TargetName::State, command.migrate_to.is_none()),
        (TargetName::Plan, setup.invocation.saves_plan),
    ] {
        if is_written && tofu::is_unencrypted(config, &name) {
            stderr::warning(&format!("the {name} stays unencrypted, as configured"));
        }
    }
    if setup.migration == Migration::None {
        show(
            setup,
            diagnosis::before_command(&setup.agent, &setup.invocation.directory),
        );
    }
}

pub(super) fn after(command: &Exec, setup: &Setup, exit_code: u8) {
    let is_unused = match setup.invocation.mode {
        Mode::Terraform => true,
        Mode::Wrapper => !setup.agent.was_used(),
        _ => false,
    };
    let is_for_keys =
        setup.provides_keys() && command.addresses.is_empty() && command.migrate_to.is_none();
    if exit_code == 0 && is_unused && is_for_keys {
        stderr::warning("the command requested no key; only tofu reads TF_ENCRYPTION");
    }
    // Exit code 2 counts as success, because `tofu plan -detailed-exitcode` uses it to report
    // changes.
    let succeeded = exit_code == 0 || exit_code == 2 && setup.invocation.is_tofu();
    if succeeded {
        setup.agent.remember_metadata(&setup.invocation);
    } else {
        let hidden = diagnosis::hidden_variables(&setup.agent, &setup.invocation);
        show(setup, hidden);
    }
    let mut findings = diagnosis::after_command(&setup.agent, &setup.migration, succeeded);
    // Do not repeat decryption failures after an interactive shell. Its user saw each one when it
    // happened, perhaps hours ago.
    if setup.invocation.mode == Mode::Wrapper && terminal::is_released() {
        findings.retain(|finding| !matches!(finding, Finding::Unreadable(_)));
    }
    show(setup, findings);
}

fn show(setup: &Setup, findings: impl IntoIterator<Item = Finding>) {
    let mut events = None;
    for finding in findings {
        let mut advice = advice::current();
        if let Finding::ErroredState(module) = &finding {
            // A script may have chosen the workspace.
            let directory = Path::new(".")
                .join(module)
                .canonicalize()
                .unwrap_or_default();
            let events = events.get_or_insert_with(|| setup.agent.take_events());
            let own = events.iter().filter(|it| it.directory == directory);
            let mut workspaces = Vec::from_iter(own.map(|it| &it.workspace));
            workspaces.dedup();
            advice = match workspaces[..] {
                [] => advice,
                [only] => advice.in_workspace(module, only),
                _ => advice.in_unknown_workspace(),
            };
        }
        setup.agent.warn_once(&advice.describe(&finding));
    }
}

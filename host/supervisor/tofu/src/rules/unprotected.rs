//! Refuses a command whose unencrypted data would never reach keyhost.
//!
//! keyhost normally sees each state through a key request. In these cases there is none:
//!
//! - The user has named a configuration that encrypts no state, such as one for tokens.
//! - Terragrunt reads a dependency's outputs [straight from the bucket](super::direct_outputs).
//! - `tofu init -backend=false` ignores the encryption settings, yet opens the saved backend.

use std::path::Path;

use keyhost_config::paths::{canonical, module_name, shown};
use keyhost_config::target::TargetName;
use keyhost_keys::error::{Result, failure};
use keyhost_secrets::message::message;

use super::direct_outputs::check_direct_outputs;
use super::plaintext::module_encrypts_state;
use super::write::Write;
use super::{KeyRequest, check, refuse};
use crate::agent::Agent;
use crate::agent::invocation::{Invocation, Mode};
use crate::agent::protocol::{Call, Role};
use crate::agent::run::{Run, Starter};
use crate::encryption::is_unencrypted;
use crate::state_resolution::ancestors::Ancestors;
use crate::state_resolution::backend::Backend;
use crate::state_resolution::command_line::CommandLine;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::program::starts_shim;
use crate::state_resolution::standalone::find_possible_state_config;

/// Call this before `keyhost exec` starts the command.
///
/// # Errors
/// If it is a `tofu` that would write an unencrypted state, or apply unauthenticated outputs.
pub fn check_unprotected(invocation: &Invocation, agent: &Agent) -> Result<()> {
    let unit = invocation.unit(agent)?;
    let session = agent.session(&unit.loaded);
    let encrypts = session.providers().writer_of(&TargetName::State).is_some();
    let module = canonical(&invocation.directory);
    let command = &invocation.command;

    let is_left_to_shim = || {
        !agent.resolver.lookup.searches_for_configs
            && !session.has_targets()
            && starts_shim(&invocation.program, agent.environment())
    };

    match invocation.mode {
        // The shim gets no settings, so it starts an `exec` of its own, which makes these checks.
        Mode::ReadWrite if is_left_to_shim() => Ok(()),
        // This `tofu` may request no key, so a probe is checked in its place.
        Mode::ReadWrite if !encrypts => {
            let call = &Call::new(TargetName::State, Role::Probe);
            let caller = agent.caller(&module).running(command.clone());
            let run = &Run::new(agent, agent.resolver.lookup.clone(), unit, caller, call);
            check(&Write::of_tofu(&KeyRequest::new(agent, run, call, None)))
        }
        // `tofu` gets the variable that forbids direct outputs from `exec`, even if Terragrunt lacks it.
        Mode::ReadWrite if command.uses_other_states() => {
            let terragrunt = Ancestors::named("terragrunt");
            check_direct_outputs(&module, agent.environment(), &terragrunt)
        }
        Mode::Stateless if encrypts => {
            check_init_without_backend(&module, command, agent.environment())
        }
        _ => Ok(()),
    }
}

/// Refuses to leave a state unencrypted because the user has named another configuration than the
/// module's own, which encrypts it. The key check would doubt such a file, but it needs a key.
pub(super) fn check_named_config(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    let is_plaintext = || {
        let decision = run.providers().usual_decision(&TargetName::State);
        decision.is_ok_and(|decision| decision.writer().is_plaintext())
    };
    let may_write_plaintext = !run.lookup.searches_for_configs
        && run.starter == Starter::User
        && !request.is_from_other_program()
        && is_plaintext()
        && !module_encrypts_state(request.agent, &run.unit);
    if !may_write_plaintext {
        return Ok(());
    }

    let module = run.unit.site.source();
    let Some(own) = find_possible_state_config(module)? else {
        return Ok(());
    };
    // A file that does not load may encrypt.
    let own_config = run.session.config().load_for_comparison(&own);
    if own_config.is_ok_and(|own| {
        !own.has_target(&TargetName::State) || is_unencrypted(&own, &TargetName::State)
    }) {
        return Ok(());
    }

    refuse(message!(
        "tofu would not encrypt the state in {}, although {} does",
        module_name(module),
        shown(&own),
        cause = format!(
            "this command names {}, which encrypts no state",
            shown(run.session.path())
        ),
        help = "unset KEYHOST_CONFIG, and remove any --config option; to use that file's ephemeral values too, name it with --config, add --keep-env, and start tofu through a second `keyhost exec`"
    ))
}

/// Any other workspace has been opened before: `tofu workspace` has selected it, or it is the
/// default, which `init` opens.
fn check_init_without_backend(
    module: &Path,
    command: &CommandLine,
    environment: &Environment,
) -> Result<()> {
    let Some(workspace) = environment.value("TF_WORKSPACE") else {
        return Ok(());
    };
    if command.words().first() != Some(&"init") || command.asks_for_help() {
        return Ok(());
    }

    let saved = Backend::saved(module, &environment.data_directory(module));
    if !saved.is_some_and(|backend| backend.creates_on_opening(workspace)) {
        return Ok(());
    }
    Err(failure(message!(
        "`tofu init -backend=false` would give a new workspace an unencrypted state",
        help = "unset TF_WORKSPACE for this command"
    )))
}

//! `keyhost external`: the process that `tofu` starts to request a key.
//!
//! The settings that `tofu` was given decide which form it starts:
//!
//! - `external --keyhost-call VALUE` is a [`Callback`], from the `TF_ENCRYPTION` that
//!   `keyhost exec` generates. The library handles the whole exchange, including the header.
//! - `external key_provider.TYPE.NAME` comes from settings that `keyhost init --print` wrote, such
//!   as a module's committed `encryption` block. [`provide`] handles it.
//!
//! Both forms ask the *agent*, the key server of an enclosing `keyhost exec`, if there is one.

use std::path::Path;
use std::time::Duration;
use std::{env, io};

use anyhow::Context;
use keyhost::agent::{Agent, Options};
use keyhost::external_key_provider::{HEADER, answer, read_request};
use keyhost::key_provider::metadata::Purpose;
use keyhost::key_provider::output::Output;
use keyhost::tofu::Callback;
use keyhost_config::inputs::Inputs;
use keyhost_config::reference::Address;
use keyhost_secrets::message::message;

use crate::cli::values::parse_time_limit;
use crate::cli::{Data, External, Global};
use crate::time_limit::TimeoutGuard;
use crate::{files, stderr, time_limit};

/// Responds to a request in OpenTofu's external key provider or method protocol.
pub(crate) fn run(global: &Global, command: &External) -> anyhow::Result<()> {
    let _limit = begin_request(command.time_limit)?;
    if let Some(callback) = &command.keyhost_call {
        return respond(callback, global.inputs()?, || global.clone());
    }

    let input = files::standard_input();
    // Print the header before any step below can fail, because OpenTofu shows why a provider failed
    // only if it has seen the header.
    files::print(HEADER)?;

    let address = command
        .address
        .as_ref()
        .context("no key provider was named")?;
    let purpose = read_request(input?)?;
    let global = &global.for_tofu(address)?;
    let output = provide(global, address, command.data, &purpose)?;
    files::print(&answer(output)?)
}

/// Like [`run`] for a callback without options. `tofu` makes many of these calls, so this entry
/// point skips the command-line parser: `global` is called only if no agent responds.
pub(crate) fn run_plain_callback(
    callback: &Callback,
    global: impl FnOnce() -> Global,
) -> anyhow::Result<()> {
    let limit = parse_time_limit(External::TIME_LIMIT).map_err(anyhow::Error::msg)?;
    let _limit = begin_request(limit)?;
    respond(callback, Inputs::from_environment(env::vars_os())?, global)
}

/// Starts the time limit, and relays warnings to the user, because `tofu` hides standard error.
fn begin_request(limit: Duration) -> anyhow::Result<TimeoutGuard> {
    stderr::relay_warnings();
    let message = message!(
        "no key after {limit:?}, and tofu stops a key provider after 60s",
        help = "if a key or password manager is locked, unlock it first, or start `keyhost exec` in the module's directory, which prompts before tofu starts"
    );
    time_limit::start_with_message(limit, message)
}

fn respond(
    callback: &Callback,
    inputs: Inputs,
    global: impl FnOnce() -> Global,
) -> anyhow::Result<()> {
    callback.respond(files::standard_input()?, io::stdout(), |config| {
        let options = Options::new(config, inputs).lookup(callback.uses_lookup());
        Agent::new(global().configure_agent(options))
    })?;
    Ok(())
}

/// Returns a new key and, if `purpose` has the metadata of stored data, the key of that data.
fn provide(
    global: &Global,
    address: &Address,
    data: Data,
    purpose: &Purpose,
) -> anyhow::Result<Output> {
    // A former member of a team could forge a plan with an earlier secret of the team key. The
    // request to the agent does not say that it is for a plan, so this process must refuse that.
    if data == Data::Plan
        && let Some(stored) = purpose.stored()
    {
        let config = global.load_config_for_tofu()?;
        global.key_providers(&config).check_plan(address, stored)?;
    }

    if data == Data::Remote
        && let Some(stored) = purpose.stored()
    {
        let config = global.load_config_for_tofu()?;
        if global
            .key_providers(&config)
            .is_for_other_method(address, stored)
        {
            return provide(global, address, data, &Purpose::Encrypt);
        }
    }

    if let Some(agent) = global.agent_client()
        && let Some(output) = agent
            .started_by_tofu()
            .comparing_inputs(is_first_state_request(data, purpose))
            .provide(address, purpose)?
    {
        // The request does not tell the agent whose data it is for.
        if data == Data::State
            && let Some(stored) = purpose.stored()
        {
            let config = global.load_config_for_tofu()?;
            global.key_providers(&config).check_readers_for_tofu(
                address,
                stored,
                &output.metadata,
            )?;
        }
        return Ok(output);
    }
    provide_without_agent(global, address, data, purpose)
}

/// Whether this is `tofu`'s request for the state's new key, which it makes when it starts. That is
/// the time to refuse a wrong key: after a later failure, `tofu` could not save its changes.
fn is_first_state_request(data: Data, purpose: &Purpose) -> bool {
    data == Data::State && purpose.stored().is_none()
}

/// Derives the keys in this process, with the checks that the agent would otherwise apply. The
/// checks that follow the derivation need the new key's metadata.
fn provide_without_agent(
    global: &Global,
    address: &Address,
    data: Data,
    purpose: &Purpose,
) -> anyhow::Result<Output> {
    let config = global.load_config_for_tofu()?;
    let providers = global.key_providers(&config);
    let stored = purpose.stored();

    let inputs = global.inputs()?;
    let working_directory = Path::new("");
    let options = || global.agent_options_with(working_directory, inputs.clone());

    // `TF_ENCRYPTION` must not replace the configured key for a `tofu` that writes.
    if stored.is_none() {
        providers.check_override_for_tofu(address, options)?;
    }

    // `tofu` may have other inputs than keyhost, such as a `-var`, that select another key.
    if is_first_state_request(data, purpose) {
        providers.check_block_for_tofu()?;
        providers.check_inputs_for_tofu(address, options)?;
    }

    let mut output = providers.confirmed(address, |address| {
        providers.provide_session_key(address, purpose)
    })?;

    // A saved plan may have been made for another backend location, which has another key. A remote
    // state is another module's data, so it shows nothing about this module's location.
    if data != Data::Remote {
        providers.check_location_for_tofu(stored, &output.metadata)?;
    }

    // Only a rekey may change who can decrypt the state.
    if data == Data::State
        && let Some(stored) = stored
    {
        providers.check_readers_for_tofu(address, stored, &output.metadata)?;
    }

    // If `tofu` saves a plan, the plan's metadata records the location that it was made for.
    if stored.is_none() {
        providers.record_location_for_tofu(&mut output.metadata, options)?;
    }
    Ok(output)
}

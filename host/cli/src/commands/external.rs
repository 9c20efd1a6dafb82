//! `keyhost external`: the process that `tofu` starts to request a key.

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
    let _limit = start(command.time_limit)?;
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

/// Like [`run`] for a callback without options. `global` is called only if no agent responds.
pub(crate) fn run_plain_callback(
    callback: &Callback,
    global: impl FnOnce() -> Global,
) -> anyhow::Result<()> {
    let _limit = start(parse_time_limit(External::TIME_LIMIT).map_err(anyhow::Error::msg)?)?;
    respond(callback, Inputs::from_environment(env::vars_os())?, global)
}

fn start(limit: Duration) -> anyhow::Result<TimeoutGuard> {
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
        Agent::new(global().with_providers(options))
    })?;
    Ok(())
}

fn provide(
    global: &Global,
    address: &Address,
    data: Data,
    purpose: &Purpose,
) -> anyhow::Result<Output> {
    if data == Data::Plan
        && let Some(stored) = purpose.stored()
    {
        let config = global.load_config_for_tofu()?;
        global.key_providers(&config).check_plan(address, stored)?;
    }

    let is_first = data == Data::State && purpose.stored().is_none();
    if let Some(agent) = global.agent_client()
        && let Some(output) = agent
            .started_by_tofu()
            .comparing_inputs(is_first)
            .provide(address, purpose)?
    {
        return Ok(output);
    }

    let config = global.load_config_for_tofu()?;
    let providers = global.key_providers(&config);
    if purpose.stored().is_none() {
        providers.check_override_for_tofu()?;
    }
    let inputs = global.inputs()?;
    let options = || global.agent_options_with("".as_ref(), inputs.clone());
    if is_first {
        providers.check_inputs_for_tofu(address, options)?;
    }

    let mut output = providers.confirmed(address, |address| {
        providers.provide_recoverable(address, purpose)
    })?;
    if data != Data::Remote {
        providers.check_location_for_tofu(purpose.stored(), &output.metadata)?;
    }
    if data == Data::State
        && let Some(stored) = purpose.stored()
    {
        providers.check_readers_for_tofu(address, stored, &output.metadata)?;
    }
    if purpose.stored().is_none() {
        providers.record_location_for_tofu(&mut output.metadata, options)?;
    }
    Ok(output)
}

//! Collects the doubts about a key, and turns them into errors and warnings.

use std::path::Path;
use std::slice;

use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::file;
use keyhost_secrets::message::{Message, message};

use crate::error::{Error, Result};
use crate::keys::envelope::Contents;
use crate::keys::external_key_provider::metadata::unwrap;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{self, plain_variables, writer};
use crate::keys::method;
use crate::opentofu::agent::difference::{Comparison, Doubts};
use crate::opentofu::agent::readers::access_changes;
use crate::opentofu::paths::module_name;
use crate::opentofu::runner::alias::is_same_key;
use crate::opentofu::unit::UnitError;
use crate::opentofu::unit::backend::MAXIMUM_STATE_SIZE;
use crate::opentofu::unit::command_line::CommandLine;

/// Completes [`Comparison::doubts`] with what a saved plan and `tofu` itself show. `tofu` runs in
/// `working`, which may be a copy of `source`.
///
/// # Errors
/// If the saved plan contradicts a guess.
pub(super) fn doubts(
    comparison: &Comparison<'_>,
    [working, source]: [&Path; 2],
    command: Option<&CommandLine>,
    addresses: &[Address],
) -> Result<Doubts> {
    let providers = comparison.providers;
    let mut doubts = comparison.doubts(working, command, addresses);

    match command.and_then(|command| plan_changes(providers, working, command, addresses)) {
        None => {}
        Some((_, changes)) if changes.is_empty() => doubts.guesses.clear(),
        Some((_, changes)) if doubts.has_default => {
            let cause = message!("the state would not get the saved plan's readers", causes = changes);
            return Err(refusal(source, doubts.guesses, Some(cause.nested())));
        }
        Some((name, _)) => doubts.overrides.push(message!(
            "the saved plan has other readers or another context than var.{name} selects now",
            help = "give keyhost the plan's value, with `--var {name}=VALUE` or `KEYHOST_VAR_{name}`, or create the plan again"
        )),
    }

    add_alias_doubts(&mut doubts, comparison, working, command, addresses);

    if providers.config.has_other_cwd(source) {
        doubts.overrides.push(message!(
            "`path.cwd` is the directory of keyhost's configuration, not the one in which tofu starts",
            help = "write `abspath(path.module)` to keep this key, or give the module its own keyhost.hcl"
        ));
    }
    Ok(doubts)
}

/// Asks a `tofu` in `working` whether each KMS alias names the same key as it does for keyhost.
fn add_alias_doubts(
    doubts: &mut Doubts,
    comparison: &Comparison<'_>,
    working: &Path,
    command: Option<&CommandLine>,
    addresses: &[Address],
) {
    let writes = command.is_none_or(CommandLine::stores_data);
    for address in selection::of(comparison.providers, addresses).aliases {
        let variable = comparison.account(&address);
        if !writes && variable.is_none() {
            continue;
        }

        let help = format!("set `kms_key_id` in {address} to the ARN of the right key");
        match (is_same_key(comparison, working, &address), variable) {
            (Some(true), _) => {}
            (Some(false), _) => doubts.differences.push(message!(
                "tofu finds the alias in another AWS account or region than keyhost does",
                help = "{help}, and start keyhost with credentials for it"
            )),
            (None, Some(variable)) => doubts.differences.push(variable),
            (None, None) => doubts.guesses.push(message!(
                "tofu could not confirm the AWS account of the alias",
                help = "{help}"
            )),
        }
    }
}

/// A variable that selects the key, and how that key differs from that of the saved plan that the
/// command applies. `None` unless it decrypts the plan, and depends on the same variables.
fn plan_changes<'a>(
    providers: &KeyProviders<'a>,
    module: &Path,
    command: &CommandLine,
    addresses: &[Address],
) -> Option<(&'a str, Vec<String>)> {
    let address = writer(providers, &TargetName::Plan)?;
    if !command.applies_saved_plan(module) {
        return None;
    }

    let mut names = plain_variables(providers, addresses);
    names.retain(|name| !providers.config.is_set_by_location(name));
    let used = plain_variables(providers, slice::from_ref(&address));
    let first = names.first()?;
    if !names.iter().all(|name| used.contains(name)) {
        return None;
    }

    let bytes = file::read(&module.join(command.words().last()?), MAXIMUM_STATE_SIZE).ok()?;
    let Ok(Contents::Encrypted(mut plan)) = Contents::of(bytes) else {
        return None;
    };
    let (stored, _) = unwrap(plan.metadata);
    let own = &providers.config.target(&TargetName::Plan).ok()?.methods[0].method;
    let find = |address: &Address| providers.shared_provider_key(address, &stored);
    method::open(providers.config, own, &mut plan.encrypted_data, &find).ok()?;

    let new = providers.session_key(&address).ok()?;
    Some((first, access_changes(&stored, &new.metadata)))
}

pub(super) fn refusal(module: &Path, causes: Vec<Message>, obstacle: Option<Message>) -> Error {
    UnitError::DifferentInputs(different_keys(module, causes).causes(obstacle)).into()
}

/// A warning of three lines for each doubt.
pub(super) fn warnings(module: &Path, doubts: Doubts) -> impl Iterator<Item = String> {
    let differences = doubts.differences.into_iter().map(|cause| {
        let help = cause.advice().first().cloned().unwrap_or_default();
        cause
            .without_help()
            .help(help + "; if that changes the state's key, add the old one as a fallback")
    });
    differences
        .chain(doubts.guesses)
        .chain(doubts.overrides)
        .map(|cause| different_keys(module, [cause]).to_string())
}

pub(crate) fn different_keys(module: &Path, causes: impl IntoIterator<Item = Message>) -> Message {
    let module = module_name(module);
    message!(
        "keyhost and tofu may select different keys in {module}",
        causes = causes
    )
}

//! Applies rule 1 to a module's own `encryption` block, and to exported settings. They may be older
//! than the configuration, or written by hand.
//!
//! `tofu` reads and writes plaintext without calling keyhost, and a request does not say whether its
//! provider is the first or a fallback. So this check reads the [`Settings`] themselves. For each target
//! that the command uses, it refuses:
//!
//! - A first method other than the configured one, if the command writes that target.
//! - Any method that the configuration [does not accept](Judgement::Refused).

use std::cell::LazyCell;

use keyhost_config::outline::OwnMethod;
use keyhost_config::paths::shown;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_secrets::message::{Advice, Message, advice, command, message};
use keyhost_secrets::shown_text::sanitize;

use super::{KeyRequest, refuse};
use crate::agent::protocol::{CALL_OPTION, Decryption, NewPlans, RemoteDefault, Role};
use crate::agent::run::{Run, Starter};
use crate::encryption::committed::settings::{Judgement, Settings};
use crate::state_resolution::survey::Survey;

const SETTINGS: &str = "the module's `encryption` settings";
const NO_KEY: &str = "the method `unencrypted`";

/// Which of the methods that the settings have for a target `tofu` uses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum InEffect {
    All,
    /// `exec` has replaced the first one.
    Fallbacks,
    /// `exec` has replaced them all with the configured ones, and that of any migration.
    None,
}

pub(super) fn check(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    if !concerns(request) {
        return Ok(());
    }

    let settings = Settings::read(&run.unit.site.working, tf_encryption(run));
    let module = LazyCell::new(|| Survey::of_module(&run.unit.site.working, request.environment()));
    for target in settings.targets(run.session.config()) {
        if let Some(problem) = problem(request, &settings, &target)
            && is_used(run, &target, || &module)
        {
            return refuse(problem.help(way_forward(run, &settings)));
        }
    }
    Ok(())
}

/// Whether the user's `tofu` puts the module's data to use. One that only plans is left alone, so that
/// a change of the configuration can be reviewed before the block is generated again.
fn concerns(request: &KeyRequest<'_>) -> bool {
    let run = request.run;
    let uses_data = run.effects.stores_data() || run.caller.command.only_prints_state();
    // A block may get the key of a remote state from another configuration.
    let is_for_own_data = !matches!(request.call.target, TargetName::Remote(_));

    uses_data
        && is_for_own_data
        && run.starter == Starter::User
        && !request.is_from_other_program()
        && !run.session.config().is_module_config()
}

/// The `module` is searched only for a remote state, because that reads all its files.
fn is_used<'a>(run: &Run, target: &TargetName, module: impl FnOnce() -> &'a Survey) -> bool {
    let effects = &run.effects;
    match target {
        TargetName::Plan => effects.saves_plan || effects.applies.is_some(),
        TargetName::Remote(_) if !effects.stores_data() => false,
        TargetName::Remote(_) if !run.caller.command.uses_other_states() => false,
        // The empty name stands for the `default` block.
        TargetName::Remote(label) if label.is_empty() => !module().sources.is_empty(),
        TargetName::Remote(label) => module().sources.contains(label),
        _ => true,
    }
}

fn problem(request: &KeyRequest<'_>, settings: &Settings, target: &TargetName) -> Option<Message> {
    let run = request.run;
    let judged = settings.judge(run.providers(), target);
    let [(first, _), fallbacks @ ..] = &judged[..] else {
        return None;
    };

    let methods = match in_effect(request, settings, target, first) {
        InEffect::All if let Some(problem) = other_writer(run, target, first) => {
            return Some(problem);
        }
        InEffect::All => &judged[..],
        InEffect::Fallbacks => fallbacks,
        InEffect::None => return None,
    };
    let (refused, _) = methods
        .iter()
        .find(|(_, judgement)| *judgement == Judgement::Refused)?;
    Some(describe_refused(run, target, refused))
}

/// `first` is the first method that the settings have for the target.
fn in_effect(
    request: &KeyRequest<'_>,
    settings: &Settings,
    target: &TargetName,
    first: &OwnMethod,
) -> InEffect {
    let KeyRequest { run, call, .. } = *request;
    match (&call.role, target) {
        // Under `exec`, a block is called for a migration, or for a target that `exec` leaves to it.
        // The settings then include those of `exec`, whose methods name no key provider. If those are
        // only a probe, every target is left to the block.
        (Role::Block(_), _) => {
            let is_under_exec = tf_encryption(run).is_some_and(|text| text.contains(CALL_OPTION));
            let is_replaced = is_under_exec
                && settings.is_overridden(target)
                && !matches!(first, OwnMethod::Keyhost(_));
            if is_replaced {
                InEffect::None
            } else {
                InEffect::All
            }
        }

        // The other requests come from the settings of `exec`, and the agent sees only the block.
        (Role::Write { .. }, _) if is_left_to_block(request, settings, target) => InEffect::All,
        // `exec` requires the key only of a target to which it adds no fallback of its own.
        (
            Role::Write {
                decryption: Decryption::Required,
                ..
            },
            _,
        ) if *target == call.target => InEffect::Fallbacks,
        _ => InEffect::None,
    }
}

/// Whether the block has a target that the settings of `exec` lack. `exec` adds none that the
/// configuration only implies, if any module of the command has other keys for it.
fn is_left_to_block(request: &KeyRequest<'_>, settings: &Settings, target: &TargetName) -> bool {
    let generated = &request.call.plaintext;
    let is_configured = request.run.session.config().has_target(target);

    let is_omitted = match target {
        TargetName::Plan => generated.new_plans == NewPlans::Absent,
        // The states that the module reads may still have the method of the migration.
        TargetName::Remote(_) if generated.is_migration => false,
        // Only the calls of a wrapper say that there is no `default`.
        TargetName::Remote(label) if label.is_empty() => {
            generated.remote_states == RemoteDefault::Absent
                || (!is_configured && settings.has_other_keys(target))
        }
        TargetName::Remote(_) => !is_configured,
        _ => false,
    };
    is_omitted && settings.declares(target)
}

/// Describes a `first` method with which the command would write, if it is known to differ from the
/// configured one.
fn other_writer(run: &Run, target: &TargetName, first: &OwnMethod) -> Option<Message> {
    let is_written = match target {
        TargetName::State => run.effects.stores_data(),
        TargetName::Plan => run.effects.saves_plan,
        _ => false,
    };
    if !is_written || !run.session.config().has_methods(target) {
        return None;
    }

    let configured = run.providers().writer_of(target);
    let configured = configured.as_ref().map(Address::to_string);
    let used = other_provider(first, configured.as_deref())?;
    if *target == TargetName::Plan && *first == OwnMethod::Unencrypted {
        let summary = message!("{SETTINGS} would save an unencrypted plan");
        return Some(summary.cause("a plan contains the state"));
    }

    Some(message!(
        "{SETTINGS} would not encrypt the {target} as {} does",
        shown(run.session.path()),
        cause = format!(
            "they use {}, and that file uses {}",
            sanitize(used),
            configured.as_deref().unwrap_or(NO_KEY)
        )
    ))
}

/// Names the provider of a block's `method`, if it is known to differ from the `configured` one. A
/// command that keyhost does not recognize may be a wrapper of `keyhost external`.
fn other_provider<'a>(method: &'a OwnMethod, configured: Option<&str>) -> Option<&'a str> {
    match method {
        OwnMethod::Keyhost(address) if Some(address.as_str()) != configured => Some(address),
        OwnMethod::Unencrypted if configured.is_some() => Some(NO_KEY),
        _ => None,
    }
}

fn describe_refused(run: &Run, target: &TargetName, method: &OwnMethod) -> Message {
    let (data, risk) = match target {
        TargetName::Remote(_) => (
            "remote state",
            "anyone who can write to that state's backend could forge its outputs",
        ),
        TargetName::Plan => ("plan", "anyone who can replace the file could forge a plan"),
        _ => (
            "state",
            "anyone who can write to the backend could forge such a state",
        ),
    };

    match method {
        OwnMethod::Keyhost(address) => message!(
            "{SETTINGS} would accept a {data} with the key of {}",
            sanitize(address),
            cause = format!(
                "{} does not accept that key, and whoever has it could forge such a {data}",
                shown(run.session.path())
            )
        ),
        _ => message!(
            "{SETTINGS} would accept an unencrypted {data}",
            cause = risk
        ),
    }
}

fn way_forward(run: &Run, settings: &Settings) -> Advice {
    // Only exported settings have this option.
    if tf_encryption(run).is_some_and(|text| text.contains("--exported-from")) {
        return advice!(
            "export the output of `{}` again",
            command!("init --print env")
        );
    }
    if settings.can_be_regenerated() {
        return advice!(
            "regenerate the `encryption` block with `{}`",
            command!("init --print hcl")
        );
    }
    advice!(
        "remove that method from the `encryption` block; if you still need it, add it to {}",
        shown(run.session.path())
    )
}

/// Only a block's request has this.
fn tf_encryption(run: &Run) -> Option<&str> {
    run.caller.tf_encryption.as_deref().map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::{NO_KEY, OwnMethod, other_provider};

    #[test]
    fn a_block_differs_only_if_its_provider_is_known() {
        let keyhost = OwnMethod::Keyhost("old".to_owned());
        for (method, configured, expected) in [
            (&keyhost, Some("old"), None),
            (&keyhost, Some("new"), Some("old")),
            (&keyhost, None, Some("old")),
            (&OwnMethod::Unencrypted, Some("new"), Some(NO_KEY)),
            (&OwnMethod::Unencrypted, None, None),
            (&OwnMethod::Other, Some("new"), None),
            (&OwnMethod::Undeclared, Some("new"), None),
        ] {
            assert_eq!(other_provider(method, configured), expected, "{method:?}");
        }
    }
}

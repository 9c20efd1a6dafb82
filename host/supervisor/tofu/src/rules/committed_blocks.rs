//! Applies rule 1 to the settings from `keyhost init --print`, which may be older than the
//! configuration, or written by hand.
//!
//! `tofu` reads and writes plaintext without calling keyhost, and a request does not say whether its
//! provider is the first or a fallback. So these checks read the settings themselves.

use keyhost_config::inputs::Inputs;
use keyhost_config::outline::{Outline, OwnMethod, methods_of};
use keyhost_config::paths::shown;
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_secrets::message::{Message, advice, command, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::sanitize;

use super::{KeyRequest, refuse};
use crate::agent::run::{Run, Starter};
use crate::state_resolution::survey::Survey;

const SETTINGS: &str = "the module's `encryption` settings";
const NO_KEY: &str = "the method `unencrypted`";

/// Refuses settings that treat the state otherwise than the configuration's `state` does.
pub(super) fn check_state(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    if !stores_with_block(request) || !run.session.config().has_target(&TargetName::State) {
        return Ok(());
    }

    let outline = outline(run);
    let Some(methods @ [first, ..]) = methods_of(&outline, &TargetName::State) else {
        return Ok(());
    };
    let decision = run.providers().usual_decision(&TargetName::State)?;
    let configured = decision.writer().own_provider().map(Address::to_string);

    if let Some(used) = other_provider(first, configured.as_deref()) {
        let config = shown(run.session.path());
        let cause = format!(
            "they use {}, and that file uses {}",
            sanitize(used),
            configured.as_deref().unwrap_or(NO_KEY)
        );
        let summary = message!("{SETTINGS} would not encrypt the state as {config} does");
        return regenerate(run, summary.cause(&cause));
    }

    // If the first method is not a block's, `exec` may have added the fallback for a migration.
    let has_plaintext_fallback =
        matches!(first, OwnMethod::Keyhost(_)) && methods.contains(&OwnMethod::Unencrypted);
    if has_plaintext_fallback && !decision.accepts_plaintext() {
        let summary = message!("{SETTINGS} would accept an unencrypted state");
        let cause = "anyone who can write to the backend could forge such a state";
        return regenerate(run, summary.cause(cause));
    }
    Ok(())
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

/// Refuses settings with which `tofu` would save an unencrypted plan, or accept a planted remote
/// state. A missing target is unencrypted.
pub(super) fn check_other_targets(request: &KeyRequest<'_>) -> Result<()> {
    let run = request.run;
    let uses_other_states = run.caller.command.uses_other_states();
    if !stores_with_block(request) || !uses_other_states {
        return Ok(());
    }

    let outline = outline(run);
    let methods = |target| methods_of(&outline, target).unwrap_or(&[OwnMethod::Unencrypted]);
    let decision = |target| run.providers().usual_decision(target);

    let plan = &TargetName::Plan;
    if run.effects.saves_plan
        && methods(plan).first() == Some(&OwnMethod::Unencrypted)
        && !decision(plan)?.writer().is_plaintext()
    {
        let summary = message!("{SETTINGS} would save an unencrypted plan");
        return regenerate(run, summary.cause("a plan contains the state"));
    }

    let default = &TargetName::Remote(String::new());
    let survey = || Survey::of_module(&run.unit.site.working, request.environment());
    if methods(default).contains(&OwnMethod::Unencrypted)
        && !decision(default)?.accepts_plaintext()
        && !survey().sources.is_empty()
    {
        let summary = message!("{SETTINGS} would accept an unencrypted remote state");
        let cause = "anyone who can write to that state's backend could forge its outputs";
        return regenerate(run, summary.cause(cause));
    }
    Ok(())
}

/// A module may have a block only to read remote states, which says nothing about its own.
fn stores_with_block(request: &KeyRequest<'_>) -> bool {
    request.block_provider().is_some()
        && request.run.effects.stores_data()
        && request.run.starter == Starter::User
        && !matches!(request.call.target, TargetName::Remote(_))
        && !request.is_from_other_program()
}

fn tf_encryption(run: &Run) -> Option<&String> {
    run.caller.tf_encryption.as_deref()
}

fn outline(run: &Run) -> Outline {
    let inputs = Inputs {
        encryption: tf_encryption(run).cloned().map(Secret::from),
        ..Inputs::default()
    };
    Outline::read(&run.unit.site.working, &inputs)
}

fn regenerate(run: &Run, message: Message) -> Result<()> {
    // Only exported settings have this option.
    let is_exported = tf_encryption(run).is_some_and(|text| text.contains("--exported-from"));
    refuse(message.help(if is_exported {
        advice!(
            "export the output of `{}` again",
            command!("init --print env")
        )
    } else {
        advice!(
            "regenerate the `encryption` block with `{}`",
            command!("init --print hcl")
        )
    }))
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

//! Refuses to store outputs that Terragrunt may have read straight from a bucket.
//!
//! Anyone who can write to a bucket can add an unencrypted `outputs` field to an encrypted state.
//! `tofu` ignores that field, but Terragrunt accepts it if it reads a dependency's state itself,
//! which is its default since 1.2. [`NO_DIRECT_OUTPUTS`] turns that off, and `keyhost exec` sets it
//! for its command. So a `tofu` under Terragrunt may not write if that variable is missing, or if
//! Terragrunt runs a command that ignores it, in a unit that has dependencies.

use std::path::Path;
use std::process::{Command, Stdio};

use keyhost_config::terragrunt::may_have_dependencies;
use keyhost_keys::error::{Result, failure};
use keyhost_secrets::message::{Rule, message};

use super::KeyRequest;
use crate::runner::messages::DIRECT_READ_IS_EXPERIMENT;
use crate::runner::process;
use crate::state_resolution::ancestors::Ancestors;
use crate::state_resolution::caller::Caller;
use crate::state_resolution::download::Download;
use crate::state_resolution::environment::{Environment, NO_DIRECT_OUTPUTS, terragrunt_setting};
use crate::state_resolution::lookup::{Lookup, Origin};
use crate::state_resolution::standalone::is_terragrunt_unit;

/// The Terragrunt commands that can start a `tofu` with a unit's inputs, and ignore
/// [`NO_DIRECT_OUTPUTS`].
const IGNORING_COMMANDS: [&str; 2] = ["exec", "mcp"];

const FORGERY: &str = "anyone who can write to their bucket could have added unencrypted outputs";

pub(super) fn check_request(request: &KeyRequest<'_>) -> Result<()> {
    let caller = &request.run.caller;
    if !caller.command.uses_other_states() {
        return Ok(());
    }
    check_direct_outputs(
        caller.directory(),
        request.environment(),
        &caller.terragrunt,
    )
}

/// Fails if a `tofu` in `module` may get outputs that anyone could have forged. Call it only for a
/// command that [would store them](crate::state_resolution::command_line::CommandLine::uses_other_states).
pub(super) fn check_direct_outputs(
    module: &Path,
    environment: &Environment,
    terragrunt: &Ancestors,
) -> Result<()> {
    if !terragrunt.may_exist() {
        return Ok(());
    }

    for (id, arguments) in &terragrunt.found {
        if let Some(name) = ignoring_command(arguments)
            && !has_no_dependencies(module, arguments, environment)
            && reads_buckets(*id, arguments, environment)
        {
            return Err(failure(message!(
                "`terragrunt {name}` may have read the outputs of dependencies without decrypting their states",
                cause = FORGERY,
                help = "start tofu with `terragrunt run`, and any other program from a hook",
                under = Rule::OwnMethods
            )));
        }
    }

    let is_unit = is_terragrunt_unit(module) || Download::containing(module).is_some();
    if !is_unit || environment.forbids_direct_outputs() {
        return Ok(());
    }
    Err(failure(message!(
        "Terragrunt may have read the outputs of dependencies without decrypting their states",
        cause = FORGERY,
        help = "set {NO_DIRECT_OUTPUTS}=true for Terragrunt",
        under = Rule::OwnMethods
    )))
}

/// Terragrunt's command, if it may be one of [`IGNORING_COMMANDS`]. Options can precede it, and a
/// word after an option is either its value or the command.
fn ignoring_command(arguments: &[String]) -> Option<&str> {
    let mut may_be_value = false;
    for word in arguments.iter().take_while(|word| *word != "--") {
        if IGNORING_COMMANDS.contains(&word.as_str()) {
            return Some(word);
        }

        let is_option = word.starts_with('-');
        if !is_option && !may_be_value {
            return None;
        }
        may_be_value = is_option && !word.contains('=');
    }
    None
}

/// Whether `module` belongs to a unit that certainly has no dependency. A script may have passed a
/// unit's inputs to some other module, and `--config` selects another file than the unit's usual one.
fn has_no_dependencies(module: &Path, arguments: &[String], environment: &Environment) -> bool {
    if has_setting("config", arguments, environment) {
        return false;
    }

    let lookup = Lookup::new(environment.clone(), None, true);
    match lookup.origin(&Caller::new(environment, module)) {
        Origin::Source(unit) => !may_have_dependencies(&unit),
        Origin::UnknownUnit | Origin::Dependency => false,
    }
}

/// Whether the Terragrunt process `id` may read buckets. Its help says whether that takes an
/// experiment, whereas some builds do not know their version. Only Linux names a process's program,
/// so any release may elsewhere.
fn reads_buckets(id: u32, arguments: &[String], environment: &Environment) -> bool {
    if has_setting("experiment", arguments, environment) {
        return true;
    }

    let mut command = Command::new(format!("/proc/{id}/exe"));
    let Ok(help) = process::run(command.args(["run", "--help"]), Stdio::piped()) else {
        return true;
    };
    !String::from_utf8_lossy(&help.stdout).contains(DIRECT_READ_IS_EXPERIMENT)
}

/// Whether Terragrunt has an option or a variable whose name starts with `name`.
fn has_setting(name: &str, arguments: &[String], environment: &Environment) -> bool {
    let has_option = arguments
        .iter()
        .take_while(|word| *word != "--")
        .filter_map(|word| word.strip_prefix('-'))
        .any(|option| option.trim_start_matches('-').starts_with(name));
    let has_variable = environment.iter().any(|(variable, _)| {
        terragrunt_setting(&variable)
            .is_some_and(|setting| setting.to_lowercase().starts_with(name))
    });
    has_option || has_variable
}

#[cfg(test)]
mod tests {
    use super::ignoring_command;

    #[test]
    fn the_command_is_found_after_options() {
        for (line, expected) in [
            ("exec -- tofu apply", Some("exec")),
            ("--working-dir run --no-color exec tofu apply", Some("exec")),
            ("--experiment=mcp-command mcp", Some("mcp")),
            ("apply --working-dir exec", None),
            ("--log-level=warn run --working-dir exec -- apply", None),
            ("--no-color run -- apply exec", None),
        ] {
            let arguments: Vec<_> = line.split(' ').map(str::to_owned).collect();
            assert_eq!(ignoring_command(&arguments), expected, "{line}");
        }
    }
}

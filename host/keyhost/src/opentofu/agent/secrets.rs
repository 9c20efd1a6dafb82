//! Hides the agent's inputs from the processes that it serves.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::Command;
use std::{env, path};

use keyhost_config::Config;
use keyhost_config::inputs::{Inputs, OWN_PREFIX, Rank, TF_ENCRYPTION};
use keyhost_config::module_values::{declares, used_variables};
use keyhost_config::origin::Origin;
use keyhost_config::outline::lacks_value;
use keyhost_secrets::message::message;

use super::Agent;
use crate::error::{Result, UnitError};
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::enclosing::Enclosing;
use crate::opentofu::state_resolution::environment::Environment;
use crate::paths::module_name;

/// Removes the variables that hold keyhost's secrets from a command's environment.
pub fn remove_secrets(config: &Config, child: &mut Command) {
    remove(env::vars_os().map(|(name, _)| name), &[config], child);
}

pub(super) fn remove(
    names: impl Iterator<Item = OsString>,
    configs: &[&Config],
    child: &mut Command,
) {
    for name in names {
        let text = name.to_string_lossy();
        if sensitive_variable(configs, &text).is_some()
            || [TF_ENCRYPTION, "KEYHOST_AGE_IDENTITY"].contains(&&*text)
            || text.starts_with(OWN_PREFIX)
        {
            child.env_remove(&name);
        }
    }
}

/// The sensitive variable that a `TF_VAR_…` environment variable sets, if any.
fn sensitive_variable<'a>(configs: &[&Config], environment_name: &'a str) -> Option<&'a str> {
    let name = environment_name.strip_prefix("TF_VAR_")?;
    is_sensitive(configs, name).then_some(name)
}

fn is_sensitive(configs: &[&Config], variable: &str) -> bool {
    configs
        .iter()
        .flat_map(|config| config.sensitive_variables())
        .any(|name| name == variable)
}

/// The variables whose `TF_VAR_…` value [`Agent::remove_secrets`] removes.
pub(super) fn secret_variables(agent: &Agent) -> Vec<String> {
    let loaded = agent.resolver.loader.loaded();
    let configs: Vec<_> = loaded.iter().map(|loaded| &loaded.config).collect();
    agent
        .environment()
        .iter()
        .filter_map(|(name, _)| Some(sensitive_variable(&configs, name.to_str()?)?.to_owned()))
        .collect()
}

/// Fails if a `tofu` in `module` would apply a default in place of a value that the agent hides.
/// Only warns if the command could not be read, because it may set the variable.
pub(crate) fn check_hidden(
    agent: &Agent,
    module: &Path,
    command: &CommandLine,
    theirs: &Environment,
) -> Result<()> {
    let loaded = agent.resolver.loader.loaded();
    let options = command.assignments();
    let takes_default = |name: &String| {
        let variable = format!("TF_VAR_{name}");
        let mut origins = loaded.iter().filter_map(|one| {
            one.config
                .tofu_origin(name, Some(module), theirs.value(&variable), &options)
        });
        agent.environment().get(&variable).is_some()
            && declares(module, name)
            && !lacks_value(module, name)
            && matches!(
                origins.next(),
                Some((Origin::Default | Origin::ModuleDefault(_), _))
            )
    };

    let is_unread = command.inexact().is_some() && command.arguments().is_empty();
    let is_applied = |kind: &str, _| !matches!(kind, "locals" | "terraform" | "variable");
    let is_lost = |name: &String| {
        (command.evaluates_module() || is_unread)
            && takes_default(name)
            && used_variables(module, is_applied).is_some_and(|used| used.contains(name))
    };

    let Some(name) = agent.hidden_variables().into_iter().find(is_lost) else {
        return Ok(());
    };
    let verb = if is_unread { "may" } else { "would" };
    let message = message!(
        "tofu {verb} use the default of var.{name} in {}, although TF_VAR_{name} is set",
        module_name(module),
        cause = "keyhost's configuration has a sensitive variable of that name, so keyhost hides its value",
        help = "if the value is only for keyhost, set KEYHOST_VAR_{name} instead; otherwise rename one of the two variables"
    );

    if is_unread {
        agent.warn_about_key(&message);
        return Ok(());
    }
    Err(UnitError::DifferentInputs(message).into())
}

/// Describes the inputs that this agent has and its clients lack.
pub(crate) fn enclosing(agent: &Agent) -> Enclosing {
    let resolver = &agent.resolver;
    let root = agent.root();
    let inputs = &resolver.loader.inputs;
    let outer = resolver.loader.enclosing.clone().unwrap_or_default();

    let loaded = resolver.loader.loaded();
    let configs: Vec<_> = loaded.iter().map(|loaded| &loaded.config).collect();
    let is_inherited = |name: &str, rank: Rank| match rank {
        Rank::ModuleEnvironment => {
            agent.options.shares_environment || !is_sensitive(&configs, name)
        }
        _ => rank == Rank::Environment && agent.options.shares_environment,
    };

    let mut variables = outer.variables;
    let mut outranked = outer.outranked;
    for (name, mut sources) in given_values(inputs, root.config()) {
        let winner = sources.pop();
        let Some((rank, value)) = winner.filter(|(rank, _)| !is_inherited(&name, *rank)) else {
            continue;
        };

        // Only the processes that `tofu` starts get the variables files.
        let loser = sources.into_iter().rfind(|(other, _)| {
            *other < rank && (*other == Rank::File || is_inherited(&name, *other))
        });
        if let Some((loser, _)) = loser.filter(|(_, other)| other.is_none() || *other != value) {
            outranked.insert(name.clone(), loser);
        }
        variables.insert(name);
    }

    Enclosing {
        config: root.identity().to_owned(),
        variables,
        outranked,
        var_files: inputs.files.iter().flat_map(path::absolute).collect(),
        is_overridden: root.config().is_overridden() || outer.is_overridden,
    }
}

/// The sources that set each variable, in rising precedence. A file's values are not read.
fn given_values<'a>(
    inputs: &'a Inputs,
    config: &Config,
) -> BTreeMap<String, Vec<(Rank, Option<&'a str>)>> {
    let of = |rank: Rank, values: &'a [(String, String)]| {
        values
            .iter()
            .map(move |(name, value)| (name.clone(), (rank, Some(value.as_str()))))
    };
    let in_files = inputs
        .files
        .iter()
        .flat_map(|path| config.context().variables_in(path));
    let all = of(Rank::ModuleEnvironment, &inputs.module_environment)
        .chain(of(Rank::Environment, &inputs.environment))
        .chain(in_files.flatten().map(|name| (name, (Rank::File, None))))
        .chain(of(Rank::Value, &inputs.values));

    let mut sources = BTreeMap::<_, Vec<_>>::new();
    for (name, source) in all {
        sources.entry(name).or_default().push(source);
    }
    sources
}
